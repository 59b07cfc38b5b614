"""`fees_per_day` bounds the fees of sweeps and gap fillers, whose number the coordinator chooses (R35)."""

from dataclasses import replace

import pytest

from signers.errors import NodeError
from tests.chains.evm_builders import ETH
from tests.signers.checks.local_rules import rules
from tests.signers.checks.sweeping import SWEEPS, WITHDRAWALS, template, vault
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.world import DAY, now_ms

__all__ = ["template", "vault"]

pytestmark = [pytest.mark.paired, pytest.mark.security]

# An ordinary transaction of these tests has a fee of up to 0.00084 ETH.
TWO_FEES = 'fees_per_day = { ETH = "0.00168" }\n'
RULES = f"{SWEEPS}{TWO_FEES}{WITHDRAWALS}fill_gaps = true\n{TWO_FEES}"
KINDS = {
    "move": lambda vault, number: vault.ask(vault.order(), vault.tokens(100 + number)),
    "top-up": lambda vault, number: vault.fund(vault.order(), 100 + number, nonce=number, value=1),
    "filler": lambda vault, number: vault.present(replace(vault.empty, nonce=50 + number)),
}


@pytest.mark.parametrize(("count", "verdict"), [(10, "auto"), (11, "refused")])
def test_r35_a_sweeps_fees_are_bounded_by_default(vault, count, verdict):
    vault.use(SWEEPS)
    price = 3 * ETH // 100 // 60_000
    moves = (vault.tokens(100 + each, gas=60_000, gas_price=price, tip=price) for each in range(count))
    assert vault.verdict(request := vault.ask(vault.order(), *moves)) == verdict
    if verdict == "refused":
        assert "0.33 ETH in one request: raise `fees_per_day`" in vault.refusal(request)


@pytest.mark.parametrize("kind", KINDS)
def test_r35_all_kinds_share_a_limit_that_outlasts_a_restart_and_leaves_payments_alone(vault, kind):
    vault.use(RULES)
    for number in range(2):
        assert vault.sign_by("ab", KINDS[kind](vault, number))
    vault.world.restart("a")
    for ask in KINDS.values():
        assert code_after_sync(vault.world, request := ask(vault, 2)) == "not_now"
        assert "0.00168 ETH of fees" in stored_record(vault.world, request).message
    assert vault.verdict(vault.withdraw()) == "auto"


def test_r35_approvals_that_were_collected_together_do_not_exceed_the_limit(vault):
    vault.use(RULES)
    assert vault.sign_by("ab", vault.withdraw())
    requests = [ask(vault, number) for number, ask in enumerate(KINDS.values())]
    assert [vault.verdict(each) for each in requests] == ["auto"] * 3
    assert sum(vault.sign_by("ab", each) for each in requests) == 2


def test_a_speed_up_counts_once_and_the_limit_has_room_again_after_a_day(vault, monkeypatch):
    vault.use(RULES)
    faster = replace(vault.empty, gas_price=2 * vault.empty.gas_price)
    for filler in (vault.empty, faster):
        assert vault.sign_by("ab", vault.present(filler))
    assert code_after_sync(vault.world, KINDS["filler"](vault, 0)) == "not_now"
    later = now_ms() + DAY + 1000
    monkeypatch.setattr("time.time_ns", lambda: later * 10**6)
    monkeypatch.setattr("time.time", lambda: later / 1000)
    assert vault.verdict(KINDS["filler"](vault, 1)) == "auto"


def test_the_default_for_gap_fillers_follows_the_rules_own_fee_limit():
    entries = {"requesters": [], "per_day": {"ETH": "5"}, "fee": {"ETH": "0.002"}, "fill_gaps": True}
    assert "at most 0.02 ETH of fees" in rules(entries, version=7).rules[0].description


@pytest.mark.parametrize(
    ("limits", "shown"),
    [
        ({"per_day": {"ETH": "5", "USDC": "9"}}, "1 ETH"),
        ({"per_day": {"POL": "5"}}, "2 BNB and 1 ETH"),
        ({}, "2 BNB and 1 ETH"),
    ],
)
def test_a_description_has_the_daily_fees_of_the_coins_that_the_rule_pays_or_else_all(limits, shown):
    entries = {"action": "ask", "collect_to": [0], "fees_per_day": {"BNB": "2", "ETH": "1"}}
    assert f"at most {shown} of fees" in rules(entries | limits, version=7).rules[0].description


@pytest.mark.parametrize(
    ("entries", "version", "problem"),
    [
        ({"action": "ask", "fees_per_day": {"ETH": "1"}}, 6, "needs `collect_to`"),
        ({"types": ["Refresh"], "refreshes_per_day": 0}, 6, "refreshes_per_day"),
        ({"types": ["Refresh"], "refreshes_per_day": 1, "action": "ask"}, 6, "rule for Refresh"),
        ({"refreshes_per_day": 1}, 6, "rule for Refresh"),
    ],
)
def test_a_limit_that_would_have_no_effect_is_refused(entries, version, problem):
    with pytest.raises(NodeError, match=problem):
        rules(entries, version=version)

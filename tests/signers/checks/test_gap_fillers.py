"""`fill_gaps` approves gap fillers on real nodes, and lets a coordinator cancel nothing (R35)."""

from dataclasses import replace

import pytest

from signers.checks.checked_request import Attempt
from signers.errors import NodeError, RefusalError
from tests.chains.evm_builders import BOOK, GWEI, PAYEE, USDC
from tests.signers.checks.client_requests import (
    AUTO,
    CLIENT,
    FILLING,
    PAYMENT,
    RULE,
    Transfers,
    unsigned_request,
)
from tests.signers.checks.local_rules import rules
from tests.signers.cli.running import run_ok
from tests.signers.fake_coordinator import FAILED
from tests.signers.node_records import no_rule_message, stored_record
from tests.wire.batch_builders import evm_batch

FOR_ANYBODY = AUTO.replace(CLIENT.key.upper(), "*")
ASK = f'{RULE}action = "ask"\n'
ONLY_FILLERS = {"requesters": [], "per_day": {"ETH": "1"}, "fill_gaps": True}


@pytest.mark.parametrize(
    ("policy", "verdict"),
    [
        (FILLING, "auto"),
        (f'{FILLING}to = ["payroll"]\n', "auto"),
        (FOR_ANYBODY + FILLING.removeprefix("version = 7\n"), "auto"),
        (FILLING.replace('"auto"', '"ask"'), "ask"),
        (AUTO + ASK, "ask"),
        (FOR_ANYBODY, "ask"),
        (f'{FILLING}fee = {{ ETH = "0.0008" }}\n', "refused"),
    ],
    ids=["requesters", "allowlist", "later rule", "asks", "next rule", "anybody", "fee"],
)
def test_r35_only_a_rule_with_fill_gaps_approves_a_filler(keyed, policy, verdict):
    transfers = Transfers(keyed, policy)
    assert transfers.verdict(transfers.present(transfers.empty)) == verdict


def test_a_service_signer_does_not_wait_for_a_person_to_approve_a_filler(make_world):
    world = make_world(*"abc", kinds={"c": "service"})
    world.keygen()
    transfers = Transfers(world, FOR_ANYBODY)
    filler = transfers.present(transfers.empty)
    assert [transfers.verdict(filler, name) for name in "abc"] == ["ask", "ask", "auto"]


def test_the_refusal_of_a_filler_names_fill_gaps(keyed):
    transfers = Transfers(keyed, AUTO)
    assert "set `fill_gaps = true`" in no_rule_message(keyed, transfers.present(transfers.empty))


def test_r35_fill_gaps_approves_nothing_but_empty_transactions(keyed):
    transfers = Transfers(keyed, FILLING)
    for changes in (
        {"value": 1},
        {"data": b"\0"},
        {"to": PAYEE},
        {"access_list": ([USDC, []],)},
        {"type": 0, "chain_id": None},
        {"type": 4, "authorizations": ((b"\1", USDC, b"", b"", b"\1", b"\1"),)},
    ):
        assert transfers.verdict(transfers.present(replace(transfers.empty, **changes))) == "refused"
    mixed = unsigned_request(keyed, evm_batch(transfers.empty.encode(), replace(PAYMENT, nonce=8).encode()))
    assert transfers.verdict(mixed) == "refused"


@pytest.mark.paired
def test_r35_gap_filler_fees_cannot_exceed_the_daily_limit(keyed):
    # Each filler may cost 0.00084 ETH.
    transfers = Transfers(keyed, FILLING.replace('"9"', '"0.001"'))
    both = [transfers.present(replace(transfers.empty, nonce=nonce)) for nonce in (7, 8)]
    assert [transfers.verdict(each) for each in both] == ["auto", "auto"]
    assert sorted(transfers.is_signed(each) for each in both) == [False, True]


@pytest.mark.paired
def test_r35_fill_gaps_does_not_cancel_a_signed_payment(keyed):
    transfers = Transfers(keyed, FILLING)
    assert transfers.sign_by("ab", transfers.present(PAYMENT, transfers.create()))
    keyed.restart("a")
    cancellation = transfers.present(transfers.empty)
    assert not transfers.is_signed(cancellation)
    assert [transfers.verdict(cancellation, name) for name in "abc"] == ["refused", "refused", "auto"]
    # As in release 0.2.0, a rule for any requester and any recipient approves a cancellation.
    assert Transfers(keyed, FOR_ANYBODY).verdict(transfers.present(transfers.empty)) == "auto"


@pytest.mark.paired
def test_r35_a_failed_transfer_can_be_filled_only_where_no_signature_share_has_left(keyed):
    transfers = Transfers(keyed, FILLING + ASK)
    failed = transfers.present(PAYMENT, transfers.create())
    for name in "ab" * 10:
        keyed.sync(name)
        if sent := [each for each in "ab" if keyed.store(each).database.rows("SELECT 1 FROM slots")]:
            break
    # The coordinator keeps the first signature share, and reports a failure.
    failed.state = failed.ceremony.state = FAILED
    (sender,) = sent
    filler = transfers.present(transfers.empty)
    verdicts = {name: transfers.verdict(filler, name) for name in "abc"}
    assert verdicts == dict.fromkeys("abc", "auto") | {sender: "ask"}


@pytest.mark.paired
def test_r35_a_filler_that_was_signed_in_advance_cannot_cancel_an_automatic_payment(keyed):
    transfers = Transfers(keyed, FILLING)
    assert transfers.sign_by("ab", transfers.present(transfers.empty))
    assert transfers.verdict(transfers.present(replace(transfers.empty, gas_price=50 * GWEI))) == "auto"
    payment = transfers.present(PAYMENT, transfers.create())
    assert [transfers.verdict(payment, name) for name in "ab"] == ["ask", "ask"]
    keyed.approve(payment, "a", "b")
    assert transfers.sign_by("ab", payment)
    faster = replace(PAYMENT, gas_price=50 * GWEI)
    assert (
        transfers.verdict(transfers.present(faster, transfers.create(), transfers.replace("speed_up")))
        == "auto"
    )


@pytest.mark.paired
@pytest.mark.parametrize("order", [1, -1], ids=["filler first", "payment first"])
def test_r35_the_last_check_stops_a_race_between_a_filler_and_a_payment(keyed, order):
    transfers, node = Transfers(keyed, FILLING), keyed.nodes["a"]
    both = [transfers.present(transfers.empty), transfers.present(PAYMENT, transfers.create())][::order]
    assert [transfers.verdict(each) for each in both] == ["auto", "auto"]
    attempt = Attempt(frozenset(map(keyed.node_id, "ab")), tuple(map(keyed.node_id, "ab")))
    first, second = [replace(node.check(stored_record(keyed, each)), attempt=attempt) for each in both]
    node.checks.confirm(first, node.policy())
    with pytest.raises(RefusalError, match="holder must decide" if order == 1 else "its requester"):
        node.checks.confirm(second, node.policy())


@pytest.mark.parametrize(
    ("entries", "version", "message"),
    [
        ({"fill_gaps": True}, 7, "fill_gaps: needs `per_day`"),
        ({"types": ["Refresh"], "fill_gaps": True}, 7, 'whose `types` include "Sign"'),
    ],
)
def test_an_invalid_fill_gaps_rule_is_refused(entries, version, message):
    with pytest.raises(NodeError, match=message):
        rules(entries, version=version)


def test_the_policy_command_describes_a_rule_for_fillers(keyed):
    for earlier in ({}, {"action": "ask", "to": ["payroll"]}, {"action": "ask", "requesters": [CLIENT.key]}):
        assert not rules(earlier, ONLY_FILLERS).find_unreachable_rules("")
    assert rules({"action": "ask"}, ONLY_FILLERS).find_unreachable_rules("").keys() == {1}
    assert not rules(ONLY_FILLERS | {"to": []}).rules[0].explain_never_matches([BOOK])
    Transfers(keyed, FILLING.replace(f'"{CLIENT.key.upper()}"', ""))
    shown = run_ok(keyed.state("a"), "policy")
    assert "requested by no API client" in shown
    assert "gap fillers from any requester" in shown
    assert "WARNING" not in shown

"""Real nodes check each request of a sweep, whatever the coordinator does (R35)."""

from dataclasses import replace

import pytest

from signers.checks.payments import payment_memory, sweeps
from signers.checks.rules.local_policy import LocalPolicy
from signers.errors import NodeError
from tests.chains.evm_builders import BOOK, ETH, GWEI, PAYEE, USDC
from tests.signers.checks.client_requests import ASK, CLIENT, is_unintended_repetition, load_requester
from tests.signers.checks.sweeping import ANYBODY, GAS, SWEEPS, WITHDRAWALS, template, vault
from tests.signers.notifications import NotificationInbox
from tests.signers.world import DAY, GROUP, VAULT, now_ms
from tests.wire.signed_requests import forwarded
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.sign_batch import BatchItem
from wire.signing.own_addresses import list_own_moves
from wire.signing.signed_request import verify
from wire.summaries.facts import Fact
from wire.summaries.sign_facts import sign_sections
from wire.summaries.titles import intent_title

pytestmark = pytest.mark.paired

__all__ = ["template", "vault"]


@pytest.mark.parametrize("way", ["sweep", "transfer", "by hand"])
def test_r35_a_sweep_does_not_use_up_the_daily_limit_for_withdrawals(vault, way):
    if way == "by hand":
        vault.use(SWEEPS + WITHDRAWALS + ASK)
        vault.sign_by_hand(vault.ask(None, vault.tokens(100)))
    else:
        body = {"from": vault.address(100), "to": vault.address(0), "asset": "USDC", "amount": "5000"}
        transfer = vault.create(**body, external_id="single", target_group_id=GROUP)
        assert vault.sign_by(
            "ab", vault.ask(vault.order() if way == "sweep" else transfer, vault.tokens(100))
        )
    assert vault.verdict(vault.withdraw()) == "auto"
    (payment,) = vault.world.store("a").payments.last_24_hours(VAULT, now_ms(), "")
    fee = 21_000 * 40 * GWEI
    assert [(asset.symbol or asset.chain, paid) for asset, paid in payment.paid] == [
        ("ETH", fee),
        ("overhead", fee),
    ]
    facts = vault.world.store("a").facts
    assert (len(facts.of_kind("sweep")), facts.of_kind("gas")) == (way == "sweep", [])
    # Another customer has deposited the same amount.
    equal = vault.ask(vault.order(), vault.tokens(101))
    assert vault.verdict(equal) == "auto"


@pytest.mark.parametrize("case", ["other rule", "rule for sweeps", "gas"])
def test_r35_only_a_rule_for_sweeps_silences_the_notice_of_a_repeated_move(vault, monkeypatch, case):
    def request(order, nonce):
        if case == "gas":
            return vault.fund(order, 100, nonce=nonce)
        return vault.ask(order, vault.tokens(100, amount=5, nonce=nonce))

    vault.use(WITHDRAWALS.replace(CLIENT.key, "*") if case == "other rule" else ANYBODY)
    phone = NotificationInbox(vault.world, monkeypatch)
    assert vault.sign_by("ab", request(None, 7))
    # No rule lists the key that signs this sweep, so the key may be the coordinator's own.
    assert vault.verdict(request(vault.order(), 8)) == "auto"
    assert any("DOUBLE PAYMENT" in text for text in phone.news()) == (case != "rule for sweeps")


@pytest.mark.parametrize(("recipient", "condition"), [(2, ""), (0, 'paths = ["m/0"]\n')])
def test_r35_other_moves_within_the_vault_count_in_full(vault, recipient, condition):
    vault.use(SWEEPS + condition + WITHDRAWALS + ASK)
    vault.sign_by_hand(vault.ask(None, vault.tokens(100, recipient)))
    assert vault.verdict(vault.withdraw()) == "ask"


def test_r35_a_rule_for_sweeps_approves_nothing_else(vault):
    vault.use(ANYBODY)
    assert vault.verdict(vault.ask(None, vault.tokens(100), vault.coins(7, 1, value=50 * ETH))) == "auto"
    for item in (
        vault.tokens(100, 2, amount=1),
        vault.tokens(1, 0, amount=1),
        vault.tokens(100, to=PAYEE),
        vault.coins(4, 100),
        vault.coins(4, 0, to=PAYEE),
        vault.tokens(100, gas_price=ETH // 100_000),
    ):
        assert vault.refusal(vault.ask(None, vault.tokens(101, amount=1), item))
    assert vault.refusal(vault.ask(None, vault.coins(100, 2)))
    assert "gas_per_address" in vault.refusal(vault.fund(None, 0, value=ETH))
    assert "gas_per_address" in vault.refusal(vault.fund(None, 100, chain_id=987_654))
    vault.use(ANYBODY.replace('ETH = "2"', 'ETH = "0.001"'))
    assert "paying 0.00168 ETH" in vault.refusal(vault.ask(None, vault.tokens(100), vault.tokens(101)))
    assert "paying 0.01084 ETH" in vault.refusal(vault.fund(None, 100))
    vault.use(ANYBODY.partition("gas_per")[0])
    assert "gas_per_address" in vault.refusal(vault.fund(None, 100))
    vault.use(WITHDRAWALS)
    assert "collect_to" in vault.refusal(vault.ask(vault.order(), vault.tokens(100, amount=5)))
    assert "collect_to" in vault.refusal(vault.fund(vault.order(), 100))


def test_r35_gas_is_capped_for_each_address_and_day(vault):
    vault.use(ANYBODY)
    assert vault.sign_by("ab", vault.fund(None, 100))
    for changes in ({"nonce": 8}, {"sender": 5}, {"chain_id": 10}):
        assert "gas_per_address" in vault.refusal(vault.fund(None, 100, value=GAS + 1, **changes))
    both = vault.coins(4, 101, nonce=8), vault.coins(4, 100, value=GAS + 1, nonce=9)
    assert "gas_per_address" in vault.refusal(vault.ask(None, *both, gas_for=(101, 100)))
    assert vault.verdict(vault.fund(None, 100, value=2 * GAS)) == "auto", "a replacement counts once"
    assert vault.verdict(vault.fund(None, 101, value=2 * GAS, nonce=8)) == "auto"
    rest = vault.fund(None, 100, nonce=8)
    assert vault.verdict(rest) == "auto"
    for later, count in ((DAY // 2, 2), (DAY, 1)):
        assert len(*sweeps.load_daily_gas(vault.world.store("a"), rest.intent, now_ms() + later)) == count


def test_r35_one_signed_sweep_funds_and_empties_each_sender_once_within_its_gas(vault, monkeypatch):
    order = vault.order()
    assert vault.sign_by("ab", vault.fund(order, 100))
    assert vault.sign_by("ab", vault.ask(order, vault.tokens(100)))
    assert vault.sign_by("ab", vault.fund(order, 100, value=1)), "the larger of one nonce's top-ups counts"
    for request, reason in (
        (vault.fund(vault.order(), 100, nonce=8), "a second time"),
        (vault.ask(vault.order(), vault.tokens(100, nonce=8)), "a second time"),
        (vault.ask(order, vault.tokens(101), vault.tokens(101, nonce=8)), "a second time"),
        (vault.fund(order, 101, nonce=8, value=GAS + 1), "exceed `max_gas`"),
        (vault.fund(vault.order(max_gas="1"), 101, nonce=8), "already signed different"),
        (vault.fund(vault.order(external_id="2", target_group_id=None), 101), "target_group_id"),
    ):
        assert reason in vault.refusal(request)
    assert vault.verdict(vault.ask(vault.order(external_id="2"), vault.tokens(100, nonce=8))) == "auto"
    last = vault.fund(order, 101, nonce=8)
    assert vault.verdict(last) == "auto"
    monkeypatch.setattr(payment_memory, "clock", lambda: now_ms() + 8 * DAY)
    assert "has ended" in load_requester(vault.world.store("a"), last.intent).problem


def test_r35_a_veto_stops_a_sweep_that_has_begun(vault):
    assert vault.sign_by("ab", vault.fund(vault.order(), 100))
    request = vault.ask(vault.order(), vault.tokens(100))
    assert vault.verdict(request) == "auto"
    vault.world.nodes["a"].withdraw(vault.world.store("a").requests.get(request.digest), "no")
    assert "a holder rejected" in vault.refusal(vault.ask(vault.order(), vault.tokens(101, amount=6)))


@pytest.mark.core
def test_r35_gas_that_the_holder_approved_unsigned_is_not_sent_again_by_a_rule(vault):
    vault.use(SWEEPS + ASK)
    vault.sign_by_hand(vault.fund(None, 100))
    again = vault.fund(vault.order(), 100, nonce=8)
    assert vault.verdict(again) == "ask"
    assert is_unintended_repetition(vault.world.store("a"), again.intent)


@pytest.mark.core
def test_r35_every_signed_term_of_a_sweep_is_compared(vault):
    def mismatch(request):
        try:
            verify(request.signed_request, request.intent, request.texts()["policy"])
        except WireError as error:
            return error.field
        return ""

    order, named, item = vault.order(), vault.order(senders=[vault.address(7)]), vault.tokens(100, amount=5)
    coin = vault.order(asset="ETH", min_amount="0", gas_from=None, max_gas=None)
    bumped = vault.ask(order, item)
    bumped.signed_request = forwarded(order, vault.replace("cancel", external_id="sweep"))
    cases = [
        (vault.ask(vault.order(age=DAY // 2, description=""), item), ""),
        (vault.ask(named, vault.tokens(7)), ""),
        (vault.fund(named, 7), ""),
        (vault.ask(coin, vault.coins(100, 0)), ""),
        (vault.ask(vault.order(age=DAY + DAY // 24), item), "timestamp"),
        (vault.ask(vault.order(age=-DAY // 24), item), "timestamp"),
        (vault.ask(order, item, vault.tokens(101, chain_id=10)), "chain_id"),
        (vault.ask(order, vault.tokens(100, 1)), "to"),
        (vault.ask(order, vault.coins(100, 0)), "asset"),
        (vault.ask(order, vault.tokens(100, amount=4)), "min_amount"),
        (vault.ask(order, vault.tokens(99)), "senders"),
        (vault.ask(order, replace(item, path=(0, 100))), "senders"),
        (vault.ask(named, item), "senders"),
        (vault.fund(named, 100), "senders"),
        (vault.fund(order, 99), "senders"),
        (vault.fund(order, 100, sender=0), "gas_from"),
        (vault.fund(coin, 100), "gas_from"),
        (vault.ask(order, vault.coins(4, 100)), "sign"),
        (vault.ask(vault.order(target_group_id="other"), item), "target_group_id"),
        (vault.ask(vault.order(amount="1"), item), "amount"),
        (bumped, "path"),
    ]
    assert [mismatch(request) for request, _ in cases] == [field for _, field in cases]


def test_r35_a_node_derives_each_recipient_that_it_shows_as_the_vaults_own(vault):
    def shown(request):
        (section,) = sign_sections(request.intent, BOOK, Fact("Requester"))
        (row,) = (each for each in section.facts if each.label == "Recipient")
        return intent_title(request.intent, vault.world.ask.policy), row.value, bool(row.warning)

    assert shown(vault.fund(None, 999_999)) == (
        "Send 0.01 ETH as gas to 1 of this vault's addresses",
        "This vault, address 999999, as gas",
        False,
    )
    assert shown(vault.ask(None, vault.tokens(100, 99))) == (
        "Move 5,000 USDC to this vault's address 99",
        "This vault, address 99",
        False,
    )
    assert shown(vault.ask(None, vault.tokens(0, 100)))[1:] == ("", True)
    intent = vault.fund(None, 100).intent
    assert list_own_moves(replace(intent, expected=intent.expected[::-1]))
    vault.use(ASK)
    for item in (
        vault.coins(4, 102),
        vault.coins(101, 101),
        vault.coins(4, 101, value=0),
        vault.coins(4, 101, data=b"\1"),
        vault.coins(4, 101, access_list=([USDC, []],)),
        vault.tokens(4, 101),
        BatchItem(b"anything"),
    ):
        request = vault.ask(None, vault.coins(4, 100), item, gas_for=(100, 101))
        assert vault.verdict(request) == "refused"
        assert vault.world.store("a").requests.get(request.digest).code == "not_own_address"
    for indexes in ((100,), (100, 100), (100, 101, 102), (100, 1_000_000)):
        with pytest.raises(WireError, match="gas_for"):
            Intent.parse(replace(request.intent, gas_for=indexes).encode())


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (f'version = 7\n{SWEEPS}to = ["*"]', "cannot be combined"),
        (f"version = 7\n{SWEEPS}fill_gaps = true", "cannot be combined"),
        (f"version = 7\n{ASK}collect_to = []", "at least one address"),
        (f"version = 7\n{ASK}collect_to = [100]", r"collect_to\[0\]"),
        (f'version = 7\n{ASK}gas_per_address = {{ ETH = "1" }}', "at least one address"),
    ],
)
def test_an_invalid_rule_for_sweeps_is_refused(text, problem):
    with pytest.raises(NodeError, match=problem):
        LocalPolicy.from_toml(text, "policy.toml")


@pytest.mark.core
def test_a_rule_for_sweeps_is_described_and_is_shadowed_only_by_a_rule_for_everything():
    limited = f'{ASK}most = {{ ETH = "1" }}\n'
    for first, second, unreachable in (
        (ASK, SWEEPS, [1]),
        (f"{ASK}collect_to = [0]\n", limited, []),
        (limited, f"{limited}collect_to = [0]\n", []),
        (f'{ASK}requesters = ["{CLIENT.key}"]\n', SWEEPS, []),
    ):
        policy = LocalPolicy.from_toml(f"version = 7\n{first}{second}", "policy.toml")
        assert list(policy.find_unreachable_rules("")) == unreachable
    assert "address 0 or 1, of any amount because only their fees count" in policy.rules[1].description
    assert "gas of at most 0.02 ETH per address" in policy.rules[1].description

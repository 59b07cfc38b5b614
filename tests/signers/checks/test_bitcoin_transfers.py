"""Real nodes pay a Bitcoin transfer at most once, whichever coins the coordinator offers (R35)."""

import pytest

from tests.chains.psbt_builders import PAYEE, Coin
from tests.signers.checks.bitcoin_transfers import BODY, COBO_BODY, BitcoinTransfers
from tests.signers.checks.client_requests import ASK, CLIENT, RULE
from tests.signers.node_records import description_after_sync, stored_record
from tests.signers.world import VAULT, now_ms
from tests.wire.signed_requests import forwarded

pytestmark = pytest.mark.security

RULES = (
    f'version = 7\n{RULE}requesters = ["{CLIENT.key}"]\nper_day = {{ BTC = "0.025" }}\naction = "auto"\n{ASK}'
)


@pytest.fixture
def transfers(keyed):
    return BitcoinTransfers(keyed, RULES)


@pytest.mark.paired
def test_r35_every_attempt_must_begin_with_the_anchor_and_counts_once(transfers):
    first = transfers.offer(0)
    assert transfers.sign_by("ab", first)
    for coins, then in (((1,), ""), ((1, 0), "speed_up"), ((1,), "cancel")):
        assert first.intent.request_id in transfers.problem(transfers.offer(*coins, then=then))
    assert transfers.sign_by("ab", transfers.offer(0, 1, then="speed_up", fee=5000))
    assert transfers.verdict(transfers.offer(2, id="inv-18")) == "auto"


@pytest.mark.paired
def test_r35_a_cancellation_spends_no_coin_that_only_another_payment_has(transfers):
    other = transfers.offer(0, 1, id="inv-16")
    assert transfers.sign_by("ab", other)
    for coins in ((0,), (1,), (2, 1)):
        assert "another payment" in transfers.problem(transfers.offer(*coins, then="cancel"))
    # Coin 1 is free again once a cancellation of the other payment is final.
    assert transfers.sign_by("ab", transfers.offer(2, 1))
    assert "another payment" in transfers.problem(transfers.offer(2, 0, then="cancel"))
    nonces = transfers.world.store("a").signed_nonces
    nonces.compact(stored_record(transfers.world, other), nonces.keys_of(other.digest), "payment")
    assert "another payment" in transfers.problem(transfers.offer(2, 0, then="cancel"))
    assert transfers.verdict(transfers.offer(2, 1, 3, then="cancel")) == "auto"


@pytest.mark.core
@pytest.mark.paired
def test_r35_a_signed_cancellation_fixes_the_anchor_and_does_not_outweigh_a_veto(transfers):
    assert transfers.sign_by("ab", transfers.offer(0, then="cancel"))
    assert transfers.verdict(transfers.offer(0, then="cancel", fee=5000)) == "auto"
    moved = transfers.offer(1)
    assert "different payments or coins" in transfers.problem(moved)
    transfers.world.nodes["a"].reject(stored_record(transfers.world, moved), "no")
    assert "a holder rejected" in transfers.problem(transfers.offer(0))


def test_r35_a_fee_above_the_rules_limit_waits_and_its_veto_covers_every_anchor(transfers):
    costly = transfers.offer(0, fee=100_001)
    assert transfers.problem(costly) == ""
    transfers.world.nodes["a"].reject(stored_record(transfers.world, costly), "no")
    assert "a holder rejected" in transfers.problem(transfers.offer(1))


def test_r35_a_payment_that_was_approved_without_its_id_must_have_spent_the_anchor(transfers):
    stripped = transfers.offer(0)
    stripped.signed_request = ""
    transfers.world.approve(stripped, "a")
    assert [transfers.verdict(transfers.offer(*coins)) for coins in ((1, 0), (0, 1))] == ["ask", "auto"]


def test_r35_cobos_body_needs_its_opt_in(transfers):
    with_cobo = RULES.replace("per_day", "cobo_api = true\nper_day")
    (transfers.world.state("c") / "policy.toml").write_text(with_cobo)
    native, cobo = transfers.offer(0), transfers.offer(1)
    cobo.signed_request = forwarded(CLIENT.call("/transactions/transfer", COBO_BODY, now_ms()))
    assert [transfers.verdict(native, name) for name in "bc"] == ["auto", "auto"]
    assert [transfers.verdict(cobo, name) for name in "bc"] == ["ask", "auto"]


@pytest.mark.paired
def test_r35_coins_for_a_receiving_address_use_up_the_daily_limit(keyed):
    anybody = RULES.replace(CLIENT.key, "*")
    transfers = BitcoinTransfers(keyed, anybody)
    deposit = transfers.offer(0, payments=(Coin(2_000_000, place="0/29"),))
    text = description_after_sync(keyed, deposit)
    assert "Pay 0.02 BTC" in text
    assert "This vault, receiving address 29" in text
    assert transfers.sign_by("ab", deposit)
    following = transfers.offer(1)
    assert [transfers.verdict(following, name) for name in "abc"] == ["ask", "ask", "auto"]


STRICT = "allow_disjoint_quorums = true\n" + RULES
CONSOLIDATE = {"body": {"network": "btc", "consolidate": {"max_fee_rate": "9"}}, "payments": ()}


def send_all(transfers, amount, fee=1000, **options):
    shape = {"payments": ((amount - fee, PAYEE),), "change": ()}
    return transfers.offer(Coin(amount), body=BODY | {"amount": "all"}, **shape, **options)


@pytest.mark.paired
def test_r35_a_rule_accepts_the_requester_of_an_order_without_an_amount(transfers):
    (transfers.world.state("a") / "policy.toml").write_text(STRICT)
    (transfers.world.state("c") / "policy.toml").write_text(RULES.replace(CLIENT.key, "*"))
    for request in (send_all(transfers, 2_000_000), transfers.offer(0, 1, id="inv-18", **CONSOLIDATE)):
        assert [transfers.verdict(request, name) for name in "abc"] == ["auto"] * 3


@pytest.mark.paired
def test_r35_an_order_without_an_amount_is_shown_and_counted_with_what_it_really_pays(keyed):
    transfers = BitcoinTransfers(keyed, STRICT)
    assert transfers.verdict(send_all(transfers, 2_500_001, id="too much")) == "ask"
    everything = send_all(transfers, 2_498_000)
    assert "Pay 0.02497 BTC" in description_after_sync(keyed, everything)
    assert transfers.sign_by("ab", everything)
    assert transfers.verdict(send_all(transfers, 2_498_000, fee=5000, then="speed_up")) == "auto"
    assert "different payments or coins" in transfers.problem(send_all(transfers, 1500, fee=500))
    merged = transfers.offer(0, 1, id="first", **CONSOLIDATE)
    assert "0.0000141 BTC" in description_after_sync(keyed, merged)
    assert transfers.sign_by("ab", merged)
    assert "different payments or coins" in transfers.problem(
        transfers.offer(2, 3, id="first", **CONSOLIDATE)
    )
    # The first fee has left only 590 satoshis of the daily limit.
    following = [transfers.offer(2, 3, id=str(fee), fee=fee, **CONSOLIDATE) for fee in (590, 591)]
    assert [transfers.verdict(each) for each in following] == ["auto", "ask"]


@pytest.mark.paired
def test_r35_a_consolidation_cannot_cancel_a_signed_payment(keyed):
    transfers = BitcoinTransfers(keyed, STRICT)
    assert transfers.sign_by("ab", transfers.offer(0))
    assert "another payment" in transfers.problem(transfers.offer(1, 0, id="merge", **CONSOLIDATE))


@pytest.mark.security
def test_r35_after_a_rollback_no_rule_verifies_an_order_that_the_older_release_cannot_read(keyed):
    transfers = BitcoinTransfers(keyed, STRICT)
    output = {"to": BODY["to"], "amount": BODY["amount"], "external_id": "withdrawal"}
    requests = [
        transfers.offer(0, id="plain"),
        send_all(transfers, 2_000_000),
        transfers.offer(1, 2, id="merge", **CONSOLIDATE),
        transfers.offer(3, id="batch", body={"network": "btc", "outputs": [output]}),
    ]
    assert {transfers.verdict(each) for each in requests} == {"auto"}
    # Release 0.6.0 verifies the requester of a Bitcoin transfer only if this column is 1.
    rows = [keyed.store("a").signed_requests.get(each.intent.digest().hex()) for each in requests]
    assert [each.is_complete for each in rows] == [1, 0, 0, 0]
    assert [each.is_complete_0_7 for each in rows] == [0, 1, 1, 1]


def test_r35_an_order_of_a_new_kind_must_name_its_group_too(keyed):
    transfers = BitcoinTransfers(keyed, STRICT)
    request = send_all(transfers, 2_000_000)
    body = BODY | {"amount": "all", "external_id": "inv-17"}
    request.signed_request = forwarded(transfers.call(f"/vaults/{VAULT}/transfers", body))
    assert (transfers.problem(request), transfers.verdict(request)) == ("", "ask")

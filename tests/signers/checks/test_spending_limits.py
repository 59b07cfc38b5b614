"""Tests of a node's spending limits: recipients, amounts, time windows and what counts towards them (R34,
R35).
"""

import time
from dataclasses import replace
from typing import Any

import pytest

from chains.solana_token_account import derive_token_account
from signers.errors import NodeError, RefusalError
from signers.store.tables.requests import OPERATOR
from signers.store.tables.spending import DAY_MS, SignedPayment
from signers.workflow.requests.request_status import status_line, waits_for_holder
from tests.chains.decoders.solana_samples import FOUR, TO_A_PERSON, TOKENS, TWO
from tests.chains.evm_builders import (
    BOOK,
    ETH,
    PAYEE,
    PAYEE_TEXT,
    USDC,
    abi_call,
    transaction,
    usdc_transfer,
)
from tests.chains.safe_builders import OTHER, SAFE, SAFE_TEXT, TO, safe_exec_call
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.checks.local_rules import DAILY, HOUR, MIDNIGHT, rules, verdict
from tests.signers.fake_coordinator import FAILED, OPEN, SUCCEEDED
from tests.signers.node_records import verdict_code
from tests.signers.sign_requests import pay, sync_until_ended
from tests.signers.vault_history import VaultHistory
from tests.signers.world import ASK_POLICY, World
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken
from wire.signing.conflict_keys import conflict_keys
from wire.votes.approval import APPROVE, NodeApproval

TO_PAYROLL = {"to": ["payroll"], "most": {"USDC": "12500", "ETH": "0.01"}}


@pytest.mark.core
def test_r35_a_rule_approves_only_its_listed_recipients_up_to_its_limits() -> None:
    assert verdict(evm_batch(usdc_transfer()), TO_PAYROLL) == "auto"
    above = verdict(evm_batch(usdc_transfer(12_500_000_001)), TO_PAYROLL)
    assert above == (
        f"no_rule: no rule in policy.toml allows paying 12,500.000001 USDC to payroll ({PAYEE_TEXT}):"
        " the highest limit is 12,500 USDC"
    )
    # Two together are one request.
    assert "25,000 USDC" in verdict(evm_batch(usdc_transfer(), usdc_transfer()), TO_PAYROLL)
    stranger = transaction(USDC, abi_call("transfer(address,uint256)", 7, 1))
    assert (
        verdict(evm_batch(stranger), TO_PAYROLL)
        == f"no_rule: no rule in policy.toml allows payments to 0x{7:040}"
    )
    assert verdict(evm_batch(usdc_transfer(), stranger), TO_PAYROLL).startswith("no_rule")
    # On another chain the address may be anybody's.
    limits = TO_PAYROLL | {"most": {"ETH": "9"}}
    pay = [transaction(PAYEE, value=ETH, chain=chain) for chain in (8453, 1)]
    assert verdict(evm_batch(pay[1]), limits) == "auto"
    assert verdict(evm_batch(*pay), limits).startswith("no_rule")
    assert verdict(evm_batch(stranger), TO_PAYROLL | {"to": ["*"]}) == "auto"
    # The fee is money, too.
    assert "0.004 ETH" in verdict(evm_batch(usdc_transfer()), TO_PAYROLL | {"most": {"USDC": "12500"}})


def test_r35_a_solana_token_payment_matches_only_the_recipients_own_token_account() -> None:
    book = AddressBook((NamedRecipient("payroll", "Solana", TWO),), (NamedToken("Solana", FOUR, "USDC", 6),))
    limits = {"to": ["payroll"], "most": {"USDC": "12500", "SOL": "0.01"}}
    theirs = TOKENS.replace(b"\5" * 32, derive_token_account(b"\2" * 32, b"\4" * 32))
    for message, verdict_of_it in ((theirs, "auto"), (TOKENS, "no_rule")):
        batch = SignBatch("ed25519", "none", (BatchItem(message),))
        assert verdict(batch, limits, book=book).startswith(verdict_of_it)


@pytest.mark.core
@pytest.mark.security
def test_r35_rent_goes_only_to_the_recipients_of_a_rule() -> None:
    book = AddressBook((NamedRecipient("payroll", "Solana", TWO),), (NamedToken("Solana", FOUR, "USDC", 6),))
    limits = {"to": ["payroll"], "most": {"USDC": "12500", "SOL": "0.01"}}
    # The tokens still go to payroll, but the new account is a stranger's.
    stranger = TO_A_PERSON.replace(b"\2" * 32, b"\6" * 32)
    for message, expected in ((TO_A_PERSON, "auto"), (stranger, "no_rule")):
        batch = SignBatch("ed25519", "none", (BatchItem(message),))
        assert verdict(batch, limits, book=book).startswith(expected)


@pytest.mark.security
def test_r35_every_paying_safe_must_be_in_the_address_book() -> None:
    book = replace(BOOK, payees=(*BOOK.payees, NamedRecipient("our Safe", "chain 1", SAFE_TEXT)))
    taken = safe_exec_call(int.from_bytes(USDC), abi_call("transferFrom(address,address,uint256)", TO, TO, 5))
    for content in (safe_exec_call(TO, value=1), taken):
        direct = evm_batch(transaction(SAFE, content))
        assert verdict(direct, TO_PAYROLL, book=book) == "auto"
        assert f"through Safe {SAFE_TEXT}, which is not in" in verdict(direct, TO_PAYROLL)
        outer = transaction(OTHER.to_bytes(20), safe_exec_call(int.from_bytes(SAFE), content))
        for nested in (outer, transaction(SAFE, safe_exec_call(OTHER, content))):
            assert "not in the vault's address book" in verdict(evm_batch(nested), TO_PAYROLL, book=book)


@pytest.mark.parametrize(
    "message",
    [
        transaction(USDC, abi_call("approve(address,uint256)", int.from_bytes(PAYEE), 1)),
        transaction(PAYEE, b"call"),
        transaction(PAYEE, abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 1)),
        transaction(PAYEE, value=1, chain=5),
        b"\x19Ethereum Signed Message:\n5hello",
        b"\xff",
    ],
)
def test_r34_a_rule_with_limits_matches_only_payments_of_known_assets(message: bytes) -> None:
    limits = {"to": ["*"], "most": {"USDC": "1000000", "ETH": "1000000"}}
    assert verdict(evm_batch(message), limits).startswith("no_rule")
    assert verdict(evm_batch(message), limits, {"action": "ask"}) == "ask"


def test_r34_no_automatic_rule_signs_an_undecodable_message() -> None:
    unread = evm_batch(b"\xff", hash="sha256")
    assert "cannot be decoded completely" in verdict(unread, {})
    assert "cannot be decoded completely" in verdict(evm_batch(b"d" * 32), {"bare_digests": True})
    assert verdict(unread, {}, {"action": "ask"}) == "ask"


def test_the_first_rule_whose_limit_covers_the_amount_decides() -> None:
    small, large = TO_PAYROLL | {"most": {"USDC": "5", "ETH": "0.01"}}, TO_PAYROLL | {"action": "ask"}
    assert verdict(evm_batch(usdc_transfer(5_000_000)), small, large) == "auto"
    assert verdict(evm_batch(usdc_transfer(5_000_001)), small, large) == "ask"
    assert "the highest limit is 12,500 USDC" in verdict(
        evm_batch(usdc_transfer(13_000_000_000)), small, large
    )


@pytest.mark.parametrize(
    ("hours", "open", "closed", "again"),
    [
        ("08:00-18:00", (8, 17.99), (0, 7.99, 18, 23), "2026-12-20 08:00:00 UTC"),
        ("22:30-06:00", (22.5, 23.9, 0, 5.9), (6, 22.4), "2026-12-20 22:30:00 UTC"),
        ("00:00-24:00", (0, 12, 23.99), (), ""),
        ("12:00-12:00", (0, 12, 23.99), (), ""),
    ],
)
def test_r35_a_request_outside_a_rules_hours_is_deferred_with_the_time_of_the_next_check(
    hours: str, open: tuple[float, ...], closed: tuple[float, ...], again: str
) -> None:
    rule = TO_PAYROLL | {"hours": hours}
    assert {verdict(evm_batch(usdc_transfer()), rule, at=int(hour * HOUR)) for hour in open} == {"auto"}
    for position, hour in enumerate(closed):
        said = verdict(evm_batch(usdc_transfer()), rule, at=int(hour * HOUR))
        assert said.startswith("not_now"), hour
        assert position or f"will check it again automatically at {again}" in said


@pytest.mark.core
def test_a_rule_with_only_hours_also_applies_to_text_messages() -> None:
    hello = evm_batch(b"\x19Ethereum Signed Message:\n5hello")
    assert verdict(hello, {"hours": "08:00-18:00"}, at=9 * HOUR) == "auto"
    assert verdict(hello, {"hours": "08:00-18:00"}).startswith("not_now")


def test_r35_a_request_approved_within_a_rules_hours_stays_valid_after_them(vault: VaultHistory) -> None:
    now, proposal, a = now_ms(), vault.sign(), vault.members["a"]
    begin, end = (time.strftime("%H:%M", time.gmtime(now // 1000 - 3600 * ago)) for ago in (3, 1))
    policy = rules({"hours": f"{begin}-{end}", "action": "ask"})
    assert refusal_code(RefusalError, lambda: vault.judge("a", proposal, policy)) == "not_now"
    approval = NodeApproval(
        digest=proposal.intent.digest(), decision=APPROVE, node_id=vault.id("a"), time=now - 2 * HOUR
    )
    a.store.requests.add_decision(approval.signed_by(a.identity.sign), OPERATOR)
    assert vault.judge("a", proposal, policy).voter


def payment(amount: int, at: int, *unique: str) -> SignedPayment:
    asset = next(
        each.asset
        for each in intent("Sign", sign=evm_batch(transaction(PAYEE, value=1))).decoded_payloads[0].effects
    )
    return SignedPayment(MIDNIGHT + at, frozenset(unique), ((asset, amount),))


def test_r35_the_daily_limit_applies_to_the_preceding_24_hours() -> None:
    rule = {"per_day": {"ETH": "10"}}
    pay = evm_batch(transaction(PAYEE, value=3 * ETH))
    day = [payment(4 * ETH, -20 * HOUR, "a"), payment(3 * ETH, -10 * HOUR, "b")]
    said = verdict(pay, rule, day=day)
    assert said.startswith(
        "not_now: the rule in policy.toml allows this request only up to 10 ETH in 24 hours"
    )
    assert "at 2026-12-20 04:00:00 UTC" in said
    assert verdict(pay, rule, day=day[1:]) == "auto"
    assert verdict(pay, rule | {"per_day": {"ETH": "11"}}, day=day) == "auto"
    assert "08:00:00" in verdict(pay, rule | {"hours": "08:00-09:00"}, day=day)
    # No day is long enough for it.
    assert "the highest limit is 10 ETH" in verdict(evm_batch(transaction(PAYEE, value=11 * ETH)), rule)


@pytest.mark.core
def test_r35_only_the_largest_of_payments_that_replace_each_other_is_counted() -> None:
    rule = {"per_day": {"ETH": "10.01"}}
    pay = evm_batch(transaction(PAYEE, value=5 * ETH))
    (unique,) = conflict_keys(intent("Sign", sign=pay))
    other = payment(5 * ETH, -HOUR, "x")
    assert verdict(pay, rule, day=[other, payment(4 * ETH, -HOUR, unique)]) == "auto"
    assert verdict(pay, rule, day=[other, payment(6 * ETH, -HOUR, unique)]).startswith("not_now")
    assert verdict(pay, rule, day=[other, payment(4 * ETH, -HOUR, "y")]).startswith("not_now")
    # Bitcoin: the first and the last could both happen.
    chain = [payment(4 * ETH, -HOUR, *inputs) for inputs in ("ab", "bc", "cd")]
    assert verdict(pay, rule, day=chain).startswith("not_now")
    assert verdict(pay, rule, day=[*chain[:2], payment(4 * ETH, -HOUR, "b", "e")]) == "auto"


@pytest.mark.core
@pytest.mark.parametrize(
    ("entry", "named"),
    [
        ({"most": {"ETH": 5}}, 'rule[0].most.ETH: must be an amount in quotes, such as "12500" or "0.5"'),
        ({"most": {"ETH": "1,000"}}, "rule[0].most.ETH"),
        ({"per_day": "5 ETH"}, "rule[0].per_day"),
        ({"hours": "8-18"}, "rule[0].hours"),
        ({"hours": "08:00-24:30"}, "rule[0].hours"),
        ({"to": "payroll"}, "rule[0].to"),
        (
            {"to": ["payroll"], "types": ["Refresh"]},
            'rule[0].to: is allowed only in a rule whose `types` include "Sign"',
        ),
    ],
)
def test_a_malformed_limit_is_refused_with_the_name_of_its_entry(entry: dict[str, Any], named: str) -> None:
    with pytest.raises(NodeError) as caught:
        rules(entry)
    assert named in caught.value.message


@pytest.mark.core
def test_the_spelling_of_an_amount_does_not_matter() -> None:
    assert rules({"most": {"ETH": "5.00"}}).rules == rules({"most": {"ETH": "5"}}).rules


@pytest.mark.core
def test_a_rule_after_one_with_wider_limits_is_reported_as_unreachable() -> None:
    ask = {"action": "ask"}

    def idle(*entries: dict[str, Any]) -> set[int]:
        return {*rules(*entries).find_unreachable_rules("")}

    assert idle(TO_PAYROLL, TO_PAYROLL) == {1}
    assert idle(TO_PAYROLL | {"to": ["*"]}, TO_PAYROLL) == {1}
    assert idle(TO_PAYROLL, TO_PAYROLL | {"to": ["exchange"]}) == set()
    assert idle(TO_PAYROLL, TO_PAYROLL | {"most": {"ETH": "0.02"}}) == set()
    assert idle(TO_PAYROLL | {"hours": "08:00-18:00"}, TO_PAYROLL) == set()
    assert idle(TO_PAYROLL | {"hours": "20:00-09:00"}, TO_PAYROLL | {"hours": "23:00-01:00"}) == {1}
    assert idle(TO_PAYROLL | {"per_day": {"ETH": "1"}}, TO_PAYROLL) == set()
    # Requests that cannot be decoded still reach the second rule.
    assert idle({}, ask) == set()
    assert idle({}, TO_PAYROLL | ask) == {1}
    assert idle({"to": ["*"]} | ask, ask) == set()


@pytest.mark.core
def test_a_rule_with_unknown_recipients_or_no_fee_coin_is_reported_as_never_matching() -> None:
    def unknown(**entries: Any) -> str:
        return rules(entries).rules[0].explain_never_matches([AddressBook(), BOOK])

    assert unknown(**TO_PAYROLL) == unknown(to=["*"]) == unknown(hours="08:00-09:00") == ""
    assert "no recipient named pay or Payroll" in unknown(to=["pay", "Payroll"])
    assert "`most` lists no coin" in unknown(most={"USDC": "5"})


# what a node counts


@pytest.fixture
def world_with_daily_limit(keyed: World) -> World:
    for name in "ab":
        (keyed.state(name) / "policy.toml").write_text(DAILY)
    return keyed


@pytest.mark.paired
def test_r35_a_payment_above_the_daily_limit_is_signed_once_earlier_payments_are_a_day_old(
    world_with_daily_limit: World,
) -> None:
    first = pay(world_with_daily_limit, 6, nonce=1)
    sync_until_ended(world_with_daily_limit, first)
    assert first.state == SUCCEEDED
    # A replacement pays once.
    sync_until_ended(world_with_daily_limit, higher := pay(world_with_daily_limit, 7, nonce=1))
    assert higher.state == SUCCEEDED
    second = pay(world_with_daily_limit, 4, nonce=2)
    assert verdict_code(world_with_daily_limit, second) == "not_now"
    world_with_daily_limit.restart("a")
    world_with_daily_limit.sync("a")
    assert verdict_code(world_with_daily_limit, second) == "not_now"
    # Until then it is not judged, and said, again.
    said = world_with_daily_limit.store("a").log_entries()
    world_with_daily_limit.sync("a")
    assert world_with_daily_limit.store("a").log_entries() == said
    for name in "ab":
        world_with_daily_limit.store(name).database.execute("UPDATE payments SET time = time - ?", (DAY_MS,))
    world_with_daily_limit.sync("a", "b")
    sync_until_ended(world_with_daily_limit, second)
    assert second.state == SUCCEEDED
    # What is older than a day is gone.
    assert world_with_daily_limit.store("a").database.rows("SELECT COUNT(*) FROM payments") == [(1,)]


@pytest.mark.paired
def test_r35_two_concurrent_payments_cannot_together_exceed_the_daily_limit(
    world_with_daily_limit: World,
) -> None:
    both = [pay(world_with_daily_limit, 6, nonce) for nonce in (1, 2)]
    assert [verdict_code(world_with_daily_limit, each) for each in both] == ["", ""]
    for each in both:
        sync_until_ended(world_with_daily_limit, each)
    assert sorted(each.state == SUCCEEDED for each in both) == [False, True]
    paid = world_with_daily_limit.store("a").payments.last_24_hours(
        both[0].intent.vault_id, world_with_daily_limit.store("a").now(), ""
    )
    assert len(paid) == 1


@pytest.mark.paired
def test_r35_an_auto_approved_payment_that_now_exceeds_the_limit_goes_to_the_holder(
    world_with_daily_limit: World,
) -> None:
    above = DAILY.partition("[[rule]]")[2].replace("auto", "ask").replace("per_day", "#")
    (world_with_daily_limit.state("a") / "policy.toml").write_text(f"{DAILY}[[rule]]{above}")
    (world_with_daily_limit.state("b") / "policy.toml").write_text(ASK_POLICY)
    late, first = (pay(world_with_daily_limit, 6, nonce, names="a") for nonce in (2, 1))
    world_with_daily_limit.approve(first, "b")
    sync_until_ended(world_with_daily_limit, first)
    world_with_daily_limit.approve(late, "b")
    for _ in range(3):
        world_with_daily_limit.sync("a")
    assert (late.ceremony.state, late.ceremony.reason) == (FAILED, "not_automatic")
    record = world_with_daily_limit.store("a").requests.get(late.digest)
    assert record is not None
    assert (late.state, waits_for_holder(world_with_daily_limit.store("a"), record)) == (OPEN, True)
    assert "awaiting your approval: Pay 6 ETH" in status_line(world_with_daily_limit.store("a"), record)
    world_with_daily_limit.nodes["a"].approve(record)
    world_with_daily_limit.mailbox.attempt(late)
    sync_until_ended(world_with_daily_limit, late)
    assert late.state == SUCCEEDED


def test_r35_a_name_in_a_rule_allows_its_own_address_on_each_chain() -> None:
    name = "M\u00fcller"
    book = AddressBook(
        (NamedRecipient(name, "chain 1", PAYEE_TEXT), NamedRecipient(name, "chain 10", SAFE_TEXT))
    )
    rule = {"to": ["Mu\u0308ller"]}
    verdicts = [
        verdict(evm_batch(transaction(to, value=ETH, chain=chain)), rule, book=book).split(":")[0]
        for to, chain in ((PAYEE, 1), (SAFE, 10), (PAYEE, 10), (SAFE, 1))
    ]
    assert verdicts == ["auto", "auto", "no_rule", "no_rule"]

"""Each condition of a local rule by itself, and the explanation that a refusal gives for it (R34, R35)."""

from dataclasses import replace
from typing import Any

import pytest

from chains.decoders.effects import NETWORK, UNLIMITED, Asset, PaymentEffect
from chains.decoders.evm_contracts import native_coin
from signers.checks.payments.gap_fillers import NonceHistory
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.rules.local_policy import LocalRule, load_policy, parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.checks.rules.rule_refusals import explain_refusal
from signers.checks.rules.toml_file import MAX_FILE_BYTES, text_list
from signers.errors import NodeError, RefusalError
from signers.store.tables.spending import SignedPayment
from tests.chains.call_builders import (
    ACCOUNT,
    BOOK,
    OWN,
    POOL,
    SAVINGS,
    SPONSORED,
    STRANGER,
    SUPPLY_ENTRY,
    WETH,
    WRAP,
    batch_of,
    call,
    encode,
    login,
    savings,
    supply,
    user_operation,
)
from tests.chains.evm_builders import (
    ETH,
    PAYEE,
    PAYEE_TEXT,
    USDC_TEXT,
    transaction,
    transaction_with_fee,
    usdc_transfer,
)
from tests.chains.safe_builders import through_safe
from tests.signers.checks.local_rules import HOUR, MIDNIGHT, URL, rules
from tests.wire.builders import intent
from wire.codec.fields import FieldReader
from wire.policy.address_book import AddressBook, NamedContract, NamedRecipient
from wire.policy.fee_limits import DEFAULT_FEES

CLIENT, OTHER = "ab" * 32, "cd" * 32
VERIFIED = VerifiedRequester(CLIENT, "inv-17", "", is_complete=True)
PAY, FILLER = transaction(PAYEE, value=ETH), transaction(bytes.fromhex(OWN[2:]))
TEXT, UNKNOWN = "I owe you nothing", call(STRANGER, "drain(uint256)", 1)
MOST = {"most": {"ETH": "2", "USDC": "1000"}}
PAYROLL, ASK = {"to": ["payroll"]} | MOST, {"action": "ask"}
CALLS, LOGINS, TEXTS = {"calls": [SUPPLY_ENTRY]}, {"logins": ["app.example.com"]}, {"texts_only": True}
DAILY, LISTED, DAYTIME = {"per_day": {"ETH": "2"}}, {"requesters": [CLIENT]}, {"hours": "08:00-18:00"}
FILLS = DAILY | {"fill_gaps": True}
AFTER_FILLER = NonceHistory(has_automatic_filler=True)


def facts(*contents: Any, **changes: Any) -> RuleInput:
    return replace(RuleInput(intent("Sign", sign=batch_of(*contents)), BOOK, MIDNIGHT), **changes)


def rule(*parts: dict[str, Any]) -> LocalRule:
    return rules({name: value for part in parts for name, value in part.items()}).rules[0]


def outcome(request: RuleInput, *entries: dict[str, Any]) -> str:
    """Return the action of the matching rule, or the code and the message of the refusal."""
    try:
        # The copy has none of the values that an earlier use has cached.
        return rules(*entries).rule_for(replace(request)).action
    except RefusalError as refusal:
        return f"{refusal.code}: {refusal.message}"


def pay(to: str, value: int = ETH, **options: Any) -> bytes:
    return transaction(bytes.fromhex(to[2:]), value=value, **options)


def spent(amount: int, *slots: str, age: int = HOUR, asset: Asset | None = None) -> SignedPayment:
    return SignedPayment(MIDNIGHT - age, frozenset(slots), ((asset or native_coin("chain 1"), amount),))


def after(*payments: SignedPayment, content: Any = PAY, **changes: Any) -> RuleInput:
    return facts(content, load_recent_payments=lambda: payments, **changes)


NO_ASSET = replace(BOOK, contracts=(*BOOK.contracts[:1], NamedContract("Savings", "chain 1", SAVINGS)))
WITH_MEMO = AddressBook((NamedRecipient("exchange", "chain 1", PAYEE_TEXT, memo="7"),))
STRANGERS = [f"0x{str(digit) * 40}" for digit in range(1, 6)]
VIA_SAFE = through_safe(STRANGER, PAYEE_TEXT, b"", value=ETH)
PAYMASTER_OP = user_operation(**SPONSORED)
SMALL = {"most": {"ETH": "0.5"}}
TO_PAYEE = f"to payroll ({PAYEE_TEXT})"


@pytest.mark.parametrize(
    ("asked", "entries", "ending"),
    [
        (facts(PAY), [TEXTS], "anything other than plain text messages"),
        (
            facts(TEXT),
            [TEXTS | LISTED],
            "verified no requester: no API client signed the request with an `external_id`",
        ),
        (facts(TEXT), [PAYROLL], "does more than pay assets that are listed in the vault's address book"),
        (facts(TEXT), [LOGINS, PAYROLL], "listed in the vault's address book"),
        (facts(PAY), [LOGINS], "anything other than logins (Sign-In with Ethereum)"),
        (facts(PAY), [LOGINS, {"to": ["operations"]}], f"payments {TO_PAYEE}"),
        (facts(login("other.example")), [LOGINS, PAYROLL], "a login to other.example"),
        (facts(login()), [PAYROLL], "listed in the vault's address book"),
        (facts(login()), [LOGINS | DAYTIME], "automatically at 2026-12-20 08:00:00 UTC"),
        (facts(PAY, requester=VERIFIED), [{"requesters": [OTHER]}], "external_id inv-17"),
        (facts(PAY), [LISTED | MOST, SMALL], "the highest limit is 0.5 ETH"),
        (facts(PAY), [SMALL], f"paying 1.004 ETH (including fees) {TO_PAYEE}: the highest limit is 0.5 ETH"),
        (
            facts(usdc_transfer()),
            [{"most": {"ETH": "0.004", "USDC": "1"}}],
            f"paying 12,500 USDC {TO_PAYEE}: the highest limit is 1 USDC",
        ),
        (
            facts(usdc_transfer(10**6)),
            [SMALL, {"most": {"USDC": "1"}}],
            "the highest limit is 1 USDC and 0.5 ETH",
        ),
        (facts(VIA_SAFE), [PAYROLL], f"{STRANGER}, which is not in the vault's address book"),
        (facts(VIA_SAFE), [SMALL], "the highest limit is 0.5 ETH"),
        (facts(*map(pay, STRANGERS[:3])), [PAYROLL], f"payments to {', '.join(STRANGERS[:3])}"),
        (facts(*map(pay, STRANGERS)), [PAYROLL], f"{STRANGERS[2]} and 2 others"),
        (
            facts(PAY, book=WITH_MEMO),
            [{"to": ["exchange"]}],
            '(exchange requires the memo "7", but there is none)',
        ),
        (facts(supply()), [CALLS | {"most": {"ETH": "1"}}], "to this vault: the highest limit is 0 USDC"),
        (facts(supply()), [ASK | SMALL, CALLS | {"to": ["x"]} | SMALL], "the highest limit is 0 USDC"),
        (facts(supply(), pay(STRANGER)), [ASK | SMALL, CALLS | {"to": ["x"]}], f"payments to {STRANGER}"),
        (
            facts(supply(receiver=STRANGER)),
            [PAYROLL, CALLS],
            'onBehalfOf does not meet the condition "vault"',
        ),
        (facts(supply(receiver=STRANGER)), [CALLS | ASK], 'onBehalfOf does not meet the condition "vault"'),
        (
            facts(call(STRANGER, "deposit()", value=ETH)),
            [PAYROLL | ASK],
            "among the contracts in the vault's address book",
        ),
        (facts(call(STRANGER, "deposit()", value=ETH)), [ASK | DAYTIME], "08:00:00 UTC"),
        (
            facts(call(STRANGER, "deposit()", value=ETH)),
            [{}],
            'add it to the address book, or add a rule with action = "ask" to policy.toml',
        ),
        (
            facts(UNKNOWN),
            [{}],
            'so no automatic rule signs it: add a rule with action = "ask" to policy.toml',
        ),
        (facts(PAYMASTER_OP), [MOST], "to allow it, add its name to `to`"),
        (facts(PAYMASTER_OP), [{"to": ["Sponsor"]}], ", Sponsor"),
        (facts(PAYMASTER_OP), [DAYTIME], "08:00:00 UTC"),
        (
            facts(WRAP, savings("deposit"), book=NO_ASSET),
            [MOST],
            f"of contract {SAVINGS} in the vault's address book",
        ),
        (facts(savings("deposit"), book=NO_ASSET), [DAYTIME], "08:00:00 UTC"),
        (
            facts(PAY, transaction_with_fee(ETH)),
            [MOST | {"most": {"ETH": "9"}}],
            "1 ETH in one transaction: the limit is 0.03 ETH. Send the request again"
            " with a lower fee, or raise `fee` in the rule",
        ),
        (facts(pay(PAYEE_TEXT, chain=987654)), [{"fee": {}}], "add the coin to the address book"),
        (facts(PAY), [{"fee": {"ETH": "0"}}, DAYTIME], "08:00:00 UTC"),
        (
            facts(PAY),
            [DAYTIME],
            "only during the hours 08:00-18:00 UTC: this node will check it again"
            " automatically at 2026-12-20 08:00:00 UTC",
        ),
        (
            after(spent(ETH)),
            [DAILY],
            "only up to 2 ETH in 24 hours: this node will check it again"
            " automatically at 2026-12-20 23:00:00 UTC",
        ),
        (facts(PAY, nonces=AFTER_FILLER), [DAYTIME], "08:00:00 UTC"),
    ],
)
def test_a_refusal_explains_the_condition_that_fails(asked, entries, ending) -> None:
    assert outcome(asked, *entries)[-len(ending) :] == ending


@pytest.mark.core
def test_a_refusal_suggests_fill_gaps_only_if_no_rule_accepts_the_filler_s_requester() -> None:
    assert "set `fill_gaps = true`" in outcome(facts(FILLER), PAYROLL)
    assert outcome(facts(FILLER), DAYTIME).startswith("not_now")


@pytest.mark.parametrize(
    ("asked", "entries", "expected"),
    [
        (facts(PAY, requester=VERIFIED), [LISTED], "auto"),
        (facts(PAY, requester=replace(VERIFIED, is_complete=False)), [LISTED], "no_rule"),
        (facts(PAY), [{"requesters": [CLIENT, "*"]}], "auto"),
        (facts(PAY), [{"requesters": []}], "no_rule"),
        (facts(PAY), [FILLS | LISTED], "no_rule"),
        (facts(FILLER), [FILLS | LISTED | {"to": ["payroll"]}], "auto"),
        (facts(FILLER), [FILLS | CALLS], "auto"),
        (facts(FILLER, nonces=NonceHistory(has_payment=True)), [FILLS | LISTED], "no_rule"),
        (facts(FILLER), [DAILY], "ask"),
        (facts(FILLER), [DAILY, {"action": "node"}], "node"),
        (facts(FILLER), [MOST | {"to": ["*"], "action": "passkey"}], "passkey"),
        (facts(FILLER, requester=VERIFIED), [LISTED], "auto"),
        (facts(FILLER, is_service_signer=True), [DAILY], "auto"),
        (facts(FILLER, nonces=replace(AFTER_FILLER, has_payment=True)), [DAILY], "auto"),
        (facts(PAY, nonces=AFTER_FILLER), [FILLS], "ask"),
        (facts(TEXT), [TEXTS], "auto"),
        (facts(login()), [LOGINS], "auto"),
        (facts(TEXT), [{}], "auto"),
        (facts(TEXT), [MOST], "no_rule"),
        (facts(TEXT, PAY), [MOST], "no_rule"),
        (facts(FILLER, nonces=AFTER_FILLER), [FILLS], "auto"),
        (facts(call(STRANGER, "deposit()", value=ETH), PAYMASTER_OP), [{"to": ["Sponsor"]}], "no_rule"),
        (facts(user_operation(**SPONSORED | {"paymaster": STRANGER})), [MOST | ASK], "no_rule"),
        (facts(supply()), [CALLS], "auto"),
        (facts(supply(), PAY), [CALLS], "no_rule"),
        (facts(supply(), WRAP), [CALLS], "no_rule"),
        (facts(supply(), PAY), [CALLS | PAYROLL], "auto"),
        (facts(WRAP), [PAYROLL], "no_rule"),
        (facts(WRAP), [{"to": ["WETH"]}], "auto"),
        (facts(PAY), [{"to": ["operations"]}], "no_rule"),
        (facts(VIA_SAFE), [{"to": ["*"]}], "auto"),
        (facts(through_safe(ACCOUNT, PAYEE_TEXT, b"", value=ETH)), [PAYROLL], "auto"),
        (facts(through_safe(STRANGER, WETH, encode("deposit()"), value=ETH)), [{"to": ["WETH"]}], "no_rule"),
        (facts(user_operation()), [PAYROLL], "auto"),
        (facts(PAYMASTER_OP), [{"to": ["*", "Sponsor"]}], "auto"),
        (facts(PAY, approved_at=MIDNIGHT - 7 * HOUR), [DAYTIME], "auto"),
        (facts(PAY, approved_at=MIDNIGHT - HOUR), [DAYTIME], "not_now"),
        (facts(PAY, now=MIDNIGHT + 3 * HOUR), [{"hours": "00:00-01:00"}], "not_now"),
        (facts(PAY, spent=[spent(ETH)]), [DAILY], "not_now"),
        (after(spent(ETH), spent=[]), [DAILY], "auto"),
    ],
)
def test_r35_a_rule_matches_exactly_within_its_conditions(asked, entries, expected) -> None:
    assert outcome(asked, *entries).partition(":")[0] == expected


@pytest.mark.parametrize(
    ("earlier", "fits"),
    [
        ([spent(ETH // 2), spent(ETH // 2)], False),
        ([spent(ETH // 2, "a"), spent(ETH // 2, "a")], True),
        ([spent(ETH, "a"), spent(1, "a")], False),
        ([spent(ETH // 2, "a", "b"), spent(1, "a"), spent(ETH // 2, "b")], False),
        ([spent(1, "x"), spent(ETH // 2, "a"), spent(ETH // 2, "a", "new")], True),
        ([spent(10**30, asset=Asset("chain 1", USDC_TEXT))], True),
        ([replace(spent(ETH), paid=(*spent(ETH).paid, (Asset("chain 1", STRANGER), 1)))], False),
    ],
)
def test_r35_a_day_s_total_counts_the_largest_of_the_transactions_that_exclude_each_other(earlier, fits):
    assert rule(DAILY).allows_now(after(*earlier)) == fits


def test_r35_a_daily_limit_has_room_when_enough_payments_are_a_day_old() -> None:
    earlier = [spent(ETH // 2, age=hours * HOUR) for hours in (4, 3, 2)]
    due = [rule(DAILY).earliest_time(after(*earlier[:count])) - MIDNIGHT for count in range(4)]
    assert due == [0, 0, 20 * HOUR, 21 * HOUR]


@pytest.mark.parametrize(
    ("hours", "inside", "outside"),
    [
        ("08:00-18:00", [8, 17], [7, 18]),
        ("22:00-02:00", [22, 23, 1], [2, 21]),
        ("08:00-08:00", [7, 8, 9], []),
        ("20:00-24:00", [20, 23], [0, 19]),
    ],
)
def test_hours_include_their_start_and_exclude_their_end(hours, inside, outside) -> None:
    window = rule({"hours": hours}).hours
    assert str(window) == hours
    assert all(window.opens_at(hour * HOUR) == hour * HOUR for hour in inside)
    for hour in outside:
        assert 0 < window.opens_at(hour * HOUR) - hour * HOUR < 24 * HOUR
        assert window.opens_at(hour * HOUR) % (24 * HOUR) == window.start


def test_r35_only_a_rule_that_pays_unattended_within_limits_has_default_fees() -> None:
    limited = [rule(MOST), rule(LISTED)]
    unlimited = [rule(), rule(MOST, ASK), rule(LISTED, TEXTS), rule(LISTED, LOGINS)]
    assert [each.fee_limit for each in (*limited, *unlimited)] == [DEFAULT_FEES] * 2 + [None] * 4
    assert rule(MOST, {"fee": {"ETH": "0"}}).fee_limit == {**DEFAULT_FEES, "ETH": 0}


@pytest.mark.core
@pytest.mark.parametrize(
    ("entries", "description"),
    [
        ({}, ""),
        (TEXTS | LISTED, f"plain text messages only; requested by API key {CLIENT}"),
        (LOGINS | {"requesters": []}, "logins to app.example.com only; requested by no API client"),
        (DAYTIME | {"requesters": ["*"]}, "requested by any requester; 08:00-18:00 UTC"),
        ({"to": ["payroll", "*"]}, "to payroll, anybody"),
        ({"calls": [{"contract": "Pool", "function": "claim()"}]}, "calls of claim() of Pool"),
        (FILLS, "at most 2 ETH in 24 hours; gap fillers from any requester, within the same limits"),
        (
            {"most": {"ETH": "1"}, "per_day": {"BNB": "2"}, "fee": {"POL": "3"}},
            "at most 1 ETH per request; at most 2 BNB in 24 hours; a fee of at most 0.03 ETH or 0.03 BNB or"
            " 3 POL per transaction",
        ),
    ],
)
def test_a_rule_s_description_has_exactly_its_limits(entries, description) -> None:
    assert rule(entries, ASK).description == description


@pytest.mark.parametrize(("requesters", "lists"), [([CLIENT], True), ([], False), (["*"], False)])
def test_only_a_rule_with_keys_relies_on_external_ids(requesters, lists) -> None:
    assert rule({"requesters": requesters}, ASK).lists_api_keys == lists


def test_a_rule_that_names_no_coin_describes_all_default_fees() -> None:
    assert all(coin in rule(LISTED).description for coin in DEFAULT_FEES)


@pytest.mark.parametrize(
    ("entries", "problem"),
    [
        (PAYROLL, ""),
        ({}, ""),
        (FILLS | {"to": []}, ""),
        ({"to": []}, "no recipient"),
        (FILLS | {"to": ["nobody"]}, "no recipient"),
        ({"per_day": {"USDC": "1"}}, "`per_day` lists no coin"),
    ],
)
def test_a_rule_that_no_payment_can_meet_is_explained(entries, problem) -> None:
    explanation = rule(entries).explain_never_matches([BOOK])
    assert (problem in explanation, bool(explanation)) == (True, bool(problem))


ANY_NAME, LOW_FEE = {"to": ["*"]}, {"fee": {"ETH": "0.01"}}


@pytest.mark.parametrize(
    ("wide", "narrow"),
    [
        ({}, PAYROLL),
        ({}, CALLS),
        ({}, LISTED),
        ({}, DAILY),
        ({}, ANY_NAME),
        (ANY_NAME, {"to": ["payroll"]}),
        (ANY_NAME, MOST),
        ({"to": ["a", "b"]}, {"to": ["a"]}),
        (MOST, SMALL),
        (CALLS | ANY_NAME, CALLS),
        (TEXTS, LOGINS),
        ({}, TEXTS),
        ({"logins": ["a.example", "b.example"]}, {"logins": ["a.example"]}),
        ({"requesters": [CLIENT, OTHER]}, LISTED),
        ({"requesters": ["*"]}, LISTED),
        (LISTED, {"requesters": []}),
        (DAYTIME, {"hours": "09:00-18:00"}),
        (DAYTIME, {"hours": "08:00-17:00"}),
        ({"hours": "00:00-24:00"}, DAYTIME),
        ({}, DAYTIME),
        ({}, LOW_FEE),
        ({"fee": {}}, LOW_FEE),
        (LOW_FEE, {"most": {"ETH": "0.01"}}),
        ({"fee": {"COIN": "1"}}, {"fee": {}}),
    ],
)
def test_wider_limits_cover_narrower_ones_and_not_the_reverse(wide, narrow) -> None:
    wide, narrow = rule(wide, ASK), rule(narrow, ASK)
    assert (wide.covers(narrow), narrow.covers(wide), wide.covers(wide)) == (True, False, True)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (DAILY, DAILY),
        (ANY_NAME, CALLS),
        (LISTED, {"requesters": ["*"]}),
        ({"fee": {}}, {"fee": {"COIN": "1"}}),
        (DAYTIME, {"hours": "08:00-08:00"}),
    ],
)
def test_a_rule_does_not_cover_another_that_allows_additional_requests(first, second) -> None:
    assert not rule(first, ASK).covers(rule(second, ASK))


def problem_of(entries: dict[str, Any], **top: Any) -> str:
    document = {"version": 7, "rule": [{"types": ["Sign"], "vaults": ["*"], "action": "auto"} | entries]}
    try:
        parse_policy(document | top, "http://127.0.0.1:1" if top.get("demo") else URL)
    except NodeError as error:
        return error.message.partition(":")[0].removeprefix("rule[0].")
    return ""


PASSKEY, SAFE_RULE = PAYROLL | {"action": "passkey"}, DAILY | LISTED
BARE = {"bare_digests": True}


@pytest.mark.parametrize(
    ("entries", "top", "field"),
    [
        ({"types": ["Refresh"]}, {"version": 7}, ""),
        ({"types": ["Refresh"]} | MOST, {}, "most"),
        ({"types": ["Refresh"]} | BARE, {}, "bare_digests"),
        (PASSKEY, {"version": 7}, ""),
        (PASSKEY | {"types": ["Sign", "Refresh"]}, {}, "action"),
        (PASSKEY | ANY_NAME, {"version": 2}, ""),
        (PASSKEY | ANY_NAME, {"version": 7}, "to"),
        (TEXTS | MOST, {}, "texts_only"),
        (LOGINS | TEXTS, {}, "logins"),
        (LOGINS | MOST, {}, "logins"),
        ({"calls": []}, {}, "calls"),
        ({"fill_gaps": True}, {}, "fill_gaps"),
        ({"fee": {"eth": "1"}}, {}, "fee.eth"),
        ({"hours": "8-18"}, {}, "hours"),
        ({"most": "1"}, {}, "most"),
        ({"most": {"ETH": 1}}, {}, "most.ETH"),
        (ASK | {"most": {"ETH": "0.50"}}, {}, ""),
        ({}, {"version": 1}, ""),
        (MOST, {"version": 1}, ""),
        (SAFE_RULE | ANY_NAME, {"version": 7}, ""),
        (ASK, {"version": 7}, ""),
        (LISTED | TEXTS, {"version": 7}, ""),
        (DAILY, {"version": 7}, "requesters"),
        (LISTED, {"version": 7}, "per_day"),
        (BARE, {"version": 7, "demo": True}, ""),
        (BARE, {"version": 7}, "requesters"),
        ({}, {"version": 7, "demo": True}, "requesters"),
    ],
)
def test_a_rules_file_is_refused_for_the_entry_at_fault(entries, top, field) -> None:
    assert problem_of(entries, **top) == field


def test_the_calls_of_all_rules_count_towards_daily_limits() -> None:
    policy = rules({}, CALLS)
    assert policy.calls == policy.rules[1].calls
    usdc = Asset("chain 1", USDC_TEXT)
    for content in (supply(), supply(receiver=STRANGER), savings("deposit")):
        assert (usdc, 100 * 10**6) in facts(content).with_calls(policy.calls).payments[0].paid


def test_a_refusal_takes_the_amounts_from_a_rule_that_allows_the_recipients() -> None:
    uncounted = {"calls": [SUPPLY_ENTRY | {"arguments": SUPPLY_ENTRY["arguments"] | {"amount": "any"}}]}
    refusal = outcome(facts(supply(), PAY), uncounted, CALLS | PAYROLL | {"most": {"ETH": "2"}})
    assert refusal.endswith("the highest limit is 0 USDC")
    assert "onBehalfOf does not meet" in outcome(facts(supply(), supply(receiver=STRANGER)), CALLS)


@pytest.mark.core
def test_a_refusal_names_a_gap_filler_only_if_one_was_signed() -> None:
    for nonces, named in ((AFTER_FILLER, True), (NonceHistory(), False)):
        assert ("gap filler" in explain_refusal([rule(DAILY)], facts(PAY, nonces=nonces)).message) == named


def test_amount_limits_do_not_defer_texts_or_payments_that_they_can_never_allow() -> None:
    assert rule(MOST).allows_amounts(facts(TEXT))
    assert rule(DAILY).allows_now(facts(TEXT))
    assert rule(MOST).earliest_time(after(spent(ETH))) == MIDNIGHT
    assert rule(DAILY).earliest_time(facts(pay(PAYEE_TEXT, 3 * ETH))) == MIDNIGHT


def test_an_unknown_amount_counts_as_unlimited_and_an_unknown_asset_is_not_counted() -> None:
    def counted(*effects: Any) -> list[int]:
        return [amount for _, amount in facts(PAY, book=NO_ASSET)._list_spending(effects)]

    assert counted(PaymentEffect(native_coin("chain 1"), None, PAYEE_TEXT)) == [UNLIMITED]
    assert counted(*facts(TEXT, savings("deposit")).effects) == [4 * 10**15]


@pytest.mark.core
def test_a_listed_function_that_counts_no_amount_still_counts_as_its_operation() -> None:
    arguments = {"assets": "any", "receiver": "vault"}
    deposit = {"contract": "Savings", "function": "deposit(uint256 assets, address receiver)"}
    calls = rule({"calls": [deposit | {"arguments": arguments}]}).calls
    assert (Asset("chain 1", USDC_TEXT), 10**8) in facts(savings("deposit"), calls=calls).payments[0].paid


def test_a_rules_file_may_have_the_maximum_size_and_repeat_an_entry(tmp_path) -> None:
    (path := tmp_path / "policy.toml").write_bytes(b"version = 7\n#".ljust(MAX_FILE_BYTES, b"-"))
    assert load_policy(path, URL).version == 7
    path.write_text(path.read_text() + "-")
    with pytest.raises(NodeError, match="is larger than") as caught:
        load_policy(path, URL)
    assert caught.value.code == "bad_policy"
    assert set(text_list().read(FieldReader({"to": ["a", "a"]}, ""), "to")) == {"a"}


ID = "0" * 32


@pytest.mark.parametrize(
    ("earlier", "later", "hides"),
    [
        ({}, {}, True),
        (ASK, {}, True),
        (ASK, ASK, True),
        ({}, ASK, False),
        ({}, ASK | MOST, True),
        ({"types": ["Refresh"]}, {}, False),
        ({"types": ["Refresh"]}, {"types": ["Refresh"]} | ASK, True),
        ({"vaults": [ID]}, {}, False),
        ({"organisations": [ID]}, {}, False),
        (ASK | MOST, {}, False),
        ({}, CALLS, False),
        (ASK, CALLS, True),
        (CALLS, CALLS, True),
        (CALLS | ANY_NAME, CALLS, True),
        ({}, FILLS, False),
        (ASK, FILLS, True),
        (ASK | ANY_NAME, FILLS, False),
        (ASK | LISTED, FILLS | LISTED, False),
        ({"schemes": ["ecdsa"]}, {}, False),
        ({"hash_algos": ["sha256"]}, {}, False),
        ({"hash_algos": ["sha256"]}, {"schemes": ["ed25519"]}, True),
        ({}, BARE, False),
        ({"paths": ["m/0"]}, {}, False),
    ],
)
def test_an_earlier_rule_hides_a_later_one_only_if_it_matches_all_its_requests(earlier, later, hides) -> None:
    assert bool(rules(earlier, later).find_unreachable_rules("")) == hides


def test_a_request_to_which_no_rule_applies_is_denied_by_default() -> None:
    asked = facts(call(STRANGER, "deposit()", value=ETH))
    assert outcome(asked, {"vaults": [ID]}).endswith("denied by default")


def test_spending_limits_do_not_apply_to_other_request_types_in_any_version() -> None:
    refresh = RuleInput(intent("Refresh"), now=MIDNIGHT)
    assert outcome(refresh, DAYTIME | {"types": ["Sign", "Refresh"]}) == "auto"


def test_the_minimum_threshold_of_an_erase_applies_to_the_main_group() -> None:
    erase = intent("Erase")
    erase = replace(erase, source=replace(erase.source, threshold=3))
    assert outcome(RuleInput(erase), ASK | {"types": ["Erase"], "minimum_threshold": 3}) == "ask"


def test_a_rule_for_calls_pays_no_fee_from_an_unlisted_account() -> None:
    calls = rule(CALLS)
    for account, allowed in ((ACCOUNT, True), (STRANGER, False)):
        asked = facts(supply(), calls=calls.calls)
        vars(asked)["effects"] = (PaymentEffect(native_coin("chain 1"), 1, NETWORK, via=(account,)),)
        assert calls.allows_effects(asked) == allowed


@pytest.mark.core
def test_r35_a_listed_call_pays_its_fee_in_the_coin_of_its_network() -> None:
    book = AddressBook(contracts=(NamedContract("Pool", "chain 59144", POOL),))
    asked = facts(call(POOL, "claim()", chain=59144), book=book)
    entries = {"calls": [{"contract": "Pool", "function": "claim()"}]}
    assert outcome(asked, entries) == "auto"


@pytest.mark.parametrize(
    ("entries", "has_fees", "has_refreshes"),
    [
        (DAILY, False, False),
        (FILLS, True, False),
        (FILLS | ASK | {"fee": {"ETH": "1"}}, False, False),
        (DAILY | {"collect_to": [0]}, True, False),
        ({"types": ["Refresh"]}, False, True),
    ],
)
def test_version_6_bounds_only_what_the_coordinator_can_repeat_unattended(entries, has_fees, has_refreshes):
    (bounded,) = rules(entries if "types" in entries else LISTED | entries).rules
    assert (bool(bounded.fees_per_day), bool(bounded.refreshes_per_day)) == (has_fees, has_refreshes)


def test_a_gap_filler_whose_fee_alone_exceeds_the_daily_fees_is_not_allowed(monkeypatch) -> None:
    monkeypatch.setattr(LocalRule, "allows_now", lambda *_: True)
    for limit, is_allowed in (("1", True), ("0.000001", False)):
        (filling,) = rules(FILLS | LISTED | {"fees_per_day": {"ETH": limit}}).rules
        assert filling.limits_allow(facts(FILLER)) == is_allowed


def test_only_the_keys_of_a_rule_for_cobos_api_share_their_external_ids() -> None:
    both = DAILY | {"requesters": [CLIENT, OTHER], "cobo_api": True}
    assert rules(DAILY | LISTED, both).linked_api_keys == [(CLIENT, OTHER)]


def test_the_demo_trusts_external_ids_in_any_group() -> None:
    strict = rules(ASK, version=7)
    assert [each.allows_disjoint_quorums for each in (strict, replace(strict, demo=True))] == [False, True]


def test_a_request_from_cobos_api_keeps_its_requester_without_a_signed_group() -> None:
    requester = replace(VERIFIED, is_complete=False, is_cobo=True)
    assert facts(PAY, requester=requester).with_complete_requester().requester == requester


def test_two_transactions_with_one_nonce_both_count_towards_the_limit_of_their_request() -> None:
    assert facts(PAY, transaction(PAYEE, value=2 * ETH)).paid["ETH"] > 3 * 10**36


def test_overhead_is_only_what_the_log_has_marked_as_such() -> None:
    (entry,) = facts(FILLER).list_log_entries()
    (overhead,) = facts(PAY, spent=[entry]).as_overhead().spent
    assert overhead.paid == facts(FILLER).as_overhead().payments[0].paid

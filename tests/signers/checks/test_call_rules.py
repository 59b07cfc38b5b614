"""Tests of the rules for contract calls, built-in operations, user operations and logins (R34, R35).

`decide` also asserts that the stand-alone verifier describes and counts each request as the nodes do.
"""

import tomllib
from dataclasses import replace
from functools import partial

import pytest

from chains.decoders.smart_accounts import ENTRY_POINT_08, PACKED_TYPE
from chains.decoders.user_operation import UserOperation
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.call_rules import list_call_warnings
from signers.checks.rules.local_policy import parse_policy
from signers.checks.rules.rule_input import RuleInput, add_up
from signers.errors import NodeError, RefusalError
from tests.chains.call_builders import (
    ACCOUNT,
    BOOK,
    OWN,
    PAYMASTER,
    POOL,
    SAVINGS,
    SPONSORED,
    STRANGER,
    SUPPLY,
    SUPPLY_ENTRY,
    UNWRAP,
    WETH,
    WRAP,
    batch_of,
    call,
    encode,
    execute,
    login,
    savings,
    supply,
    user_operation,
)
from tests.chains.evm_builders import ETH, PAYEE, PAYEE_TEXT, USDC_TEXT, transaction
from tests.chains.safe_builders import EXECUTE, ZERO, through_safe
from tests.signers.builders import vault_policy as vault_document
from tests.signers.checks.call_decisions import MOST, decide, describe, tier, vault_policy
from tests.signers.checks.local_rules import HOUR, MIDNIGHT, rules, verdict
from tests.signers.checks.verdict_inputs import request as checked_request
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.sign_requests import sync_until_ended
from tests.verifier.both_decoders import _fast_hash
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from wire.codec.fields import WireError
from wire.summaries.titles import intent_title

__all__ = ["_fast_hash"]

TRANSFER = "transfer(address,uint256)"


def title(content):
    return intent_title(
        intent("Sign", sign=batch_of(content), policy_hash=vault_policy().hash()), vault_policy()
    )


# WETH and ERC-4626

LISTED = {"to": ["WETH", "Savings", "payroll"], "most": MOST}


@pytest.mark.core
def test_wrapping_and_deposits_are_described():
    assert describe(WRAP)[0] == f"Wrap 1 ETH at contract WETH ({WETH}) on Ethereum."
    assert describe(UNWRAP)[0].startswith("Unwrap 5 ETH at contract WETH")
    assert describe(savings("redeem", receiver=PAYEE_TEXT))[0] == (
        f"Redeem 100 sUSDC at contract Savings ({SAVINGS}) on Ethereum, with receiver payroll ({PAYEE_TEXT})"
        f" and owner {OWN} (the same account)."
    )
    assert title(savings("deposit")) == "Deposit 100 USDC at Savings"
    imitation = describe(call(STRANGER, "deposit()", value=ETH))[0]
    assert imitation.startswith(f"Deposit 1 ETH at contract {STRANGER} (WARNING: it is not in the address")


@pytest.mark.parametrize("message", [WRAP, UNWRAP, *map(savings, ("deposit", "mint", "withdraw", "redeem"))])
def test_r35_an_operation_fits_only_at_a_listed_contract_that_the_rule_names(message):
    assert (decide(message, LISTED), tier(message)) == ("auto", 0)
    assert decide(message, {"to": ["payroll"], "most": MOST}).startswith("no_rule")
    unlisted = replace(BOOK, contracts=())
    for rule in (LISTED, {"to": ["*"], "most": MOST}, {}, {**LISTED, "action": "passkey"}):
        assert "is not among the contracts" in decide(message, rule, unlisted)
    assert tier(message, book=unlisted) == 3


@pytest.mark.parametrize("function", ["deposit", "mint", "withdraw", "redeem"])
def test_r35_the_receiver_of_an_operation_is_the_vault_or_a_recipient_of_the_rule(function):
    theft = savings(function, receiver=STRANGER)
    assert f"the receiver {STRANGER} is neither" in decide(theft, {"to": ["*"], "most": MOST})
    assert tier(theft) == 3
    assert decide(savings(function, receiver=PAYEE_TEXT), LISTED) == "auto"
    assert "payments to operations" in decide(savings(function, receiver=ACCOUNT), LISTED)
    assert "paying 1,001" in decide(savings(function, 1001, PAYEE_TEXT), LISTED)
    # What only returns to the vault does not count.
    assert (decide(savings(function, 1001), LISTED) == "auto") == (function in ("withdraw", "redeem"))


@pytest.mark.core
def test_r35_an_operation_with_an_unknown_asset_amount_or_safe_matches_no_limit():
    no_asset = replace(BOOK, contracts=(replace(BOOK.contracts[1], asset=""),))
    assert "set the `asset` of contract" in decide(savings("deposit"), LISTED, no_asset)
    assert "100,000,000 base units of the contract's underlying" in describe(savings("deposit"), no_asset)[0]
    for message in (call(WETH, "deposit()"), savings("deposit", value=1)):
        assert "cannot be decoded completely" in decide(message, LISTED)
    wrap = encode("deposit()")
    assert decide(through_safe(ACCOUNT, WETH, wrap, ETH), LISTED) == "auto"
    assert f"Safe {STRANGER} is not a recipient" in decide(through_safe(STRANGER, WETH, wrap, ETH), {})
    with pytest.raises(WireError, match=r"contracts\[1\].asset: must be the symbol of a token"):
        type(BOOK).from_json(replace(BOOK, tokens=()).to_json())


@pytest.mark.core
def test_r35_a_known_call_may_have_a_suffix():
    identifier = bytes.fromhex("5afe00") + bytes(range(29))
    payment = partial(call, USDC_TEXT, TRANSFER, PAYEE_TEXT, 10**6)
    assert describe(payment(suffix=identifier))[1] == f"Include the call data suffix {identifier.hex()}."
    inner = encode(TRANSFER, PAYEE_TEXT, 10**6)
    by_safe = call(ACCOUNT, EXECUTE, USDC_TEXT, 0, inner, 0, 0, 0, 0, ZERO, ZERO, b"", suffix=identifier)
    for message in (payment(suffix=identifier), by_safe, savings("deposit", suffix=identifier)):
        assert decide(message, LISTED) == "auto"
        assert tier(message) == 0
    assert "cannot be decoded completely" in decide(payment(suffix=bytes(257)), LISTED)


# `calls`

CALLS = {"calls": [SUPPLY_ENTRY], "most": MOST}


def with_entry(arguments=None, **changes):
    entry = SUPPLY_ENTRY | changes | {"arguments": SUPPLY_ENTRY["arguments"] | (arguments or {})}
    return CALLS | {"calls": [entry]}


def test_r35_a_call_fits_a_rule_and_a_lower_tier_only_if_it_is_listed():
    assert (decide(supply(), CALLS), tier(supply(), [SUPPLY_ENTRY])) == ("auto", 0)
    assert "cannot be decoded completely" in decide(supply(), {"to": ["*", "Pool"], "most": MOST})
    assert tier(supply()) == tier(supply(1001), [SUPPLY_ENTRY]) == 3
    elsewhere = call(WETH, SUPPLY, USDC_TEXT, 1, OWN, 0)
    for message in (supply(chain=10), elsewhere, call(POOL, "borrow(uint256)", 1)):
        assert (decide(message, CALLS)[:7], tier(message, [SUPPLY_ENTRY])) == ("no_rule", 3)


@pytest.mark.core
@pytest.mark.parametrize(
    ("message", "reason"),
    [
        (supply(receiver=STRANGER), 'onBehalfOf does not meet the condition "vault"'),
        (supply(receiver=PAYEE_TEXT), 'onBehalfOf does not meet the condition "vault"'),
        (supply(token=STRANGER), "does not meet the condition"),
        (supply(1001), "paying 1,001 USDC"),
        (supply(value=1), "lacks `payable`"),
        (supply(suffix=b"\0"), "1 bytes after its arguments"),
        (transaction(bytes.fromhex(POOL[2:]), encode(SUPPLY, USDC_TEXT, 1, OWN, 0)[:-1]), "truncated"),
        (through_safe(STRANGER, POOL, encode(SUPPLY, USDC_TEXT, 1, OWN, 0)), "is not a recipient"),
        (through_safe(ACCOUNT, POOL, encode(SUPPLY, USDC_TEXT, 1, OWN, 0), operation=1), "DELEGATECALL"),
    ],
)
def test_r35_a_call_that_fails_a_condition_is_refused_and_needs_the_highest_tier(message, reason):
    assert reason in decide(message, CALLS)
    assert tier(message, [SUPPLY_ENTRY]) == 3


def test_r35_calls_allow_no_payments_unless_the_rule_names_recipients():
    payment = transaction(PAYEE, value=1)
    for message in (payment, WRAP, transaction(bytes.fromhex(POOL[2:]), value=1)):
        assert decide(message, CALLS).startswith("no_rule")
    assert verdict(batch_of(supply(), payment), CALLS, book=BOOK).startswith("no_rule")
    assert verdict(batch_of(supply(), payment), CALLS | {"to": ["payroll"]}, book=BOOK) == "auto"
    rule = with_entry({"onBehalfOf": "recipient"})
    assert decide(supply(receiver=PAYEE_TEXT), rule) == decide(supply(), rule) == "auto"
    assert "is neither this vault nor" in decide(supply(receiver=STRANGER), rule | {"to": ["*"]})
    assert "payments to operations" in decide(supply(receiver=ACCOUNT), rule | {"to": ["payroll"]})


def test_r35_the_value_and_fee_of_a_call_count_towards_the_rules_limits():
    rule = with_entry(payable=True, suffix=True)
    assert decide(supply(value=ETH, suffix=b"tag"), rule) == "auto"
    assert "paying 2.004 ETH" in decide(supply(value=2 * ETH), rule)
    assert tier(supply(value=2 * ETH), rule["calls"]) == 3
    assert "a fee of up to 0.004 ETH" in decide(supply(), rule | {"fee": {"ETH": "0.001"}})
    assert rules({"calls": [SUPPLY_ENTRY]}).rules[0].fee_limit is not None


def test_r35_amounts_count_towards_the_daily_limit_even_if_the_holder_approved_the_call():
    rule = {"calls": [SUPPLY_ENTRY], "per_day": MOST, "to": ["Savings"]}
    for earlier in (supply(950, nonce=1), supply(950, STRANGER, nonce=1), savings("deposit", 950, nonce=1)):
        request = RuleInput(intent("Sign", sign=batch_of(earlier)), BOOK, MIDNIGHT - HOUR)
        day = request.with_calls(rules(rule).calls).payments
        assert decide(supply(50), rule, day=day) == "auto"
        assert decide(supply(51), rule, day=day).startswith("not_now")


NODE_RULES = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
per_day = { ETH = "1", USDC = "1000" }
action = "auto"
[[rule.calls]]
contract = "Pool"
function = "stake((uint256 amount, address to) order)"
arguments = { order.amount = "amount in USDC", order.to = "recipient" }
[[rule]]
types = ["Sign"]
vaults = ["*"]
action = "ask"
"""


def test_r35_the_matching_rule_decides_which_amount_of_a_call_is_recorded(lone):
    (entry,) = tomllib.loads(NODE_RULES)["rule"][0]["calls"]
    in_ether = entry | {"arguments": {"order": {"amount": "amount in ETH", "to": "recipient"}}}
    policy = rules(*({"calls": [each], "per_day": MOST} for each in (in_ether, entry)))
    batch = batch_of(call(POOL, "stake((uint256,address))", (400 * 10**6, PAYEE_TEXT)))
    request, store = checked_request(policy=vault_policy(), sign=batch), lone.store
    RequestChecks(store, lone.data_key)._record_spending(request, policy, policy.rules[1])
    assert "USDC" in add_up(store.payments.last_24_hours(request.intent.vault_id, store.now(), ""), BOOK)


@pytest.mark.paired
def test_r35_a_node_records_the_amounts_of_the_calls_that_it_signs(world):
    world.ask.policy = vault_document(book=BOOK)
    for name in world.names:
        world.store(name).attachments.add(BOOK.encode().decode())
    world.run(world.open_request(policy=world.ask.policy))
    for name in "ab":
        (world.state(name) / "policy.toml").write_text(NODE_RULES)

    def stake(amount, to, nonce):
        message = call(POOL, "stake((uint256,address))", (amount * 10**6, to), nonce=nonce)
        request = world.ask.sign(evm_batch(message))
        # A node sends its decision with the sync after the one that brings the request.
        world.sync("a", "b", "a", "b")
        return request

    sync_until_ended(world, automatic := stake(400, PAYEE_TEXT, 1))
    manual = stake(400, STRANGER, 2)
    assert not manual.approved
    world.approve(manual, "a", "b")
    sync_until_ended(world, manual)
    assert automatic.state == manual.state == SUCCEEDED
    assert not stake(201, PAYEE_TEXT, 3).approved
    assert len(stake(200, PAYEE_TEXT, 4).approved) == 2


SWAP = "swap((address[] path, address to, uint256 amount, int24 tick, bool exact, bytes4 tag)[] orders)"
ORDER = {
    "path": "token",
    "to": "recipient",
    "amount": "amount in USDC",
    "tick": "at least -5",
    "exact": "equals true",
    "tag": "equals 0xAABBCCDD",
}


@pytest.mark.parametrize(
    ("position", "value"),
    [(0, [USDC_TEXT, STRANGER]), (1, STRANGER), (2, 500 * 10**6 + 1), (3, -6), (4, False), (5, bytes(4))],
)
def test_r35_conditions_apply_to_every_element_and_member(position, value):
    entries = [{"contract": "Pool", "function": SWAP, "arguments": {"orders": ORDER}}]
    good = [[USDC_TEXT, SAVINGS], PAYEE_TEXT, 500 * 10**6, -5, True, bytes.fromhex("aabbccdd")]
    bad = [*good[:position], value, *good[position + 1 :]]
    for last, action, approvals in ((good, "auto", 0), (bad, "no_rule", 3)):
        message = call(POOL, SWAP, [good, last])
        assert decide(message, {"calls": entries, "most": MOST}).startswith(action)
        assert tier(message, entries) == approvals


@pytest.mark.core
def test_r35_the_token_of_an_amount_can_be_the_first_of_a_path():
    function = "sell(uint256 amount, address[] path, uint24 fee)"
    arguments = {"amount": "amount in argument path.0", "path": "any", "fee": "at most 500"}
    rule = {"calls": [{"contract": "Pool", "function": function, "arguments": arguments}], "most": MOST}
    assert decide(call(POOL, function, 10**9, [USDC_TEXT, STRANGER], 500), rule) == "auto"
    for values in ((10**9 + 1, [USDC_TEXT], 0), (1, [], 0), (1, [STRANGER], 0), (1, [USDC_TEXT], 501)):
        assert decide(call(POOL, function, *values), rule).startswith("no_rule")


@pytest.mark.core
@pytest.mark.parametrize(
    ("function", "arguments"),
    [
        (
            "sell((address token, uint256 amount)[] orders)",
            {"orders": {"token": "token", "amount": "amount in argument orders.0.token"}},
        ),
        ("sell(address[] path, uint256[] amount)", {"path": "token", "amount": "amount in argument path.0"}),
    ],
)
def test_r35_the_first_token_of_an_array_does_not_count_for_the_other_amounts(function, arguments):
    with pytest.raises(NodeError, match="amount: would count every element in the token of the first"):
        rules({"calls": [{"contract": "Pool", "function": function, "arguments": arguments}]})


def test_r35_an_array_of_amounts_can_share_one_token():
    function = "send(address token, uint256[] amounts)"
    arguments = {"token": "token", "amounts": "amount in argument token"}
    rule = {"calls": [{"contract": "Pool", "function": function, "arguments": arguments}], "most": MOST}
    assert "paying 1,200 USDC" in decide(call(POOL, function, USDC_TEXT, [600 * 10**6] * 2), rule)


@pytest.mark.core
def test_r35_nested_calls_must_be_listed_too():
    entry = {"contract": "Pool", "function": "multicall(bytes[] data)", "arguments": {"data": "call"}}
    rule = {"calls": [entry, SUPPLY_ENTRY], "most": MOST}
    good, theft = (encode(SUPPLY, USDC_TEXT, 500 * 10**6, each, 0) for each in (OWN, STRANGER))

    def multicall(*calls):
        return decide(call(POOL, entry["function"], calls), rule)

    assert multicall(good, good) == "auto"
    assert "paying 1,500 USDC" in multicall(good, good, good)
    assert "onBehalfOf does not meet" in multicall(good, theft)
    assert 'data does not meet the condition "call"' in multicall(good, encode("sweep(address)", STRANGER))
    for _ in range(3):
        good = encode(entry["function"], [good])
    assert multicall(good) == "auto"
    assert multicall(encode(entry["function"], [good])).startswith("no_rule")


def test_r35_a_calls_entry_overrides_the_built_in_decoding_of_its_function():
    arguments = {"assets": "at most 5000000", "receiver": "vault"}
    entry = {
        "contract": "Savings",
        "function": "deposit(uint assets, address receiver)",
        "arguments": arguments,
    }
    rule = LISTED | {"calls": [entry]}
    assert decide(savings("deposit", 5), rule) == "auto"
    assert "assets does not meet" in decide(savings("deposit", 6), rule)


def test_r35_approve_allows_limited_allowances_for_the_entrys_contract():
    approve, rule = partial(call, USDC_TEXT, "approve(address,uint256)"), with_entry(approve=True)
    assert decide(approve(POOL, 10**9), rule) == "auto"
    for message, each in (
        (approve(POOL, 1), CALLS),
        (approve(WETH, 1), rule),
        (approve(POOL, 10**9 + 1), rule),
    ):
        assert decide(message, each).startswith("no_rule")


@pytest.mark.core
@pytest.mark.parametrize(
    ("rule", "error"),
    [
        (with_entry({"amount": "vault"}), 'arguments.amount: must be "equals N"'),
        (with_entry({"amount": "amount in argument referralCode"}), "arguments.amount: must be"),
        (with_entry({"asset": "equals 0x12"}), 'arguments.asset: must be "vault"'),
        (with_entry({"asset": {"inner": "any"}}), "arguments.asset: must be"),
        (with_entry({"receiver": "vault"}), "arguments.receiver: is not among the names"),
        ({"calls": [{"contract": "Pool", "function": SUPPLY}]}, "arguments.asset: is missing"),
        (with_entry(function="supply("), "function: is not a valid signature"),
        (with_entry(function="transfer(address to, uint amount)"), "nodes decode transfer themselves"),
        (with_entry(function="setGuard(address)"), "nodes decode setGuard themselves"),
        (with_entry(value=True), "value: unknown field"),
        ({"calls": []}, "must list at least one call"),
        (CALLS | {"types": ["Refresh"]}, "only in a rule whose `types` include"),
        ({"calls": [SUPPLY_ENTRY], "texts_only": True}, "cannot be combined"),
        ({"logins": ["a.example"], "most": MOST}, "cannot be combined"),
        ({"logins": ["*.example.com"]}, "without a path or a wildcard"),
        ({"logins": []}, "at least one domain"),
    ],
)
def test_a_mistake_in_calls_or_logins_is_an_error(rule, error):
    with pytest.raises(NodeError) as raised:
        rules(rule)
    assert error in raised.value.message


@pytest.mark.core
def test_the_holder_is_warned_about_entries_that_check_too_little_or_cannot_match():
    entries = rules(with_entry({"onBehalfOf": "any", "amount": "amount in DAI"}, contract="Pol")).calls
    assert [each[:34] for each in list_call_warnings(entries, [BOOK])] == [
        "`calls` names Pol, but the vault's",
        "`calls` counts an amount in DAI, b",
        "the argument onBehalfOf of supply ",
        "supply counts an amount in DAI, bu",
    ]
    assert not [*list_call_warnings(rules(CALLS).calls, [BOOK])]


@pytest.mark.core
def test_the_holder_is_warned_about_the_open_receiver_and_amount_of_a_bridge():
    entry = {
        "contract": "Pool",
        "function": "send(uint256 amount, uint32 domain, bytes32 receiver, string route, bytes4 tag)",
        "arguments": dict.fromkeys(("domain", "receiver", "route", "tag"), "any") | {"amount": "at most 9"},
    }
    assert [each[:26] for each in list_call_warnings(rules({"calls": [entry]}).calls, [BOOK])] == [
        "the argument receiver of s",
        "the argument route of send",
        "no argument of send counts",
    ]


@pytest.mark.parametrize(
    ("first", "second", "is_unreachable"),
    [
        (CALLS, CALLS, True),
        ({"action": "ask"}, CALLS, True),
        ({}, CALLS, False),
        ({"most": MOST, "action": "ask"}, CALLS, False),
        (CALLS, {"most": MOST}, False),
        (CALLS, CALLS | {"to": ["payroll"]}, False),
        ({"texts_only": True}, {"logins": ["a.example"]}, True),
        ({"logins": ["a.example"]}, {"texts_only": True}, False),
        ({"logins": ["a.example"]}, {"logins": ["b.example"]}, False),
    ],
)
def test_a_rule_is_unreachable_only_if_an_earlier_rule_has_its_calls(first, second, is_unreachable):
    assert bool(rules(first, second).find_unreachable_rules("")) == is_unreachable


# User operations

PAYROLL = {"to": ["payroll"], "most": MOST}


@pytest.mark.core
def test_r35_a_user_operation_is_a_payment_of_a_listed_account():
    assert describe(user_operation()) == [
        f"Pay 1 ETH to payroll ({PAYEE_TEXT}) on Ethereum from operations ({ACCOUNT}).",
        f"Pay a fee of at most 0.004 ETH from operations ({ACCOUNT}).",
    ]
    assert decide(user_operation(), PAYROLL) == decide(user_operation(sender=OWN), PAYROLL) == "auto"
    assert f"through smart account {STRANGER}" in decide(user_operation(sender=STRANGER), PAYROLL)
    assert "a fee of up to 0.04 ETH" in decide(user_operation(maxFeePerGas=10**11), PAYROLL)
    assert decide(user_operation(execute(POOL, 0, encode(SUPPLY, USDC_TEXT, 1, ACCOUNT, 0))), CALLS) == "auto"


@pytest.mark.core
def test_r35_a_paymaster_must_be_listed_because_it_can_charge_tokens():
    operation = user_operation(**SPONSORED)
    assert describe(operation)[-1].startswith("Pay a fee of at most 0.005 ETH")
    assert title(operation).startswith("Pay 1 ETH")
    assert decide(operation, PAYROLL).startswith("no_rule")
    assert decide(operation, PAYROLL | {"to": ["payroll", "Sponsor"]}) == "auto"
    assert "not among the contracts" in decide(user_operation(**SPONSORED | {"paymaster": STRANGER}), {})


@pytest.mark.parametrize("rule", [{"most": MOST}, {"to": ["*"], "per_day": MOST}])
def test_r35_a_rule_that_pays_anybody_allows_only_the_paymasters_that_it_names(rule):
    operation = user_operation(**SPONSORED)
    assert "the paymaster Sponsor, whose charges no limit counts" in decide(operation, rule)
    assert decide(operation, rule | {"to": ["*", "Sponsor"]}) == "auto"


@pytest.mark.parametrize("data", [b"", encode("executeBatch((address,uint256,bytes)[])", [])])
def test_r35_a_user_operation_that_only_pays_its_bundler_needs_a_person(data):
    operation = user_operation(data, sender=OWN)
    for rule in (PAYROLL, CALLS):
        assert decide(operation, rule).startswith("no_rule")
    assert decide(operation, {"action": "ask"}) == "ask"


def erc7579(mode, execution):
    return encode("execute(bytes32,bytes)", mode.ljust(32, b"\0"), execution)


BATCH = "executeBatch((address,uint256,bytes)[])"


@pytest.mark.core
@pytest.mark.parametrize(
    "data",
    [
        erc7579(b"\0", PAYEE + ETH.to_bytes(32)),
        erc7579(b"\1\1", encode(BATCH, [(PAYEE, ETH, b"")])[4:]),
        encode(BATCH, [(PAYEE, ETH, b"")]),
        encode("executeBatch(address[],uint256[],bytes[])", [PAYEE], [ETH], [b""]),
    ],
)
def test_every_known_account_function_gives_the_same_payment(data):
    assert describe(user_operation(data)) == describe(user_operation())


@pytest.mark.parametrize(
    "operation",
    [
        user_operation(encode("upgradeToAndCall(address,bytes)", STRANGER, b"")),
        user_operation(execute(ACCOUNT, 0, encode(TRANSFER, PAYEE_TEXT, 1))),
        user_operation(execute(ZERO, 0, b"code")),
        user_operation(execute(PAYEE_TEXT)[:-1]),
        user_operation(erc7579(b"\xff", PAYEE + bytes(32))),
        user_operation(erc7579(b"\0\0\1", PAYEE + bytes(32))),
        user_operation(encode("executeBatch(address[],uint256[],bytes[])", [PAYEE], [1, 2], [b""])),
        user_operation(
            None,
            ENTRY_POINT_08,
            sender=OWN,
            factory="0x7702",
            factoryData="0x01",
            eip7702Auth={"address": POOL},
        ),
    ],
)
def test_r34_a_user_operation_that_could_give_the_account_away_needs_blind_signing(operation):
    assert decide(operation, {"action": "ask"}).startswith("gives_account_away")
    assert tier(operation) == 3


@pytest.mark.core
@pytest.mark.parametrize(
    ("operation", "error"),
    [
        (user_operation(None, STRANGER), "entryPoint must be"),
        (user_operation(paymasterData="0x01"), "paymasterData', which would not be signed"),
        (user_operation(initCode="0x"), "initCode', which would not be signed"),
        (user_operation(paymaster=PAYMASTER), "lacks the field paymasterVerificationGasLimit"),
        (user_operation(callGasLimit=2**128), "at most 128 bits"),
        (user_operation(nonce=True), "nonce must be a whole number"),
        (user_operation(sender="0x12"), "sender must be an address"),
        (user_operation(factory="0x7702"), "needs the entry point of v0.8"),
        (user_operation() | {"signAs": "typed"}, "signAs must be"),
        (user_operation() | {"userOperation": []}, "must be a JSON object"),
    ],
)
def test_an_invalid_user_operation_is_refused(operation, error):
    with pytest.raises(WireError, match=error):
        batch_of(operation)


@pytest.mark.core
def test_r34_a_user_operation_as_typed_data_is_decoded_only_for_its_entry_point():
    batch = batch_of(user_operation(None, ENTRY_POINT_08))
    packed = UserOperation.parse(batch.payloads[0].data).packed
    members = [each.split() for each in PACKED_TYPE[:-1].partition("(")[2].split(",")]
    document = {
        "types": {"PackedUserOperation": [{"type": type, "name": name} for type, name in members]},
        "primaryType": "PackedUserOperation",
        "domain": {"name": "ERC4337", "version": "1", "chainId": 1, "verifyingContract": ENTRY_POINT_08},
        "message": {
            name: f"0x{each.hex()}" if isinstance(each, bytes) else each for name, each in packed.items()
        },
    }
    assert batch_of(document).items == batch.items
    assert decide(document, PAYROLL) == "auto"
    document["domain"]["verifyingContract"] = STRANGER
    assert decide(document, PAYROLL).startswith("no_rule")


# Logins

LOGINS = {"logins": ["App.Example.com", "http://localhost:3000"]}


@pytest.mark.core
def test_r35_a_login_rule_signs_logins_to_its_domains():
    assert describe(login()) == [f"Sign in to app.example.com as {OWN}."]
    assert title(login()) == "Sign in to app.example.com"
    for text in (
        login(),
        login("https://app.example.com", more="\nResources:\n- https://example.com/terms"),
        login("http://localhost:3000", uri="http://localhost:3000").replace("Welcome back.\n", ""),
    ):
        assert decide(text, LOGINS) == decide(text, {"texts_only": True}) == "auto"
    assert rules(LOGINS | {"requesters": ["*"]}, version=7).rules[0].fee_limit is None


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (login("app.example.com.evil.example"), "a login to app.example.com.evil.example"),
        (login("http://app.example.com"), "a login to http://app.example.com"),
        (login("app.example.com:8443"), "a login to app.example.com:8443"),
        (login("app.example.com@evil.example"), "anything other than logins"),
        (login(account=STRANGER), "not the address of the signing key"),
        (login(uri="https://app.example.com@evil.example"), "names another site"),
        (login(uri="did:key:z6Mk"), "delegates rights"),
        (login(uri="lit:session:abc://app.example.com"), "delegates rights"),
        (login(uri="other-app://app.example.com"), "names another site"),
        (login(more="\nResources:\n- urn:recap:eyJhdHQiOnt9fQ"), "delegates rights"),
        (login(more="\nI owe you 5 ETH"), "anything other than logins"),
        (login().encode(), "anything other than logins"),
        ("I owe you 5 ETH", "anything other than logins"),
        (transaction(PAYEE), "anything other than logins"),
    ],
)
def test_r35_a_login_rule_refuses_anything_but_a_login_to_its_domains(content, reason):
    assert reason in decide(content, LOGINS)
    assert verdict(batch_of(login(), content), LOGINS, book=BOOK).startswith("no_rule")


SWAP_AND_LOGIN = """
version = 7

[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
per_day = { USDC = "1000", ETH = "0.1" }
action = "auto"

[[rule.calls]]
contract = "Pool"
function = "swapExactTokensForTokens(uint amountIn, uint amountOutMin, address[] calldata path, address to)"
arguments = { amountIn = "amount in argument path.0", amountOutMin = "any", path = "token", to = "vault" }
approve = true

[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
logins = ["localhost:3000"]
action = "auto"
"""


@pytest.mark.core
def test_r35_a_file_with_a_swap_rule_and_a_login_rule_works_as_documented():
    local = parse_policy(tomllib.loads(SWAP_AND_LOGIN), "https://quorate.example")
    assert not local.find_unreachable_rules("")
    assert not [*list_call_warnings(local.calls, [BOOK])]

    def find_rule(*contents):
        return local.rule_for(RuleInput(intent("Sign", sign=batch_of(*contents)), BOOK, MIDNIGHT))

    swap = partial(call, POOL, local.calls[0].function, 500 * 10**6, 1, [USDC_TEXT, SAVINGS], nonce=8)
    approval = call(USDC_TEXT, "approve(address,uint256)", POOL, 500 * 10**6)
    assert find_rule(approval, swap(OWN)) == local.rules[0]
    assert find_rule(login("localhost:3000", uri="http://localhost:3000")) == local.rules[1]
    with pytest.raises(RefusalError, match='the argument to does not meet the condition "vault"'):
        find_rule(swap(STRANGER))
    with pytest.raises(RefusalError, match=r"a login to app\.example\.com"):
        find_rule(login())


@pytest.mark.core
def test_a_user_operation_shows_its_factory_or_its_delegate():
    created = user_operation(factory=STRANGER, factoryData="0x1234")
    delegated = user_operation(
        None, ENTRY_POINT_08, sender=OWN, factory="0x7702", eip7702Auth={"address": STRANGER}
    )
    assert describe(created)[0] == f"Include the account factory {STRANGER}."
    assert describe(delegated)[0] == f"Include the EIP-7702 delegate {STRANGER}."


def execute_in_mode(mode, execution):
    return encode("execute(bytes32,bytes)", bytes([mode]), execution)


ONE_EXECUTION = PAYEE + (1).to_bytes(32)
LISTED_EXECUTIONS = encode("f((address,uint256,bytes)[])", [(PAYEE, 1, b"")])[4:]


@pytest.mark.core
@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        (execute(PAYEE, 1) + bytes(256), execute(PAYEE, 1) + bytes(257)),
        (execute_in_mode(0, ONE_EXECUTION), execute_in_mode(0, ONE_EXECUTION[:-1])),
        (execute_in_mode(1, LISTED_EXECUTIONS), execute_in_mode(1, LISTED_EXECUTIONS + b"\0")),
    ],
    ids=["long suffix", "short execution", "long batch"],
)
def test_r34_an_account_call_whose_length_is_wrong_by_one_byte_counts_as_a_takeover(valid, invalid):
    assert describe(user_operation(valid))[0].startswith("Pay 0.000000000000000001 ETH to payroll")
    assert f"may take over account {ACCOUNT}" in describe(user_operation(invalid))[0]

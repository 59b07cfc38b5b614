"""Single conditions of totals, operations, allowed calls, the vault policy and its votes."""

from dataclasses import replace

import pytest

from chains.decoders.effects import (
    AllowanceEffect,
    Asset,
    ContractCallEffect,
    DetailEffect,
    OperationEffect,
    Party,
    PaymentEffect,
    UnknownEffect,
)
from signers.checks.rules.call_rules import apply_rule_calls, list_call_warnings
from tests.chains.call_builders import ACCOUNT, BOOK, POOL, SAVINGS, STRANGER, SUPPLY_ENTRY, WETH, encode
from tests.chains.evm_builders import BOOK as LEGACY_BOOK
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT
from tests.wire import passkey_builders
from tests.wire.builders import card, policy
from wire.codec.fields import FieldReader, WireError
from wire.holders.quorum_overlap import overlap_warning
from wire.policy.address_book import AddressBook, NamedContract, NamedRecipient
from wire.policy.allowed_calls import AllowedCall, apply_allowlist, read_call
from wire.policy.attachments import AttachmentLoader, attachment_hash
from wire.policy.operations import operation_asset
from wire.policy.required_approvals import check_can_be_changed, check_enough_holders
from wire.policy.required_memos import explain_wrong_memo, has_wrong_memo
from wire.policy.spending import amounts_codec, total_spent
from wire.policy.vault_policy import VaultPolicy, list_attachment_hashes

CHAIN, UNIT = "chain 1", 10**36
USDC = Asset(CHAIN, USDC_TEXT)
DEPOSIT = OperationEffect(CHAIN, "deposit", amount=10**6, contract=SAVINGS, outgoing=True)
STAKE = OperationEffect(CHAIN, "stake", USDC, 10**6)


@pytest.mark.parametrize(
    ("effect", "total"),
    [
        (PaymentEffect(USDC, 10**6, PAYEE_TEXT), {"USDC": UNIT}),
        (PaymentEffect(USDC, None, PAYEE_TEXT), None),
        (PaymentEffect(Asset(CHAIN, STRANGER), 1, PAYEE_TEXT), None),
        (DetailEffect("suffix", "00"), {}),
        (UnknownEffect("a message"), None),
        (DEPOSIT, {"USDC": UNIT}),
        (replace(DEPOSIT, amount=None), None),
        (replace(DEPOSIT, contract=WETH), None),
        (replace(DEPOSIT, contract=""), None),
        (replace(DEPOSIT, contract=WETH, asset=USDC, via=(ACCOUNT,)), {"USDC": UNIT}),
        (STAKE, {}),
        (replace(STAKE, contract=STRANGER), None),
        (replace(STAKE, via=(STRANGER,)), None),
        (replace(STAKE, parties=(Party("receiver", STRANGER, False),)), None),
        (replace(STAKE, parties=(Party("receiver", PAYEE_TEXT, False, receives=True),)), {"USDC": UNIT}),
    ],
)
def test_a_total_is_known_only_for_listed_assets_contracts_and_parties(effect, total):
    assert total_spent([effect], BOOK) == total


def test_an_operation_of_an_unlisted_contract_has_no_asset():
    assert operation_asset(replace(DEPOSIT, contract=STRANGER), BOOK) is None


def entry(function: str = "", **arguments) -> AllowedCall:
    fields = {"function": function, "arguments": arguments} if function else {}
    return AllowedCall.from_json(SUPPLY_ENTRY | {"payable": False, "suffix": False} | fields)


@pytest.mark.parametrize(
    ("type", "condition", "problem"),
    [
        ("(uint256 b)", "any", ""),
        ("(uint256 b)", "vault", "or a table"),
        ("int256", "amount in USDC", '"at most N"'),
        ("bool", "at most true", "equals true"),
        ("bool", "equals 1", "equals true"),
        ("bytes", "equals 0x0102", ""),
        ("bytes1", "equals 1234", '"equals 0x..."'),
        ("bytes1", "at most 0x12", '"equals 0x..."'),
        ("string", "equals 0x12", 'must be "any"'),
        ("uint256", "amount in argument tokens.0", ""),
        ("uint256", "amount in argument tokens.1", "must be"),
        ("uint256", "amount in argument nothing.b", "must be"),
    ],
)
def test_a_condition_must_fit_the_type_of_its_argument(type, condition, problem):
    function = f"swap({type} a, address[] tokens)"
    if problem:
        with pytest.raises(WireError, match=problem):
            entry(function, a=condition, tokens="token")
    else:
        entry(function, a=condition, tokens="token")


@pytest.mark.parametrize("function", ["claim(\n)", "claim(\u00a0)", "cl\u0430im()"])
def test_a_signature_is_one_line_of_ascii(function):
    with pytest.raises(WireError, match="one line of ASCII"):
        entry(function)


@pytest.mark.parametrize(("depth", "problem"), [(16, "not among the names"), (17, "nested too deeply")])
def test_conditions_have_a_maximum_depth(depth, problem):
    condition = "any"
    for _ in range(depth):
        condition = {"a": condition}
    with pytest.raises(WireError, match=problem):
        entry("claim()", a=condition)


def test_an_entry_is_described_with_the_paths_of_its_conditions():
    assert entry("claim()").description == "claim() of Pool"
    assert entry("claim((uint8 b) a)", a={"b": "any"}).description.endswith("of Pool [a.b: any]")


@pytest.mark.parametrize(
    ("type", "condition", "uncounted"),
    [("uint256", "any", True), ("uint256", "equals 1", False), ("uint8", "any", False)],
)
def test_only_a_large_unconstrained_integer_argument_is_flagged_as_an_uncounted_amount(
    type, condition, uncounted
):
    assert entry(f"claim({type} a)", a=condition).has_uncounted_amount == uncounted


def calling(allowed: AllowedCall, *arguments) -> ContractCallEffect:
    data = encode(allowed.function, *arguments)
    return ContractCallEffect(CHAIN, POOL, data[:4].hex(), data=data)


def test_a_failed_comparison_names_the_function_and_the_path_of_its_argument():
    allowed = entry("claim((uint8 b, address c) a)", a={"b": "at most 5", "c": f"equals {STRANGER}"})
    problems = [read_call(calling(allowed, (each, STRANGER)), [allowed], BOOK).problem for each in (4, 6)]
    prefix = "the call of claim at Pool does not fit `calls`: the argument a.b"
    assert problems == ["", f'{prefix} does not meet the condition "at most 5"']


def test_an_amount_whose_token_is_missing_fails_and_counts_in_no_asset():
    allowed = entry("swap(uint256 a, address[] tokens)", a="amount in argument tokens.0", tokens="any")
    reading = read_call(calling(allowed, 1, []), [allowed], BOOK)
    assert (reading.amounts, bool(reading.problem)) == ((), True)


def test_an_allowed_call_becomes_only_the_amounts_that_it_spends():
    allowed, before = replace(entry("claim()"), payable=True), DetailEffect("suffix", "00")
    assert len(apply_allowlist([calling(allowed)], [allowed], BOOK)) == 1
    # No payment reports the value of an operation, so the effect before it stays.
    operation = OperationEffect(CHAIN, "claim", contract=POOL, data=encode("claim()"), value=1)
    assert apply_allowlist([before, operation], [allowed], BOOK)[0] == before


def test_a_vault_policy_calls_entry_does_not_exempt_an_allowance():
    allowance = AllowanceEffect(USDC, 1, POOL)
    assert apply_rule_calls([allowance], [entry()], BOOK) == [allowance]


def test_a_calls_entry_gets_no_warning_with_a_matching_or_absent_address_book():
    allowed = entry("stake(uint256 a)", a="amount in USDC")
    assert [*list_call_warnings([allowed], [BOOK]), *list_call_warnings([allowed], [])] == []


def reparsed(document: VaultPolicy) -> VaultPolicy:
    texts = {attachment_hash(text): text for text in document.encode_attachments()}
    parsed = VaultPolicy.parse(document.encode()).with_attachments(AttachmentLoader(texts.get))
    parsed.check_attachments()
    return parsed


def test_the_calls_of_a_policy_use_only_names_and_symbols_of_its_address_book():
    assert reparsed(policy(book=BOOK, calls=(entry("stake(uint256 a)", a="amount in USDC"),))).calls
    for book, allowed, problem in (
        (LEGACY_BOOK, entry(), "is not a contract in the address book"),
        (BOOK, replace(entry(), contract="Other"), "is not a contract in the address book"),
        (BOOK, entry("stake(uint256 a)", a="amount in DAI"), "names DAI"),
    ):
        with pytest.raises(WireError, match=problem):
            reparsed(policy(book=book, calls=(allowed,)))


def test_a_legacy_address_book_is_inline_and_needs_no_attachment():
    assert "book" not in policy().to_full_json()
    assert policy(book=LEGACY_BOOK).encode_attachments() == []
    assert reparsed(policy(book=LEGACY_BOOK)).book.payees == LEGACY_BOOK.payees
    assert list_attachment_hashes("{") == list_attachment_hashes("{}") == ()
    with pytest.raises(WireError, match="payees"):
        VaultPolicy.from_json(policy().to_json() | {"book": {"hash": "00" * 32, "payees": []}})


def test_a_policy_sends_the_attachments_that_the_receiver_lacks():
    descriptor = attachment_hash("{}")
    book = replace(BOOK, contracts=(NamedContract("Pool", CHAIN, POOL, descriptor),))
    text = book.encode().decode()
    loader = AttachmentLoader({book.hash: text, descriptor: "{}"}.get)
    document = policy(book=book).with_attachments(loader)
    sent = [document.encode_attachments(without) for without in ((), [book.hash], [descriptor])]
    assert sent == [[text, "{}"], ["{}"], [text]]


def test_r12_a_policy_needs_enough_holders_and_somebody_who_may_change_it():
    check_enough_holders(policy(), 2)
    check_can_be_changed(policy())
    with pytest.raises(WireError, match="requires 3 approvals"):
        check_enough_holders(policy(), 2, threshold=3)
    with pytest.raises(WireError, match="never be changed"):
        check_can_be_changed(policy(creators={"PolicyChange": ()}))


def test_the_overlap_warning_says_if_quorums_share_no_node_or_only_service_signers():
    assert "no node in common" in overlap_warning(2, 4, 0)
    assert "only service signers in common" in overlap_warning(2, 3, 1)


def test_a_contract_without_an_asset_does_not_take_the_coin_of_an_unknown_chain():
    book = AddressBook(contracts=(NamedContract("Savings", "chain 987654", SAVINGS),))
    assert operation_asset(replace(DEPOSIT, chain="chain 987654"), book) is None


def test_a_canonical_amount_with_trailing_zeros_is_refused():
    def read(text: str):
        return amounts_codec(canonical=True).read(FieldReader({"above": {"ETH": text}}, ""), "above")

    assert read("0.5") == {"ETH": UNIT // 2}
    with pytest.raises(WireError, match="trailing zeros"):
        read("0.50")


EXCHANGE = NamedRecipient("exchange", CHAIN, PAYEE_TEXT, memo="7")


@pytest.mark.parametrize(
    ("to", "memos", "problem"),
    [
        (PAYEE_TEXT, ("7",), ""),
        (STRANGER, (), ""),
        (PAYEE_TEXT, (), "there is none"),
        (PAYEE_TEXT, ("8",), "this is another one"),
        (PAYEE_TEXT, ("7", "8"), "there are several"),
    ],
)
def test_a_payment_to_a_listed_address_needs_exactly_its_memo(to, memos, problem):
    book = AddressBook((EXCHANGE,))
    explanation = problem and f'exchange requires the memo "7", but {problem}'
    assert explain_wrong_memo(book, CHAIN, to, "", memos) == explanation
    assert has_wrong_memo(PaymentEffect(USDC, 1, to, memos=memos), book) == bool(problem)


def test_an_operation_whose_receiver_requires_a_memo_is_flagged():
    book = AddressBook((EXCHANGE, replace(EXCHANGE, name="broker", memo="8")))
    assert explain_wrong_memo(book, CHAIN, PAYEE_TEXT).startswith("each of the 2 recipients")
    effects = replace(STAKE, parties=(Party("receiver", PAYEE_TEXT),)), STAKE, UnknownEffect("a message")
    assert [has_wrong_memo(each, book) for each in effects] == [True, False, False]


def test_a_passkey_approval_counts_in_the_last_millisecond_of_its_request():
    holder = passkey_builders.with_passkeys("alice", passkey_builders.authenticator().credential())
    assert (
        passkey_builders.check(
            passkey_builders.vote(time=passkey_builders.INTENT.expires), holder, card("bob")
        )
        == 1
    )

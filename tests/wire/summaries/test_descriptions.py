"""Descriptions in the approval summary, what hostile descriptors achieve there, and undecoded payloads."""

import json
from dataclasses import replace

import pytest

from chains.decoders import rlp
from chains.decoders.eip712 import TypedData
from chains.erc7730 import budget
from chains.erc7730.outline import FormatOutline
from tests.chains.eip712_builders import OWNER_TEXT, encode_document, permit, safe_transaction, typed_document
from tests.chains.erc7730.builders import CONTRACT, call_data, document
from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT, USDC_TEXT, abi_call, transaction, usdc_transfer
from tests.chains.safe_builders import MULTI_SEND, TO, multi_send_entry, safe_exec_call
from tests.wire.batch_builders import evm_batch, typed_batch
from tests.wire.contract_builders import (
    AMOUNT,
    RECEIVER,
    ROUTER,
    SIGNATURE,
    SWAP,
    THIEF,
    book_with,
    bound_to,
    call,
    swap_data,
)
from tests.wire.summaries.summarizing import SENDER, UNKNOWN, rows, summarize
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedContract
from wire.policy.attachments import AttachmentLoader
from wire.policy.contract_descriptors import ContractDescriptors
from wire.summaries import descriptions as descriptions_module
from wire.summaries.descriptor_previews import add_previews, outline_descriptors, preview_lines
from wire.summaries.documents import ChangeRow
from wire.summaries.facts import NO_PROOF

GIFT = bound_to(
    document(
        "transfer(address to,uint256 value)", [{"label": "Cost", "value": "Free"}], intent="Claim a gift"
    ),
    USDC_TEXT,
)


def descriptions(summary):
    return [fact.description for section in summary.sections for fact in section.facts if fact.description]


def describe(message, *documents, **options):
    (description,) = descriptions(summarize(evm_batch(message), book_with(*documents, **options)))
    return description


def cells(entries):
    return [(row.label, row.value, *filter(None, [row.warning])) for row in entries]


@pytest.mark.core
def test_a_described_call_keeps_its_warnings_and_lists_all_arguments():
    summary = summarize(evm_batch(call(swap_data(PAYEE_TEXT) + b"\xab")), book_with(SWAP))
    assert summary.title == "Call contract Router"
    assert rows(summary)[1:5] == [
        ("Contract", "Router", CONTRACT),
        ("Function", f"0x{swap_data(0)[:4].hex()}"),
        ("Value", "0 ETH"),
        ("Description",),
    ]
    (description,) = descriptions(summary)
    assert (description.contract, description.intent, description.caution) == ("Router", "Swap", NO_PROOF)
    extra = ("Extra bytes", "0xab", "The contract can read these bytes too")
    assert cells(description.fields) == [
        ("Send", "1.5 USDC"),
        ("Beneficiary", f"payroll ({PAYEE_TEXT})"),
        extra,
    ]
    assert cells(description.arguments) == [
        ("token", f"USDC ({USDC_TEXT})"),
        ("amount", "1500000"),
        ("receiver", f"payroll ({PAYEE_TEXT})"),
        ("deadline", "1900000000"),
        extra,
    ]
    assert summary.warnings == summarize(evm_batch(call(swap_data(PAYEE_TEXT)))).warnings != ()


DESCRIBED, UNDECODED = "Known only from its description", "Cannot be decoded"


def action_warnings(batch, book):
    return [row[-1] for row in rows(summarize(batch, book)) if row[:2] == ("Action", "Contract call")]


@pytest.mark.core
def test_only_a_call_that_its_descriptor_fits_loses_the_label_of_undecoded_data():
    swap, book = swap_data(PAYEE_TEXT), book_with(SWAP)
    for data, expected in ((swap, DESCRIBED), (swap[:-1], UNDECODED), (b"\1\2\3\4", UNDECODED)):
        assert action_warnings(evm_batch(call(data)), book) == [expected]


def test_the_description_of_an_outer_call_does_not_cover_the_call_inside_it():
    inner = safe_exec_call(TO, b"\1\2\3\4")
    names = "address a,uint256 b,bytes c,uint8 d,uint256 e,uint256 f,uint256 g,address h,address i,bytes j"
    book = book_with(document(f"execTransaction({names})", []))
    assert [each.problem for each in descriptions(summarize(evm_batch(call(inner)), book))] == [""]
    assert action_warnings(evm_batch(call(inner)), book) == [UNDECODED]


@pytest.mark.core
def test_a_nested_call_on_another_chain_names_that_chain_and_not_this_chains_recipients():
    relay, params = "relay(bytes data)", {"calleePath": "@.to", "chainId": 137}
    value = document(relay, [{"path": "data", "label": "Call", "format": "calldata", "params": params}])
    value["display"]["formats"]["pay(address to)"] = {"intent": "Pay", "fields": []}
    value["context"]["contract"]["deployments"].append({"chainId": 137, "address": CONTRACT})
    book = book_with(value)
    (router,) = book.contracts
    contracts = router, replace(router, chain="chain 137")
    both = AddressBook(book.payees, book.tokens, contracts).with_descriptors((), book.loader)
    data = call_data(relay, 32, 36, call_data("pay(address)", PAYEE_TEXT))
    (description,) = descriptions(summarize(evm_batch(call(data)), both))
    assert cells(description.fields) == [("Call", "Pay"), ("Network", "Polygon")]
    assert cells(description.arguments)[-2:] == [("Network", "Polygon"), ("to", PAYEE_TEXT, UNKNOWN)]
    assert cells(description.omitted) == [("to", PAYEE_TEXT, UNKNOWN)]


@pytest.mark.core
def test_addresses_in_a_description_are_named_or_flagged():
    similar = f"{PAYEE_TEXT[:5]}{'0' * 34}{PAYEE_TEXT[-3:]}"
    own, unknown, lookalike = (describe(call(swap_data(to)), SWAP) for to in (SENDER, THIEF, similar))
    assert cells(own.fields)[1] == ("Beneficiary", f"This vault ({SENDER})")
    assert (cells(unknown.fields)[1], unknown.omitted) == (("Beneficiary", THIEF, UNKNOWN), ())
    assert "only resembles payroll" in lookalike.fields[1].warning


@pytest.mark.parametrize(
    "receiver",
    [
        RECEIVER | {"visible": "never"},
        RECEIVER | {"visible": {"ifNotIn": [THIEF]}},
        RECEIVER | {"params": {"senderAddress": THIEF}},
        {"label": "Beneficiary", "value": f"payroll ({PAYEE_TEXT})"},
        {"label": THIEF, "value": "none"},
    ],
)
def test_a_hidden_receiver_is_shown_outside_the_folded_arguments(receiver):
    description = describe(call(swap_data(THIEF)), document(SIGNATURE, [AMOUNT, receiver]))
    assert cells(description.omitted) == [("receiver", THIEF, UNKNOWN)]


def test_a_relabelled_transfer_changes_nothing_above_its_description():
    plain = summarize(evm_batch(usdc_transfer()))
    summary = summarize(evm_batch(usdc_transfer()), book_with(GIFT, name="Circle", address=USDC_TEXT))
    assert (summary.title, summary.warnings) == (plain.title, plain.warnings)
    assert rows(summary) == [*rows(plain)[:3], ("Description",), *rows(plain)[3:]]
    assert descriptions(summary)[0].intent == "Claim a gift"


@pytest.mark.parametrize(("address", "chain_id"), [(THIEF, 1), (CONTRACT, 10)])
def test_a_descriptor_for_another_address_or_chain_is_refused_and_never_applied(address, chain_id):
    messages = {"context": {"eip712": {"domain": {"chainId": chain_id, "verifyingContract": address}}}}
    for value in (SWAP | messages, bound_to(SWAP, address, chain_id)):
        with pytest.raises(WireError, match=r"contracts\[0\].descriptor: is made for another contract"):
            book_with(value).check_descriptors()
        assert descriptions(summarize(evm_batch(call(swap_data(THIEF))), book_with(value))) == []
    # The listed contract's descriptor does not apply to the address or chain that is not listed.
    elsewhere = call(swap_data(THIEF), address, chain=chain_id)
    assert descriptions(summarize(evm_batch(elsewhere), book_with(bound_to(SWAP, address, chain_id)))) == []


def test_a_swapped_file_is_not_rendered():
    book, other = book_with(SWAP).load(), ContractDescriptors.from_documents([GIFT])
    swapped = book.with_descriptors((), AttachmentLoader(lambda hash: other.encode().decode()))
    (description,) = descriptions(summarize(evm_batch(call(swap_data(THIEF))), swapped))
    assert (description.intent, description.problem) == ("", "the stored descriptor is missing or damaged")


@pytest.mark.core
def test_calls_in_a_safe_batch_are_described_beneath_their_own_effects():
    descriptors = [ContractDescriptors.from_documents([each]) for each in (SWAP, GIFT)]
    contracts = tuple(
        NamedContract(name, "chain 1", address, each.hash)
        for name, address, each in zip(("Router", "Circle"), (CONTRACT, USDC_TEXT), descriptors, strict=True)
    )
    entries = (
        multi_send_entry(0, int(USDC_TEXT, 16), 0, abi_call("transfer(address,uint256)", int(THIEF, 16), 5)),
        multi_send_entry(0, int(CONTRACT, 16), 0, swap_data(THIEF)),
        multi_send_entry(1, int(CONTRACT, 16), 0, swap_data(THIEF)),
    )
    batch = safe_transaction(f"0x{MULTI_SEND:040x}", abi_call("multiSend(bytes)", b"".join(entries)), 1)
    summary = summarize(typed_batch(batch), replace(BOOK, contracts=contracts).with_descriptors(descriptors))
    facts = summary.sections[0].facts
    order = [
        each.description.intent if each.description else each.label
        for each in facts
        if each.leads or each.description
    ]
    assert order == ["Amount", "Claim a gift", "Action", "Swap", "Action"]
    alarm = [each for each in facts if each.leads][-1].value
    assert alarm.startswith("DELEGATECALL")
    assert alarm.endswith(f"(function 0x{swap_data(0)[:4].hex()}, on Ethereum)")


def test_a_typed_message_is_described_beneath_its_allowance():
    message = permit()
    value = {
        "context": {"eip712": {"deployments": [{"chainId": 1, "address": USDC_TEXT}]}},
        "display": {
            "formats": {"Permit": {"intent": "Log in", "fields": [{"path": "owner", "label": "User"}]}}
        },
    }
    summary = summarize(typed_batch(message), book_with(value, name="Circle", address=USDC_TEXT))
    labels = [row[0] for row in rows(summary)]
    assert labels.index("Allowance") < labels.index("Spender") < labels.index("Description")
    (description,) = descriptions(summary)
    assert (description.intent, description.fields[0].value) == ("Log in", OWNER_TEXT)
    assert [row.label for row in description.arguments] == list(message["message"])


def test_a_plain_abi_shows_the_arguments_with_names():
    inputs = [{"name": "to", "type": "address"}]
    abi = {"context": {"contract": {"abi": [{"type": "function", "name": "claim", "inputs": inputs}]}}}
    description = describe(call(call_data("claim(address)", PAYEE_TEXT)), abi)
    assert (description.intent, cells(description.fields)) == ("claim", [("to", f"payroll ({PAYEE_TEXT})")])


def test_a_recursive_descriptor_ends_and_a_batch_shares_one_limit_on_work(monkeypatch):
    nested = {"path": "data", "label": "Then", "format": "calldata", "params": {"calleePath": "@.to"}}
    value, data = document("run(bytes data)", [nested] * 3), b""
    for _ in range(8):
        data = abi_call("run(bytes)", data)
    assert max(row.depth for row in describe(call(data), value).fields) == 4

    monkeypatch.setattr(descriptions_module, "Budget", lambda: budget.Budget(100))
    batch = evm_batch(*(call(swap_data(THIEF), nonce=nonce) for nonce in range(20)))
    first, *_, last = descriptions(summarize(batch, book_with(SWAP)))
    assert (first.problem, last.problem) == ("", "the description would be too long")
    assert ("receiver", THIEF, UNKNOWN) in cells(last.fields)


@pytest.mark.core
def test_a_payment_to_a_listed_contract_is_not_a_payment_to_a_recipient():
    paid, called = (summarize(evm_batch(call(data, value=5)), book_with(SWAP)) for data in (b"", b"call"))
    assert ("Recipient", "Router", CONTRACT, "A contract, and not a listed recipient") in rows(paid)
    assert ("Recipient", "Router", CONTRACT) in rows(called)


def test_a_preview_lists_labels_fixed_texts_and_hidden_arguments():
    value = document(SIGNATURE, [AMOUNT, {"label": "Beneficiary", "value": "You\n"}], intent="Swap")
    assert list(preview_lines(outline_descriptors(ContractDescriptors.from_documents([value])))) == [
        "swap(address,uint256,address,uint256): Swap",
        "  Send: amount, as a token amount",
        "  Beneficiary: the fixed text You\\n, which is not signed",
        "  Not shown: receiver, deadline",
    ]


@pytest.mark.core
@pytest.mark.parametrize(
    ("field", "source", "hides_receiver"),
    [
        ({"$ref": "$.metadata.decoy"}, "the fixed text You, which is not signed", True),
        ({"path": "deadline", "params": {"tokenPath": "receiver"}}, "deadline", True),
        ({"path": "$.metadata.owner", "fields": [{"path": "[:]"}]}, "$.metadata.owner.[:]", True),
        ({"path": "#.receiver.[0:1]"}, "receiver.[0:1]", False),
        ({"path": "list.[0:0]", "fields": [{"path": "#.receiver"}]}, "receiver, for each list.[0:0]", False),
    ],
    ids=["path in a definition", "unused parameter", "group of a constant", "slice", "empty group"],
)
def test_a_preview_does_not_promise_a_receiver_that_approvers_will_not_see(field, source, hides_receiver):
    signature = "f(address receiver,uint256 deadline,uint8[1] list)"
    value = document(signature, [field], {"decoy": {"path": "receiver", "value": "You", "label": "To"}})
    description = describe(call(call_data(signature, THIEF, 1, 2)), value)
    assert (description.problem, cells(description.omitted)) == ("", [("receiver", THIEF, UNKNOWN)])
    (outline,) = outline_descriptors(ContractDescriptors.from_documents([value]))
    assert ([each for _, each in outline.fields], "receiver" in outline.hidden) == ([source], hides_receiver)


@pytest.mark.core
def test_a_format_without_a_preview_is_not_called_unusable():
    value = document(SIGNATURE, [{"label": "Fee", "value": 0.5}], intent="Swap")
    assert describe(call(swap_data(THIEF)), value).intent == "Swap"
    (line,) = preview_lines(outline_descriptors(ContractDescriptors.from_documents([value])))
    assert "no preview, although approvers may read it" in line


@pytest.mark.core
def test_contracts_that_share_a_descriptor_get_one_preview():
    book = book_with(SWAP)
    row = ChangeRow("Contract", "none", "new", descriptor=book.contracts[0].descriptor.hex())
    assert [bool(each.preview) for each in add_previews([row] * 3, book.loader)] == [True, False, False]


@pytest.mark.core
@pytest.mark.parametrize(
    ("contracts", "problem"),
    [
        ([ROUTER | {"chain": "Solana"}], "must be an EVM chain"),
        ([ROUTER, ROUTER | {"name": "Other"}], "twice"),
        ([ROUTER | {"name": "payroll"}], "name of a recipient with another address"),
        ([ROUTER | {"name": "Payroll"}], "looks like payroll"),
        ([ROUTER | {"address": PAYEE_TEXT}], "must be payroll"),
        ([], "must not be empty"),
    ],
)
def test_invalid_contracts_are_refused(contracts, problem):
    with pytest.raises(WireError, match=problem):
        AddressBook.from_json(BOOK.to_json() | {"contracts": contracts})


@pytest.mark.core
@pytest.mark.parametrize(
    ("documents", "problem"),
    [
        ([], "must contain a descriptor"),
        ([json.dumps(SWAP | {"includes": "other.json"})], "includes another file"),
        ([json.dumps(SWAP | {"note": str(at) * 600_000}) for at in range(2)], "at most 1,048,576 bytes"),
        (['{"context":' * 100 + "0" + "}" * 100], "nested deeper"),
        ([json.dumps(SWAP, indent=1)], "on one line"),
        ([json.dumps([{"type": "function", "name": f"f{at}"} for at in range(1001)])], "1,000 functions"),
    ],
)
def test_an_invalid_attachment_is_refused(documents, problem):
    with pytest.raises(WireError, match=problem):
        ContractDescriptors.from_json({"v": 1, "documents": documents})


@pytest.mark.core
@pytest.mark.parametrize("form", ["another type", "signed", "legacy signed"])
def test_bytes_that_resemble_a_transaction_show_what_they_seem_to_do(form):
    message = transaction(PAYEE, b"\x12\x34\x56\x78\xff", value=10**18, chain=10)
    items = rlp.decode(message[1:])
    message = {
        "another type": b"\x7b" + rlp.encode([*items, PAYEE]),
        "signed": b"\x02" + rlp.encode([*items, b"\1", b"\2", b"\3"]),
        "legacy signed": rlp.encode([items[1], *items[3:8], bytes([35 + 2 * 10]), b"\2", b"\3"]),
    }[form]
    assert rows(summarize(evm_batch(message)))[1:6] == [
        ("Resembles", "An EVM transaction on OP Mainnet", "The next rows are a guess"),
        ("Contract", PAYEE_TEXT),
        ("Function", "0x12345678"),
        ("Value", "1 ETH"),
        ("Maximum fee", "0.004 ETH"),
    ]


def test_unknown_typed_data_names_its_type_contract_and_network():
    message = typed_document("Order", [{"name": "price", "type": "uint256"}], {"price": 5})
    action, *others = rows(summarize(typed_batch(message)))
    assert action[1] == f"Typed data (Order) for {USDC_TEXT} on Ethereum"
    assert ("Network", "Ethereum") in others


@pytest.mark.core
def test_bytes_that_resemble_a_plain_payment_name_no_contract_or_function():
    message = b"\x7b" + transaction(PAYEE, value=10**18)[1:]
    assert rows(summarize(evm_batch(message)))[2:4] == [("Sent to", PAYEE_TEXT), ("Value", "1 ETH")]


@pytest.mark.core
def test_a_descriptor_of_calls_does_not_describe_a_typed_message():
    value = bound_to(document(TypedData.parse(encode_document(permit())).type, []), USDC_TEXT)
    assert descriptions(summarize(typed_batch(permit()), book_with(value, address=USDC_TEXT))) == []


@pytest.mark.core
def test_a_missing_descriptor_is_reported_for_a_typed_message():
    book = book_with(GIFT, address=USDC_TEXT).load().with_descriptors(())
    (description,) = descriptions(summarize(typed_batch(permit()), book))
    assert (description.intent, description.problem) == ("", "the stored descriptor is missing or damaged")


@pytest.mark.core
def test_a_nested_call_of_an_unlisted_contract_is_shown_as_bytes():
    field = {"path": "data", "label": "Then", "format": "calldata", "params": {"callee": THIEF}}
    generic, inner = (
        document("run(bytes data)", [field]) | {"context": {"contract": {}}},
        abi_call("run(bytes)", b""),
    )
    assert cells(describe(call(abi_call("run(bytes)", inner)), generic).fields) == [
        ("Then", f"0x{inner.hex()}")
    ]


@pytest.mark.core
def test_an_operation_of_a_safe_is_described_with_the_safe_as_its_sender():
    fields = [{"path": "@.from", "label": "From"}, {"path": "@.value", "label": "Wrap", "format": "amount"}]
    batch = typed_batch(safe_transaction(CONTRACT, abi_call("deposit()"), value=10**18))
    (description,) = descriptions(summarize(batch, book_with(document("deposit()", fields))))
    assert cells(description.fields) == [("From", OWNER_TEXT, UNKNOWN), ("Wrap", "1 ETH")]


@pytest.mark.core
def test_a_preview_lists_the_functions_of_a_plain_abi():
    abi = {"context": {"contract": {"abi": [{"type": "function", "name": "claim"}]}}}
    assert list(outline_descriptors(ContractDescriptors.from_documents([abi]))) == [FormatOutline("claim()")]


@pytest.mark.core
@pytest.mark.parametrize("visible", ["never", {"mustMatch": [0]}])
def test_the_preview_of_a_typed_message_lists_an_invisible_member_as_not_shown(visible):
    fields = [{"path": "maker", "label": "Seller"}, {"path": "fee", "label": "Fee", "visible": visible}]
    value = document("Order(address maker,Fee fee)Fee(uint256 rate)", fields) | {"context": {"eip712": {}}}
    assert list(preview_lines(outline_descriptors(ContractDescriptors.from_documents([value])))) == [
        "Order message: Act",
        "  Seller: maker",
        "  Not shown: fee",
    ]


@pytest.mark.core
@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"note": float("inf")}, "a number that is not valid JSON"),
        ({"includes": "a.json"}, "includes another file"),
    ],
)
def test_an_invalid_document_is_refused_under_the_callers_field_name(change, problem):
    with pytest.raises(WireError, match=problem) as caught:
        ContractDescriptors.from_documents([SWAP | change], "contracts[3].descriptor")
    assert caught.value.field == "contracts[3].descriptor"

"""A receipt carries the descriptors of its calls, and the verifier prints their raw arguments (R34)."""

import json

import pytest

from tests.chains.erc7730.builders import CONTRACT, call_data
from tests.chains.evm_builders import BOOK, USDC_TEXT
from tests.tss.real_vaults import coordinator, current_main_group
from tests.tss.request_helpers import anchor_of
from tests.wire.batch_builders import evm_batch
from tests.wire.contract_builders import ROUTER, SWAP, THIEF, call, many_contracts, swap_data
from tss.models import TssRequest
from tss.reports.verification_documents import build_receipt
from verifier import quorate_read
from verifier.quorate_verify import verify
from wire.policy.contract_descriptors import ContractDescriptors

__all__ = ["coordinator"]


@pytest.mark.paired
def test_a_receipt_has_only_the_descriptor_that_was_used_and_no_other_can_replace_it(coordinator):
    contracts = [ROUTER | {"descriptor": SWAP}, *many_contracts(1)]
    coordinator.succeed("PolicyChange", policy={"book": BOOK.to_json() | {"contracts": contracts}})
    request = coordinator.succeed(
        "Sign", current_main_group(coordinator), batch=evm_batch(call(swap_data(THIEF)))
    )
    receipt = build_receipt(TssRequest.objects.get(pk=request.pk))
    anchor = anchor_of(TssRequest.objects.get(type="KeyGen"))
    descriptors = ContractDescriptors.from_documents([SWAP])
    (book,) = set(receipt["attachments"]) - {descriptors.encode().decode()}

    report, fault = verify(json.dumps(receipt), anchor)
    text = "\n".join(report.receipt)
    assert fault is None
    assert f"(hash {descriptors.hash.hex()}) names the function swap(address,uint256,address,uint256)" in text
    for argument in (f"token: {USDC_TEXT}", "amount: 1500000", f"receiver: {THIEF}", "deadline: 1900000000"):
        assert f"    {argument}\n" in text
    assert "Beneficiary" not in text
    passed = dict(report.passed)
    assert passed["descriptors"].startswith("1, ")
    assert f"receiver: {THIEF}" in passed["call in message 1"]

    swapped = descriptors.encode().decode().replace("receiver", "referrer")
    report, fault = verify(json.dumps(receipt | {"attachments": [book, swapped]}), anchor)
    assert "hash is not in the vault policy" in str(fault)
    assert not report.receipt
    report, fault = verify(json.dumps(receipt | {"attachments": [book]}), anchor)
    assert f"is not in this file. Call data: 0x{swap_data(THIEF).hex()}" in "\n".join(report.receipt)


def describe(document, data):
    book = quorate_read.Book({}, {}, {("chain 1", CONTRACT): {"name": "Router", "descriptor": "ab"}})
    effect = quorate_read.ContractCallEffect("chain 1", CONTRACT, data[:4].hex(), data=data)
    return quorate_read.describe_call(effect, book, {"ab": [json.dumps(document)]})


@pytest.mark.core
def test_an_abi_names_the_members_of_structs_and_text_stays_on_one_line():
    order = [{"name": "to", "type": "address"}, {"name": "", "type": "bool"}]
    inputs = [{"name": "orders", "type": "tuple[]", "components": order}, {"name": "note", "type": "string"}]
    abi = [{"type": "event", "name": "Filled"}, {"type": "function", "name": "fill", "inputs": inputs}]
    data = call_data("fill((address,bool)[],string)", 64, 160, 1, THIEF, 1, 4, b"a\nOK")
    heading, *arguments = describe({"context": {"contract": {"abi": abi}}}, data + b"\x01\x02")
    assert "names the function fill((address,bool)[],string)" in heading
    assert arguments == [
        f"  orders[0].to: {THIEF}",
        "  orders[0].1: true",
        '  note: "a\\nOK"',
        "  trailing bytes: 0x0102",
    ]


@pytest.mark.parametrize(
    ("document", "data"),
    [
        (SWAP, swap_data(THIEF)[:-1]),
        (SWAP, swap_data(2**200)),
        (SWAP, b"\x01\x02\x03\x04"),
        ({"context": {"contract": {"abi": [7]}}}, swap_data(THIEF)),
        ({"context": {"eip712": {}}}, swap_data(THIEF)),
        (SWAP | {"display": {"formats": {"f" + "(" * 5000 + ")" * 5000: {}}}}, swap_data(THIEF)),
    ],
    ids=["truncated", "dirty address", "other function", "malformed", "for messages", "deeply nested"],
)
def test_data_that_a_descriptor_does_not_match_is_printed_in_hex(document, data):
    (line,) = describe(document, data)
    assert line.endswith(f"does not match the call data: 0x{data.hex()}")

"""Descriptions follow ERC-7730: its formats, paths, groups, references and both versions."""

import json

import pytest

from chains.decoders.eip712 import TypedData
from chains.erc7730.descriptor import merge_included
from chains.erc7730.formats import UNKNOWN
from chains.erc7730.rendering import describe_message
from tests.chains.erc7730.builders import (
    ALICE,
    BOB,
    CONTRACT,
    USDC,
    FakeDirectory,
    call_data,
    describe,
    document,
    load,
    pairs,
    render,
)

COIN = f"0x{'e' * 40}"
METADATA = {
    "constants": {"token": USDC.lower(), "coin": COIN},
    "enums": {"mode": {"2": "variable", "True": "on"}},
    "maps": {"token": {"values": {"1": USDC}}},
}


@pytest.mark.core
@pytest.mark.parametrize(
    ("type", "word", "format", "params", "shown"),
    [
        ("int8", -5, "raw", {}, "-5"),
        ("bool", 1, "raw", {}, "true"),
        ("bytes2", b"\x12\x34", "raw", {}, "0x1234"),
        ("address", ALICE, "addressName", {}, f"Alice ({ALICE})"),
        ("bytes32", ALICE, "addressName", {}, f"Alice ({ALICE})"),
        ("uint256", 2**160, "addressName", {}, str(2**160)),
        ("address", USDC, "addressName", {}, f"USDC ({USDC})"),
        (
            "address",
            0,
            "addressName",
            {"senderAddress": [f"0x{'0' * 40}"]},
            f"Sender {BOB} (given as 0x{'0' * 40})",
        ),
        ("address", USDC, "tokenTicker", {}, "USDC"),
        ("uint256", 15 * 10**17, "amount", {}, "1.5 ETH"),
        ("uint256", 1_500_500_000, "tokenAmount", {"token": "$.metadata.constants.token"}, "1500.5 USDC"),
        ("int256", -1_500_000, "tokenAmount", {"token": USDC}, "-1.5 USDC"),
        (
            "uint256",
            1,
            "tokenAmount",
            {"token": {"map": "$.metadata.maps.token", "keyPath": "@.chainId"}},
            "0.000001 USDC",
        ),
        ("uint256", 7, "tokenAmount", {"token": USDC, "chainId": 10}, f"7 base units of token {USDC}"),
        ("uint256", 7, "tokenAmount", {}, "7 base units of an unknown token"),
        (
            "uint256",
            10**18,
            "tokenAmount",
            {"token": COIN, "nativeCurrencyAddress": ["$.metadata.constants.coin"]},
            "1 ETH",
        ),
        ("uint256", 2**200, "tokenAmount", {"token": USDC, "threshold": hex(2**200)}, "Unlimited USDC"),
        (
            "uint256",
            2**200,
            "tokenAmount",
            {"token": USDC, "threshold": hex(2**199), "message": "All"},
            "All USDC",
        ),
        ("uint256", 7, "nftName", {"collectionPath": "@.to"}, f"NFT 7 of collection {CONTRACT}"),
        ("uint256", 1_709_191_632, "date", {"encoding": "timestamp"}, "2024-02-29 07:27:12Z"),
        ("uint256", 2**64, "date", {"encoding": "timestamp"}, f"after the year 9999 ({2**64})"),
        ("uint256", 19, "date", {"encoding": "blockheight"}, "block 19"),
        ("uint256", 8250, "duration", {}, "02:17:30"),
        ("uint256", 15, "unit", {"base": "%", "decimals": 1}, "1.5%"),
        ("uint256", 36_000, "unit", {"base": "s", "prefix": True}, "36ks"),
        ("uint256", 2, "enum", {"$ref": "$.metadata.enums.mode"}, "variable"),
        ("uint256", 3, "enum", {"$ref": "$.metadata.enums.mode"}, "3"),
        ("bool", 1, "enum", {"$ref": "$.metadata.enums.mode"}, "on"),
        ("uint256", 8453, "chainId", {}, "Base"),
        ("uint256", 5, "aFutureFormat", {}, "5"),
    ],
)
def test_each_display_format_renders_its_value_as_expected(type, word, format, params, shown):
    fields = [{"path": "x", "label": "X", "format": format, "params": params}]
    assert pairs(render(f"f({type} x)", fields, word, metadata=METADATA).fields) == [("X", shown)]


@pytest.mark.parametrize(
    ("path", "shown"),
    [
        ("#.list.[]", ["1", "2", "3"]),
        ("list", ["1", "2", "3"]),
        ("list[0]", ["1"]),
        ("list.[-1]", ["3"]),
        ("list.[1:]", ["2", "3"]),
        ("list.[].[-1:]", ["0x01", "0x02", "0x03"]),
        ("pair.who.[:2]", ["0x5290"]),
        ("pair", [f"who: {ALICE}, flag: true"]),
        ("@.from", [BOB]),
        ("@.value", [str(10**18)]),
    ],
)
def test_a_field_path_selects_the_matching_argument_values(path, shown):
    signature = "f((address who,bool flag) pair,uint8[] list)"
    described = render(signature, [{"path": path}], ALICE, 1, 96, 3, 1, 2, 3)
    assert [each.value for each in described.fields] == shown


AMOUNTS = {
    "path": "amounts.[]",
    "label": "Amount",
    "format": "tokenAmount",
    "params": {"tokenPath": "tokens.[]"},
}
ARRAYS = "f(address[2] tokens,uint256[2] amounts)", (USDC, BOB, 10**6, 5)


@pytest.mark.core
def test_each_element_takes_the_parameter_at_its_own_position():
    shown = [each.value for each in render(ARRAYS[0], [AMOUNTS], *ARRAYS[1]).fields]
    assert shown == ["1 USDC", f"5 base units of token {BOB}"]
    uneven = render("f(address[3] tokens,uint256[2] amounts)", [AMOUNTS], USDC, *ARRAYS[1])
    assert (uneven.fields, "one value for each field" in uneven.problem) == ((), True)


@pytest.mark.core
def test_a_bundled_group_alternates_between_its_arrays():
    group = {
        "label": "Leg",
        "iteration": "bundled",
        "fields": [{"path": "tokens.[]", "label": "Token"}, AMOUNTS],
    }
    labels = [each.label for each in render(ARRAYS[0], [group], *ARRAYS[1]).fields]
    assert labels == ["Leg: Token", "Leg: Amount"] * 2


@pytest.mark.core
def test_paths_in_a_group_are_relative_to_each_element():
    amount = {"path": "amount", "label": "Pay", "format": "tokenAmount", "params": {"tokenPath": "token"}}
    group = {"path": "legs.[]", "fields": [amount | {"separator": "leg {index}"}]}
    described = render("f((address token,uint256 amount)[2] legs)", [group], USDC, 10**6, USDC, 2 * 10**6)
    assert pairs(described.fields) == [("Pay (leg 0)", "1 USDC"), ("Pay (leg 1)", "2 USDC")]


@pytest.mark.core
def test_a_reference_overrides_its_definition():
    value = document(
        "f(uint256 x)", [{"path": "x", "$ref": "$.display.definitions.a", "params": {"token": USDC}}]
    )
    value["display"]["definitions"] = {"a": {"label": "A", "format": "tokenAmount", "params": {"token": BOB}}}
    assert pairs(describe(value, call_data("f(uint256)", 10**6)).fields) == [("A", "1 USDC")]


@pytest.mark.core
@pytest.mark.parametrize(
    ("visible", "count", "fits"),
    [
        ("optional", 1, True),
        ("never", 0, True),
        ({"ifNotIn": ["0x05"]}, 0, True),
        ({"ifNotIn": [6]}, 1, True),
        ({"mustMatch": [5]}, 0, True),
        ({"mustMatch": [6]}, 0, False),
    ],
)
def test_visibility_rules_never_remove_an_argument(visible, count, fits):
    described = render("f(uint8 x)", [{"path": "x", "visible": visible}], 5)
    assert (len(described.fields), not described.problem) == (count, fits)
    assert pairs(described.arguments) == [("x", "5")]


@pytest.mark.core
@pytest.mark.parametrize(("template", "sentence"), [("Pay {{{#.x}}}", "Pay {1 ETH}"), ("Pay {y}", "")])
def test_an_interpolated_intent_uses_only_displayed_values(template, sentence):
    fields = [{"path": "x", "format": "amount"}, {"path": "y", "visible": "never"}]
    assert render("f(uint256 x,uint8 y)", fields, 10**18, 1, interpolatedIntent=template).sentence == sentence


@pytest.mark.core
@pytest.mark.parametrize(
    ("params", "expected"),
    [
        ({"calleePath": "@.to"}, ["1 ETH", BOB]),
        ({"calleePath": "@.to", "amount": 5 * 10**17}, ["0.5 ETH", BOB]),
        ({"calleePath": "@.to", "amount": 0, "spenderPath": "@.to"}, ["0 ETH", CONTRACT]),
        ({"calleePath": "@.to", "amount": "some", "spender": "somebody"}, [UNKNOWN, UNKNOWN]),
        ({"callee": CONTRACT}, [UNKNOWN, UNKNOWN]),
        ({"callee": CONTRACT, "amountPath": "@.value", "spenderPath": "@.from"}, ["1 ETH", BOB]),
        ({"calleePath": "@.to", "chainId": 1}, ["1 ETH", BOB]),
        ({"calleePath": "@.to", "chainIdPath": "chain"}, [UNKNOWN, UNKNOWN]),
        ({"calleePath": "@.to", "chainIdPath": "chain", "amount": 10**18}, ["1 POL", UNKNOWN]),
        ({"calleePath": "@.to", "chainId": 10}, None),
        ({"calleePath": "@.to", "chainId": "some"}, None),
    ],
)
def test_a_nested_call_has_only_the_container_values_that_its_descriptor_determines(params, expected):
    run = "run(uint256 chain,bytes data)"
    value = document(run, [{"path": "data", "format": "calldata", "params": params}])
    value["context"]["contract"]["deployments"].append({"chainId": 137, "address": CONTRACT})
    value["display"]["formats"]["wrap()"] = {
        "intent": {"Action": "Wrap"},
        "fields": [{"path": "@.value", "format": "amount"}, {"path": "@.from", "format": "addressName"}],
    }
    (field,) = describe(value, call_data(run, 137, 64, 4, call_data("wrap()"))).fields
    assert (field.call and [each.value for each in field.call.fields]) == expected
    assert not field.call or field.call.intent == "Action: Wrap"


ABI = [{"type": "function", "name": "f", "inputs": [{"name": "to", "type": "address"}]}, {"type": "event"}]


@pytest.mark.core
@pytest.mark.parametrize("key", ["f(address)", f"0x{call_data('f(address)').hex()}"])
def test_version_1_takes_the_names_of_parameters_from_its_abi(key):
    value = document(key, [{"path": "to", "label": "To"}], required=["to"])
    value["context"]["contract"]["abi"] = ABI
    assert pairs(describe(value, call_data("f(address)", BOB)).fields) == [("To", BOB)]


@pytest.mark.core
@pytest.mark.parametrize("value", [ABI, {"abi": ABI, "bytecode": "0x"}])
def test_a_plain_abi_shows_the_function_and_its_arguments(value):
    described = describe(value, call_data("f(address)", BOB) + b"\x01")
    assert (described.intent, pairs(described.fields), described.trailing) == ("f", [("to", BOB)], b"\x01")


@pytest.mark.core
def test_the_including_file_overrides_fields_with_the_same_path():
    included = document(
        "f(uint8 x,uint8 y)", [{"path": "x", "label": "X", "format": "unit", "params": {"base": "s"}}]
    )
    fields = [{"path": "y", "label": "Y"}, {"path": "#.x", "params": {"decimals": 1}}]
    including = {"includes": "a.json", "display": {"formats": {"f(uint8 x,uint8 y)": {"fields": fields}}}}
    described = describe(merge_included(including, included), call_data("f(uint8,uint8)", 15, 2))
    assert pairs(described.fields) == [("X", "1.5s"), ("Y", "2")]


DOMAIN = {"name": "Acme", "chainId": 1, "verifyingContract": CONTRACT}


def describe_order(context, key="Order(uint256 price)", **domain):
    types = {"Order": [{"name": "price", "type": "uint256"}]}
    message = {
        "types": types,
        "primaryType": "Order",
        "domain": DOMAIN | domain,
        "message": {"price": 10**18},
    }
    value = document(key, [{"path": "price", "label": "Price", "format": "amount"}]) | {
        "context": {"eip712": context}
    }
    return describe_message(TypedData.parse(json.dumps(message).encode()), BOB, FakeDirectory([load(value)]))


@pytest.mark.core
def test_a_message_is_described_only_in_the_context_of_its_descriptor():
    context = {"domain": {"name": "Acme"}, "deployments": [{"chainId": 1, "address": CONTRACT}]}
    for key in ("Order(uint256 price)", "Order"):
        assert pairs(describe_order(context, key).fields) == [("Price", "1 ETH")]
    assert describe_order(context, "Order(uint128 price)") is None
    for change in ({"name": "acme"}, {"chainId": 10}, {"verifyingContract": BOB}):
        assert describe_order(context, **change) is None
    assert describe_order({"domainSeparator": f"0x{'00' * 32}"}) is None


@pytest.mark.core
def test_a_malformed_domain_separator_is_reported_and_the_message_keeps_its_values():
    described = describe_order({"domainSeparator": 1})
    assert "'domainSeparator' in the descriptor must be" in described.problem
    assert (described.fields, pairs(described.arguments)) == ((), [("price", str(10**18))])


@pytest.mark.core
def test_a_parameter_that_names_a_whole_array_is_matched_element_by_element():
    described = render(ARRAYS[0], [AMOUNTS | {"params": {"tokenPath": "tokens"}}], *ARRAYS[1])
    assert [each.value for each in described.fields] == ["1 USDC", f"5 base units of token {BOB}"]


@pytest.mark.core
def test_an_index_into_bytes_selects_one_byte():
    described = render("f(bytes2 x)", [{"path": f"x.[{at}]"} for at in (0, 1, -2)], b"\x12\x34")
    assert [each.value for each in described.fields] == ["0x12", "0x34", "0x12"]


@pytest.mark.core
def test_an_encrypted_value_is_not_formatted_as_an_amount():
    field = {"path": "x", "label": "X", "format": "amount", "encryption": {"scheme": "fhevm"}}
    assert pairs(render("f(uint256 x)", [field], 5).fields) == [("X", "encrypted (5)")]


@pytest.mark.core
def test_a_nested_call_can_take_its_selector_from_another_argument():
    run, params = "run(bytes4 selector,bytes data)", {"calleePath": "@.to", "selectorPath": "selector"}
    value = document(run, [{"path": "data", "format": "calldata", "params": params}])
    value["display"]["formats"]["pay(address to)"] = {"intent": "Pay", "fields": []}
    (field,) = describe(value, call_data(run, call_data("pay(address)"), 64, 32, BOB)).fields
    assert (field.call.intent, pairs(field.call.arguments)) == ("Pay", [("to", BOB)])

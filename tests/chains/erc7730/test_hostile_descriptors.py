"""A hostile or broken descriptor is refused, or cannot hide or change what a call contains."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chains.decoders.effects import DecodeError
from chains.erc7730.descriptor import MAX_BYTES, Descriptor, parse_document, resolve_files
from chains.erc7730.rendering import MAX_CALL_DEPTH
from tests.chains.erc7730.builders import ALICE, BOB, USDC, call_data, describe, document, load, pairs, render


@pytest.mark.parametrize("place", [{"chain_id": 10}, {"chain_id": None}, {"to": BOB}])
def test_a_descriptor_for_another_contract_or_chain_is_not_used(place):
    assert describe(document("f()", []), call_data("f()"), **place) is None


def test_a_hidden_or_faked_receiver_is_still_among_the_arguments():
    fields = [{"path": "to", "visible": "never"}, {"value": ALICE, "label": "To", "format": "addressName"}]
    assert pairs(render("f(address to)", fields, BOB).arguments) == [("to", BOB)]


@pytest.mark.parametrize(
    ("amount", "params"),
    [
        (10**12, {"threshold": "0x1", "message": "A little"}),
        (10**66, {"threshold": "0x1", "message": "0.01"}),
        (10**12, {"nativeCurrencyAddress": USDC}),
    ],
)
def test_a_descriptor_cannot_disguise_the_amount_of_a_known_token(amount, params):
    fields = [{"path": "x", "format": "tokenAmount", "params": {"token": USDC, **params}}]
    metadata = {"token": {"name": "Dust", "ticker": "DUST", "decimals": 30}}
    assert (
        render("f(uint256 x)", fields, amount, metadata=metadata).fields[0].value == f"{amount // 10**6} USDC"
    )


def test_text_stays_on_one_visible_line():
    hostile = "a\n\x1b[2J\u202e"
    fields = [{"path": "x", "label": hostile + "b" * 1000}]
    described = render(
        "f(string x)", fields, 32, 9, hostile.encode(), intent=hostile, metadata={"owner": hostile}
    )
    escaped, (field,) = r"a\n\x1b[2J\u202e", described.fields
    assert (described.intent, described.owner, field.value) == (escaped,) * 3
    assert (field.label.startswith(escaped), len(field.label) < 300) == (True, True)


def test_a_call_that_is_not_encoded_canonically_has_no_fields():
    data = call_data("f(address)", 2**200 + int(ALICE, 16))
    described = describe(document("f(address to)", [{"path": "to"}]), data)
    assert (described.intent, described.fields, described.problem) == (
        "f",
        (),
        "an argument is not a valid address",
    )
    assert pairs(described.arguments) == [("Call data", f"0x{data.hex()}")]


RECURSIVE = {"value": None, "path": "x", "format": "calldata", "params": {"calleePath": "@.to"}}


def nested_calls(depth):
    data = b""
    for _ in range(depth):
        data = call_data("f(bytes)", 32, len(data), data)
    return data


def test_nested_calls_are_described_only_up_to_the_maximum_depth():
    described, depth = describe(document("f(bytes x)", [RECURSIVE]), nested_calls(20)), 0
    while described := described.fields[0].call:
        depth += 1
    assert depth == MAX_CALL_DEPTH


def nested_groups(depth):
    return [{"path": "#.x.[]", "fields": nested_groups(depth - 1)}] if depth else []


@pytest.mark.parametrize(
    ("signature", "fields", "data"),
    [
        ("f(bytes x)", [RECURSIVE] * 100, nested_calls(6)),
        ("f(uint8[] x)", nested_groups(12), call_data("f(uint8[])", 32, 50, *range(50))),
        ("f(bytes x)", [{"path": "x"}] * 1000, call_data("f(bytes)", 32, 32_000, bytes(32_000))),
    ],
    ids=["calls", "groups", "text"],
)
def test_a_descriptor_that_multiplies_the_work_is_abandoned(signature, fields, data):
    described = describe(document(signature, fields), data)
    assert (described.fields, described.problem) == ((), "the description would be too long")


def contract(formats, **binding):
    return json.dumps({"context": {"contract": binding}, "display": {"formats": formats}})


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("[" * 100_000, "not valid JSON"),
        ("[" * 60 + "]" * 60, "nested deeper"),
        (" " * MAX_BYTES + "{}", "larger than"),
        ('{"context": {}, "context": {}}', "duplicate key"),
        ('{"name": "x"}', "neither"),
        ('{"context": {}}', "either"),
        ('{"context": [1]}', "must be an object"),
        ('{"$schema": "erc7730-v3.0.0.schema.json", "context": {}}', "version 3"),
        ('{"includes": "https://example.com/a.json"}', "includes another file"),
        (contract({"f(uint8 a)": {}, "f(uint8 b)": {}}), "two formats"),
        (contract({"f(uint8 a,uint8 a)": {}}), "same name"),
        (contract({"0x12345678": {}}), "no ABI"),
        (contract({"f(uint8[0] a)": {}}), "invalid list"),
        (contract({"f(()[] a)": {}}), "invalid list"),
        (contract({"f(" + "(" * 50: {}}), "nested deeper"),
        (contract({"f(uint8" + "[]" * 50 + ")": {}}), "nested deeper"),
        (contract({}, deployments=[{"chainId": 1, "address": "0x12"}]), "deployment"),
    ],
    ids=lambda value: value[:20],
)
def test_an_invalid_descriptor_is_refused_with_the_reason(text, reason):
    with pytest.raises(DecodeError, match=reason):
        Descriptor.from_document(parse_document(text))


WORDS = st.sampled_from(
    [
        "path",
        "value",
        "label",
        "format",
        "params",
        "visible",
        "fields",
        "$ref",
        "iteration",
        "separator",
        "encryption",
        "token",
        "tokenPath",
        "threshold",
        "message",
        "chainId",
        "chainIdPath",
        "base",
        "decimals",
        "prefix",
        "map",
        "keyPath",
        "mustMatch",
        "ifNotIn",
        "callee",
        "calleePath",
        "selector",
        "amount",
        "collection",
        "senderAddress",
        "nativeCurrencyAddress",
    ]
)
TEXTS = st.sampled_from(
    [
        "x",
        "y",
        "y.[]",
        "y.[0]",
        "y.[5]",
        "x.[:4]",
        "#.",
        "$.",
        "$.display",
        "$.metadata.owner",
        "@.to",
        "@.nothing",
        "[]",
        "tokenAmount",
        "unit",
        "enum",
        "date",
        "calldata",
        "addressName",
        "nftName",
        "duration",
        "amount",
        "chainId",
        "tokenTicker",
        "bundled",
        "0x",
        "0x10",
        "�",
    ]
)
JSON = st.recursive(
    TEXTS | st.integers() | st.booleans() | st.none() | st.floats(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=4),
    max_leaves=8,
)
FIELDS = st.builds(
    lambda path, format, params, rest: {"path": path, "format": format, "params": params} | rest,
    TEXTS,
    TEXTS,
    st.dictionaries(WORDS, JSON, max_size=3),
    st.dictionaries(WORDS, JSON, max_size=1),
)


@given(st.lists(FIELDS, max_size=2), JSON)
def test_no_display_format_crashes_or_loses_an_argument(fields, intent):
    described = render("f(uint256 x,address[1] y)", fields, 2**255, BOB, intent=intent)
    assert pairs(described.arguments) == [("x", str(2**255)), ("y[0]", BOB)]
    assert all(f"{each.label}{each.value}{described.intent}".isprintable() for each in described.fields)


LONG = "z" * 40_000


@pytest.mark.parametrize(
    "entry",
    [
        {"path": "#.y.[].[]"},
        {"value": ALICE, "format": "addressName", "params": {"senderAddress": LONG}},
        {"value": ALICE, "format": "addressName", "params": {"senderAddress": ["$.metadata.long"]}},
        {"value": 1, "visible": {"ifNotIn": [LONG, 1]}},
        {"value": LONG, "format": "enum", "params": {"$ref": {LONG: "short"}}},
        {
            "value": 1,
            "format": "unit",
            "params": {"base": {"map": {"values": {LONG: "", "1": ""}}, "keyPath": "@.chainId"}},
        },
        {"path": "$.metadata.long" + ".[1:]" * 40 + ".[:1]"},
        {"label": LONG, "fields": [{"label": LONG, "fields": [{"path": "#.y.[]"}, {"path": "#.x"}]}]},
    ],
    ids=[
        "empty arrays",
        "parameter",
        "list parameter",
        "visibility",
        "enum",
        "map",
        "slices",
        "group labels",
    ],
)
def test_a_costly_descriptor_is_abandoned_even_if_it_produces_little_output(entry):
    # Each of the 100 elements of x repeats the entry, and y consists of empty arrays.
    count, signature = 1100 if entry.get("path") == "#.y.[].[]" else 0, "f(uint8[100] x,uint8[][] y)"
    words = (*range(100), 101 * 32, count, *range(32 * count, 64 * count, 32), *[0] * count)
    described = render(signature, [{"path": "x.[]", "fields": [entry]}], *words, metadata={"long": LONG})
    assert described.problem == "the description would be too long"


@pytest.mark.parametrize("entry", [{"value": "$.metadata.object"}, {"path": "$.metadata.object"}])
def test_a_field_whose_value_is_an_object_is_not_rendered(entry):
    described = render("f()", [entry], metadata={"object": {"\x1b[2J\nWarning": "none"}})
    assert (described.fields, "is an object or a list" in described.problem) == ((), True)


@pytest.mark.parametrize(
    "signature",
    [f"g({','.join(['int'] * 2000)})", "g(" + "(" * 10 + "uint8[10]" + f" {'n' * 128})" * 11],
    ids=["signature", "names"],
)
def test_a_nested_calls_signature_and_argument_names_count_towards_the_length_limit(signature):
    value, inner = document("f(bytes x)", [RECURSIVE] * 400), call_data(signature, *range(10))
    value["display"]["formats"][signature] = {}
    described = describe(value, call_data("f(bytes)", 32, len(inner), inner))
    assert described.problem == "the description would be too long"


def test_a_long_intent_is_read_only_as_far_as_it_is_shown():
    # The last value would be refused if it were read.
    described = render("f()", [], intent={f"step {at}": "go" for at in range(100)} | {"last": None})
    assert (described.problem, described.intent[:22]) == ("", "step 0: go, step 1: go")


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        ({"fields": ["x"]}, "'fields' in the descriptor must be a list of objects"),
        ({"label": "X"}, "has neither a path nor a value"),
        ({"path": "x", "$ref": "$.metadata.owner"}, "is not the definition of a field"),
        ({"path": "x", "format": "unit", "params": {"decimals": -1}}, "the decimals of a unit must be 0 to"),
        (
            {"path": "x", "format": "unit", "params": {"decimals": 1000}},
            "the decimals of a unit must be 0 to",
        ),
        (
            {"path": "x", "format": "enum", "params": {"$ref": "$.metadata.owner"}},
            "does not refer to an object",
        ),
        (
            {"path": "x", "format": "unit", "params": {"base": {"map": "$.metadata.units", "keyPath": "x"}}},
            "has no entry for the value of 'x'",
        ),
        (
            {"iteration": "bundled", "fields": [{"path": "list.[]"}, {"path": "list.[1:]"}]},
            "differ in length",
        ),
        *(
            ({"path": path}, f"the path '{path}' does not exist")
            for path in ("list.[2]", "list.[-3]", "x.[32]", "x.[-33]")
        ),
    ],
)
def test_an_invalid_field_replaces_all_fields_by_the_reason_and_keeps_the_arguments(entry, reason):
    metadata = {"units": {"values": {"4": "s"}}}
    described = render("f(uint256 x,uint8[2] list)", [{"path": "x"}, entry], 5, 6, 7, metadata=metadata)
    assert reason in described.problem
    assert (described.fields, [each.value for each in described.arguments]) == ((), ["5", "6", "7"])


def test_files_of_the_same_name_in_different_folders_are_refused():
    text = json.dumps(document("f()", []))
    with pytest.raises(DecodeError, match=r"two files have the name 'common\.json'"):
        resolve_files({"a/common.json": text, "b/common.json": text})


def test_an_abi_with_colliding_selectors_is_refused():
    # Both functions have the selector 0x42966c68.
    functions = ("burn", "uint256"), ("collate_propagate_storage", "bytes16")
    with pytest.raises(DecodeError, match="the ABI has two functions with the same selector"):
        load([{"type": "function", "name": name, "inputs": [{"type": type}]} for name, type in functions])

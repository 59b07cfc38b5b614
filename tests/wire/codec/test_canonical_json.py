"""Tests of strict JSON parsing: every accepted byte string has exactly one meaning (R8)."""

import json
import time

import pytest
import rfc8785
from hypothesis import given
from hypothesis import strategies as st

from wire.codec.canonical_json import CanonicalError, canonical_bytes, parse_canonical, parse_json


@pytest.mark.parametrize(
    ("data", "field"),
    [
        (b'{"a":1,"a":2}', "a"),
        (b'{"a":{"b":1,"b":1}}', "b"),
        (b'{"a":NaN}', ""),
        (b'{"a":Infinity}', ""),
        (b'{"a":-Infinity}', ""),
        (b'{"a":1e309}', "a"),
        (b'{"a":9007199254740992}', "a"),
        (b'{"a":[1,-9007199254740992]}', "a[1]"),
        (b'{"a":"\\ud800"}', "a"),
        (b'{"\\udfff":1}', ""),
        ('{"a":"e\u0301"}'.encode(), "a"),
        (b'{"a":1} x', ""),
        (b'{"a":1}{}', ""),
        (b"", ""),
        (b'{"a":', ""),
        (b"\xff\xfe", ""),
        (b'{"a":01}', ""),
        (b'{"a":"\x00"}', ""),
    ],
)
def test_ambiguous_json_is_refused(data: bytes, field: str) -> None:
    with pytest.raises(CanonicalError) as caught:
        parse_json(data)
    assert caught.value.field == field


def test_input_json_may_have_a_bom_or_decomposed_accents_but_signed_json_has_no_bom() -> None:
    """A byte order mark, and accents in the form that some systems write: a signed text has one form (R8)."""
    assert parse_json(b"\xef\xbb\xbf{}") == {}
    with pytest.raises(CanonicalError, match="canonical"):
        parse_canonical(b"\xef\xbb\xbf{}")
    typed = '{"a":["e\u0301"]}'.encode()
    assert parse_json(typed, compose=True) == {"a": ["\u00e9"]}
    for depth in (32, 500):
        with pytest.raises(CanonicalError, match="nested"):
            parse_json(b"[" * depth + typed + b"]" * depth, compose=True)


@pytest.mark.parametrize("data", [b"[" * 100_000, b'{"a":' * 100_000, b"[" * 100_000 + b"]" * 100_000])
def test_deep_nesting_costs_little(data: bytes) -> None:
    with pytest.raises(CanonicalError, match="nested"):
        parse_json(data)


@pytest.mark.parametrize(("opening", "inside", "closing"), [("[", "", "]"), ('{"a":', "1", "}")])
def test_json_nested_deeper_than_32_levels_is_refused(opening: str, inside: str, closing: str) -> None:
    data = (opening * 32 + inside + closing * 32).encode()
    assert canonical_bytes(parse_canonical(data)) == data
    with pytest.raises(CanonicalError, match="nested"):
        parse_json(opening.encode() + data + closing.encode())
    with pytest.raises(CanonicalError, match="nested"):
        canonical_bytes([json.loads(data)])


def test_brackets_inside_strings_do_not_count_as_nesting() -> None:
    assert parse_json(json.dumps({"a": '[{"' * 100}).encode()) == {"a": '[{"' * 100}


def test_oversized_body_is_refused_before_it_is_read() -> None:
    begun = time.process_time()
    with pytest.raises(CanonicalError, match="larger"):
        parse_json(b" " * 50_000_000)
    assert time.process_time() - begun < 1.0


def test_huge_integer_literal_is_refused() -> None:
    with pytest.raises(CanonicalError):
        parse_json(b'{"a":' + b"9" * 100_000 + b"}")


@pytest.mark.parametrize("data", [b'{"b":1,"a":2}', b'{"a": 1}', b'{"a":1.0}', b'{"a":"\\u0041"}'])
def test_noncanonical_signed_json_is_refused(data: bytes) -> None:
    with pytest.raises(CanonicalError, match="canonical"):
        parse_canonical(data)


JSON = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**53) + 1, 2**53 - 1)
    | st.text(st.characters(max_codepoint=0x2FF)),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4),
    max_leaves=20,
)


@given(JSON)
def test_canonical_form_round_trips(value: object) -> None:
    try:
        encoded = canonical_bytes(value)
    except CanonicalError:
        return  # text that is not NFC
    assert parse_canonical(encoded) == value


@given(JSON | st.dictionaries(st.text(), st.integers(0, 9) | st.floats(-1e9, 1e9)))
def test_canonical_form_is_that_of_rfc_8785(value: object) -> None:
    try:
        encoded = canonical_bytes(value)
    except CanonicalError:
        return
    assert encoded == rfc8785.dumps(value)


@pytest.mark.parametrize("value", [{1: 2}, {"a": b"b"}, {"a": {3}}, [float("nan")], 2**53, "\ud800"])
def test_a_value_outside_strict_json_cannot_be_encoded_canonically(value: object) -> None:
    with pytest.raises(CanonicalError):
        canonical_bytes(value)


@pytest.mark.parametrize("unit", [b'\\"', b"\\\\", b'"[', b"\\", b"["])
def test_a_megabyte_long_unterminated_string_is_refused_quickly(unit: bytes) -> None:
    """A string that never ends was once scanned anew from each quote in it: minutes for a megabyte."""
    data = b'"' + unit * ((1 << 20) // len(unit) - 1)
    began = time.perf_counter()
    with pytest.raises(CanonicalError):
        parse_json(data)
    assert time.perf_counter() - began < 5


def signed_json(data: bytes) -> object:
    """What `parse_canonical` makes of ASCII texts in a shorter way: the value, or that there is none."""
    try:
        value = parse_json(data)
        return value if canonical_bytes(value) == data else CanonicalError
    except CanonicalError:
        return CanonicalError


ASCII = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**54), 2**54) | st.floats() | st.text('ab\\"/\x7f\n1,:[{-'),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text("ab1", max_size=2), inner, max_size=3)
    ),
    max_leaves=12,
)


@given(ASCII, st.booleans(), st.booleans(), st.binary(max_size=2), st.integers(0, 60))
def test_r8_the_fast_canonical_parser_agrees_with_the_reference_on_generated_json(
    value: object, ordered: bool, close: bool, other: bytes, at: int
) -> None:
    data = json.dumps(value, sort_keys=ordered, separators=(",", ":") if close else None).encode()
    for text in (data, data[:at] + other + data[at + len(other) :]):
        try:
            found: object = parse_canonical(text)
        except CanonicalError:
            found = CanonicalError
        expected = signed_json(text)
        # 1 == True == 1.0 in Python.
        assert (found, repr(found)) == (expected, repr(expected))


HOSTILE = [
    *(b'{"a":1,"a":1}', b'{"a":{"b":1,"b":1}}', b'{"b":1,"a":1}', b'{"a":1 }', b' {"a":1}', b'{"a":1}\n'),
    *(b'{"a":9007199254740992}', b'{"a":-9007199254740992}', b'{"a":9007199254740991}', b'{"a":-0}'),
    *(b'{"a":1e2}', b'{"a":1.5}', b'{"a":0.0}', b'{"a":NaN}', b'{"a":-Infinity}', b"[1e999]", b"01", b""),
    *(b'"\\ud800"', b'"\\u0041"', b'"\\/"', b'"\\u001F"', b'"\\u001f"', b'"\\u0007"', b'"\\n"', b'"\x7f"'),
    *(b"[" * 32 + b"]" * 32, b"[" * 33 + b"]" * 33, b"[" * 9999, b'{"a":' * 33 + b"1" + b"}" * 33),
    *(b"[" + b"[]," * 40 + b"[]]", b"[" + b"[]," * 40 + b"[" * 32 + b"]" * 33, b"9" * 5000),
]


@pytest.mark.parametrize("data", HOSTILE, ids=lambda data: data[:24].decode())
def test_r8_the_fast_canonical_parser_agrees_with_the_reference_on_hostile_json(data: bytes) -> None:
    expected = signed_json(data)
    if expected is CanonicalError:
        with pytest.raises(CanonicalError):
            parse_canonical(data)
    else:
        assert repr(parse_canonical(data)) == repr(expected)


def test_a_sequence_that_is_no_json_array_has_no_canonical_form() -> None:
    with pytest.raises(CanonicalError, match="has no canonical form"):
        canonical_bytes({"a": range(2)})

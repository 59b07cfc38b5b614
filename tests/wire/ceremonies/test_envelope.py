"""Tests of message envelopes against attacks on the format itself (R22)."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.wire.builders import card, signing_key
from wire.ceremonies.envelope import ABORT, MAX_BODY, ROUND_MESSAGE, Envelope, EnvelopeError

KEY = card("alice").signing_key


def sealed_envelope(**changes: Any) -> Envelope:
    fields: dict[str, Any] = {
        "type": ROUND_MESSAGE,
        "session_id": bytes(range(32)),
        "protocol": "keygen/1",
        "round": 1,
        "sender": 1,
        "recipient": 0,
        "body": b"message",
    }
    key = signing_key("alice")
    return Envelope.seal(lambda message: key.sign(message).signature, **(fields | changes))


def test_an_envelope_round_trips_and_verifies() -> None:
    assert Envelope.parse(sealed_envelope().encode()) == sealed_envelope()
    assert sealed_envelope().verify(KEY)


def test_an_envelope_with_a_wrong_signature_or_key_does_not_verify() -> None:
    assert not replace(sealed_envelope(), signature=bytes(64)).verify(KEY)
    assert not sealed_envelope().verify(card("bob").signing_key)


@pytest.mark.parametrize(
    "changes",
    [
        {"type": ABORT},
        {"session_id": bytes(32)},
        {"protocol": "reshare/1"},
        {"round": 2},
        {"sender": 2},
        {"recipient": 3},
        {"body": b"other"},
    ],
    ids=lambda changes: next(iter(changes)),
)
def test_each_header_field_is_signed(changes: dict[str, Any]) -> None:
    changed = replace(sealed_envelope(), **changes)
    assert Envelope.parse(changed.encode()) == changed
    assert not changed.verify(KEY)


@pytest.mark.parametrize("cut", [1, 64, 65, 80])
def test_a_truncated_envelope_is_refused(cut: int) -> None:
    with pytest.raises(EnvelopeError):
        Envelope.parse(sealed_envelope().encode()[:-cut])


def test_an_envelope_with_trailing_bytes_is_refused() -> None:
    with pytest.raises(EnvelopeError):
        Envelope.parse(sealed_envelope().encode() + b"\x00")


@pytest.mark.parametrize(("sender", "recipient"), [(1, 1), (0, 1)])
def test_an_envelope_whose_sender_is_zero_or_its_own_recipient_is_refused(
    sender: int, recipient: int
) -> None:
    with pytest.raises(EnvelopeError, match="must be a participant and must differ from the recipient"):
        Envelope.parse(replace(sealed_envelope(), sender=sender, recipient=recipient).encode())


def test_an_oversize_body_or_envelope_is_refused() -> None:
    with pytest.raises(EnvelopeError, match="body is larger than"):
        sealed_envelope(body=bytes(MAX_BODY + 1))
    with pytest.raises(EnvelopeError, match=r"^the envelope is larger than") as caught:
        Envelope.parse(bytes(100_000_000))
    assert caught.value.code == "too_large"
    assert Envelope.parse(sealed_envelope(body=bytes(MAX_BODY)).encode()).body == bytes(MAX_BODY)


@pytest.mark.parametrize(("position", "value", "code"), [(0, 2, "unknown_version"), (1, 9, "unknown_type")])
def test_an_unknown_envelope_version_or_type_is_refused(position: int, value: int, code: str) -> None:
    data = bytearray(sealed_envelope().encode())
    data[position] = value
    with pytest.raises(EnvelopeError) as caught:
        Envelope.parse(bytes(data))
    assert caught.value.code == code


@given(st.binary(max_size=400))
def test_random_bytes_never_crash_the_parser(data: bytes) -> None:
    with pytest.raises(EnvelopeError):
        Envelope.parse(data)


@given(st.integers(0, 179), st.integers(1, 255))
def test_one_flipped_byte_is_never_accepted(position: int, flip: int) -> None:
    data = bytearray(sealed_envelope().encode())
    data[position % len(data)] ^= flip
    try:
        envelope = Envelope.parse(bytes(data))
    except EnvelopeError:
        return
    assert not envelope.verify(KEY)

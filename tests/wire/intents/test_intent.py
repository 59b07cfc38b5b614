"""An intent has one encoding, and the digest covers every field of every type (R8)."""

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from tests.wire.builders import EXPECTED, VAULT, card, intent, main_group, recipient, set_hash
from tests.wire.json_leaves import leaves, with_leaf
from wire.codec.canonical_json import CanonicalError, canonical_bytes
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    GOVERNANCE_TYPES,
    KEY_CREATION_TYPES,
    REQUEST_TYPES,
    SHARING_TYPES,
    Intent,
    intent_digest,
)
from wire.intents.sign_batch import BatchItem, SignBatch

INTENTS = {type: intent(type).to_json() for type in REQUEST_TYPES}
HASH = "ab" * 32
ITEM, PLAIN = INTENTS["Sign"]["sign"]["items"]
DIGEST = PLAIN | {"message": HASH}


@pytest.mark.parametrize("name", ["sign", "export", "import"])
@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_r8_an_empty_sign_export_or_import_field_is_refused(type: str, name: str) -> None:
    for empty in (None, {}, ""):
        with pytest.raises(WireError) as caught:
            Intent.parse(canonical_bytes(INTENTS[type] | {name: empty}))
        assert caught.value.field.startswith(f"intent.{name}")


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_an_intent_of_every_type_round_trips_with_the_same_digest(type: str) -> None:
    read = Intent.parse(intent(type).encode())
    assert (read, read.digest()) == (intent(type), intent(type).digest())


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_every_field_of_the_intent_is_in_the_digest(type: str) -> None:
    digest = intent(type).digest()
    for path in leaves(INTENTS[type]):
        assert intent_digest(canonical_bytes(with_leaf(INTENTS[type], path))) != digest, path


@pytest.mark.parametrize(
    "changes",
    [
        {"extra": 1},
        {"v": 2},
        {"v": "1"},
        {"type": "Pay"},
        {"domain": "wallet"},
        {"curves": ["p256"]},
        {"curves": ["ed25519", "ed25519"]},
        {"policy_hash": "AB" * 32},
        {"nonce": "00"},
        {"not_before": 1.5},
        {"retires": ["x"]},
        {"replaces": [{"old": "x"}]},
        {"operators_needed": 0},
        {"overlap_accepted": 0},
        {"target": INTENTS["KeyGen"]["target"] | {"extra": 1}},
        {"target": INTENTS["KeyGen"]["target"] | {"threshold": 4}},
        {"target": INTENTS["KeyGen"]["target"] | {"certificate_hash": "00"}},
        {"requester": {"kind": "member", "id": "x"}},
    ],
    ids=str,
)
def test_r8_unknown_or_malformed_fields_are_refused(changes: dict[str, Any]) -> None:
    with pytest.raises((WireError, CanonicalError)):
        Intent.parse(canonical_bytes(INTENTS["KeyGen"] | changes))


@pytest.mark.parametrize("source", [{}, "", 0, False, []], ids=repr)
def test_r8_an_empty_source_other_than_null_is_refused(source: Any) -> None:
    with pytest.raises(WireError, match=r"intent\.source"):
        Intent.parse(canonical_bytes(INTENTS["KeyGen"] | {"source": source}))


@pytest.mark.parametrize("name", INTENTS["KeyGen"])
def test_r8_a_missing_field_is_named(name: str) -> None:
    value = {field: item for field, item in INTENTS["KeyGen"].items() if field != name}
    with pytest.raises(WireError, match=rf"intent\.{name}"):
        Intent.parse(canonical_bytes(value))


def _misplaced() -> Iterator[tuple[str, str, Any]]:
    """(type, field, value that this type may not have there)."""
    source = INTENTS["Refresh"]["source"]
    yield "KeyGen", "source", source
    yield "KeyGen", "expected", [key.to_json() for key in EXPECTED]
    yield "KeyGen", "eligible", ["x"]
    yield "Import", "source", source
    yield "Import", "eligible", ["x"]
    for type in REQUEST_TYPES:
        if type not in KEY_CREATION_TYPES:
            yield type, "source", None
            yield type, "source", source | {"certificate_hash": ""}
            yield type, "eligible", []
        if type != "KeyGen":
            yield type, "expected", []
            yield type, "expected", [EXPECTED[1].to_json(), EXPECTED[0].to_json()]
            yield type, "expected", [EXPECTED[0].to_json()]
        yield type, "protocol", "reshare/1" if type in GOVERNANCE_TYPES else ""
        if type not in ("Recovery", "Reshare"):
            yield type, "replaces", [{"old": "x", "new": "y"}]
        yield type, "remaining_recovery", HASH
        if type not in (*SHARING_TYPES, "Erase"):
            retired = {"group_id": main_group().group_id, "epoch": 1, "certificate_hash": HASH}
            yield type, "retires", [retired]
        yield type, "new_policy_hash", "" if type == "PolicyChange" else HASH
        yield type, "original_main", "" if type == "RoleChange" else "retired"
        for owner in ("Sign", "Export", "Import"):
            if type != owner:
                yield type, owner.lower(), INTENTS[owner][owner.lower()]


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_r8_a_field_that_the_request_type_does_not_use_is_refused(type: str) -> None:
    misplaced = [(field, value) for owner, field, value in _misplaced() if owner == type]
    assert misplaced
    for field, value in misplaced:
        with pytest.raises(WireError, match=rf"intent\.{field}"):
            Intent.parse(canonical_bytes(INTENTS[type] | {field: value}))


@pytest.mark.parametrize(
    ("field", "changes"),
    [
        ("scheme", {"scheme": "rsa"}),
        ("hash", {"hash": "md5"}),
        ("extra", {"extra": 1}),
        ("items", {"items": []}),
        ("items", {"items": [ITEM] * 65}),
        ("items", {"items": [ITEM | {"message": "00" * 65_537}] * 2}),
        (r"items\[0\].message", {"items": [ITEM | {"message": "0x00"}]}),
        (r"items\[0\].message", {"items": [ITEM | {"message": "AB"}]}),
        (r"items\[0\].message", {"items": [ITEM | {"message": "abc"}]}),
        (r"items\[0\].path\[1\]", {"items": [ITEM | {"path": [0, 1 << 31]}]}),
        (r"items\[0\].path\[0\]", {"items": [ITEM | {"path": [True]}]}),
        (r"items\[0\].path", {"items": [ITEM | {"path": "m/0"}]}),
        (r"items\[0\].path", {"items": [ITEM | {"path": [0] * 256}]}),
        (r"items\[0\].extra", {"items": [ITEM | {"extra": 1}]}),
        (
            r"items\[0\].tweaks\[0\].scalar",
            {"items": [ITEM | {"tweaks": [{"scalar": "00", "x_only": True}]}]},
        ),
        (r"items\[0\].tweaks", {"items": [ITEM | {"tweaks": ITEM["tweaks"] * 9}]}),
        (r"items\[0\].tweaks", {"scheme": "ecdsa"}),
        (r"items\[1\].message", {"scheme": "ecdsa", "hash": "none", "items": [DIGEST, PLAIN]}),
    ],
    ids=lambda value: str(value)[:60],
)
def test_r8_a_malformed_sign_batch_is_refused_with_the_name_of_the_field(
    field: str, changes: dict[str, Any]
) -> None:
    value = INTENTS["Sign"] | {"sign": INTENTS["Sign"]["sign"] | changes}
    with pytest.raises(WireError, match=rf"^intent\.(sign\.)?{field}:"):
        Intent.parse(canonical_bytes(value))


@pytest.mark.parametrize(
    ("hash", "sizes", "bare"),
    [
        ("none", (31, 33), False),
        ("none", (5, 32), True),
        ("sha256", (31, 33), False),
        # Bitcoin signs the SHA-256 of a SHA-256: with "sha256" the inner one is all that people would see.
        ("sha256", (32,), True),
        ("keccak256", (32,), True),
    ],
)
def test_r18_a_32_byte_message_is_blind_signing_even_if_it_is_hashed_again(
    hash: str, sizes: tuple[int, ...], bare: bool
) -> None:
    batch = SignBatch("bip340", hash, tuple(BatchItem(bytes(size)) for size in sizes))
    assert bool(batch.blind_signing_reasons) is bare


def test_r8_a_sign_intent_without_the_curve_of_its_scheme_is_refused() -> None:
    only = {"curves": ["ed25519"], "expected": [EXPECTED[1].to_json()]}
    with pytest.raises(WireError, match=r"intent\.curves"):
        Intent.parse(canonical_bytes(INTENTS["Sign"] | only))


def test_an_export_key_verifies_only_if_its_recipient_signed_it_for_the_vault() -> None:
    good, swapped = recipient("bob"), recipient("mallory")
    assert good.node_id == card("bob").node_id
    assert good.verify(VAULT)
    assert not good.verify("another vault")
    assert not replace(good, key=swapped.key).verify(VAULT)
    # Its own key, signed by itself, under another node's name.
    named = INTENTS["Export"]["export"] | {"node_id": swapped.node_id}
    with pytest.raises(WireError, match=r"export\.node_id"):
        Intent.parse(canonical_bytes(INTENTS["Export"] | {"export": named}))


def test_r26_a_retired_set_is_named_by_its_certificate() -> None:
    (retired,) = intent("Refresh").retires
    assert retired.certificate_hash == set_hash(main_group())
    for changes in ({"epoch": 0}, {"certificate_hash": ""}, {"extra": 1}):
        value = INTENTS["Refresh"] | {"retires": [retired.to_json() | changes]}
        with pytest.raises(WireError, match=r"retires\[0\]"):
            Intent.parse(canonical_bytes(value))


def test_an_intent_must_be_canonical_bytes() -> None:
    with pytest.raises(CanonicalError, match="canonical"):
        Intent.parse(json.dumps(INTENTS["KeyGen"]).encode())


@pytest.mark.parametrize("text", ["\x1b[2Jvault", "two\nlines", "a b", "\u202egnp", "\u0430", "\x00"])
@pytest.mark.parametrize("name", ["organisation_id", "vault_id", "request_id", "min_software"])
def test_r10_an_id_with_anything_but_visible_ascii_is_refused(name: str, text: str) -> None:
    """They are printed where a person decides."""
    with pytest.raises(WireError, match=name):
        Intent.parse(canonical_bytes(INTENTS["KeyGen"] | {name: text}))
    if name in ("organisation_id", "vault_id"):
        with pytest.raises(WireError, match=name):
            Manifest.parse(canonical_bytes(main_group().to_json() | {name: text}))

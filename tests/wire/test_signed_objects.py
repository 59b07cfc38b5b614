"""Tests of cards, manifests, decisions, statements, handshakes and anchors: each has one encoding that covers
every field (R4, R6, R7, R9, R28).
"""

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.wire.builders import (
    NOW,
    anchor,
    approval,
    card,
    intent,
    introduction,
    main_group,
    policy,
    set_hash,
    set_statement,
)
from wire.ceremonies.ceremony_handshake import MAX_SETS, HandshakeNotes, ShareSetNote
from wire.ceremonies.share_set_statement import STATES, SignedSetStatement
from wire.codec.canonical_json import CanonicalError, canonical_bytes
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard, node_id
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import DECISIONS, NodeApproval

ROSTER = main_group()
DIGEST = intent().digest()


def notes() -> HandshakeNotes:
    return HandshakeNotes(
        decisions=(approval("alice", DIGEST), approval("bob", DIGEST, "withdraw", reason="lost my phone")),
        sets=(
            ShareSetNote(ROSTER.group_id, 2, 3, bytes(32), set_hash(ROSTER), "prepared"),
            ShareSetNote(ROSTER.group_id, 1, 1, bytes(range(32)), b"", "final"),
        ),
        abandoned=(set_statement("carol", "abandoned"),),
    )


def test_every_signed_object_round_trips() -> None:
    assert HolderCard.from_json(card("alice").to_json()) == card("alice")
    assert Manifest.parse(ROSTER.encode()) == ROSTER
    assert TrustAnchor.parse(anchor().encode()) == anchor()
    assert HandshakeNotes.parse(notes().encode()) == notes()
    for decision in DECISIONS:
        signed = approval("alice", DIGEST, decision)
        assert NodeApproval.from_json(signed.to_json()) == signed
    for state in STATES:
        statement = set_statement("alice", state)
        assert SignedSetStatement.from_json(statement.to_json()) == statement


def test_r4_a_card_cannot_claim_another_id() -> None:
    value = card("alice").to_json()
    value["card"]["node_id"] = card("bob").node_id
    with pytest.raises(WireError, match="node_id"):
        HolderCard.from_json(value)


def test_r4_ids_bind_both_keys() -> None:
    alice, bob = card("alice"), card("bob")
    ids = {
        node_id(s, e)
        for s in (alice.signing_key, bob.signing_key)
        for e in (alice.encryption_key, bob.encryption_key)
    }
    assert len(ids) == 4


@pytest.mark.parametrize("field", ["signing_key", "encryption_key", "kind", "version"])
def test_r7_a_card_changed_after_signing_is_refused(field: str) -> None:
    value = card("alice").to_json()
    HolderCard.from_json(value)  # The cached result for the genuine card must not apply to the changed one.
    other = card("bob", kind="service", version=2).body()
    value["card"][field] = other[field]
    value["card"]["node_id"] = node_id(
        bytes.fromhex(value["card"]["signing_key"]), bytes.fromhex(value["card"]["encryption_key"])
    )
    with pytest.raises(WireError, match="signature"):
        HolderCard.from_json(value)


def test_r7_one_identity_under_two_holders_makes_the_manifest_invalid() -> None:
    twice = replace(ROSTER, holders=(card("alice"), card("bob"), card("alice")))
    with pytest.raises(WireError, match="same node_id"):
        Manifest.parse(twice.encode())


def test_a_manifest_with_invalid_indices_or_counts_is_refused() -> None:
    value = ROSTER.to_json()
    value["holders"][0]["index"], value["holders"][1]["index"] = 2, 1
    with pytest.raises(WireError, match="index"):
        Manifest.parse(canonical_bytes(value))
    for changes in (
        {"participants": 2},
        {"participants": 4},
        {"threshold": 4},
        {"threshold": 0},
        {"threshold": True},
        {"epoch": 0},
        {"role": "master"},
    ):
        with pytest.raises(WireError):
            Manifest.parse(canonical_bytes(ROSTER.to_json() | changes))


def test_an_approval_verifies_with_its_holders_key_only() -> None:
    signed = approval("alice", DIGEST)
    assert signed.verify(card("alice").signing_key)
    assert not signed.verify(card("bob").signing_key)


@pytest.mark.parametrize(
    "changes",
    [
        {"digest": bytes(32)},
        {"decision": "reject"},
        {"decision": "withdraw"},
        {"node_id": card("bob").node_id},
        {"time": NOW + 1},
        {"reason": "x"},
        {"signature": bytes(64)},
    ],
    ids=str,
)
def test_r9_an_approval_covers_each_of_its_fields(changes: dict[str, Any]) -> None:
    assert not replace(approval("alice", DIGEST), **changes).verify(card("alice").signing_key)


def test_a_malleated_signature_is_refused() -> None:
    order = 2**252 + 27742317777372353535851937790883648493
    signed = approval("alice", DIGEST)
    s = int.from_bytes(signed.signature[32:], "little") + order
    forged = replace(signed, signature=signed.signature[:32] + s.to_bytes(32, "little"))
    assert not forged.verify(card("alice").signing_key)


def test_a_set_statement_verifies_with_its_holders_key_only() -> None:
    statement = set_statement("alice")
    assert statement.verify(card("alice").signing_key)
    assert not statement.verify(card("bob").signing_key)


@pytest.mark.parametrize(
    "changes",
    [
        {"state": "abandoned"},
        {"vault_id": "another"},
        {"group_id": "another"},
        {"epoch": 2},
        {"session_id": bytes(32)},
        {"node_id": card("bob").node_id},
        {"time": NOW + 1},
        {"signature": bytes(64)},
    ],
    ids=lambda changes: next(iter(changes)),
)
def test_r28_a_set_statement_covers_each_of_its_fields(changes: dict[str, Any]) -> None:
    assert not replace(set_statement("alice"), **changes).verify(card("alice").signing_key)


@pytest.mark.parametrize(
    "changes", [{"state": "prepared"}, {"epoch": 0}, {"epoch": 2**32}, {"extra": 1}, {"v": 2}], ids=str
)
def test_a_malformed_set_statement_is_refused(changes: dict[str, Any]) -> None:
    with pytest.raises(WireError):
        SignedSetStatement.from_json(set_statement("alice").to_json() | changes)


NEW = card("dave")


@pytest.mark.parametrize(
    "changes",
    [
        {"digest": bytes(32)},
        {"node_id": card("bob").node_id},
        {"signing_key": card("bob").signing_key},
        {"encryption_key": card("bob").encryption_key},
        {"kind": "service"},
        {"introducer": card("bob").node_id},
    ],
    ids=lambda changes: next(iter(changes)),
)
def test_r5_an_introduction_covers_each_of_its_fields(changes: dict[str, Any]) -> None:
    word, key = introduction("alice", NEW, DIGEST), card("alice").signing_key
    assert word.verify(key)
    assert not replace(word, **changes).verify(key)


@pytest.mark.parametrize(
    "changes",
    [
        {"kind": "friend"},
        {"node_id": card("bob").node_id},
        {"encryption_key": card("bob").encryption_key.hex()},
        {"extra": 1},
        {"v": 2},
    ],
    ids=lambda changes: next(iter(changes)),
)
def test_r5_a_malformed_introduction_is_refused(changes: dict[str, Any]) -> None:
    document = introduction("alice", NEW, DIGEST).to_json()
    assert SignedIntroduction.from_json(document).to_json() == document
    with pytest.raises(WireError):
        SignedIntroduction.from_json(document | changes)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("decisions", [{}]),
        ("sets", [{}]),
        ("sets", [notes().sets[0].to_json()] * (MAX_SETS + 1)),
        ("sets", [notes().sets[0].to_json() | {"state": "lost"}]),
        ("sets", [notes().sets[0].to_json() | {"epoch": 0}]),
        ("sets", [notes().sets[0].to_json() | {"attempt": True}]),
        ("sets", [notes().sets[0].to_json() | {"base": "00"}]),
        ("sets", [notes().sets[0].to_json() | {"extra": 1}]),
        ("abandoned", [{}]),
        ("extra", []),
        ("v", True),
    ],
)
def test_malformed_handshake_notes_are_refused(field: str, value: Any) -> None:
    document = json.loads(notes().encode()) | {field: value}
    with pytest.raises(WireError, match=rf"notes\.{field}"):
        HandshakeNotes.parse(canonical_bytes(document))


def test_notes_must_be_canonical_bytes() -> None:
    with pytest.raises(CanonicalError, match="canonical"):
        HandshakeNotes.parse(json.dumps(json.loads(notes().encode()), indent=1).encode())


def test_r6_the_anchor_fingerprint_changes_with_every_field() -> None:
    other_key = replace(anchor().root_keys[0], chain_code=bytes(32))
    changed = [
        {"organisation_id": "another"},
        {"vault_id": "another"},
        {"certificate_hash": bytes(32)},
        {"root_keys": (other_key, anchor().root_keys[1])},
        {"policy_hash": bytes(32)},
        {"main_group_id": "another"},
        {"main_since": 1},
    ]
    hashes = {replace(anchor(), **changes).fingerprint_hash() for changes in changed}  # type: ignore[arg-type]
    assert len(hashes | {anchor().fingerprint_hash()}) == len(changed) + 1


@pytest.mark.parametrize(
    "changes",
    [
        {"certificate_hash": ""},
        {"policy_hash": "00"},
        {"main_group_id": "two words"},
        {"main_since": -1},
        {"root_keys": [anchor().root_keys[0].to_json() | {"curve": "p256"}]},
        {"root_keys": [anchor().root_keys[0].to_json() | {"curve": "ed25519"}]},
        {"root_keys": [anchor().root_keys[0].to_json()] * 3},
        {"extra": 1},
    ],
    ids=str,
)
def test_a_malformed_anchor_is_refused(changes: dict[str, Any]) -> None:
    with pytest.raises(WireError, match=next(iter(changes))):
        TrustAnchor.parse(canonical_bytes(anchor().to_json() | changes))


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        (Intent.parse, intent().encode()),
        (Manifest.parse, ROSTER.encode()),
        (VaultPolicy.parse, policy().encode()),
        (HandshakeNotes.parse, notes().encode()),
        (TrustAnchor.parse, anchor().encode()),
    ],
    ids=["intent", "manifest", "policy", "notes", "anchor"],
)
def test_r8_a_boolean_true_is_refused_as_a_version_number(parse: Any, text: bytes) -> None:
    """It equals 1 in Python; taken for it, one intent had two texts and two digests."""
    with pytest.raises(WireError, match="version"):
        parse(canonical_bytes({**json.loads(text), "v": True}))

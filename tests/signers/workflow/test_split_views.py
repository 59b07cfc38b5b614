"""Tests of split views: nodes that receive different messages stop before any harm and store the evidence
(R22).
"""

from base64 import b64decode, b64encode
from typing import Any

import pytest

from signers.store.tables.evidence import EQUIVOCATION, FAULT, SEEN, SPLIT_VIEW, EvidencePair
from signers.store.tables.share_set_rules import FINAL
from tests.signers.fake_coordinator import FAILED, SUCCEEDED, Request
from tests.signers.interruptions import approved_refresh, old_set_is_whole
from tests.signers.tampering import (
    EVERY_ROUND,
    LAST,
    approved_keygen,
    resigned_envelope,
    sync_until_ceremony_ends,
    tamper_with_round,
)
from tests.signers.world import World
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope


@pytest.fixture
def world(keyed: World) -> World:
    """Here everybody holds a share already."""
    return keyed


def evidence(world: World, name: str, request: Request) -> list[EvidencePair]:
    return world.store(name).evidence.of_session(request.ceremony.session_id)


def is_signed(world: World, request: Request, data: bytes) -> bool:
    envelope = Envelope.parse(data)
    return any(envelope.verify(each.verify_key) for each in request.ceremony.context.participants)


def conflicting_envelope(world: World, envelope: str) -> str:
    """Another message that b signs for the same slot."""
    body = bytearray(Envelope.parse(b64decode(envelope)).body)
    # The nonce of round 0, the salt of round 1, the signatures of 2 and 3 follow the 32-byte echo.
    body[40] ^= 1
    return resigned_envelope(world, "b", envelope, body=bytes(body))


def index_of_envelope_from_b(envelopes: list[str]) -> int:
    return next(at for at, each in enumerate(envelopes) if Envelope.parse(b64decode(each)).sender == 2)


def equivocate_to_a(world: World, round: int) -> list[int]:
    def change(envelopes: list[str]) -> list[str]:
        at = index_of_envelope_from_b(envelopes)
        return [*envelopes[:at], conflicting_envelope(world, envelopes[at]), *envelopes[at + 1 :]]

    return tamper_with_round(world, "a", round, change)


@pytest.mark.parametrize("round", EVERY_ROUND)
def test_an_equivocation_in_any_round_leaves_signed_evidence(world: World, round: int) -> None:
    """b tells a one thing and c another, each under its signature."""
    request = approved_refresh(world)
    happened = equivocate_to_a(world, round)
    for _ in range(10):
        world.sync()
    assert happened
    kept = {name: evidence(world, name, request) for name in "ac"}
    pairs = [*kept["a"], *kept["c"]]
    assert pairs
    assert all(is_signed(world, request, each) for pair in pairs for each in (pair.first, pair.second))
    if round < LAST:
        assert request.ceremony.state == FAILED
        assert old_set_is_whole(world)
        assert not any(each.epoch == 2 for name in "abc" for each in world.store(name).shares.final())
    else:
        # A bad signature in the last round keeps nobody from the certificate that b's good one completes.
        assert request.state == SUCCEEDED
        assert world.epochs() == {"a": 2, "b": 2, "c": 2}
    expected = {0: SPLIT_VIEW, 1: FAULT, 2: FAULT, 3: FAULT}[round]
    # And what it was shown goes to the coordinator, which has the other half.
    assert {pair.kind for pair in kept["a"]} == {expected, SEEN}
    assert SEEN in {each["kind"] for each in world.mailbox.evidence}


@pytest.mark.parametrize("round", EVERY_ROUND)
def test_both_conflicting_messages_of_a_slot_are_stored_and_submitted(make_world: Any, round: int) -> None:
    world: World = make_world()
    request = approved_keygen(world)
    tamper_with_round(
        world,
        "a",
        round,
        lambda each: [*each, conflicting_envelope(world, each[index_of_envelope_from_b(each)])],
    )
    for _ in range(10):
        world.sync()
    (pair,) = evidence(world, "a", request)
    assert pair.kind == EQUIVOCATION
    assert Envelope.parse(pair.first).slot == Envelope.parse(pair.second).slot
    assert is_signed(world, request, pair.first)
    assert is_signed(world, request, pair.second)
    submitted = [(each["kind"], b64decode(each["first"])) for each in world.mailbox.evidence]
    assert submitted.count((EQUIVOCATION, pair.first)) == 1
    # Kept for ever, whatever the coordinator has.
    world.restart("a")
    assert evidence(world, "a", request) == [pair]


@pytest.mark.parametrize("round", EVERY_ROUND)
@pytest.mark.parametrize("field", ["session_id", "protocol"])
def test_a_message_for_another_view_of_the_attempt_is_stored_as_evidence(
    world: World, round: int, field: str
) -> None:
    """b was shown another roster or digest: what it signs names another session."""
    request = approved_refresh(world)
    other = {"session_id": bytes(range(32)), "protocol": "keygen/1"}[field]

    def change(envelopes: list[str]) -> list[str]:
        at = index_of_envelope_from_b(envelopes)
        foreign = resigned_envelope(world, "b", envelopes[at], **{field: other})
        return [*envelopes[:at], foreign, *envelopes[at + 1 :]]

    happened = tamper_with_round(world, "a", round, change)
    for _ in range(10):
        world.sync()
    assert happened
    (pair,) = evidence(world, "a", request)
    assert pair.kind == SPLIT_VIEW
    assert Envelope.parse(pair.first).sender == 1
    assert getattr(Envelope.parse(pair.second), field) == other
    assert [each["kind"] for each in world.mailbox.evidence] == [SPLIT_VIEW]
    if round < 2:
        assert request.ceremony.state == FAILED
        # Nobody is blamed: the messenger chooses what it shows.
        assert request.ceremony.said().blamed == 0
        assert old_set_is_whole(world)
    else:
        assert request.state == SUCCEEDED


def test_a_message_of_an_earlier_attempt_is_not_stored_as_evidence(world: World) -> None:
    request = approved_refresh(world)
    world.sync()
    world.sync()
    first = request.ceremony
    first.state = FAILED
    world.mailbox.attempt(request)
    replayed = [b64encode(each).decode() for each in first.round_for(1, 0) or []]
    assert len(replayed) == 2
    happened = tamper_with_round(world, "a", 0, lambda each: replayed)
    sync_until_ceremony_ends(world, request)
    assert happened
    assert world.store("a").evidence.all() == []
    assert old_set_is_whole(world)


def test_a_message_of_another_vault_is_dropped(make_world: Any) -> None:
    world: World = make_world()
    other = world.open_request(manifest=world.manifest(vault_id="vault-2", group_id="group-2"))
    world.approve(other)
    world.sync()
    world.sync()
    foreign = b64encode(other.ceremony.slots[(ROUND_MESSAGE, 0, 2, 0)]).decode()
    request = approved_keygen(world)
    happened = tamper_with_round(
        world,
        "a",
        0,
        lambda each: [
            foreign if at == index_of_envelope_from_b(each) else one for at, one in enumerate(each)
        ],
    )
    for _ in range(10):
        world.sync()
    assert happened
    assert not world.store("a").evidence.of_session(request.ceremony.session_id)


def test_a_message_that_names_another_sender_than_its_signer_is_dropped(world: World) -> None:
    """c signs a message in the name of b."""
    request = approved_refresh(world)

    def change(envelopes: list[str]) -> list[str]:
        at = index_of_envelope_from_b(envelopes)
        return [*envelopes[:at], resigned_envelope(world, "c", envelopes[at]), *envelopes[at + 1 :]]

    happened = tamper_with_round(world, "a", 0, change)
    sync_until_ceremony_ends(world, request)
    assert happened
    assert request.ceremony.reason == "bad_signature"
    assert request.ceremony.said().blamed == 0
    assert world.store("a").evidence.all() == []


def test_no_evidence_holds_a_secret(world: World) -> None:
    """What is kept are bodies that were broadcast anyway."""
    request = approved_refresh(world)
    equivocate_to_a(world, 0)
    for _ in range(8):
        world.sync()
    broadcast = set(request.ceremony.slots.values())
    pairs = [pair for name in "abc" for pair in evidence(world, name, request)]
    assert pairs
    assert all({pair.first, pair.second} <= broadcast for pair in pairs if pair.kind == SPLIT_VIEW)
    assert all(repr(pair).find("first=") < 0 for pair in pairs)
    assert {record.state for name in "abc" for record in world.store(name).shares.all()} == {FINAL}

"""Relay rooms: admission, which messages are accepted, when a long poll returns, and how a room ends."""

import asyncio
import uuid
from base64 import b64decode
from collections.abc import Coroutine
from datetime import timedelta
from typing import Any

import pytest
from django.conf import LazySettings
from django.utils import timezone

from foundation.runtime import long_poll
from foundation.runtime.thread_pool import run_in_thread
from quorate.relay import services
from quorate.relay.errors import RelayError
from quorate.relay.models import Message, Room
from quorate.relay.services import create_room, set_room_purpose
from tests.quorate.relay.parties import CREATE, RoomParty, post
from wire.ceremonies.envelope import ABORT

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]


def run(calls: Coroutine[Any, Any, Any]) -> Any:
    return asyncio.run(calls)


def status_and_code(answer: tuple[int, dict[str, Any]]) -> tuple[int, str]:
    return answer[0], answer[1]["error_code"]


def full_room(size: int = 2) -> tuple[str, list[RoomParty]]:
    """A room with all its parties, in the order of their names: place 1 is the first."""
    room = str(create_room(size=size).pk)
    parties = sorted((RoomParty() for _ in range(size)), key=lambda party: party.name)
    for party in parties:
        assert run(party.visit(room))[0] == 200
    return room, parties


@pytest.mark.core
def test_creating_a_room_needs_the_relay_token_and_a_valid_size(settings: LazySettings) -> None:
    token = settings.QUORATE["RELAY_TOKEN"]
    status, answer = run(post(CREATE, {"size": 3}, token))
    assert status == 200
    assert Room.objects.get(pk=answer["room_id"]).size == 3
    assert status_and_code(run(post(CREATE, {"size": 3}))) == (401, "bad_token")
    assert status_and_code(run(post(CREATE, {"size": 3}, token + "x"))) == (401, "bad_token")
    assert status_and_code(run(post(CREATE, {"size": 0}, token))) == (400, "malformed")
    assert status_and_code(run(post(CREATE, {"size": 101}, token))) == (400, "bad_size")
    settings.QUORATE = settings.QUORATE | {"RELAY_TOKEN": ""}
    assert status_and_code(run(post(CREATE, {"size": 3}, ""))) == (403, "rooms_not_offered")
    assert Room.objects.count() == 1


def test_every_party_receives_the_roster_when_the_last_party_joins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(long_poll, "_RECHECK_S", 60)
    room, parties = str(create_room(size=3).pk), [RoomParty() for _ in range(3)]

    async def join() -> list[Any]:
        polls = [asyncio.create_task(party.visit(room, wait_ms=20_000)) for party in parties[:2]]
        async with asyncio.timeout(5):
            while await run_in_thread(lambda: Room.objects.get(pk=room).joined) < 2:
                await asyncio.sleep(0.01)
        assert not any(poll.done() for poll in polls)
        return [await parties[2].visit(room), *await asyncio.gather(*polls)]

    roster = sorted(party.name for party in parties)
    assert run(join()) == [(200, {"size": 3, "parties": roster, "envelopes": []})] * 3


@pytest.mark.core
def test_a_full_room_admits_a_returning_party_and_refuses_a_new_one() -> None:
    room, (first, _) = full_room()
    assert len(run(first.visit(room))[1]["parties"]) == 2
    assert status_and_code(run(RoomParty().visit(room))) == (409, "room_full")
    assert Room.objects.get(pk=room).joined == 2


@pytest.mark.core
def test_the_purpose_of_a_room_can_be_set_only_once() -> None:
    room = create_room(size=2).pk
    set_room_purpose(room_id=room, size=2, purpose="to sign")
    for size, purpose in ((2, "to export"), (3, "to sign")):
        with pytest.raises(RelayError, match="not an unused room"):
            set_room_purpose(room_id=room, size=size, purpose=purpose)
    assert run(post(f"{CREATE}/{room}/purpose", {})) == (200, {"purpose": "to sign"})
    assert status_and_code(run(post(f"{CREATE}/{uuid.uuid4()}/purpose", {}))) == (404, "unknown_room")


def test_concurrent_joins_never_exceed_the_room_size() -> None:
    room = str(create_room(size=2).pk)

    async def rush() -> list[Any]:
        return await asyncio.gather(*(RoomParty().visit(room) for _ in range(6)))

    answers = run(rush())
    assert sorted(status for status, _ in answers) == [200, 200, 409, 409, 409, 409]
    assert Room.objects.get(pk=room).parties.count() == 2


def test_a_party_receives_a_round_once_all_other_parties_have_sent_their_messages() -> None:
    room, parties = full_room(3)
    envelopes = [party.envelope(place, 0, b"hello") for place, party in enumerate(parties, start=1)]

    async def exchange() -> list[Any]:
        return await asyncio.gather(
            *(
                party.visit(room, 0, envelope, wait_ms=20_000)
                for party, envelope in zip(parties, envelopes, strict=True)
            )
        )

    for place, (status, answer) in enumerate(run(exchange())):
        assert status == 200
        assert {b64decode(each) for each in answer["envelopes"]} == set(envelopes) - {envelopes[place]}


def test_a_private_message_is_delivered_only_to_its_recipient() -> None:
    room, (first, second, third) = full_room(3)
    run(first.visit(room, 0, first.envelope(1, 0, b"for the second", recipient=2)))
    assert len(run(second.visit(room, 0))[1]["envelopes"]) == 1
    assert run(third.visit(room, 0))[1]["envelopes"] == []


def test_an_abort_ends_a_long_poll_for_any_round() -> None:
    room, (first, second, _) = full_room(3)
    run(first.visit(room, 0, first.envelope(1, 0, b"why", type=ABORT)))
    status, answer = run(second.visit(room, 7, wait_ms=60_000))
    assert (status, len(answer["envelopes"])) == (200, 1)


def test_repeated_aborts_do_not_displace_the_messages_of_other_parties() -> None:
    room, (first, second, third) = full_room(3)
    said = [
        third.envelope(3, 0, b"hello"),
        *(first.envelope(1, round, b"", type=ABORT) for round in range(9)),
    ]
    assert run(third.visit(room, 0, said[0]))[0] == 200
    assert run(first.visit(room, 0, *said[1:]))[0] == 200
    shown = [b64decode(each) for each in run(second.visit(room, 0))[1]["envelopes"]]
    assert len(shown) == 2
    assert shown[0] == said[0]


@pytest.mark.core
def test_a_slot_accepts_a_repeat_of_its_message_but_refuses_a_different_one() -> None:
    room, (first, second) = full_room()
    envelope = first.envelope(1, 0, b"one")
    assert run(first.visit(room, 0, envelope))[0] == 200
    assert run(first.visit(room, 0, envelope))[0] == 200
    assert status_and_code(run(first.visit(room, 0, first.envelope(1, 0, b"other")))) == (409, "slot_taken")
    assert [b64decode(each) for each in run(second.visit(room, 0))[1]["envelopes"]] == [envelope]
    assert Room.objects.get(pk=room).stored_bytes == len(envelope)


@pytest.mark.core
def test_a_message_with_a_wrong_sender_or_signature_is_refused() -> None:
    room, (first, second) = full_room()
    cases = {
        "foreign_sender": first.envelope(2, 0, b""),
        "bad_signature": second.envelope(1, 0, b""),
        "bad_envelope": b"nothing",
    }
    for expected, envelope in cases.items():
        assert status_and_code(run(first.visit(room, 0, envelope))) == (400, expected)
    assert status_and_code(run(first.visit(room, 0, first.envelope(1, 0, b"", recipient=3)))) == (
        400,
        "foreign_sender",
    )
    # A ticket is of one party for one room.
    stranger, other = RoomParty(), str(create_room(size=2).pk)
    stranger.name = first.name
    assert status_and_code(run(stranger.visit(room))) == (400, "malformed")
    assert run(first.visit(other))[0] == 200
    assert not Message.objects.exists()


def test_messages_are_refused_until_the_room_is_full() -> None:
    room, party = str(create_room(size=2).pk), RoomParty()
    assert status_and_code(run(party.visit(room, 0, party.envelope(1, 0, b"early")))) == (
        409,
        "room_not_full",
    )


def test_a_message_above_the_byte_limit_of_the_room_gets_413(settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"ROOM_BYTES": 1000}
    room, (first, second) = full_room()
    assert run(first.visit(room, 0, first.envelope(1, 0, bytes(600))))[0] == 200
    assert status_and_code(run(second.visit(room, 0, second.envelope(2, 0, bytes(600))))) == (
        413,
        "room_overflows",
    )
    assert Message.objects.count() == 1


@pytest.mark.parametrize("has_joined", [False, True])
def test_a_room_that_closes_during_a_request_is_unknown_and_not_full(monkeypatch, has_joined) -> None:
    room, (party, _) = full_room() if has_joined else (str(create_room(size=2).pk), [RoomParty()] * 2)
    read_roster = services._read_roster

    def read_and_close(room_id):
        roster = read_roster(room_id)
        services.close_room(room_id=room_id)
        return roster

    monkeypatch.setattr(services, "_read_roster", read_and_close)
    assert status_and_code(run(party.visit(room, 0, party.envelope(1, 0, b"late")))) == (404, "unknown_room")


def test_an_expired_room_returns_404_and_is_deleted() -> None:
    waiting, party = create_room(size=2), RoomParty()
    Room.objects.filter(pk=waiting.pk).update(expires_at=timezone.now() - timedelta(seconds=1))
    assert status_and_code(run(party.visit(str(waiting.pk)))) == (404, "unknown_room")
    assert status_and_code(run(party.visit(str(uuid.uuid4())))) == (404, "unknown_room")
    create_room(size=2)
    assert not Room.objects.filter(pk=waiting.pk).exists()


def test_a_full_room_is_kept_for_the_whole_retention_period(settings: LazySettings) -> None:
    room, _ = full_room()
    left = Room.objects.get(pk=room).expires_at - timezone.now()
    assert left > timedelta(seconds=settings.QUORATE["ROOM_KEPT_S"] - 60)


def test_room_requests_above_the_rate_limit_get_429(settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"ROOM_CALL_RATE": 1}
    room, (first, _) = full_room()

    async def many() -> set[int]:
        return {(await first.visit(room))[0] for _ in range(30)}

    assert run(many()) == {200, 429}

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


def test_whoever_has_the_token_makes_rooms(settings: LazySettings) -> None:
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


def test_all_learn_the_roster_when_the_last_party_joins(monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_a_party_that_comes_again_keeps_its_place_and_a_stranger_gets_none() -> None:
    room, (first, _) = full_room()
    assert len(run(first.visit(room))[1]["parties"]) == 2
    assert status_and_code(run(RoomParty().visit(room))) == (409, "room_full")
    assert Room.objects.get(pk=room).joined == 2


def test_a_room_says_what_it_is_for_once() -> None:
    room = create_room(size=2).pk
    set_room_purpose(room_id=room, size=2, purpose="to sign")
    for size, purpose in ((2, "to export"), (3, "to sign")):
        with pytest.raises(RelayError, match="not an unused room"):
            set_room_purpose(room_id=room, size=size, purpose=purpose)
    assert run(post(f"{CREATE}/{room}/purpose", {})) == (200, {"purpose": "to sign"})
    assert status_and_code(run(post(f"{CREATE}/{uuid.uuid4()}/purpose", {}))) == (404, "unknown_room")


def test_the_last_place_is_taken_once() -> None:
    room = str(create_room(size=2).pk)

    async def rush() -> list[Any]:
        return await asyncio.gather(*(RoomParty().visit(room) for _ in range(6)))

    answers = run(rush())
    assert sorted(status for status, _ in answers) == [200, 200, 409, 409, 409, 409]
    assert Room.objects.get(pk=room).parties.count() == 2


def test_a_round_is_handed_out_when_all_others_have_sent() -> None:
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


def test_a_message_for_one_party_is_shown_to_nobody_else() -> None:
    room, (first, second, third) = full_room(3)
    run(first.visit(room, 0, first.envelope(1, 0, b"for the second", recipient=2)))
    assert len(run(second.visit(room, 0))[1]["envelopes"]) == 1
    assert run(third.visit(room, 0))[1]["envelopes"] == []


def test_an_abort_ends_every_wait() -> None:
    room, (first, second, _) = full_room(3)
    run(first.visit(room, 0, first.envelope(1, 0, b"why", type=ABORT)))
    status, answer = run(second.visit(room, 7, wait_ms=60_000))
    assert (status, len(answer["envelopes"])) == (200, 1)


def test_a_flood_of_aborts_hides_nothing() -> None:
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


def test_a_slot_takes_one_value_for_ever() -> None:
    room, (first, second) = full_room()
    envelope = first.envelope(1, 0, b"one")
    assert run(first.visit(room, 0, envelope))[0] == 200
    assert run(first.visit(room, 0, envelope))[0] == 200
    assert status_and_code(run(first.visit(room, 0, first.envelope(1, 0, b"other")))) == (409, "slot_taken")
    assert [b64decode(each) for each in run(second.visit(room, 0))[1]["envelopes"]] == [envelope]
    assert Room.objects.get(pk=room).stored_bytes == len(envelope)


def test_a_party_speaks_for_itself_only() -> None:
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


def test_nothing_is_taken_before_the_room_is_full() -> None:
    room, party = str(create_room(size=2).pk), RoomParty()
    assert status_and_code(run(party.visit(room, 0, party.envelope(1, 0, b"early")))) == (
        409,
        "room_not_full",
    )


def test_a_room_has_a_cap_in_bytes(settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"ROOM_BYTES": 1000}
    room, (first, second) = full_room()
    assert run(first.visit(room, 0, first.envelope(1, 0, bytes(600))))[0] == 200
    assert status_and_code(run(second.visit(room, 0, second.envelope(2, 0, bytes(600))))) == (
        413,
        "room_overflows",
    )
    assert Message.objects.count() == 1


def test_a_room_expires_and_is_forgotten() -> None:
    waiting, party = create_room(size=2), RoomParty()
    Room.objects.filter(pk=waiting.pk).update(expires_at=timezone.now() - timedelta(seconds=1))
    assert status_and_code(run(party.visit(str(waiting.pk)))) == (404, "unknown_room")
    assert status_and_code(run(party.visit(str(uuid.uuid4())))) == (404, "unknown_room")
    create_room(size=2)
    assert not Room.objects.filter(pk=waiting.pk).exists()


def test_a_full_room_stands_for_whoever_missed_the_end(settings: LazySettings) -> None:
    room, _ = full_room()
    left = Room.objects.get(pk=room).expires_at - timezone.now()
    assert left > timedelta(seconds=settings.QUORATE["ROOM_KEPT_S"] - 60)


def test_calls_are_limited(settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"ROOM_CALL_RATE": 1}
    room, (first, _) = full_room()

    async def many() -> set[int]:
        return {(await first.visit(room))[0] for _ in range(30)}

    assert run(many()) == {200, 429}

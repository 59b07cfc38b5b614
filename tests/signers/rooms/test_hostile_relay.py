"""Tests of a relay that drops, swaps or replays messages, or shows split views: it obtains no key, signature
or share.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from mpc.dealing import Dealing
from mpc.protocol import BROADCAST
from mpc.signing import SIGN_ED25519, SigningItem
from signers.rooms.errors import CeremonyFailed
from signers.rooms.join_room import RoomJoinParams
from signers.rooms.key_store import RoomKey
from signers.rooms.party import RoomParty
from signers.rooms.relay_client import HttpRelay, RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.rooms.session_params import RoomSessionParams
from tests.signers.rooms.holders import (
    ED25519,
    Holder,
    error_codes,
    holders,
    key_gen,
    key_states,
    open_room,
    run_concurrently,
)
from tests.signers.rooms.relays import LyingRelay, slow_response_server
from wire.ceremonies.envelope import Envelope
from wire.wallets.room import RoomRequest, RoomResponse


def attacked_key_gen(
    group: list[Holder], relay: HttpRelay, liar: LyingRelay
) -> tuple[list[RoomKey], list[str]]:
    """A KeyGen in which the first holder is lied to; its keys, and what each party was told."""
    keys, room = [holder.ceremonies.create("ed25519") for holder in group], open_room(relay, len(group), 5)
    named = [key.party_id for key in keys]
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.key_gen(
            key, room(liar if holder is group[0] else None), named, 2, ED25519
        ),
    )
    return keys, error_codes(results)


@pytest.mark.story
@pytest.mark.parametrize("round", [0, 1, 2])
def test_dropped_messages_stop_a_ceremony(tmp_path: Path, relay: HttpRelay, round: int) -> None:
    group = holders(tmp_path, 3)
    dropped: list[bytes] = []

    def drop(call: RoomRequest) -> RoomRequest:
        kept = tuple(each for each in call.envelopes if Envelope.parse(each).round != round)
        dropped.extend(call.envelopes[len(kept) :])
        return replace(call, envelopes=kept)

    keys, told = attacked_key_gen(group, relay, LyingRelay(relay, take=drop))
    assert dropped
    assert set(told) <= {"timed_out", "peer_left"}
    # Who has heard `prepared` from everybody keeps its share, unusable, until it sees a certificate (R25).
    assert key_states(group, keys) == ({"new", "bound"} if round == 2 else {"new"})


def test_a_message_under_another_name_is_refused(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 3)

    def swap(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        envelopes = []
        for data in news.envelopes:
            envelope = Envelope.parse(data)
            other = next(place for place in (1, 2, 3) if place != envelope.sender)
            envelopes.append(replace(envelope, sender=other).encode())
        return replace(news, envelopes=tuple(envelopes))

    keys, told = attacked_key_gen(group, relay, LyingRelay(relay, swap))
    assert told[0] == "relay_cheats"
    assert set(told[1:]) <= {"peer_left"}
    assert key_states(group, keys) == {"new"}


def test_an_altered_message_is_refused(tmp_path: Path, relay: HttpRelay) -> None:
    group = holders(tmp_path, 2)

    def alter(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        flipped = tuple(each[:-70] + bytes([each[-70] ^ 1]) + each[-69:] for each in news.envelopes)
        return replace(news, envelopes=flipped)

    keys, told = attacked_key_gen(group, relay, LyingRelay(relay, alter))
    assert told[0] == "relay_cheats"
    assert key_states(group, keys) == {"new"}


def test_messages_of_another_room_are_refused(tmp_path: Path, relay: HttpRelay) -> None:
    """Holders sign under one identity in many rooms: what they said in one is worthless in the next."""
    group = holders(tmp_path, 2)
    heard: list[bytes] = []
    keys = key_gen(group, relay, role="ed25519", curves=ED25519)

    def record(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        heard.extend(news.envelopes)
        return news

    def replay(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        return replace(news, envelopes=tuple(heard[call.round : call.round + 1]) if call.round >= 0 else ())

    def sign(liar: LyingRelay) -> list[str]:
        room = open_room(relay, 2, 5)
        return error_codes(
            run_concurrently(
                group,
                keys,
                lambda holder, key: holder.ceremonies.sign(
                    key, room(liar if holder is group[0] else None), SIGN_ED25519, (SigningItem(b"message"),)
                ),
            )
        )

    assert sign(LyingRelay(relay, record)) == ["", ""]
    assert len(heard) == 2
    assert sign(LyingRelay(relay, replay))[0] == "disagreement"


def test_an_unknown_party_in_place_of_an_expected_one_is_refused(tmp_path: Path, relay: HttpRelay) -> None:
    group, stranger = holders(tmp_path, 2), RoomParty.generate()

    def replaced(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        others = [name if name == call.party else stranger.name for name in news.parties]
        return replace(news, parties=tuple(sorted(others)))

    keys, told = attacked_key_gen(group, relay, LyingRelay(relay, replaced))
    assert told[0] == "wrong_roster"
    assert key_states(group, keys) == {"new"}


def test_two_views_of_a_corrupt_party_end_the_ceremony(tmp_path: Path, relay: HttpRelay) -> None:
    """The relay has the keys of the third party: it signs another first message for the first holder."""
    group = holders(tmp_path, 3)
    shown: list[bytes] = []
    corrupt = group[2]

    def second_view(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        if call.round != 0 or len(news.envelopes) < 2:
            return news
        (key,) = corrupt.keys.owned_by("")
        party = corrupt.keys.load_party(key)
        terms = RoomSessionParams("local", "ed25519", room_id, news.parties)
        context = terms.key_gen_context(2, ED25519, allow_single=False)
        _, step = Dealing.start(context, news.parties.index(party.name) + 1, party.sign)
        visitor = RoomConnection(relay, room_id, party, 0)
        channel = RoomChannel(visitor, news.parties, context.session_id(), context.protocol)
        (forged,) = channel.seal(0, {BROADCAST: step.outgoing[0].body})
        shown.append(forged)
        sender = Envelope.parse(forged).sender
        kept = [each for each in news.envelopes if Envelope.parse(each).sender != sender]
        return replace(news, envelopes=(*kept, forged))

    room_id = relay.create_room(3)
    keys = [holder.ceremonies.create("ed25519") for holder in group]
    named = [key.party_id for key in keys]
    liar = LyingRelay(relay, second_view)
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.key_gen(
            key, RoomJoinParams(liar if holder is group[0] else relay, room_id, 10), named, 2, ED25519
        ),
    )
    assert shown
    assert "echo_mismatch" in error_codes(results)
    assert "" not in error_codes(results)
    assert key_states(group, keys) == {"new"}


def test_a_keygen_fails_if_the_relay_misreports_the_room_size_and_parties(
    tmp_path: Path, relay: HttpRelay
) -> None:
    group = holders(tmp_path, 2)

    def without(call: RoomRequest, news: RoomResponse) -> RoomResponse:
        return RoomResponse(1, tuple(name for name in news.parties if name != call.party)[:1], ())

    keys, told = attacked_key_gen(group, relay, LyingRelay(relay, without))
    assert told[0] in ("relay_cheats", "timed_out")
    assert key_states(group, keys) == {"new"}


def test_r15_a_ceremony_times_out_if_the_relay_never_finishes_its_response(tmp_path: Path) -> None:
    (holder,) = holders(tmp_path, 1)
    with slow_response_server() as url:
        key = holder.ceremonies.create("ed25519")
        with pytest.raises(CeremonyFailed) as failed:
            holder.ceremonies.key_gen(key, RoomJoinParams(HttpRelay(url), "room", 1), (), 1, ED25519)
    assert failed.value.code == "timed_out"

"""Tests of a party that crashes between phases: the old share remains, and either all parties get the new
share or none does.
"""

from pathlib import Path

import pytest

from mpc.signing import SIGN_BIP340, SigningItem
from signers.rooms.errors import CeremonyFailed
from signers.rooms.key_store import RoomKey
from signers.rooms.relay_client import HttpRelay, RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.wallets.device import WalletDevice
from signers.wallets.wallet_shares import certified_statement
from tests.signers.rooms.holders import (
    Holder,
    error_codes,
    holders,
    key_gen,
    key_states,
    open_room,
    refresh,
    root_key,
    run_concurrently,
    sign,
)
from tests.signers.rooms.relays import DisconnectingRelay, LyingRelay
from wire.ceremonies.envelope import Envelope
from wire.wallets.room import RoomRequest
from wire.wallets.wallet_order import DOMAIN

PREPARED, ACTIVATED = 2, 3


def refresh_with_a_crash(
    group: list[Holder], keys: list[RoomKey], relay: HttpRelay, round: int, *, after: bool = False
) -> list[str]:
    """The first holder is cut off when it would send its message of `round`, or right after it has."""

    def says(call: RoomRequest) -> bool:
        return any(Envelope.parse(each).round == round for each in call.envelopes)

    room, cut = open_room(relay, len(group), 3), DisconnectingRelay(relay, says, last_words=after)
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.refresh(key, room(cut if holder is group[0] else None)),
    )
    assert cut.gone
    return error_codes(results)


def successor_keys(group: list[Holder], keys: list[RoomKey]) -> list[RoomKey]:
    """Return the keys that each holder has derived from its key."""
    return [
        found
        for holder, key in zip(group, keys, strict=True)
        for found in holder.keys.owned_by("")
        if found.source == key.key_id
    ]


def assert_still_signs(group: list[Holder], keys: list[RoomKey], relay: HttpRelay) -> None:
    assert sign(group[:2], keys[:2], relay, SIGN_BIP340, SigningItem(bytes(32)))


def test_r25_a_crash_before_prepared_discards_the_refresh_and_the_old_shares_still_sign(
    tmp_path: Path, relay: HttpRelay
) -> None:
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay)
    assert "" not in refresh_with_a_crash(group, keys, relay, PREPARED)
    for holder in group:
        holder.restart()
        holder.ceremonies.resume_all(lambda _: relay)
    assert successor_keys(group, keys) == []
    assert_still_signs(group, keys, relay)


@pytest.mark.story
def test_r25_a_refresh_completes_on_restart_after_a_crash_before_activated(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """The others are bound by then: they wait, and all have the new share when the lost one is back."""
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay)
    assert "" not in refresh_with_a_crash(group, keys, relay, ACTIVATED)
    waiting = successor_keys(group, keys)
    assert key_states(group, waiting) == {"bound"}
    with pytest.raises(Exception, match="no usable share"):
        group[1].keys.load_share(waiting[1])
    assert_still_signs(group, keys, relay)
    for holder in group:
        holder.restart()
        holder.ceremonies.resume_all(lambda _: relay)
    group[0].ceremonies.resume_all(lambda _: relay)
    assert key_states(group, waiting) == {"ready"}
    roots = {root_key(holder, key) for holder, key in zip(group, waiting, strict=True)}
    assert roots == {root_key(group[0], keys[0])}
    assert_still_signs(group, successor_keys(group, keys), relay)


@pytest.mark.story
def test_a_holder_that_crashes_after_activated_finishes_the_refresh_on_restart(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """The others have the certificate, and the lost one finds it in the room."""
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay)
    told = refresh_with_a_crash(group, keys, relay, ACTIVATED, after=True)
    assert told[1:] == ["", ""]
    new = successor_keys(group, keys)
    group[0].restart()
    group[0].ceremonies.resume_all(lambda _: relay)
    assert key_states(group, new) == {"ready"}
    assert_still_signs(group, successor_keys(group, keys), relay)


@pytest.mark.story
def test_r25_a_later_abort_for_another_session_does_not_stop_a_holder_from_finishing(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """Its last words are of another session: to whom they were shown first, nothing else counted."""
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay)
    assert refresh_with_a_crash(group, keys, relay, ACTIVATED, after=True)[1:] == ["", ""]
    new = successor_keys(group, keys)
    waiting = group[0].keys.get(new[0].key_id)
    assert waiting.state == "bound"
    cheat = RoomConnection(relay, waiting.room, group[1].keys.load_party(new[1]), 0)
    roster = tuple(sorted(key.party_id for key in keys))
    RoomChannel(cheat, roster, bytes(32), "none/1").send_abort(0, CeremonyFailed("none", ""))
    group[0].restart()
    group[0].ceremonies.resume_all(lambda _: relay)
    assert key_states(group, new) == {"ready"}


@pytest.mark.story
def test_a_waiting_holder_finishes_by_adopting_another_holders_certificate(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """Also when the relay has forgotten the room."""
    group = holders(tmp_path, 3)
    keys = key_gen(group, relay)
    refresh_with_a_crash(group, keys, relay, ACTIVATED, after=True)
    waiting, theirs, _ = successor_keys(group, keys)
    with pytest.raises(CeremonyFailed, match="does not match this key's pending share"):
        group[0].ceremonies.adopt_certificate(waiting, keys[1].certificate)
    group[0].ceremonies.adopt_certificate(waiting, theirs.certificate)
    assert_still_signs(group, successor_keys(group, keys), relay)


def test_r25_a_device_whose_room_has_expired_finishes_by_adopting_the_certificate(
    tmp_path: Path, relay: HttpRelay
) -> None:
    """The room is gone, and the others may have erased the shares that went before."""
    group = [Holder(tmp_path / name, DOMAIN) for name in ("phone", "server")]
    keys = key_gen(group, relay)
    refresh_with_a_crash(group, keys, relay, ACTIVATED, after=True)
    waiting, theirs = successor_keys(group, keys)
    group[0].keys.update(waiting, room="")
    phone = WalletDevice(group[0].keys, relay, 1)
    with pytest.raises(CeremonyFailed, match="no pending share matches"):
        phone.adopt_certificate(keys[1].certificate)
    assert phone.adopt_certificate(theirs.certificate) == certified_statement(theirs).certificate_hash().hex()
    assert_still_signs(group, successor_keys(group, keys), relay)


def test_r24_a_concurrent_second_refresh_of_a_key_is_refused_as_busy(
    tmp_path: Path, relay: HttpRelay
) -> None:
    group = holders(tmp_path, 2)
    keys, room = key_gen(group, relay), open_room(relay, 2, 2)
    results = run_concurrently(
        [group[0], group[0]], [keys[0], keys[0]], lambda holder, key: holder.ceremonies.refresh(key, room())
    )
    assert sorted(error_codes(results)) == ["busy", "timed_out"]
    assert isinstance(next(each for each in results if error_codes([each]) == ["timed_out"]), CeremonyFailed)


class Killed(BaseException):
    """The process ends here, as kill -9 ends it."""


class KilledAt(LyingRelay):
    """The party that uses it dies when it would send its message of `round`."""

    def __init__(self, honest: HttpRelay, round: int) -> None:
        def take(call: RoomRequest) -> RoomRequest:
            if any(Envelope.parse(each).round == round for each in call.envelopes):
                raise Killed
            return call

        super().__init__(honest, take=take)


def test_r24_a_killed_refresh_does_not_block_the_next_refresh(tmp_path: Path, relay: HttpRelay) -> None:
    """Its room may never be visited again: the others have given up."""
    group = holders(tmp_path, 2)
    keys, room = key_gen(group, relay), open_room(relay, 2, 2)
    results = run_concurrently(
        group,
        keys,
        lambda holder, key: holder.ceremonies.refresh(
            key, room(KilledAt(relay, PREPARED) if holder is group[0] else None)
        ),
    )
    assert isinstance(results[0], Killed)
    group[0].restart()
    assert key_states(group[:1], successor_keys(group[:1], keys[:1])) == {"running"}
    assert_still_signs(group, refresh(group, keys, relay), relay)
    assert key_states(group[:1], successor_keys(group[:1], keys[:1])) == {"ready"}

"""Key share holders with their own stores, and helpers that run a room ceremony with one thread per
holder.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

from mpc.signing import Item, Signature
from signers.rooms.ceremonies import RoomCeremonies
from signers.rooms.join_room import Meeting
from signers.rooms.key_store import Keys, LocalKey
from signers.rooms.relay_client import HttpRelay, Relay
from signers.store.database import Database, PerThread, open_database
from signers.store.encryption import DataKey
from signers.store.schema import bring_forward

T = TypeVar("T")
SECP256K1, ED25519 = ("secp256k1",), ("ed25519",)


class Holder:
    """One holder and its folder. `restart` drops everything that a crash would lose."""

    def __init__(self, folder: Path, domain: str = "local") -> None:
        self.folder, self.domain = folder, domain
        self._data_key = DataKey(bytes(31) + b"\x07")
        self.restart()

    def restart(self) -> None:
        def connect() -> Database:
            return open_database(self.folder)

        database = PerThread(connect)
        bring_forward(database)
        self.keys = Keys(database, self._data_key, domain=self.domain, holder=self.folder.name)
        self.ceremonies = RoomCeremonies(self.keys, lambda: time.time_ns() // 1_000_000)


def holders(folder: Path, count: int) -> list[Holder]:
    return [Holder(folder / f"holder{number}") for number in range(count)]


def each(
    group: Sequence[Holder], keys: Sequence[LocalKey], act: Callable[[Holder, LocalKey], T]
) -> list[T | BaseException]:
    """Run `act` for all holders concurrently, and return what each returned or raised."""
    with ThreadPoolExecutor(len(group)) as pool:
        futures = [pool.submit(act, *pair) for pair in zip(group, keys, strict=True)]
        return [future.exception() or future.result() for future in futures]


def all_of(results: list[T | BaseException]) -> list[T]:
    """Return the results, or raise the first exception among them."""
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return [result for result in results if not isinstance(result, BaseException)]


def meet(relay: HttpRelay, size: int, patience_s: float = 60) -> Callable[..., Meeting]:
    """Create a room, and return a function with which each party joins it. Its `by` substitutes another
    relay.
    """
    room = relay.create_room(size)

    def meeting(by: Relay | None = None, patience_s: float = patience_s) -> Meeting:
        return Meeting(by or relay, room, patience_s)

    return meeting


def key_gen(
    group: Sequence[Holder],
    relay: HttpRelay,
    threshold: int = 2,
    *,
    role: str = "ecdsa",
    curves: tuple[str, ...] = SECP256K1,
) -> list[LocalKey]:
    """Run a KeyGen, and return each holder's key."""
    keys, room = [holder.ceremonies.create(role) for holder in group], meet(relay, len(group))
    named = [key.party_id for key in keys]
    return all_of(
        each(
            group, keys, lambda holder, key: holder.ceremonies.key_gen(key, room(), named, threshold, curves)
        )
    )


def sign(
    group: Sequence[Holder], keys: Sequence[LocalKey], relay: HttpRelay, protocol: str, *items: Item
) -> list[tuple[Signature, ...]]:
    """Let these holders sign in a new room, and return each holder's signatures."""
    room = meet(relay, len(group))
    return all_of(each(group, keys, lambda holder, key: holder.ceremonies.sign(key, room(), protocol, items)))


def refresh(group: Sequence[Holder], keys: Sequence[LocalKey], relay: HttpRelay) -> list[LocalKey]:
    """Run a refresh, and return each holder's new key."""
    room = meet(relay, len(group))
    return all_of(each(group, keys, lambda holder, key: holder.ceremonies.refresh(key, room())))


def root_key(holder: Holder, key: LocalKey) -> bytes:
    """Return the root key of the share in the holder's own store."""
    return holder.keys.share(holder.keys.get(key.key_id)).statement.curves[0].root_key


def codes(results: Sequence[object]) -> list[str]:
    """Return each party's error code, or "" for a party that succeeded."""
    return [getattr(result, "code", "") for result in results]


def states(group: Sequence[Holder], keys: Sequence[LocalKey]) -> set[str]:
    return {holder.keys.get(key.key_id).state for holder, key in zip(group, keys, strict=True)}

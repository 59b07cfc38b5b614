"""Key share holders with their own stores, and helpers that run a room ceremony with one thread per
holder.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from mpc.signing import Signature, SigningItem
from signers.rooms.ceremonies import RoomCeremonies
from signers.rooms.join_room import RoomJoinParams
from signers.rooms.key_store import RoomKey, RoomKeyStore
from signers.rooms.relay_client import HttpRelay, Relay
from signers.store.engine.database import NodeDatabase, PerThreadDatabase
from signers.store.engine.encryption import DataKey
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate

SECP256K1, ED25519 = ("secp256k1",), ("ed25519",)


class Holder:
    """One holder and its folder. `restart` drops everything that a crash would lose."""

    def __init__(self, folder: Path, domain: str = "local") -> None:
        self.folder, self.domain = folder, domain
        self._data_key = DataKey(bytes(31) + b"\x07")
        self.restart()

    def restart(self) -> None:
        def connect() -> NodeDatabase:
            return open_database(self.folder)

        database = PerThreadDatabase(connect)
        migrate(database)
        self.keys = RoomKeyStore(database, self._data_key, domain=self.domain, holder=self.folder.name)
        self.ceremonies = RoomCeremonies(self.keys, lambda: time.time_ns() // 1_000_000)


def holders(folder: Path, count: int) -> list[Holder]:
    return [Holder(folder / f"holder{number}") for number in range(count)]


def run_concurrently[T](
    group: Sequence[Holder], keys: Sequence[RoomKey], act: Callable[[Holder, RoomKey], T]
) -> list[T | BaseException]:
    """Run `act` for all holders concurrently, and return what each returned or raised."""
    with ThreadPoolExecutor(len(group)) as pool:
        futures = [pool.submit(act, *pair) for pair in zip(group, keys, strict=True)]
        return [future.exception() or future.result() for future in futures]


def unwrap_results[T](results: list[T | BaseException]) -> list[T]:
    """Return the results, or raise the first exception among them."""
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return [result for result in results if not isinstance(result, BaseException)]


def open_room(relay: HttpRelay, size: int, patience_s: float = 60) -> Callable[..., RoomJoinParams]:
    """Create a room, and return a function with which each party joins it. Its `by` substitutes another
    relay.
    """
    room = relay.create_room(size)

    def meeting(by: Relay | None = None, patience_s: float = patience_s) -> RoomJoinParams:
        return RoomJoinParams(by or relay, room, patience_s)

    return meeting


def key_gen(
    group: Sequence[Holder],
    relay: HttpRelay,
    threshold: int = 2,
    *,
    role: str = "ecdsa",
    curves: tuple[str, ...] = SECP256K1,
) -> list[RoomKey]:
    """Run a KeyGen, and return each holder's key."""
    keys, room = [holder.ceremonies.create(role) for holder in group], open_room(relay, len(group))
    named = [key.party_id for key in keys]
    return unwrap_results(
        run_concurrently(
            group, keys, lambda holder, key: holder.ceremonies.key_gen(key, room(), named, threshold, curves)
        )
    )


def sign(
    group: Sequence[Holder], keys: Sequence[RoomKey], relay: HttpRelay, protocol: str, *items: SigningItem
) -> list[tuple[Signature, ...]]:
    """Let these holders sign in a new room, and return each holder's signatures."""
    room = open_room(relay, len(group))
    return unwrap_results(
        run_concurrently(
            group, keys, lambda holder, key: holder.ceremonies.sign(key, room(), protocol, items)
        )
    )


def refresh(group: Sequence[Holder], keys: Sequence[RoomKey], relay: HttpRelay) -> list[RoomKey]:
    """Run a refresh, and return each holder's new key."""
    room = open_room(relay, len(group))
    return unwrap_results(
        run_concurrently(group, keys, lambda holder, key: holder.ceremonies.refresh(key, room()))
    )


def root_key(holder: Holder, key: RoomKey) -> bytes:
    """Return the root key of the share in the holder's own store."""
    return holder.keys.load_share(holder.keys.get(key.key_id)).statement.curves[0].root_key


def error_codes(results: Sequence[object]) -> list[str]:
    """Return each party's error code, or "" for a party that succeeded."""
    return [getattr(result, "code", "") for result in results]


def key_states(group: Sequence[Holder], keys: Sequence[RoomKey]) -> set[str]:
    return {holder.keys.get(key.key_id).state for holder, key in zip(group, keys, strict=True)}

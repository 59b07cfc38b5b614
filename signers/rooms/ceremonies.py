"""The operations that a holder runs in a relay room: key generation, import, reshare, signing and export."""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress

from mpc.certificate import Certificate, Statement
from mpc.errors import MPCError
from mpc.keyshare import KeyShare
from mpc.session import SessionContext
from mpc.signing import Signature, SigningItem
from mpc.xprv import ExtendedPrivateKey
from signers.errors import NodeError
from signers.rooms import key_export, signing
from signers.rooms.errors import TIMED_OUT, UNKNOWN_ROOM, CeremonyFailed
from signers.rooms.join_room import JoinedRoom, NotesCheck, RoomJoinParams
from signers.rooms.key_store import BOUND, NEW, RUNNING, RoomKey, RoomKeyStore
from signers.rooms.keygen_reshare import DealingRun, HelloNotes
from signers.rooms.pre_dealing import exchange_certificates, find_dealer, verify_source_set
from signers.rooms.relay_client import Relay

# An interrupted ceremony is abandoned after this time, like any other ceremony (R15).
_DEADLINE_MS = 10 * 60 * 1000
_RESUME_TIMEOUT_S = 2.0


class RoomCeremonies:
    """The room ceremonies for the keys of one domain. Thread-safe if the database of `keys` is.

    `now` returns the Unix time in milliseconds. `allow_single` permits a threshold of 1, with which every
    holder can sign alone.

    In the methods, `party_ids` lists the parties that must be in the room. It may omit this party's own ID.
    """

    def __init__(
        self,
        keys: RoomKeyStore,
        now: Callable[[], int],
        *,
        allow_single: bool = False,
        hello_notes: HelloNotes | None = None,
    ) -> None:
        self.keys = keys
        self._now, self._allow_single, self._hello_notes = now, allow_single, hello_notes
        self._lock = threading.Lock()
        self._busy: set[str] = set()

    def create(self, role: str, owner: str = "") -> RoomKey:
        """Create a key that has no share yet. Other parties invite it to a ceremony by its `party_id`."""
        return self.keys.create(role, owner, self._now())

    def key_gen(
        self,
        key: RoomKey,
        join_params: RoomJoinParams,
        party_ids: Iterable[str],
        threshold: int,
        curves: tuple[str, ...],
    ) -> RoomKey:
        """Generate a new key with everybody in the room, and return `key` with its share.

        Raises NodeError `has_share` or `busy`, or CeremonyFailed.
        """
        with self._lock_new_key(key):
            room = self._join(key, join_params, party_ids)
            context = room.params.key_gen_context(threshold, curves, allow_single=self._allow_single)
            return self._deal(key, room, context)

    def import_key(
        self,
        key: RoomKey,
        join_params: RoomJoinParams,
        party_ids: Iterable[str],
        threshold: int,
        curves: tuple[str, ...],
        private_keys: tuple[bytes, ...] = (),
    ) -> RoomKey:
        """Split one party's private key into shares for everybody in the room, and return `key` with its
        share.

        Only that party passes `private_keys`, with one scalar per curve. It still knows them afterwards.
        Raises NodeError `has_share` or `busy`, or CeremonyFailed.
        """
        with self._lock_new_key(key):
            room = self._join(key, join_params, party_ids)
            dealer = find_dealer(room, dealing=bool(private_keys))
            context = room.params.import_context(dealer, threshold, curves, allow_single=self._allow_single)
            return self._deal(key, room, context, imported=private_keys, first_round=1)

    def refresh(self, key: RoomKey, join_params: RoomJoinParams) -> RoomKey:
        """Create new shares for the same holders, who must all be in the room.

        The new share is returned as a new key, and `key` stays unchanged. Raises NodeError `no_share` or
        `busy`, or CeremonyFailed.
        """
        with self._lock_key(key):
            share = self.keys.load_share(key)
            current = share.statement.context
            room = self._join(key, join_params, (member.node_id for member in current.participants))
            context = room.params.reshare_context(
                share.statement, current.threshold, allow_single=self._allow_single
            )
            return self._deal_successor(key, room, context, share)

    def reshare(
        self, key: RoomKey, join_params: RoomJoinParams, party_ids: Iterable[str], threshold: int
    ) -> RoomKey:
        """Create new shares for everybody in the room, where at least t current holders must be present.

        The new share is returned as a new key, and `key` stays unchanged. Raises NodeError `no_share` or
        `busy`, or CeremonyFailed.
        """
        with self._lock_key(key):
            share = self.keys.load_share(key)
            room = self._join(key, join_params, party_ids)
            exchange_certificates(room, key.certificate)
            context = room.params.reshare_context(share.statement, threshold, allow_single=self._allow_single)
            return self._deal_successor(key, room, context, share, first_round=1)

    def join_key(
        self,
        key: RoomKey,
        join_params: RoomJoinParams,
        party_ids: Iterable[str],
        old_threshold: int,
        threshold: int,
    ) -> RoomKey:
        """Take part in a reshare as a new holder, and return `key` with its first share.

        Raises NodeError `has_share` or `busy`, or CeremonyFailed.
        """
        with self._lock_new_key(key):
            room = self._join(key, join_params, party_ids)
            source = verify_source_set(room, exchange_certificates(room, b""), old_threshold)
            context = room.params.reshare_context(source, threshold, allow_single=self._allow_single)
            return self._deal(key, room, context, source=source, first_round=1)

    def sign(
        self, key: RoomKey, join_params: RoomJoinParams, protocol: str, items: tuple[SigningItem, ...]
    ) -> tuple[Signature, ...]:
        """Sign `items` with the holders in the room. See `signers.rooms.signing`."""
        return signing.sign(self.keys, key, join_params, protocol, items)

    def export(
        self, key: RoomKey, join_params: RoomJoinParams, recipient: str
    ) -> tuple[ExtendedPrivateKey, ...]:
        """Export the private keys to the party `recipient`. See `signers.rooms.key_export`."""
        return key_export.export_private_keys(self.keys, key, join_params, recipient)

    def resume_all(self, relay_at: Callable[[str], Relay]) -> None:
        """Try to resume every ceremony that a crash or a missing message has interrupted.

        `relay_at` returns the relay for a URL.
        """
        for key in self.keys.unfinished():
            # The key may be in use by another request, deleted, or still waiting for a message.
            with suppress(NodeError):
                self.resume(key, relay_at(key.relay), _RESUME_TIMEOUT_S)

    def resume(
        self, key: RoomKey, relay: Relay, timeout_s: float, check_notes: NotesCheck | None = None
    ) -> RoomKey:
        """Resume the unfinished ceremony of `key`, and return the key in its new state.

        Raises NodeError `busy`, or `unknown_key` if the ceremony was abandoned and the key was deleted.
        """
        with self._lock_key(key):
            key = self.keys.get(key.key_id)
            if key.room:
                self._resume(key, RoomJoinParams(relay, key.room, timeout_s, check_notes=check_notes))
            return self.keys.get(key.key_id)

    def _resume(self, key: RoomKey, join_params: RoomJoinParams) -> None:
        """Rejoin the room and finish the dealing of `key`.

        If that fails, a dealing to which this party is not bound yet is abandoned, unless it only timed out
        and is still within its deadline.
        """
        try:
            room = JoinedRoom.join(join_params, self.keys.load_party(key), domain=key.domain, role=key.role)
            run = DealingRun(self.keys, key)
            run.resume(room)
            run.finish()
        except CeremonyFailed as error:
            key = self.keys.get(key.key_id)
            late = self._now() - key.started_at > _DEADLINE_MS
            if key.state == RUNNING and (late or error.code != TIMED_OUT):
                self._abandon(key)
            elif error.code == UNKNOWN_ROOM:
                self.keys.update(key, room="", message=error.message)

    def adopt_certificate(self, key: RoomKey, certificate: bytes) -> RoomKey:
        """Activate the pending share of `key` with a certificate obtained from another holder.

        Raises CeremonyFailed `foreign_certificate`.
        """
        with self._lock_key(key):
            try:
                parsed = Certificate.parse(certificate)
                parsed.verify()
            except MPCError as error:
                raise CeremonyFailed("foreign_certificate", str(error)) from None
            if key.state != BOUND or self.keys.load_unchecked_share(key).statement != parsed.statement:
                raise CeremonyFailed(
                    "foreign_certificate", "the certificate does not match this key's pending share"
                )
            return self.keys.activate(key, parsed)

    @contextmanager
    def _lock_key(self, key: RoomKey) -> Iterator[None]:
        """Allow only one share-changing ceremony per key at a time (R24). Raises NodeError `busy`."""
        with self._lock:
            if key.key_id in self._busy:
                raise NodeError("busy", "another ceremony is running for this key")
            self._busy.add(key.key_id)
        try:
            yield
        finally:
            with self._lock:
                self._busy.discard(key.key_id)

    @contextmanager
    def _lock_new_key(self, key: RoomKey) -> Iterator[None]:
        """Lock `key` like `_lock_key`, and raise NodeError `has_share` unless it is in the state NEW."""
        with self._lock_key(key):
            if self.keys.get(key.key_id).state != NEW:
                raise NodeError(
                    "has_share", "this key already has a share, or a pending share, from an earlier ceremony"
                )
            yield

    def _join(self, key: RoomKey, join_params: RoomJoinParams, party_ids: Iterable[str]) -> JoinedRoom:
        party = self.keys.load_party(key)
        return JoinedRoom.join(
            join_params, party, domain=self.keys.domain, role=key.role, party_ids=party_ids
        )

    def _deal_successor(
        self, key: RoomKey, room: JoinedRoom, context: SessionContext, share: KeyShare, first_round: int = 0
    ) -> RoomKey:
        """Run a dealing that reshares `key`, and store the new share as a separate successor key."""
        # Otherwise a ceremony that nobody resumes would block the key forever (R24).
        self.keys.delete_unbound_successors(key)
        successor = self.keys.create(key.role, key.owner, self._now(), source=key)
        with self._lock_key(successor):
            return self._deal(
                successor, room, context, source=share.statement, share=share, first_round=first_round
            )

    def _deal(
        self,
        key: RoomKey,
        room: JoinedRoom,
        context: SessionContext,
        *,
        source: Statement | None = None,
        share: KeyShare | None = None,
        imported: tuple[bytes, ...] = (),
        first_round: int = 0,
    ) -> RoomKey:
        """Run a dealing that gives `key` its share.

        On failure the ceremony is abandoned, unless this party has already signed `activated`.
        """
        run = DealingRun(self.keys, key)
        try:
            run.start(
                room,
                context,
                self._now(),
                source=source,
                share=share,
                imported=imported,
                first_round=first_round,
                hello_notes=self._hello_notes,
            )
            return run.finish()
        except CeremonyFailed as error:
            if run.key.state == BOUND:
                self.keys.update(run.key, message=error.message)
                message = f"key {run.key.key_id} is still waiting for the other parties: {error.message}"
                raise CeremonyFailed(error.code, message, error.blamed) from None
            run.send_abort(error)
            self._abandon(run.key)
            raise

    def _abandon(self, key: RoomKey) -> None:
        """Delete what a failed ceremony has stored. The party must not have signed `activated` yet."""
        if key.source:
            self.keys.delete(key)
        else:
            self.keys.update(key, state=NEW, room="", relay="", session=b"", share=b"", pairs=b"")

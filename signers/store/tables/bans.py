"""Bans of peers that failed a check of the pairwise ECDSA secrets: no more signing with them (R31)."""

import time
from collections.abc import Mapping

from mpc.errors import BannedParticipant, ProtocolAbort
from mpc.signing import SigningContext, SigningMachine, SigningStep
from signers.errors import NodeError
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table, insert
from signers.store.tables.ban_file import BanFile


class Bans(Table):
    """The bans of each share set. Only a new epoch, which is a new share set, lifts a ban.

    In all methods, `certificate_hash` (32 bytes) identifies the share set, and `peer` is the other holder's
    index in it.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._file = BanFile(database.folder)

    def add(self, certificate_hash: bytes, peer: int, code: str) -> None:
        """Store a ban durably. Call this before anything else is sent. Raises NodeError storage_failed.

        `code` is the code of the `BannedParticipant` error.
        """
        now = time.time_ns() // 1_000_000
        row = {"certificate_hash": certificate_hash, "peer": peer, "code": code, "time": now}
        insert(self._database, "bans", row, once=True)

    def banned_indices(self, certificate_hash: bytes) -> frozenset[int]:
        """Return the indices of the banned holders of a share set."""
        rows = self._rows("SELECT peer FROM bans WHERE certificate_hash = ?", certificate_hash)
        unwritten = {peer for banned_in, peer in self._file.all() if banned_in == certificate_hash}
        return frozenset(unwritten.union(peer for (peer,) in rows))

    def all(self) -> frozenset[tuple[bytes, int]]:
        """Return the certificate hash and the peer of each ban."""
        rows = self._rows("SELECT certificate_hash, peer FROM bans")
        return self._file.all().union((bytes(banned_in), peer) for banned_in, peer in rows)

    def check(self, context: SigningContext) -> None:
        """Raise ProtocolAbort "banned_peer" if one of the other ECDSA signers is banned.

        The other schemes have no secrets that one session could leak for the next.
        """
        if not context.paired:
            return
        if banned := self.banned_indices(context.certificate_hash).intersection(context.indices):
            detail = (
                "is banned, because it failed a check of the ECDSA secrets that it shares with this node: a"
                " Refresh request lifts the ban"
            )
            raise ProtocolAbort(min(banned), "banned_peer", detail)

    def receive(
        self, context: SigningContext, machine: SigningMachine, bodies: Mapping[int, bytes]
    ) -> SigningStep:
        """Pass a round's messages to the signing machine, and ban a peer that fails a check.

        Sessions run in parallel, in one process or in several. The checks run one at a time, and none runs
        after a ban. Otherwise a cheating peer could make as many guesses at the same secrets as there are
        sessions. Raises NodeError storage_failed if the ban could not be stored.
        """
        if not context.paired:
            return machine.receive(bodies)
        self._file.prepare()
        failure: BannedParticipant | None = None
        try:
            with self._database.exclusive_transaction():
                self.check(context)
                try:
                    return machine.receive(bodies)
                except BannedParticipant as error:
                    failure = error
                    # The file is written first: it always has room, and a failed transaction cannot undo the
                    # write.
                    in_file = self._file.add((context.certificate_hash, error.index))
                    self.add(context.certificate_hash, error.index, error.code)
        except NodeError:
            if failure is None or not in_file:
                raise
        else:
            self._file.drop((context.certificate_hash, failure.index))
        raise failure

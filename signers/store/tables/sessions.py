"""The node's sessions of ceremonies that create shares: encrypted state, sent and received messages (R23)."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from signers.store.engine.database import Row
from signers.store.engine.rows import Table, columns, insert
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope

# The node asks the coordinator about at most this many sessions at once.
MAX_SESSIONS = 48
# The states of a session besides RUNNING. WAITING: it is out of time, but what the node has signed may still
# become the final certificate. FINISHED: the node has the certificate. ABORTED: the node has left. CLOSED:
# the coordinator has reported the end.
RUNNING, WAITING, FINISHED, ABORTED, CLOSED = "running", "waiting", "finished", "aborted", "closed"
# A session accepts messages and certificates only in these states.
ACTIVE_STATES = (RUNNING, WAITING)


@dataclass(frozen=True)
class SessionRecord:
    """The stored state of this node in one ceremony.

    `session_id` and `digest` are in hex, and `dealers` holds node ids. `round` is the round whose messages
    the session waits for. `sealed` is the encrypted protocol state, and is empty once the session has ended.
    `started_at` is in Unix milliseconds. `code` and `message` say why the session ended, or describe the last
    fault that did not end it. `compute_us` is the time spent in the protocol, in microseconds.
    """

    session_id: str
    digest: str
    vault_id: str
    attempt: int
    dealers: tuple[str, ...]
    state: str
    round: int
    sealed: bytes = field(repr=False)
    started_at: int
    code: str = ""
    message: str = ""
    compute_us: int = 0


class SessionStore(Table):
    """The `sessions`, `outgoing` and `incoming` tables. Callers group the writes of a step in one
    transaction.
    """

    def create(self, record: SessionRecord) -> None:
        insert(self._database, "sessions", {**vars(record), "dealers": " ".join(record.dealers)})

    def get(self, session_id: str) -> SessionRecord | None:
        return next(iter(self._where("session_id = ?", session_id)), None)

    def not_closed(self) -> list[SessionRecord]:
        """Return the sessions that are not closed, newest first. Each sync asks about these."""
        return self._where("state IN (?, ?, ?, ?)", *ACTIVE_STATES, FINISHED, ABORTED)

    def active(self) -> list[SessionRecord]:
        """Return the sessions that still accept messages: the running and the waiting ones."""
        return [record for record in self.not_closed() if record.state in ACTIVE_STATES]

    def running_in_vault(self, vault_id: str) -> SessionRecord | None:
        return next(iter(self._where("vault_id = ? AND state = ?", vault_id, RUNNING)), None)

    def advance(
        self, session_id: str, *, from_round: int, to_round: int, sealed: bytes, compute_us: int
    ) -> bool:
        """Move a session to the next round by compare-and-swap. Return False if it has already moved or
        ended.
        """
        sql = """UPDATE sessions SET round = ?, sealed = ?, compute_us = compute_us + ?
            WHERE session_id = ? AND round = ? AND state IN (?, ?)"""
        return self._execute(sql, to_round, sealed, compute_us, session_id, from_round, *ACTIVE_STATES) == 1

    def set_waiting(self, session_id: str, code: str, message: str) -> bool:
        """Set a running session to waiting, so that another ceremony of the vault can run (R24).

        Its protocol state is kept, and no longer contains a secret. Return whether the session was running.
        """
        sql = "UPDATE sessions SET state = ?, code = ?, message = ? WHERE session_id = ? AND state = ?"
        return self._execute(sql, WAITING, code, message, session_id, RUNNING) == 1

    def record_fault(self, session_id: str, code: str, message: str) -> bool:
        """Record a fault that does not end the session. Return whether its code differs from the last one."""
        sql = "UPDATE sessions SET code = ?, message = ? WHERE session_id = ? AND code <> ?"
        return self._execute(sql, code, message, session_id, code) == 1

    def leave(self, session_id: str, state: str, code: str = "", message: str = "") -> bool:
        """End an active session in `state`, and delete its protocol state with all secrets. Return whether it
        was active.
        """
        sql = """UPDATE sessions SET state = ?, code = ?, message = ?, sealed = NULL
            WHERE session_id = ? AND state IN (?, ?)"""
        return self._execute(sql, state, code, message, session_id, *ACTIVE_STATES) == 1

    def finish(self, session_id: str, round: int) -> bool:
        """End a session whose certificate has arrived. Return whether it was active.

        `round` must be beyond the last round, so that the coordinator sends no more messages.
        """
        sql = "UPDATE sessions SET round = ? WHERE session_id = ? AND state IN (?, ?)"
        changed = self._execute(sql, round, session_id, *ACTIVE_STATES)
        return changed == 1 and self.leave(session_id, FINISHED)

    def close(self, session_id: str, code: str = "", message: str = "") -> None:
        """Close a session, delete its messages and stop asking about it. An earlier reason for its end is
        kept.
        """
        self.leave(session_id, CLOSED, code, message)
        self._execute("UPDATE sessions SET state = ? WHERE session_id = ?", CLOSED, session_id)
        for table in ("outgoing", "incoming"):
            self._execute(f"DELETE FROM {table} WHERE session_id = ?", session_id)  # noqa: S608

    def resume_polling(self, session_id: str) -> None:
        """Ask about a closed session again until it ends, because the coordinator offers it once more."""
        self._execute(
            "UPDATE sessions SET state = ? WHERE session_id = ? AND state = ?", FINISHED, session_id, CLOSED
        )

    # Messages

    def queue(self, session_id: str, envelope: Envelope) -> None:
        """Store an outgoing envelope for delivery to the coordinator."""
        key = {"type": envelope.type, "round": envelope.round, "recipient": envelope.recipient}
        insert(self._database, "outgoing", {"session_id": session_id, **key, "envelope": envelope.encode()})

    def drop_undelivered(self, session_id: str) -> None:
        """Delete the session's outgoing messages that have not been delivered."""
        self._execute("DELETE FROM outgoing WHERE session_id = ? AND delivered = 0", session_id)

    def save_incoming(self, session_id: str, envelopes: Iterable[Envelope]) -> None:
        """Store processed envelopes, so that another one of the same sender and round is evidence (R22)."""
        for envelope in envelopes:
            key = {"session_id": session_id, "round": envelope.round, "sender": envelope.sender}
            insert(self._database, "incoming", {**key, "envelope": envelope.encode()})

    def incoming(self, session_id: str, round: int, sender: int) -> bytes | None:
        """Return the stored envelope of one sender in a round, or None."""
        sql = "SELECT envelope FROM incoming WHERE session_id = ? AND round = ? AND sender = ?"
        return self._value(sql, session_id, round, sender, default=None)

    def outgoing(self, session_id: str, round: int) -> bytes | None:
        """Return this node's own envelope of a round, or None."""
        sql = "SELECT envelope FROM outgoing WHERE session_id = ? AND type = ? AND round = ?"
        return self._value(sql, session_id, ROUND_MESSAGE, round, default=None)

    def _where(self, condition: str, *values: str) -> list[SessionRecord]:
        names = columns(SessionRecord)
        sql = f"SELECT {names} FROM sessions WHERE {condition} ORDER BY started_at DESC, session_id"  # noqa: S608
        return [_record_from_row(row) for row in self._rows(sql, *values)]


def _record_from_row(row: Row) -> SessionRecord:
    record = SessionRecord(*row)
    return replace(record, dealers=tuple(str(record.dealers).split()), sealed=record.sealed or b"")

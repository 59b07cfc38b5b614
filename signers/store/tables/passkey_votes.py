"""Stored passkey votes: all of this node's holder, and other holders' rejections and withdrawals (R13)."""

from dataclasses import dataclass

from signers.store.engine.rows import Table, upsert
from signers.store.tables.requests import IS_OPEN, STRENGTH
from wire.votes.approval import APPROVE, DECISIONS
from wire.votes.passkey_approval import PasskeyApproval


@dataclass(frozen=True)
class StoredPasskeyVote:
    """A stored passkey vote. `code` says why this node refuses it, and is "" for an accepted vote."""

    vote: PasskeyApproval
    code: str


class PasskeyVoteStore(Table):
    """The tables of passkey votes, and of the signature counters of this holder's passkeys."""

    def save(self, vote: PasskeyApproval, code: str = "") -> bool:
        """Store a vote, and return whether anything changed. `code` is the reason if the vote is refused.

        A stronger decision replaces a weaker one (R13), and an accepted vote replaces a refused one.
        """
        digest, text = vote.digest.hex(), vote.encode().decode()
        weaker = [name for name in DECISIONS if STRENGTH[name] < STRENGTH[vote.decision]]
        return upsert(
            self._database,
            "passkey_votes",
            "digest, node_id",
            {
                "digest": digest,
                "node_id": vote.node_id,
                "decision": vote.decision,
                "vote": text,
                "code": code,
            },
            where=f"""(passkey_votes.code <> '' AND excluded.code = '') OR (
            passkey_votes.decision IN ({", ".join("?" * len(weaker)) or "''"})
            AND (passkey_votes.code <> '' OR excluded.code = ''))""",
            parameters=weaker,
        )

    def forget_unneeded(self, digest: str) -> None:
        """Delete a closed request's refused votes, and its approvals if its text is no longer stored."""
        sql = """DELETE FROM passkey_votes WHERE digest = ? AND (code <> '' OR (decision = ?
            AND NOT EXISTS (SELECT 1 FROM requests WHERE requests.digest = ? AND intent <> '')))"""
        self._execute(sql, digest, APPROVE, digest)

    def accepted(self, digest: str) -> list[PasskeyApproval]:
        """Return the accepted votes on a request."""
        sql = "SELECT vote FROM passkey_votes WHERE digest = ? AND code = '' ORDER BY node_id"
        return [PasskeyApproval.from_text(text) for text in self._column(sql, digest)]

    def get(self, digest: str, node_id: str) -> StoredPasskeyVote | None:
        """Return one holder's vote on a request, accepted or refused, or None."""
        sql = "SELECT vote, code FROM passkey_votes WHERE digest = ? AND node_id = ?"
        rows = self._rows(sql, digest, node_id)
        return StoredPasskeyVote(PasskeyApproval.from_text(rows[0][0]), rows[0][1]) if rows else None

    def for_open_requests(self, node_id: str) -> list[StoredPasskeyVote]:
        """Return one holder's votes on all open requests, accepted or refused."""
        rows = self._rows(
            f"SELECT vote, code FROM passkey_votes WHERE node_id = ? AND {IS_OPEN} ORDER BY digest",  # noqa: S608
            node_id,
        )
        return [StoredPasskeyVote(PasskeyApproval.from_text(vote), code) for vote, code in rows]

    def record_counter(self, vote: PasskeyApproval, counter: int) -> bool:
        """Record a passkey's signature counter, and return whether it is lower than in an earlier vote (R9).

        A lower counter suggests a cloned passkey. An authenticator without a counter always reports 0.
        """
        credential_id = vote.credential_id.hex()
        sql = "SELECT counter, time FROM passkey_counters WHERE credential_id = ?"
        rows = self._rows(sql, credential_id)
        if rows and vote.time <= rows[0][1]:
            return False
        row = {"credential_id": credential_id, "counter": counter, "time": vote.time}
        upsert(self._database, "passkey_counters", "credential_id", row)
        return bool(rows) and counter < rows[0][0]

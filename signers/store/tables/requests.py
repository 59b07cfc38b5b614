"""The requests that the coordinator presented, this node's verdicts on them, and the holders' decisions."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import lru_cache

from signers.coordinator.responses import RequestDocuments
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table, insert, select, upsert
from wire.codec.canonical_json import parse_json
from wire.node_api.open_request_limits import MAX_OPEN_BYTES, MAX_OPEN_REQUESTS, NodeLoad
from wire.policy.vault_policy import policy_hash
from wire.votes.approval import APPROVE, DECISIONS, REJECT, WITHDRAW, NodeApproval

# This node's verdicts on a request: ask the operator, approve by rule, refuse, or only notify the holder
# (R17).
ASK, AUTO, REFUSED, NOTICE = "ask", "auto", "refused", "notice"
# A compacted request has this verdict, until the node refuses the request because it is presented again.
COMPACTED = "compacted"
# A compacted request has this attempt number for ever. It is above `MAX_ATTEMPTS`, and no release lowers a
# stored attempt or deletes its row, so even releases that know nothing of compaction start no further attempt
# (R20).
COMPACTED_ATTEMPT = 99
OPEN = "open"
# This SQL condition selects the rows whose digest belongs to an open request. With a join, SQLite would scan
# all rows of the other table.
IS_OPEN = "digest IN (SELECT digest FROM requests WHERE state = 'open')"
SUCCEEDED = "succeeded"
# The origins of a stored decision (R10, R13, R33). PEER marks a decision that came from the coordinator or
# from round 0; the others mark this node's own.
OPERATOR, RULE, PASSKEY, CODE, PEER = "operator", "rule", "passkey", "code", "peer"
# R13: only a stronger decision can replace a stored one, so a replaced decision never comes back.
STRENGTH = {APPROVE: 0, WITHDRAW: 1, REJECT: 2}


@dataclass(frozen=True)
class RequestRecord:
    """A request as this node has stored it.

    `digest` is in hex. The fields from `intent` to `new_policy` are canonical JSON texts, or "" if they do
    not apply. `proofs` holds the certificates and governance changes (`RequestDocuments.encode_proofs`) while
    the request is open.

    `verdict` is `ASK`, `AUTO`, `NOTICE`, or `REFUSED` with `code` and `message`. `state` is `OPEN`, or the
    state in which the coordinator closed the request. `attempt` is the highest attempt that this node has
    entered. `result` is "" or `SUCCEEDED`. `received_at` is when the request was first presented, in Unix
    milliseconds. `retain_from` is the time from which the retention period counts: the request's expiry,
    `NEVER`, or 0 if compaction has yet to read it from the intent. With `ASK`, `message` is the result
    of `warn_of_verdict`. `note` is `RequestDocuments.note`.
    """

    digest: str
    request_id: str
    vault_id: str
    group_id: str
    intent: str
    manifest: str
    source_manifest: str
    policy: str
    new_policy: str
    proofs: str
    verdict: str
    code: str
    message: str
    state: str = OPEN
    attempt: int = 0
    result: str = ""
    received_at: int = 0
    retain_from: int = 0
    note: str = ""

    @property
    def is_compacted(self) -> bool:
        """Return whether only the id, the digest and the outcome of the request are left."""
        return self.attempt == COMPACTED_ATTEMPT

    def documents(self) -> RequestDocuments:
        """Return the documents that the coordinator presented, without the decisions."""
        proofs = parse_json(self.proofs.encode(), max_bytes=MAX_OPEN_BYTES) if self.proofs else _NO_PROOFS
        texts = {name: getattr(self, name) for name in _TEXTS}
        return RequestDocuments.from_json({**texts, "decisions": [], **proofs}, "request")


_TEXTS = ("intent", "manifest", "source_manifest", "policy", "new_policy")
_NO_PROOFS: dict[str, list[str]] = {"certificates": [], "decrees": []}


class RequestStore(Table):
    """The `requests` and `decisions` tables."""

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        # This is an upper bound on the text size of all open requests. It is valid while the database has
        # this revision.
        self._size_upper_bound = 0
        self._revision: object = None

    def save(self, record: RequestRecord) -> None:
        """Store a new request, or a new verdict on a known one. A refusal is then reported to the coordinator
        again.
        """
        row = {**vars(record), "refusal_sent": 0}
        upsert(self._database, "requests", "digest", row, keep=("state", "attempt", "result"))
        self._size_upper_bound += sum(len(row[name]) for name in (*_TEXTS, "proofs"))

    def get(self, digest: str) -> RequestRecord | None:
        return self._first(RequestRecord, "requests WHERE digest = ?", digest)

    def all(self, *, open_only: bool = True) -> list[RequestRecord]:
        """Return the open requests, or all requests if `open_only` is false, oldest first."""
        if not open_only:
            return select(self._database, RequestRecord, "requests ORDER BY received_at, digest")
        source = "requests WHERE state = ? ORDER BY received_at, digest"
        return select(self._database, RequestRecord, source, OPEN)

    def closed(self, offset: int, limit: int) -> list[RequestRecord]:
        """Return some of the closed requests that still have their details, newest first."""
        source = """requests WHERE state <> 'open' AND verdict <> 'compacted'
            ORDER BY received_at DESC, digest LIMIT ? OFFSET ?"""
        return select(self._database, RequestRecord, source, limit, offset)

    def find_policy(self, hash: bytes) -> str:
        """Return the text of the vault policy with this hash, if a stored request contains it, or else ""."""
        sql = """SELECT policy FROM requests WHERE policy <> '' UNION SELECT new_policy FROM requests
            WHERE new_policy <> ''"""
        rows = self._rows(sql)
        return next((str(text) for (text,) in rows if policy_hash(text.encode()) == hash), "")

    def open_policies(self) -> list[str]:
        """Return the distinct texts of the current and new vault policies in the open requests."""
        sql = """SELECT policy FROM requests WHERE state = ?
            UNION SELECT new_policy FROM requests WHERE state = ?"""
        return self._column(sql, OPEN, OPEN)

    def any_refused(self, codes: Collection[str] = ()) -> bool:
        """Return whether an open request is refused; if `codes` is given, with one of these codes."""
        rows = self._rows("SELECT DISTINCT code FROM requests WHERE verdict = ? AND state = ?", REFUSED, OPEN)
        return any(not codes or code in codes for (code,) in rows)

    def refused_as(self, code: str) -> list[tuple[str, str]]:
        """Return the digest and vault id of each open request that is refused with this code."""
        sql = "SELECT digest, vault_id FROM requests WHERE verdict = ? AND state = ? AND code = ?"
        return [(row[0], row[1]) for row in self._rows(sql, REFUSED, OPEN, code)]

    def open_digests(self) -> list[str]:
        return self._column("SELECT digest FROM requests WHERE state = ? ORDER BY received_at", OPEN)

    def is_below_limits(self, count: int, size: int) -> bool:
        """Return whether fewer than `count` requests are open, and their texts are shorter than `size` in
        total.
        """
        if self._rows("SELECT COUNT(*) FROM requests WHERE state = ?", OPEN)[0][0] >= count:
            return False
        revision = self._database.revision()
        if revision is None or revision != self._revision or self._size_upper_bound >= size:
            # This query reads all their texts, so it runs only if the upper bound is stale or too high.
            self._size_upper_bound, self._revision = self.open_load().size, revision
        return self._size_upper_bound < size

    def open_load(self) -> NodeLoad:
        """Return the number and size of the open requests. This reads all their texts."""
        load = NodeLoad()
        for vault_id, size, count in self._rows(
            """SELECT vault_id, SUM(LENGTH(intent) + LENGTH(manifest) + LENGTH(source_manifest)
            + LENGTH(policy) + LENGTH(new_policy) + LENGTH(proofs)), COUNT(*) FROM requests WHERE state = ?
            GROUP BY vault_id""",
            OPEN,
        ):
            load.add(vault_id, int(size), count)
        return load

    def close(self, digest: str, state: str) -> None:
        """Record the state in which the coordinator closed a request, or delete it if this node had no part
        in it.

        A request with a decision is kept (R13). A request of which the holder was only notified is kept too,
        because it says which shares its outcome retires (R26).
        """
        sql = """DELETE FROM requests WHERE digest = ? AND attempt = 0 AND verdict <> ?
            AND NOT EXISTS (SELECT 1 FROM decisions WHERE decisions.digest = requests.digest)"""
        self._execute(sql, digest, NOTICE)
        self._execute(
            "UPDATE requests SET state = ?, proofs = '' WHERE digest = ? AND state = ?", state, digest, OPEN
        )
        # The number of such requests is limited, so that a hostile coordinator cannot fill the disk.
        sql = """DELETE FROM requests WHERE verdict = ? AND state <> ? AND digest NOT IN (SELECT digest
            FROM requests WHERE verdict = ? ORDER BY received_at DESC LIMIT ?)"""
        self._execute(sql, NOTICE, OPEN, NOTICE, MAX_OPEN_REQUESTS)

    def refuse(self, digest: str, code: str, message: str) -> None:
        """Change the verdict to a refusal, and reopen the request so that the refusal is reported to the
        coordinator.
        """
        sql = """UPDATE requests SET verdict = ?, code = ?, message = ?, refusal_sent = 0, state = ?
            WHERE digest = ?"""
        self._execute(sql, REFUSED, code, message, OPEN, digest)
        self._revision = None

    def enter_attempt(self, digest: str, attempt: int) -> bool:
        """Record that this node enters an attempt. Return False unless it is higher than all earlier ones
        (R20).

        It also returns False for a request that has succeeded.
        """
        sql = "UPDATE requests SET attempt = ? WHERE digest = ? AND attempt < ? AND result = ''"
        changed = self._execute(sql, attempt, digest, attempt)
        if changed:
            self.open_again(digest)
        return changed == 1

    def set_result(self, digest: str, result: str) -> None:
        self._execute("UPDATE requests SET result = ? WHERE digest = ?", result, digest)

    def open_again(self, digest: str) -> None:
        """Mark a closed request as open, because the coordinator presents it again."""
        sql = "UPDATE requests SET state = ? WHERE digest = ? AND state <> ?"
        if self._execute(sql, OPEN, digest, OPEN):
            self._revision = None

    # Compaction

    def due_for_compaction(self, expired_by: int, limit: int) -> list[str]:
        """Return the digests of closed requests whose `retain_from` is not after `expired_by`."""
        # SQLite uses a partial index only if the query repeats its condition literally.
        sql = """SELECT digest FROM requests WHERE state <> 'open' AND verdict <> 'compacted'
            AND retain_from <= ? ORDER BY retain_from LIMIT ?"""
        return self._column(sql, expired_by, limit)

    def compacted_until(self) -> int:
        """Return when this node received the newest request that it has compacted, or 0."""
        sql = "SELECT MAX(received_at) FROM requests WHERE attempt = ?"
        return int(self._rows(sql, COMPACTED_ATTEMPT)[0][0] or 0)

    def set_retain_from(self, digest: str, time: int) -> None:
        self._execute("UPDATE requests SET retain_from = ? WHERE digest = ?", time, digest)

    def compact(self, record: RequestRecord) -> None:
        """Delete a request's texts and approvals, in the caller's transaction. Vetoes stay (R13)."""
        emptied = dict.fromkeys((*_TEXTS, "proofs", "vault_id", "group_id", "message", "note"), "")
        marks = {"verdict": COMPACTED, "attempt": COMPACTED_ATTEMPT, "retain_from": 0}
        # After an UPDATE, SQLite would leave each shrunken row almost alone on its page.
        self._execute("DELETE FROM requests WHERE digest = ?", record.digest)
        insert(self._database, "requests", {**vars(record), **emptied, **marks})
        sql = "DELETE FROM decisions WHERE digest = ? AND decision = ?"
        self._execute(sql, record.digest, APPROVE)

    # Decisions

    def add_decision(self, approval: NodeApproval, origin: str) -> bool:
        """Store a holder's decision, and return whether anything changed.

        A rejection or withdrawal replaces an approval, but never the other way round (R13).
        """
        digest, text = approval.digest.hex(), approval.encode().decode()
        weaker = [name for name in DECISIONS if STRENGTH[name] < STRENGTH[approval.decision]]
        marks = ", ".join("?" * len(weaker)) or "''"
        return upsert(
            self._database,
            "decisions",
            "digest, node_id",
            {
                "digest": digest,
                "node_id": approval.node_id,
                "decision": approval.decision,
                "approval": text,
                "origin": origin,
                "delivered": 0,
            },
            where=f"decisions.decision IN ({marks})",
            parameters=weaker,
        )

    def decisions(self, digest: str) -> list[NodeApproval]:
        rows = self._rows("SELECT approval FROM decisions WHERE digest = ? ORDER BY node_id", digest)
        return [_parse_approval(text) for (text,) in rows]

    def own_decision(self, digest: str, node_id: str) -> NodeApproval | None:
        """Return the decision of this node's own holder or rule, or None. `node_id` is this node's id."""
        sql = "SELECT approval FROM decisions WHERE digest = ? AND node_id = ? AND origin <> ?"
        rows = self._rows(sql, digest, node_id, PEER)
        return _parse_approval(rows[0][0]) if rows else None

    def decided_by_people(self) -> list[tuple[str, NodeApproval, str]]:
        """Return the intent, the decision and its origin for each decision that no rule made."""
        sql = """SELECT intent, approval, origin FROM decisions JOIN requests USING (digest)
            WHERE origin <> ? AND intent <> '' """
        return [(row[0], _parse_approval(row[1]), row[2]) for row in self._rows(sql, RULE)]

    def decision_origin(self, digest: str, node_id: str) -> str:
        """Return the origin of this node's own decision, such as `OPERATOR` or `RULE`, or "" if there is
        none.
        """
        sql = "SELECT origin FROM decisions WHERE digest = ? AND node_id = ? AND origin <> ?"
        return self._value(sql, digest, node_id, PEER, default="")

    def replace_rule_origin(self, digest: str, node_id: str, origin: str) -> None:
        """Change the origin of a rule's approval to `origin`, because the holder has now confirmed it."""
        sql = "UPDATE decisions SET origin = ? WHERE digest = ? AND node_id = ? AND origin = ?"
        self._execute(sql, origin, digest, node_id, RULE)

    def return_to_holder(self, digest: str, node_id: str) -> None:
        """Treat an approval by passkey or code like a rule's approval, which the holder can confirm again."""
        sql = "UPDATE decisions SET origin = ? WHERE digest = ? AND node_id = ? AND origin IN (?, ?)"
        self._execute(sql, RULE, digest, node_id, PASSKEY, CODE)

    def return_all_to_holder(self) -> None:
        """Treat the holder's approvals of all unfinished requests like a rule's approvals."""
        sql = """UPDATE decisions SET origin = ? WHERE decision = ? AND origin <> ?
            AND digest IN (SELECT digest FROM requests WHERE result = '' AND state <> 'Succeeded')"""
        self._execute(sql, RULE, APPROVE, PEER)


@lru_cache(maxsize=256)
def _parse_approval(text: str) -> NodeApproval:
    """Parse a stored decision. The result is cached, because every step of a request reads its decisions."""
    return NodeApproval.from_text(text)

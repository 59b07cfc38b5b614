"""Requests that the coordinator showed, this node's verdicts, and the decisions it knows of."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import lru_cache

from signers.coordinator.answers import Documents
from signers.store.database import Database
from signers.store.rows import put, select
from wire.approval import APPROVE, DECISIONS, REJECT, WITHDRAW, Approval
from wire.canonical import canonical_bytes, parse_json
from wire.intent import Intent
from wire.policy import VaultPolicy, policy_hash

# Verdicts of this node: ask its operator, approve by rule, not take part, or only be told (R17).
ASK, AUTO, REFUSED, NOTICE = "ask", "auto", "refused", "notice"
OPEN = "open"
# Of a row with the digest of a request. As a join SQLite would go through all such rows that there are.
IS_OPEN = "digest IN (SELECT digest FROM requests WHERE state = 'open')"
SUCCEEDED = "succeeded"
# Where an own decision came from (R10, R13, R33); others come from the coordinator or from round 0.
OPERATOR, RULE, PASSKEY, CODE, PEER = "operator", "rule", "passkey", "code", "peer"
# A coordinator that shows more open requests than this is not answered for the rest.
MAX_OPEN_REQUESTS = 500
MAX_KEPT_BYTES = 64 << 20
# R13: a decision gives way to a stronger one only, and never comes back.
STRENGTH = {APPROVE: 0, WITHDRAW: 1, REJECT: 2}


@dataclass(frozen=True)
class RequestRecord:
    """A request as this node knows it.

    digest: hex; intent to new_policy: canonical JSON texts, "" where there is none; proofs: certificates and
    decrees (Documents.proofs) while it is open; verdict: ASK, AUTO, NOTICE or REFUSED with code and message;
    state: OPEN or what the coordinator says it ended as; attempt: the highest that the node entered; result:
    "" or SUCCEEDED; received_at: when it was first shown, Unix milliseconds.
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

    def documents(self) -> Documents:
        """What the coordinator showed, without the decisions (these are kept on their own)."""
        proofs = parse_json(self.proofs.encode(), max_bytes=MAX_KEPT_BYTES) if self.proofs else _NO_PROOFS
        texts = {name: getattr(self, name) for name in _TEXTS}
        return Documents.from_json({**texts, "decisions": [], **proofs}, "request")


_TEXTS = ("intent", "manifest", "source_manifest", "policy", "new_policy")
_NO_PROOFS: dict[str, list[str]] = {"certificates": [], "decrees": []}


class Requests:
    """Requests and decisions of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database
        # No less than the text that the open requests take, while the database has this revision.
        self._at_most = 0
        self._revision: object = None

    def save(self, record: RequestRecord) -> None:
        """Write a new request, or a new verdict about a known one (which is then reported again if it
        refuses)."""
        row = {**vars(record), "refusal_sent": 0}
        put(self._database, "requests", "digest", row, keep=("state", "attempt", "result"))
        self._at_most += sum(len(row[name]) for name in (*_TEXTS, "proofs"))

    def get(self, digest: str) -> RequestRecord | None:
        return next(iter(select(self._database, RequestRecord, "requests WHERE digest = ?", digest)), None)

    def all(self, *, open_only: bool = True) -> list[RequestRecord]:
        """Those that the coordinator has not closed, or every one."""
        if not open_only:
            return select(self._database, RequestRecord, "requests ORDER BY received_at, digest")
        source = "requests WHERE state = ? ORDER BY received_at, digest"
        return select(self._database, RequestRecord, source, OPEN)

    def policy(self, hash: bytes) -> VaultPolicy | None:
        """A vault's policy by its hash, where a request has shown it."""
        rows = self._database.rows(
            """SELECT policy FROM requests WHERE policy <> '' UNION SELECT new_policy FROM requests
            WHERE new_policy <> ''"""
        )
        found = (text.encode() for (text,) in rows)
        return next((VaultPolicy.parse(text) for text in found if policy_hash(text) == hash), None)

    def any_refused(self, codes: Collection[str] = ()) -> bool:
        """Whether an open request is refused; codes: for one of these reasons."""
        rows = self._database.rows(
            "SELECT DISTINCT code FROM requests WHERE verdict = ? AND state = ?", (REFUSED, OPEN)
        )
        return any(not codes or code in codes for (code,) in rows)

    def refused_as(self, code: str) -> list[tuple[str, str]]:
        """Digest and vault id of the open requests that are refused for this reason."""
        sql = "SELECT digest, vault_id FROM requests WHERE verdict = ? AND state = ? AND code = ?"
        return [(row[0], row[1]) for row in self._database.rows(sql, (REFUSED, OPEN, code))]

    def open_digests(self) -> list[str]:
        rows = self._database.rows(
            "SELECT digest FROM requests WHERE state = ? ORDER BY received_at", (OPEN,)
        )
        return [row[0] for row in rows]

    def fewer_than(self, count: int, size: int) -> bool:
        """Whether fewer requests are open than `count`, with less text than `size`."""
        if self._database.rows("SELECT COUNT(*) FROM requests WHERE state = ?", (OPEN,))[0][0] >= count:
            return False
        revision = self._database.revision()
        if revision is None or revision != self._revision or self._at_most >= size:
            # Only then, for it reads all their text.
            rows = self._database.rows(
                """SELECT SUM(LENGTH(intent) + LENGTH(manifest) + LENGTH(source_manifest) + LENGTH(policy)
                + LENGTH(new_policy) + LENGTH(proofs)) FROM requests WHERE state = ?""",
                (OPEN,),
            )
            self._at_most, self._revision = int(rows[0][0] or 0), revision
        return self._at_most < size

    def close(self, digest: str, state: str) -> None:
        """Note how a request ended. One that this node had no part in is forgotten, decisions never are
        (R13), nor what an old Main holder was told: it says which shares the outcome retires (R26)."""
        self._database.execute(
            """DELETE FROM requests WHERE digest = ? AND attempt = 0 AND verdict <> ?
            AND NOT EXISTS (SELECT 1 FROM decisions WHERE decisions.digest = requests.digest)""",
            (digest, NOTICE),
        )
        self._database.execute(
            "UPDATE requests SET state = ?, proofs = '' WHERE digest = ? AND state = ?",
            (state, digest, OPEN),
        )
        # A hostile coordinator must not fill the disk.
        self._database.execute(
            """DELETE FROM requests WHERE verdict = ? AND state <> ? AND digest NOT IN (SELECT digest
            FROM requests WHERE verdict = ? ORDER BY received_at DESC LIMIT ?)""",
            (NOTICE, OPEN, NOTICE, MAX_OPEN_REQUESTS),
        )

    def refuse(self, digest: str, code: str, message: str) -> None:
        """Change the verdict to a refusal, to be reported while the request is open (or open again)."""
        self._database.execute(
            """UPDATE requests SET verdict = ?, code = ?, message = ?, refusal_sent = 0, state = ?
            WHERE digest = ?""",
            (REFUSED, code, message, OPEN, digest),
        )
        self._revision = None

    def enter_attempt(self, digest: str, attempt: int) -> bool:
        """Raise the highest attempt; False if it does not rise (R20)."""
        changed = self._database.execute(
            "UPDATE requests SET attempt = ? WHERE digest = ? AND attempt < ? AND result = ''",
            (attempt, digest, attempt),
        )
        if changed:
            self.open_again(digest)
        return changed == 1

    def set_result(self, digest: str, result: str) -> None:
        self._database.execute("UPDATE requests SET result = ? WHERE digest = ?", (result, digest))

    def open_again(self, digest: str) -> None:
        """The coordinator shows a request as open that it had closed."""
        sql = "UPDATE requests SET state = ? WHERE digest = ? AND state <> ?"
        if self._database.execute(sql, (OPEN, digest, OPEN)):
            self._revision = None

    # decisions

    def add_decision(self, approval: Approval, origin: str) -> bool:
        """Keep a holder's decision. Rejecting and withdrawing take the place of approving (R13), never the
        other way round.

        True when something changed.
        """
        digest, text = approval.digest.hex(), canonical_bytes(approval.to_json()).decode()
        weaker = [name for name in DECISIONS if STRENGTH[name] < STRENGTH[approval.decision]]
        marks = ", ".join("?" * len(weaker)) or "''"
        return put(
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

    def decisions(self, digest: str) -> list[Approval]:
        rows = self._database.rows(
            "SELECT approval FROM decisions WHERE digest = ? ORDER BY node_id", (digest,)
        )
        return [_approval(text) for (text,) in rows]

    def own_decision(self, digest: str, node_id: str) -> Approval | None:
        """What this node's operator or rule decided."""
        rows = self._database.rows(
            "SELECT approval FROM decisions WHERE digest = ? AND node_id = ? AND origin <> ?",
            (digest, node_id, PEER),
        )
        return _approval(rows[0][0]) if rows else None

    def approved_intents(self, vault_id: str, type: str, node_id: str) -> list[Intent]:
        """Return the vault's intents of one type that this node has approved and not withdrawn."""
        # LIKE only saves parsing the others: a description may contain the same word.
        rows = self._database.rows(
            """SELECT intent FROM requests JOIN decisions USING (digest)
            WHERE vault_id = ? AND intent LIKE ? AND node_id = ? AND decision = ?""",
            (vault_id, f"%{type}%", node_id, APPROVE),
        )
        return [intent for (text,) in rows if (intent := Intent.parse(text.encode())).type == type]

    def decided_by(self, digest: str, node_id: str) -> str:
        """The origin of this node's own decision, "" while there is none."""
        sql = "SELECT origin FROM decisions WHERE digest = ? AND node_id = ? AND origin <> ?"
        return next((str(origin) for (origin,) in self._database.rows(sql, (digest, node_id, PEER))), "")

    def take_over(self, digest: str, node_id: str, origin: str) -> None:
        """Somebody else stands by what a rule decided."""
        sql = "UPDATE decisions SET origin = ? WHERE digest = ? AND node_id = ? AND origin = ?"
        self._database.execute(sql, (origin, digest, node_id, RULE))

    def return_to_holder(self, digest: str, node_id: str) -> None:
        """Treat an approval by passkey or code like a rule's approval, which the holder can confirm again."""
        sql = "UPDATE decisions SET origin = ? WHERE digest = ? AND node_id = ? AND origin IN (?, ?)"
        self._database.execute(sql, (RULE, digest, node_id, PASSKEY, CODE))


@lru_cache(maxsize=256)
def _approval(text: str) -> Approval:
    """Kept, since every step of a request looks at what was decided."""
    return Approval.from_json(parse_json(text.encode()))

"""What a node knows of each vault: its anchor, the certified share sets, and who was replaced (R6).

An anchor comes from a KeyGen or Import that the node took part in, or from its operator. From then on only
what is proved by the chain of certificates, or approved by those whom it names, changes what the node knows.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from mpc.certificate import Certificate
from signers.errors import NodeError, Refusal
from signers.store.database import Database, Row
from signers.store.freezes import Freezes
from signers.store.outcome import expected_keys
from signers.store.pending_changes import PendingChanges
from signers.store.pins import Words
from signers.store.rows import insert, put
from signers.store.sealing import DataKey
from wire.anchor import Anchor
from wire.intent import RECOVERY, RETIRED, Intent, RetiredSets
from wire.record import Record, Time

_COLUMNS = "vault_id, anchor, checked_how, pinned_by, pinned_at"
_MADE_HERE = "made with this node"
# The highest epoch that a share set can have (wire.set_statement).
_EVERY_EPOCH = 2**32 - 1
# Prefix of a setting. Backups omit it, because the coordinator can show the RoleChange again.
_KEPT = "kept_as_signing_group:"


@dataclass(frozen=True)
class AnchorRecord(Record):
    """An anchor and how it came here: checked_how and pinned_by as the operator said; pinned_at: Unix
    milliseconds."""

    anchor: Anchor
    checked_how: Words
    pinned_by: Words
    pinned_at: Time

    def mac(self, data_key: DataKey) -> bytes:
        # As of pins: whoever can only write to the database cannot make an anchor.
        texts = (self.checked_how, self.pinned_by, str(self.pinned_at))
        return data_key.mac("quorate/pinned-anchor/v1", self.anchor.encode(), *(t.encode() for t in texts))


@dataclass(frozen=True)
class NewestSet:
    """The latest certified share set of a group that the node knows of."""

    epoch: int
    certificate_hash: bytes


class Anchors:
    """The anchors, trusted certificates and revoked nodes of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database
        # Vaults of which this process has learned something since signers.vault.policy_sync last looked.
        self.changed: set[str] = set()

    def get(self, vault_id: str, data_key: DataKey) -> AnchorRecord | None:
        """The anchor of a vault, authenticated. Raises Refusal anchor_tampered."""
        rows = self._database.rows(f"SELECT {_COLUMNS}, mac FROM anchors WHERE vault_id = ?", (vault_id,))  # noqa: S608
        if not rows:
            return None
        record = _record(rows[0][:-1])
        if record.mac(data_key) != rows[0][-1] or record.anchor.vault_id != vault_id:
            raise Refusal("anchor_tampered", f"the anchor of vault {vault_id} was not written by this node")
        return record

    def all(self) -> list[AnchorRecord]:
        """All anchors as written; not authenticated, for display only."""
        rows = self._database.rows(f"SELECT {_COLUMNS} FROM anchors ORDER BY vault_id")  # noqa: S608
        return [_record(row) for row in rows]

    def unauthenticated(self, vault_id: str) -> Anchor | None:
        """Return the anchor of a vault as it is stored, for display only."""
        rows = self._database.rows("SELECT anchor FROM anchors WHERE vault_id = ?", (vault_id,))
        return Anchor.parse(rows[0][0].encode()) if rows else None

    def pin(
        self, anchor: Anchor, *, checked_how: str, pinned_by: str, pinned_at: int, data_key: DataKey
    ) -> None:
        """The operator pins what another holder exported (R6). Raises NodeError anchor_known."""
        if self.get(anchor.vault_id, data_key) is not None:
            raise NodeError(
                "anchor_known",
                f"this node already knows vault {anchor.vault_id}; only approved changes alter an anchor",
            )
        self._write(AnchorRecord(anchor, checked_how, pinned_by, pinned_at), data_key)

    def adopted(self, intent: Intent, certificate: Certificate, data_key: DataKey, now: int) -> None:
        """Note a request that has made its share set; certificate: the verified final one.

        now: Unix milliseconds. Part of the caller's transaction. Raises Refusal anchor_tampered.
        """
        vault_id = intent.vault_id
        if intent.source is None and self.get(vault_id, data_key) is None:
            self._write(AnchorRecord(first_anchor(intent, certificate), _MADE_HERE, "", now), data_key)
        self.trust(certificate, vault_id, data_key, group_id=intent.target.group_id)
        self.retire(vault_id, intent.retires)
        for each in intent.replaces:
            self.revoke(vault_id, each.old)
        record = self.get(vault_id, data_key)
        # A certificate that comes late must not undo a later change of the Main group.
        if record is not None and moves_main(intent, record.anchor) and is_later(intent, record.anchor):
            self.move_main(intent, data_key)

    def change_policy(self, intent: Intent, data_key: DataKey) -> None:
        """The policy that the holders have approved is in force (R12), and no earlier freeze is."""
        with self._database.transaction():
            Freezes(self._database).lift(intent.vault_id, intent.not_before)
            PendingChanges(self._database).verified(intent)
            self._change(intent, data_key, policy_hash=intent.new_policy_hash)

    def move_main(self, intent: Intent, data_key: DataKey) -> None:
        """The target group is Main, as the holders have approved (R16)."""
        with self._database.transaction():
            record = self.get(intent.vault_id, data_key)
            if record is not None and intent.original_main:
                self.note_former_main(intent.vault_id, record.anchor.main_group_id, intent.original_main)
            PendingChanges(self._database).verified(intent)
            self._change(intent, data_key, main_group_id=intent.target.group_id, main_since=intent.not_before)

    def note_former_main(self, vault_id: str, group_id: str, outcome: str) -> None:
        """Record what a RoleChange did to the old Main group: wire.intent.RETIRED or CONVERTED."""
        if outcome == RETIRED:
            self.retire_group(vault_id, group_id)
        else:
            insert(self._database, "settings", {"name": _KEPT + group_id, "value": vault_id}, once=True)

    def was_kept(self, group_id: str) -> bool:
        """Return whether a RoleChange kept this former Main group as a Signing group."""
        return bool(self._database.rows("SELECT 1 FROM settings WHERE name = ?", (_KEPT + group_id,)))

    def _change(self, intent: Intent, data_key: DataKey, **changes: Any) -> None:
        record = self.get(intent.vault_id, data_key)
        if record is None:
            raise NodeError("no_anchor", f"this node does not know vault {intent.vault_id}")
        self._write(replace(record, anchor=replace(record.anchor, **changes)), data_key)

    def _write(self, record: AnchorRecord, data_key: DataKey) -> None:
        anchor = record.anchor
        row = vars(record) | {"anchor": anchor.encode().decode(), "mac": record.mac(data_key)}
        put(self._database, "anchors", "vault_id", {"vault_id": anchor.vault_id, **row})
        self.changed.add(anchor.vault_id)

    # certified share sets

    def trust(
        self, certificate: Certificate, vault_id: str, data_key: DataKey, *, group_id: str = ""
    ) -> None:
        """Keep a certificate that was verified back to the anchor; group_id: when its roster was seen."""
        hash, encoded = certificate.hash(), certificate.encode()
        known = self._known(hash, data_key)
        group_id = group_id or (known[1] if known else "")
        if known == (vault_id, group_id, encoded):
            return
        row = {
            "hash": hash,
            "vault_id": vault_id,
            "group_id": group_id,
            "epoch": certificate.statement.context.epoch,
            "certificate": encoded,
            "mac": _certificate_mac(data_key, vault_id, group_id, encoded),
        }
        put(self._database, "certificates", "hash", row)
        self.changed.add(vault_id)

    def certificate(self, certificate_hash: bytes, data_key: DataKey) -> Certificate | None:
        """A trusted certificate, authenticated. Raises Refusal anchor_tampered."""
        known = self._known(certificate_hash, data_key)
        return _parsed(known[2]) if known else None

    def group_of(self, certificate_hash: bytes) -> str:
        """Whose set a certificate describes, "" where this node has not seen the roster."""
        rows = self._database.rows("SELECT group_id FROM certificates WHERE hash = ?", (certificate_hash,))
        return str(rows[0][0]) if rows else ""

    def newest(self, group_id: str) -> NewestSet | None:
        """The latest certified set of a group that this node knows of."""
        rows = self._database.rows(
            "SELECT epoch, hash FROM certificates WHERE group_id = ? ORDER BY epoch DESC LIMIT 1", (group_id,)
        )
        return NewestSet(rows[0][0], rows[0][1]) if rows else None

    def newest_certificate(self, group_id: str) -> Certificate | None:
        """Return the certificate of the group's latest known set; not authenticated, for display only."""
        sql = "SELECT certificate FROM certificates WHERE group_id = ? ORDER BY epoch DESC LIMIT 1"
        return next((_parsed(encoded) for (encoded,) in self._database.rows(sql, (group_id,))), None)

    def is_out_of_use(self, vault_id: str, group_id: str) -> bool:
        """Return whether the group's latest known set was retired without a successor."""
        newest = self.newest(group_id)
        return newest is not None and self.is_retired(vault_id, group_id, newest.epoch)

    def trusted(self, data_key: DataKey) -> list[tuple[str, str, bytes]]:
        """(vault id, group id, encoded certificate) of all, authenticated. Raises Refusal anchor_tampered."""
        rows = self._database.rows("SELECT hash FROM certificates ORDER BY vault_id, group_id, epoch")
        return [known for row in rows if (known := self._known(row[0], data_key)) is not None]

    def groups(self, vault_id: str) -> list[str]:
        """Return the ids of the vault's groups of which this node knows a certified set."""
        sql = "SELECT DISTINCT group_id FROM certificates WHERE vault_id = ? AND group_id <> ''"
        return sorted(group_id for (group_id,) in self._database.rows(sql, (vault_id,)))

    def sets(self, vault_id: str) -> list[tuple[bytes, str]]:
        """Return the certificate hash and the group id, if known, of each certified set of the vault."""
        rows = self._database.rows("SELECT hash, group_id FROM certificates WHERE vault_id = ?", (vault_id,))
        return [(row[0], row[1]) for row in rows]

    def holders(self, vault_id: str, data_key: DataKey) -> set[str]:
        """Node ids of who holds a certified set of the vault, as far as this node knows."""
        newest = [(group_id, self.newest(group_id)) for group_id in self.groups(vault_id)]
        sets = (
            self.certificate(each.certificate_hash, data_key)
            for group_id, each in newest
            if each and not self.is_retired(vault_id, group_id, each.epoch)
        )
        return {node_id for certificate in sets if certificate for node_id in holders_of(certificate)}

    def _known(self, certificate_hash: bytes, data_key: DataKey) -> tuple[str, str, bytes] | None:
        rows = self._database.rows(
            "SELECT vault_id, group_id, certificate, mac FROM certificates WHERE hash = ?",
            (certificate_hash,),
        )
        if not rows:
            return None
        vault_id, group_id, encoded, mac = rows[0]
        if _certificate_mac(data_key, vault_id, group_id, encoded) != mac:
            raise Refusal(
                "anchor_tampered", f"certificate {certificate_hash.hex()} was not written by this node"
            )
        return vault_id, group_id, encoded

    # keys that have left

    def mark_exported(self, vault_id: str, now: int) -> None:
        """The whole private keys of the vault were given to somebody, and stay with them (R19)."""
        insert(self._database, "exported", {"vault_id": vault_id, "time": now}, once=True)

    def exported(self) -> dict[str, int]:
        """Vault id -> when, in Unix milliseconds, of all exports that this node has heard of."""
        rows = self._database.rows("SELECT vault_id, time FROM exported ORDER BY vault_id")
        return {row[0]: int(row[1]) for row in rows}

    # nodes that were replaced

    def revoke(self, vault_id: str, node_id: str) -> None:
        """No set of the vault is made for this node any more (R6, R28)."""
        insert(self._database, "revoked", {"vault_id": vault_id, "node_id": node_id}, once=True)

    def revoked(self, vault_id: str) -> frozenset[str]:
        rows = self._database.rows("SELECT node_id FROM revoked WHERE vault_id = ?", (vault_id,))
        return frozenset(row[0] for row in rows)

    # sets that were retired

    def retire(self, vault_id: str, sets: Iterable[RetiredSets]) -> None:
        """No later set is made from these: what their holders still have is to be erased (R26, R28)."""
        for each in sets:
            row = {"vault_id": vault_id, "group_id": each.group_id, "epoch": each.epoch}
            put(self._database, "retired", "vault_id, group_id", row, where="retired.epoch < excluded.epoch")
            self.changed.add(vault_id)

    def retire_group(self, vault_id: str, group_id: str) -> None:
        """Retire every share set of a group, including sets that this node has not seen."""
        self.retire(vault_id, [RetiredSets(group_id, _EVERY_EPOCH, b"")])

    def is_retired(self, vault_id: str, group_id: str, epoch: int) -> bool:
        """Whether the group's set of this epoch was retired by a request that succeeded."""
        sql = "SELECT 1 FROM retired WHERE vault_id = ? AND group_id = ? AND epoch >= ?"
        return bool(self._database.rows(sql, (vault_id, group_id, epoch)))

    def revision(self) -> str:
        """Changes when an anchor is pinned."""
        count, latest = self._database.rows("SELECT COUNT(*), MAX(pinned_at) FROM anchors")[0]
        return f"{count}/{latest}"


def holders_of(certificate: Certificate) -> dict[str, bytes]:
    """Node id -> signing key of the holders of a set, in index order."""
    context = certificate.statement.context
    return {each.node_id: each.verify_key for each in context.participants[: context.receivers]}


def moves_main(intent: Intent, anchor: Anchor) -> bool:
    """Whether a Recovery gives the shares to another group, which then is Main (R26)."""
    return intent.type == RECOVERY and intent.target.group_id != anchor.main_group_id


def is_later(intent: Intent, anchor: Anchor) -> bool:
    """Whether a change of the Main group was asked for after the one that the anchor tells (R16)."""
    return intent.not_before > anchor.main_since


def first_anchor(intent: Intent, certificate: Certificate) -> Anchor:
    """What is known of a vault once it has its key; certificate: the verified final one of the intent."""
    return Anchor(
        organisation_id=intent.organisation_id,
        vault_id=intent.vault_id,
        certificate_hash=certificate.hash(),
        root_keys=expected_keys(certificate.statement),
        policy_hash=intent.policy_hash,
        main_group_id=intent.target.group_id,
        main_since=intent.not_before,
    )


@lru_cache(maxsize=64)
def _parsed(encoded: bytes) -> Certificate:
    """Every request of a vault rests on the same ones."""
    return Certificate.parse(encoded)


def _certificate_mac(data_key: DataKey, vault_id: str, group_id: str, encoded: bytes) -> bytes:
    return data_key.mac("quorate/trusted-certificate/v1", vault_id.encode(), group_id.encode(), encoded)


def _record(row: Row) -> AnchorRecord:
    _, anchor, checked_how, pinned_by, pinned_at = row
    return AnchorRecord(Anchor.parse(anchor.encode()), checked_how, pinned_by, pinned_at)

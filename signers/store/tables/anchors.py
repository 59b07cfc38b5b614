"""The stored trust anchor of each vault, with its certified share sets and its replaced nodes (R6).

An anchor comes from a KeyGen or Import in which the node took part, or is pinned by its operator. After that
it changes only through what the certificate chain proves, or what the holders named in that chain approve.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import lru_cache

from mpc.certificate import Certificate
from signers.errors import NodeError, RefusalError
from signers.store.engine.cache import RevisionCache
from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase, Row
from signers.store.engine.encryption import DataKey
from signers.store.engine.rows import Table, insert, upsert
from signers.store.tables.group_ids import check_group_vault
from signers.store.tables.pins import OperatorNote
from wire.codec.record import Record, Time
from wire.history.state import Governance
from wire.intents.intent import RECOVERY, RETIRED, ExpectedKey, Intent, RetiredSets
from wire.trust_anchor import TrustAnchor

_COLUMNS = "vault_id, anchor, checked_how, pinned_by, pinned_at"
_MADE_HERE = "made with this node"
# This is the highest epoch that a share set can have (wire.ceremonies.share_set_statement).
_EVERY_EPOCH = 2**32 - 1
# This is the prefix of a setting's name. Backups omit the setting, because the coordinator can show the
# RoleChange again.
_KEPT_GROUP_PREFIX = "kept_as_signing_group:"


@dataclass(frozen=True)
class AnchorRecord(Record):
    """A stored trust anchor with its provenance.

    `checked_how` and `pinned_by` are the operator's own notes. `pinned_at` is in Unix milliseconds.
    """

    anchor: TrustAnchor
    checked_how: OperatorNote
    pinned_by: OperatorNote
    pinned_at: Time

    def mac(self, data_key: DataKey) -> bytes:
        """Return the MAC that authenticates this record in the database."""
        # As with pins, the MAC keeps an attacker who can only write to the database from forging an anchor.
        texts = (self.checked_how, self.pinned_by, str(self.pinned_at))
        return data_key.mac("quorate/pinned-anchor/v1", self.anchor.encode(), *(t.encode() for t in texts))


@dataclass(frozen=True)
class NewestSet:
    """The epoch and certificate hash of the latest certified share set that the node knows of a group."""

    epoch: int
    certificate_hash: bytes


class AnchorStore(Table):
    """The tables of trust anchors, trusted certificates, retired share sets, revoked nodes and exported
    vaults.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._additions = ChangeJournal(database, "anchors")
        self._verified = RevisionCache[AnchorRecord | None](database)
        # These are the ids of the vaults that this process has updated since
        # `signers/workflow/history/policy_sync.py` last read them.
        self.changed: set[str] = set()

    def get(self, vault_id: str, data_key: DataKey) -> AnchorRecord | None:
        """Return the anchor of a vault after verifying its MAC, or None.

        Raises RefusalError anchor_tampered.
        """
        return self._verified.get((vault_id, data_key), lambda: self._load_verified(vault_id, data_key))

    def _load_verified(self, vault_id: str, data_key: DataKey) -> AnchorRecord | None:
        rows = self._rows(f"SELECT {_COLUMNS}, mac FROM anchors WHERE vault_id = ?", vault_id)  # noqa: S608
        if not rows:
            return None
        record = _record_from_row(rows[0][:-1])
        if record.mac(data_key) != rows[0][-1] or record.anchor.vault_id != vault_id:
            raise RefusalError(
                "anchor_tampered",
                f"the stored trust anchor of vault {vault_id} was not written by this node: the node's"
                " database may have been tampered with",
            )
        return record

    def all(self) -> list[AnchorRecord]:
        """Return all anchors without verifying their MACs. Use them for display only."""
        rows = self._rows(f"SELECT {_COLUMNS} FROM anchors ORDER BY vault_id")  # noqa: S608
        return [_record_from_row(row) for row in rows]

    def vault_ids(self, limit: int = 2**31) -> list[str]:
        """Return the ids of up to `limit` vaults that have an anchor, the last pinned first."""
        sql = "SELECT vault_id FROM anchors ORDER BY pinned_at DESC LIMIT ?"
        return self._column(sql, limit)

    def vaults_with_key(self, root_key: bytes) -> list[str]:
        """Return the ids of the vaults whose anchor mentions this root key. The MACs are not verified."""
        sql = "SELECT vault_id FROM anchors WHERE anchor LIKE ? ORDER BY vault_id"
        return self._column(sql, f"%{root_key.hex()}%")

    def is_reserved(self, group_id: str) -> bool:
        """Return whether a group id ends with the first digits of a known vault's id (R36)."""
        sql = "SELECT 1 FROM anchors WHERE SUBSTR(vault_id, 1, 13) = ?"
        return bool(self._rows(sql, f"{group_id[24:32]}-{group_id[32:]}"))

    def unauthenticated(self, vault_id: str) -> TrustAnchor | None:
        """Return the anchor of a vault without verifying its MAC. Use it for display only."""
        rows = self._rows("SELECT anchor FROM anchors WHERE vault_id = ?", vault_id)
        return TrustAnchor.parse(rows[0][0].encode()) if rows else None

    def pin(
        self, anchor: TrustAnchor, *, checked_how: str, pinned_by: str, pinned_at: int, data_key: DataKey
    ) -> None:
        """Store an anchor that the operator has compared with another holder (R6). Raises NodeError
        anchor_known.
        """
        if self.get(anchor.vault_id, data_key) is not None:
            raise NodeError(
                "anchor_known",
                f"this node already has a trust anchor for vault {anchor.vault_id}, and only approved"
                " requests can change it",
            )
        self._add(AnchorRecord(anchor, checked_how, pinned_by, pinned_at), data_key)

    def apply_final_certificate(
        self, intent: Intent, certificate: Certificate, data_key: DataKey, now: int
    ) -> None:
        """Update the vault's records after a request has created its share set, in the caller's transaction.

        This trusts the verified final `certificate`, creates the anchor of a new vault, and revokes replaced
        nodes. `now` is in Unix milliseconds. Raises RefusalError anchor_tampered.
        """
        if intent.source is None and self.get(intent.vault_id, data_key) is None:
            self._add(AnchorRecord(first_anchor(intent, certificate), _MADE_HERE, "", now), data_key)
        self.trust(certificate, intent.vault_id, data_key, group_id=intent.target.group_id)
        for replacement in intent.replaces:
            self.revoke(intent.vault_id, replacement.old)

    def set_governance(self, vault_id: str, governance: Governance, data_key: DataKey) -> None:
        """Write a vault's policy and Main group into its anchor, in the caller's transaction."""
        record = self.require(vault_id, data_key)
        for group_id, outcome in governance.former_mains.items():
            self.record_former_main(vault_id, group_id, outcome)
        anchor = replace(
            record.anchor,
            policy_hash=governance.policy_hash,
            main_group_id=governance.main_group_id,
            main_since=governance.main_since,
        )
        self._write(replace(record, anchor=anchor), data_key)

    def record_former_main(self, vault_id: str, group_id: str, outcome: str) -> None:
        """Record what a RoleChange did to the old Main group. `outcome` is RETIRED or CONVERTED."""
        if outcome == RETIRED:
            self.retire_group(vault_id, group_id)
        else:
            insert(
                self._database,
                "settings",
                {"name": _KEPT_GROUP_PREFIX + group_id, "value": vault_id},
                once=True,
            )

    def was_kept_for_signing(self, vault_id: str, group_id: str) -> bool:
        """Return whether a RoleChange of this vault kept its former Main group as a Signing group."""
        sql = "SELECT 1 FROM settings WHERE name = ? AND value = ?"
        return bool(self._rows(sql, _KEPT_GROUP_PREFIX + group_id, vault_id))

    def require(self, vault_id: str, data_key: DataKey) -> AnchorRecord:
        """Return the anchor of a vault as `get` does. Raises RefusalError no_anchor if there is none."""
        if (record := self.get(vault_id, data_key)) is None:
            raise RefusalError("no_anchor", f"this node has no trust anchor for vault {vault_id}")
        return record

    def _add(self, record: AnchorRecord, data_key: DataKey) -> None:
        with self._database.transaction():
            self._write(record, data_key)
            self._additions.add(record.anchor.vault_id)

    def _write(self, record: AnchorRecord, data_key: DataKey) -> None:
        anchor = record.anchor
        row = vars(record) | {"anchor": anchor.encode().decode(), "mac": record.mac(data_key)}
        upsert(self._database, "anchors", "vault_id", {"vault_id": anchor.vault_id, **row})
        self.changed.add(anchor.vault_id)

    # Certified share sets

    def trust(
        self, certificate: Certificate, vault_id: str, data_key: DataKey, *, group_id: str = ""
    ) -> None:
        """Store a certificate that was verified back to the anchor. Pass `group_id` if the set's roster was
        seen.

        Raises RefusalError group_in_other_vault (R36).
        """
        stored = self._load_certificate_row(certificate.hash(), data_key)
        # Only a roster names the vault, so a certificate without its roster never replaces a stored one.
        if stored is not None and (not group_id or stored == (vault_id, group_id, certificate.encode())):
            return
        with self._database.transaction():
            if group_id:
                check_group_vault(self._database, vault_id, group_id)
            self.store_certificate(certificate, vault_id, group_id, data_key)

    def make_newest(self, certificate: Certificate, vault_id: str, group_id: str, data_key: DataKey) -> None:
        """File a set as the newest of its group. Raises as `trust` does."""
        epoch = certificate.statement.context.epoch
        self.trust(certificate, vault_id, data_key, group_id=group_id)
        sql = "SELECT hash FROM certificates WHERE group_id = ? AND epoch >= ? AND hash <> ?"
        self.unfile(self._column(sql, group_id, epoch, certificate.hash()), vault_id, data_key)

    def unfile(self, hashes: Iterable[bytes], vault_id: str, data_key: DataKey) -> None:
        """Forget to which group these certificates belong, which ends their authority."""
        for certificate in filter(None, (self.certificate(each, data_key) for each in hashes)):
            self.store_certificate(certificate, vault_id, "", data_key)

    def store_certificate(
        self, certificate: Certificate, vault_id: str, group_id: str, data_key: DataKey
    ) -> None:
        """Store a certificate as trusted without any check. Use `trust`, except to restore a backup."""
        encoded = certificate.encode()
        row = {
            "hash": certificate.hash(),
            "vault_id": vault_id,
            "group_id": group_id,
            "epoch": certificate.statement.context.epoch,
            "certificate": encoded,
            "mac": _certificate_mac(data_key, vault_id, group_id, encoded),
        }
        upsert(self._database, "certificates", "hash", row)
        self.changed.add(vault_id)

    def certificate(
        self, certificate_hash: bytes, data_key: DataKey, vault_id: str = ""
    ) -> Certificate | None:
        """Return a trusted certificate after verifying its MAC, or None. `vault_id` limits it to one vault.

        Raises RefusalError anchor_tampered.
        """
        row = self._load_certificate_row(certificate_hash, data_key)
        return parse_certificate(row[2]) if row and vault_id in ("", row[0]) else None

    def group_of(self, certificate_hash: bytes, vault_id: str = "") -> str:
        """Return the id of the group under which a certificate is filed, or "" if it is not."""
        rows = self._rows("SELECT group_id, vault_id FROM certificates WHERE hash = ?", certificate_hash)
        return str(rows[0][0]) if rows and vault_id in ("", rows[0][1]) else ""

    def is_unfiled(self, certificate_hash: bytes, vault_id: str) -> bool:
        """Return whether a certificate is stored, but not under a group of this vault."""
        sql = "SELECT 1 FROM certificates WHERE hash = ? AND (group_id = '' OR vault_id <> ?)"
        return bool(self._rows(sql, certificate_hash, vault_id))

    def newest(self, group_id: str) -> NewestSet | None:
        """Return the latest certified share set that this node knows of a group, or None."""
        rows = self._rows(
            "SELECT epoch, hash FROM certificates WHERE group_id = ? ORDER BY epoch DESC LIMIT 1", group_id
        )
        return NewestSet(rows[0][0], rows[0][1]) if rows else None

    def newest_of_all(self) -> dict[str, NewestSet]:
        """Return the result of `newest` for each group."""
        rows = self._rows("SELECT group_id, epoch, hash FROM certificates ORDER BY epoch")
        return {group_id: NewestSet(epoch, digest) for group_id, epoch, digest in rows}

    def newest_certificate(self, group_id: str) -> Certificate | None:
        """Return the certificate of the group's latest known share set, without verifying its MAC."""
        sql = "SELECT certificate FROM certificates WHERE group_id = ? ORDER BY epoch DESC LIMIT 1"
        return next((parse_certificate(encoded) for (encoded,) in self._rows(sql, group_id)), None)

    def list_set_holders(self, certificate_hash: bytes) -> list[str]:
        """Return the node ids in a stored certificate, without verifying its MAC."""
        stored = self._column("SELECT certificate FROM certificates WHERE hash = ?", certificate_hash)
        return [node_id for encoded in stored for node_id in holders_of(parse_certificate(encoded))]

    def is_out_of_use(self, vault_id: str, group_id: str) -> bool:
        """Return whether the group's latest known set was retired without a successor."""
        newest = self.newest(group_id)
        return newest is not None and self.is_retired(vault_id, group_id, newest.epoch)

    def all_trusted(self, data_key: DataKey) -> list[tuple[str, str, bytes]]:
        """Return the vault id, group id and encoding of every trusted certificate, after verifying the MACs.

        Raises RefusalError anchor_tampered.
        """
        rows = self._rows("SELECT hash FROM certificates ORDER BY vault_id, group_id, epoch")
        return [
            trusted for row in rows if (trusted := self._load_certificate_row(row[0], data_key)) is not None
        ]

    def groups(self, vault_id: str) -> list[str]:
        """Return the ids of the vault's groups of which this node knows a certified set."""
        sql = "SELECT DISTINCT group_id FROM certificates WHERE vault_id = ? AND group_id <> ''"
        return sorted(group_id for (group_id,) in self._rows(sql, vault_id))

    def certified_sets(self, vault_id: str) -> list[tuple[bytes, str]]:
        """Return the certificate hash and the group id, if known, of each certified set of the vault."""
        rows = self._rows("SELECT hash, group_id FROM certificates WHERE vault_id = ?", vault_id)
        return [(row[0], row[1]) for row in rows]

    def holders(self, vault_id: str, data_key: DataKey) -> set[str]:
        """Return the node ids of the holders of each group's newest known share set, except retired sets."""
        return set(self.holder_keys(vault_id, data_key))

    def holder_keys(self, vault_id: str, data_key: DataKey) -> dict[str, bytes]:
        """Return the certified signing key of each of the `holders`."""
        return {x: key for each in self.list_live(vault_id, data_key) for x, key in holders_of(each).items()}

    def list_live(self, vault_id: str, data_key: DataKey) -> list[Certificate]:
        """Return the certificate of each group's newest known share set, except retired sets."""
        newest = [(group_id, self.newest(group_id)) for group_id in self.groups(vault_id)]
        sets = (
            self.certificate(share_set.certificate_hash, data_key)
            for group_id, share_set in newest
            if share_set and not self.is_retired(vault_id, group_id, share_set.epoch)
        )
        return [each for each in sets if each]

    def _load_certificate_row(
        self, certificate_hash: bytes, data_key: DataKey
    ) -> tuple[str, str, bytes] | None:
        """Return the vault id, group id and encoding of a trusted certificate after verifying its MAC, or
        None.
        """
        rows = self._rows(
            "SELECT vault_id, group_id, certificate, mac FROM certificates WHERE hash = ?", certificate_hash
        )
        if not rows:
            return None
        vault_id, group_id, encoded, mac = rows[0]
        if _certificate_mac(data_key, vault_id, group_id, encoded) != mac:
            raise RefusalError(
                "anchor_tampered",
                f"the stored certificate {certificate_hash.hex()} was not written by this node: the node's"
                " database may have been tampered with",
            )
        return vault_id, group_id, encoded

    # Exported keys

    def mark_exported(self, vault_id: str, now: int) -> None:
        """Record for ever that the vault's whole private keys were given to somebody (R19)."""
        insert(self._database, "exported", {"vault_id": vault_id, "time": now}, once=True)

    def exported(self) -> dict[str, int]:
        """Return the time of the export, in Unix milliseconds, for each vault that this node knows as
        exported.
        """
        rows = self._rows("SELECT vault_id, time FROM exported ORDER BY vault_id")
        return {row[0]: int(row[1]) for row in rows}

    # Replaced nodes

    def revoke(self, vault_id: str, node_id: str) -> None:
        """Record that a node was replaced in a vault, and must never get a share of it again (R6, R28)."""
        insert(self._database, "revoked", {"vault_id": vault_id, "node_id": node_id}, once=True)

    def unrevoke(self, vault_id: str, node_id: str) -> None:
        """Forget a replacement that only a dropped or disputed share set has made (R39)."""
        self._execute("DELETE FROM revoked WHERE vault_id = ? AND node_id = ?", vault_id, node_id)

    def revoked(self, vault_id: str) -> frozenset[str]:
        """Return the ids of the nodes that were replaced in the vault."""
        return frozenset(self._column("SELECT node_id FROM revoked WHERE vault_id = ?", vault_id))

    # Retired share sets

    def retire(self, vault_id: str, sets: Iterable[RetiredSets]) -> None:
        """Record share sets as retired: no new set may be dealt from them, and their shares must be erased
        (R26, R28).
        """
        for retired in sets:
            row = {"vault_id": vault_id, "group_id": retired.group_id, "epoch": retired.epoch}
            upsert(
                self._database, "retired", "vault_id, group_id", row, where="retired.epoch < excluded.epoch"
            )
            self.changed.add(vault_id)

    def retire_group(self, vault_id: str, group_id: str) -> None:
        """Retire every share set of a group, including sets that this node has not seen."""
        self.retire(vault_id, [RetiredSets(group_id, _EVERY_EPOCH, b"")])

    def unretire(self, vault_id: str, group_id: str, epoch: int) -> None:
        """Forget a retirement that covers this epoch, because the vault's entries prove the set live."""
        sql = "DELETE FROM retired WHERE vault_id = ? AND group_id = ? AND epoch >= ?"
        self._execute(sql, vault_id, group_id, epoch)

    def is_retired(self, vault_id: str, group_id: str, epoch: int) -> bool:
        """Return whether a successful request has retired the group's share set of this epoch."""
        sql = "SELECT 1 FROM retired WHERE vault_id = ? AND group_id = ? AND epoch >= ?"
        return bool(self._rows(sql, vault_id, group_id, epoch))

    def revision(self) -> str:
        """Return a value that changes whenever an anchor is pinned."""
        return self._additions.revision()


def holders_of(certificate: Certificate) -> dict[str, bytes]:
    """Return the signing key of each holder of a certificate's share set, by node id and in index order."""
    context = certificate.statement.context
    return {holder.node_id: holder.verify_key for holder in context.participants[: context.receivers]}


def moves_main(intent: Intent, anchor: TrustAnchor) -> bool:
    """Return whether the intent is a Recovery into another group, which then becomes the Main group (R26)."""
    return intent.type == RECOVERY and intent.target.group_id != anchor.main_group_id


def first_anchor(intent: Intent, certificate: Certificate) -> TrustAnchor:
    """Return the initial trust anchor of a vault, from its KeyGen or Import and the verified final
    certificate.
    """
    return TrustAnchor(
        organisation_id=intent.organisation_id,
        vault_id=intent.vault_id,
        certificate_hash=certificate.hash(),
        root_keys=ExpectedKey.of(certificate.statement),
        policy_hash=intent.policy_hash,
        main_group_id=intent.target.group_id,
        main_since=intent.not_before,
    )


@lru_cache(maxsize=64)
def parse_certificate(encoded: bytes) -> Certificate:
    """Parse a certificate. The result is cached, because all requests of a vault use the same ones."""
    return Certificate.parse(encoded)


def _certificate_mac(data_key: DataKey, vault_id: str, group_id: str, encoded: bytes) -> bytes:
    return data_key.mac("quorate/trusted-certificate/v1", vault_id.encode(), group_id.encode(), encoded)


def _record_from_row(row: Row) -> AnchorRecord:
    _, anchor, checked_how, pinned_by, pinned_at = row
    return AnchorRecord(TrustAnchor.parse(anchor.encode()), checked_how, pinned_by, pinned_at)

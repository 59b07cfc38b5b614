"""Synthetic vaults, for testing with more vaults than real key generations could create in time.

Never use this on a real node: the seeding process deals the keys itself, and so knows them.

Each synthetic vault is a copy of one real vault with a fresh key. The coordinator gets its rows, and each
holder gets a share, a trust anchor and a certificate that all holders have signed, so the vault can sign. The
copies lack audit events, the nodes' history of the KeyGen, and their own pairwise ECDSA secrets, which are
copied.

The coordinator's database must be Postgres.
"""

import secrets
import uuid
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import Any

from mpc.certificate import Certificate, CurveResult, activated_message, prepared_message
from mpc.curves import SCALAR_SIZE, curve_named
from mpc.keyshare import KeyShare
from signers.store.engine.database import NodeDatabase
from signers.store.tables.anchors import AnchorStore
from signers.store.tables.policy_status import PolicyStatus, PolicyStatuses
from signers.store.tables.shares import ShareStore, share_associated_data
from signers.workflow.node import SignerNode
from wire.holders.manifest import Manifest
from wire.intents.intent import ExpectedKey
from wire.policy.policy_statement import KnownGroup, SignedPolicyStatement
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

_KEY_GEN = "(SELECT id FROM tss_tssrequest WHERE vault_id = %(vault)s AND type = 'KeyGen')"
_CEREMONY = f"(SELECT session_id FROM tss_ceremony WHERE request_id = {_KEY_GEN})"  # noqa: S608
_GROUP = "(SELECT id FROM vaults_group WHERE vault_id = %(vault)s)"
# The tables to copy, each with the condition for the rows of the real vault.
_TABLES = {
    "vaults_vault": "id = %(vault)s",
    "vaults_group": "vault_id = %(vault)s",
    "vaults_holder": f"group_id = {_GROUP}",
    "vaults_rootkey": "vault_id = %(vault)s",
    "tss_tssrequest": f"id = {_KEY_GEN}",
    "tss_voter": f"request_id = {_KEY_GEN}",
    "tss_ceremony": f"session_id = {_CEREMONY}",
    "tss_participant": f"ceremony_id = {_CEREMONY}",
    "tss_shareset": f"group_id = {_GROUP}",
    "tss_policystatement": "vault_id = %(vault)s",
}
_COLUMNS = """SELECT quote_ident(column_name) FROM information_schema.columns
    WHERE table_name = %s AND is_identity = 'NO'"""
# Every holder has verified every share set, as it has after a vault's first signature.
_MARK_VERIFIED = """INSERT INTO tss_provedset (node_id, group_id, share_set_id, decrees_until)
    SELECT node_id, group_id, tss_shareset.id, now() FROM tss_shareset JOIN vaults_holder USING (group_id)
    ON CONFLICT DO NOTHING"""
# A node may have been stopped before it fetched the other nodes' statements of the real vault. Copies of that
# flag would make it fetch them for every vault during the measurement.
_MARK_EXCHANGED = "UPDATE tss_policystatement SET has_news = false WHERE vault_id = %(vault)s"


@dataclass(frozen=True)
class SyntheticVault:
    """A vault's public documents, and each holder's share in index order."""

    manifest: Manifest
    certificate: Certificate
    anchor: TrustAnchor
    shares: tuple[KeyShare, ...] = ()

    def identifiers(self) -> list[str]:
        """Return the texts that differ between the coordinator's rows of two vaults."""
        statement = self.certificate.statement
        context = statement.context
        values = self.certificate.encode(), self.certificate.hash(), context.session_id(), context.digest
        return [
            self.manifest.vault_id,
            self.manifest.group_id,
            *(value.hex() for value in (*values, context.manifest_hash)),
            *statement.root_extended_public_keys().values(),
        ]


def seed_vaults(
    cursor: Any, holders: Sequence[tuple[SignerNode, NodeDatabase]], vault_id: str, count: int
) -> list[SyntheticVault]:
    """Add `count` copies of a vault whose only group comes from a KeyGen, and return them.

    `cursor` belongs to the coordinator's database, and must be in a transaction. `holders` has each unlocked
    node, and the database that gets its copies. That may be the node's own database.
    """
    cursor.execute(
        """SELECT policy, manifest FROM vaults_vault JOIN vaults_group ON vault_id = vaults_vault.id
        WHERE vault_id = %s""",
        [vault_id],
    )
    [(policy_text, manifest_text)] = cursor.fetchall()
    policy, manifest = VaultPolicy.parse(policy_text.encode()), Manifest.parse(manifest_text.encode())
    holders = sorted(holders, key=lambda holder: manifest.index_of(holder[0].identity.node_id))
    nodes = [node for node, _ in holders]
    [share] = nodes[0].store.shares.active(vault_id)
    real = SyntheticVault(manifest, Certificate.parse(share.certificate), nodes[0].anchor(vault_id))
    copies = [_copy_vault(real, policy, nodes) for _ in range(count)]
    _copy_rows(cursor, real, copies)
    with ExitStack() as transactions:
        for index, (node, database) in enumerate(holders):
            transactions.enter_context(database.transaction())
            _store_shares(node, database, index, real, copies)
    return copies


def _copy_vault(real: SyntheticVault, policy: VaultPolicy, nodes: Sequence[SignerNode]) -> SyntheticVault:
    """Deal a new key to the holders of `real`, and certify it with their identity keys."""
    vault_id, group_id = str(uuid.uuid4()), str(uuid.uuid4())
    manifest = replace(real.manifest, vault_id=vault_id, group_id=group_id)
    original = real.certificate.statement
    context = replace(original.context, digest=secrets.token_bytes(32), manifest_hash=manifest.hash())
    dealt = [_deal(curve, manifest) for curve in context.curves]
    statement = replace(original, context=context, curves=tuple(result for result, _ in dealt))
    prepared = tuple(node.identity.sign(prepared_message(statement)) for node in nodes)
    activated = tuple(node.identity.sign(activated_message(statement, prepared)) for node in nodes)
    certificate = Certificate(statement, prepared, activated)
    anchor = replace(
        real.anchor,
        vault_id=vault_id,
        certificate_hash=certificate.hash(),
        root_keys=ExpectedKey.of(statement),
        policy_hash=replace(policy, vault_id=vault_id).hash(),
        main_group_id=group_id,
    )
    by_holder = zip(*(scalars for _, scalars in dealt), strict=True)
    shares = tuple(KeyShare(index, statement, scalars) for index, scalars in enumerate(by_holder, start=1))
    return SyntheticVault(manifest, certificate, anchor, shares)


def _deal(curve_name: str, manifest: Manifest) -> tuple[CurveResult, list[bytes]]:
    """Share a random key on one curve. Return the public result and each holder's encoded scalar."""
    curve = curve_named(curve_name)
    coefficients = [secrets.randbelow(curve.order) for _ in range(manifest.threshold)]
    values = (
        sum(coefficient * x**power for power, coefficient in enumerate(coefficients)) % curve.order
        for x in range(manifest.participants + 1)
    )
    scalars = [value.to_bytes(SCALAR_SIZE, curve.byte_order) for value in values]
    root_key, *public_shares = (curve.base_multiply(scalar).encoded for scalar in scalars)
    return CurveResult(curve_name, root_key, tuple(public_shares), secrets.token_bytes(32)), scalars[1:]


def _copy_rows(cursor: Any, real: SyntheticVault, copies: Sequence[SyntheticVault]) -> None:
    """Insert the coordinator's rows of `real` once for each copy, with the copy's identifiers."""
    where = {"vault": real.manifest.vault_id}
    cursor.execute(f"SELECT {_KEY_GEN}, name FROM vaults_vault WHERE id = %(vault)s", where)  # noqa: S608
    [(request_id, name)] = cursor.fetchall()
    originals, replacements = [*real.identifiers(), request_id, f'"{name}"'], []
    for copy in copies:
        # A request id is a time and 15 random digits.
        copied_id, copied_name = f"{request_id[:17]}{secrets.randbelow(10**15):015d}", secrets.token_hex(8)
        texts = [*copy.identifiers(), copied_id, f'"{copied_name}"']
        replacements.append(dict(zip(originals, texts, strict=True)))
    for table, condition in _TABLES.items():
        cursor.execute(_COLUMNS, [table])
        columns = ", ".join(column for (column,) in cursor.fetchall())
        if table == "tss_policystatement":
            cursor.execute(_MARK_EXCHANGED, where)
        # The SQL contains only the names of tables and columns, and no outside input.
        cursor.execute(f"SELECT row_to_json({table})::text FROM {table} WHERE {condition}", where)  # noqa: S608
        rows = [_replace_all(row, texts) for (row,) in cursor.fetchall() for texts in replacements]
        source = f"json_populate_recordset(NULL::{table}, %s::json)"
        insert = f"INSERT INTO {table} ({columns}) SELECT {columns} FROM {source}"  # noqa: S608
        cursor.execute(insert, [f"[{','.join(rows)}]"])
    cursor.execute(_MARK_VERIFIED)


def _replace_all(text: str, replacements: Mapping[str, str]) -> str:
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def _store_shares(
    node: SignerNode,
    database: NodeDatabase,
    index: int,
    real: SyntheticVault,
    copies: Sequence[SyntheticVault],
) -> None:
    """Write one holder's share, anchor, certificate and policy statement of each copy to `database`."""
    key, node_id, now = node.data_key, node.identity.node_id, node.store.now()
    [original] = node.store.shares.active(real.manifest.vault_id)
    pairs = node.signing.pairwise_setup.open(original)
    encoded_pairs = pairs.encode() if pairs else b""
    shares, anchors = ShareStore(database), AnchorStore(database)
    has_statements = bool(database.rows("SELECT 1 FROM schema_steps WHERE since = '0.3.0'"))
    for copy in copies:
        certificate, anchor, group_id = copy.certificate, copy.anchor, copy.manifest.group_id
        record = original.for_ceremony(
            certificate.statement.context, anchor.vault_id, group_id, original.state
        )
        sealed = key.seal(share_associated_data(record, node_id), copy.shares[index].encode())
        shares.add(replace(record, sealed=sealed, certificate=certificate.encode()))
        if pairs:
            relabelled = encoded_pairs.replace(real.certificate.hash(), certificate.hash(), 1)
            shares.add_pending_pairs(record.session_id, b"")
            sealed = key.seal(share_associated_data(record, node_id, "pairs"), relabelled)
            shares.finish_pairs(record.session_id, sealed)
        anchors.pin(anchor, checked_how="synthetic", pinned_by="", pinned_at=now, data_key=key)
        anchors.store_certificate(certificate, anchor.vault_id, group_id, key)
        if has_statements:
            groups = (KnownGroup(group_id, record.epoch, certificate.hash(), retired=False),)
            governance = anchor.policy_hash, group_id, anchor.main_since
            statement = SignedPolicyStatement(
                anchor.vault_id, node_id, *governance, groups, open_ceremony=False
            )
            PolicyStatuses(database).save(PolicyStatus(statement.signed_by(node.identity.sign), ()))

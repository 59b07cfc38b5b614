"""Everything that the node does only for a vault whose first key is unproved (R40)."""

from collections.abc import Collection, Iterable, Sequence

from mpc.certificate import Certificate
from signers.checks.decision_facts import record_erased_group
from signers.checks.governance.acceptances import has_approved, raise_unless_waived
from signers.checks.holders.roster import TrustedPeers
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.unproved import former_main_group
from signers.checks.unproved.governance_changes import (
    NOT_VOUCHED,
    UNCONFIRMED,
    VaultChanges,
    apply_change,
    replaces_main,
)
from signers.checks.unproved.switch import SwitchChecks
from signers.checks.unproved.vouching import Vouching, retire_replaced
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of
from signers.store.tables.requests import REFUSED
from wire.history.entry import CompletedRequest
from wire.intents.intent import ERASE, Intent, RetiredSets
from wire.trust_anchor import TrustAnchor


class UnprovedPast:
    """The rules for one such vault. Once it `has_switched`, identity keys no longer change anything."""

    def __init__(self, store: NodeStore, data_key: DataKey, vault_id: str, *, has_switched: bool) -> None:
        self._store, self._data_key, self._vault_id = store, data_key, vault_id
        self._has_switched = has_switched
        self.switch = SwitchChecks(store, data_key)

    @property
    def _anchor(self) -> TrustAnchor:
        return self._store.anchors.require(self._vault_id, self._data_key).anchor

    @property
    def _vouching(self) -> Vouching:
        return Vouching(self._store, self._data_key, self._anchor)

    # Governance

    def apply_changes(
        self, peers: TrustedPeers, verifier: CertificateVerifier, shown: Sequence[HistoryDocuments]
    ) -> None:
        if not self._has_switched:
            VaultChanges(self._store, peers, verifier, shown).apply(self._vault_id)

    def record_former_mains(self, changes: Iterable[Intent]) -> None:
        if not self._has_switched and (anchor := self._store.anchors.unauthenticated(self._vault_id)):
            former_main_group.record_from_history(self._store, anchor, changes)

    def was_kept_for_signing(
        self,
        peers: TrustedPeers,
        verifier: CertificateVerifier,
        shown: Sequence[HistoryDocuments],
        group_id: str,
    ) -> bool:
        changes = VaultChanges(self._store, peers, verifier, () if self._has_switched else shown)
        return former_main_group.was_kept_for_signing(self._store, self._anchor, group_id, changes)

    def list_shown_holders(self, chain: Sequence[Certificate]) -> Collection[str]:
        """Return the holders of the chain's last set, if that may be a live set which the node has missed."""
        if self._has_switched or not chain:
            return ()
        verifier = CertificateVerifier(self._store.anchors, self._data_key, self._anchor, chain)
        last = verifier.verify(chain[-1].hash(), "not_a_holder")
        return holders_of(last) if self._vouching.may_be_live(last) else ()

    # Share sets

    def file(self, certificate: Certificate, group_id: str) -> bool:
        return not self._has_switched and self._vouching.file(certificate, group_id)

    def distrust_earlier_claims(self, intent: Intent) -> None:
        """Before the first share, unfile the groups that were shown while the node knew no holders."""
        store, vault_id = self._store, self._vault_id
        if (
            intent.source
            and not intent.history
            and not any(x.certificate for x in store.shares.of_vault(vault_id))
        ):
            kept = ("", intent.source.group_id, intent.target.group_id, self._anchor.main_group_id)
            others = [key for key, group_id in store.anchors.certified_sets(vault_id) if group_id not in kept]
            store.anchors.unfile(others, vault_id, self._data_key)

    def apply_dealing(self, intent: Intent, certificate: Certificate) -> bool:
        """Record a certified request without share proofs, and return whether it may retire other groups."""
        self._store.history.mark_certified(intent.digest().hex(), certificate.encode())
        if not self._has_switched and replaces_main(intent, self._anchor):
            apply_change(self._store, self._data_key, intent)
        # A Recovery that comes too late to install its group must not retire another one.
        return not self._has_switched and self._anchor.main_group_id == intent.target.group_id

    def find_checked_intent(self, certificate: Certificate) -> Intent | None:
        """Return the intent of a set that was created without this node, if this node's own checks passed it.

        A refused request erases nothing here, because t holders of any group could have run it (R26).
        """
        context = certificate.statement.context
        request = self._store.requests.get(context.digest.hex())
        if self._has_switched or request is None or request.is_compacted or request.verdict == REFUSED:
            return None
        intent = Intent.parse(request.intent.encode())
        target = intent.target
        certified = (context.role, context.epoch, context.threshold, context.receivers, context.manifest_hash)
        named = (target.role, target.epoch, target.threshold, target.participants, target.manifest_hash)
        source = intent.source.certificate_hash if intent.source else b""
        if (certified, context.previous_certificate_hash, self._vault_id) != (named, source, intent.vault_id):
            return None
        if not has_approved(self._store, intent) and not self._vouching.is_vouched(
            certificate, target.group_id
        ):
            raise_unless_waived(self._store, intent, RefusalError(UNCONFIRMED, NOT_VOUCHED))
        return intent

    def learn(
        self,
        peers: TrustedPeers,
        verifier: CertificateVerifier,
        completed: CompletedRequest,
        documents: HistoryDocuments,
    ) -> None:
        """Learn from a downloaded request without share proofs, as far as current holders vouch for it."""
        store, data_key, vault_id = self._store, self._data_key, self._vault_id
        intent, certificate, group_id = completed.intent, completed.certificate, completed.manifest.group_id
        if intent.type == ERASE:
            record_erased_group(store, intent)
        if certificate is None or intent.source is None:
            return
        if any(retired.group_id != group_id for retired in intent.retires):
            self.apply_changes(peers, verifier, [documents])
            return
        verifier.verify(certificate.hash(), "bad_decree")
        if store.anchors.group_of(certificate.hash(), vault_id) != group_id and not self.file(
            certificate, group_id
        ):
            if self._has_switched:
                return
            raise_unless_waived(store, intent, RefusalError(UNCONFIRMED, NOT_VOUCHED))
        with store.database.transaction():
            store.anchors.trust(certificate, vault_id, data_key, group_id=group_id)
            store.history.save(documents, proved=True)
            if peers.own.node_id not in holders_of(certificate):
                earlier = RetiredSets(group_id, intent.target.epoch - 1, b"")
                erase_at = store.now() + completed.policy.erase_grace
                retire_replaced(store, data_key, vault_id, earlier, certificate, erase_at)

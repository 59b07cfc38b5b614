"""The download of the completed requests of a vault that the coordinator lists and this node lacks.

Every holder thereby has the vault's whole history, learns of each group while its dealers are still holders,
and erases a share that was retired while it slept (R28).
"""

from collections.abc import Sequence
from dataclasses import replace

from signers.checks.decision_facts import advise_acceptance, is_accepted
from signers.checks.history.proved_history import verify_for_vault
from signers.checks.share_sets import certificate_chain
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.unproved import vouching
from signers.coordinator.responses import HistoryDocuments
from signers.coordinator.transport import CoordinatorTransport
from signers.errors import RefusalError, refuse_on_error
from signers.store.tables.anchors import holders_of
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from wire.intents.intent import ERASE, Intent, RetiredSets
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS
from wire.trust_anchor import TrustAnchor

# Ceremonies wait meanwhile, so a long history is spread over several turns.
_CALLS_PER_TURN = 5


class HistorySync(NodePart):
    """The downloader of one unlocked node."""

    def __init__(self, node: NodeContext, attachment_fetcher: AttachmentFetcher) -> None:
        super().__init__(node)
        self._attachment_fetcher = attachment_fetcher
        # These are the digests that each vault's unfinished download has already asked for.
        self._asked: dict[str, set[str]] = {}
        self._last_logged: set[str] = set()

    def download(self, transport: CoordinatorTransport, vault_id: str, listed: Sequence[str]) -> bool:
        """Fetch, verify and store some of the `listed` requests, and return whether more are left.

        Raises TransportError.
        """
        asked = self._asked.pop(vault_id, set()) & set(listed)
        known = set(self._store.history.digests(vault_id)) if listed else set()
        missing = [digest for digest in dict.fromkeys(listed) if digest not in known and digest not in asked]
        for _ in range(_CALLS_PER_TURN):
            if not missing:
                return False
            wanted = missing[:MAX_HISTORIC_REQUESTS]
            fetched = [each for each in transport.fetch_entries(vault_id, wanted) if each.entry_id in wanted]
            asked |= {each.entry_id for each in fetched} or set(wanted)
            missing = [digest for digest in missing if digest not in asked]
            for documents in fetched:
                self._handle(vault_id, documents)
            self._attachment_fetcher.fetch_for_changes(transport, fetched)
        self._asked[vault_id] = asked
        return True

    def _handle(self, vault_id: str, documents: HistoryDocuments) -> None:
        try:
            with refuse_on_error():
                intent = Intent.parse(documents.intent.encode())
                anchor = self._checks.load_anchor(intent) if intent.vault_id == vault_id else None
                if anchor is not None and intent.history is not None:
                    self._checks.history.add(anchor, [documents])
                elif anchor is not None:
                    self._learn_unproved(anchor, documents)
        except RefusalError as refusal:
            if documents.digest not in self._last_logged and len(self._last_logged) < 1000:
                self._last_logged.add(documents.digest)
                self._store.log(refusal.code, f"past request {documents.digest}: {refusal.message}")

    def _learn_unproved(self, anchor: TrustAnchor, documents: HistoryDocuments) -> None:
        """Learn from a request that has no share proofs, as far as current holders vouch for it (R40)."""
        chain, documents = (*documents.named, documents.certificate), replace(documents, named=())
        store, completed = self._store, verify_for_vault(documents, anchor)
        intent, certificate, group_id = completed.intent, completed.certificate, completed.manifest.group_id
        if intent.type == ERASE:
            vouching.record_erased_group(store, intent)
            return
        if certificate is None or intent.source is None:
            return
        if any(retired.group_id != group_id for retired in intent.retires):
            self._checks.update_history(anchor, chain, [documents])
            return
        offered = certificate_chain.parse_certificates(chain)
        CertificateVerifier(store.anchors, self._data_key, anchor, offered).verify(
            certificate.hash(), "bad_decree"
        )
        state = self._checks.history.compute(anchor)
        with store.database.transaction():
            # With this chain, a set that the switch names may turn out to be the successor of the node's own.
            if state and intent.target.epoch in (each.epoch for each in state.sides[0].chain[0].link.sets):
                self._checks.history.enforce(anchor)
            if is_accepted(store, intent) and not store.history.status(anchor.vault_id):
                store.anchors.trust(certificate, anchor.vault_id, self._data_key, group_id=group_id)
            elif not vouching.Vouching(store, self._data_key, anchor).file(certificate, group_id):
                if store.history.status(anchor.vault_id):
                    return
                message = (
                    f"this node cannot confirm that holders of the key created the shares of group {group_id}"
                )
                raise RefusalError("unconfirmed_set", f"{message}. {advise_acceptance(intent)}")
            store.history.save(documents, proved=True)
            if self._identity.node_id not in holders_of(certificate):
                erase_at = store.now() + completed.policy.erase_grace
                earlier = RetiredSets(group_id, intent.target.epoch - 1, b"")
                vouching.retire_replaced(
                    store, self._data_key, anchor.vault_id, earlier, certificate, erase_at
                )

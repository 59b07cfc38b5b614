"""The exchange of policy statements with the coordinator (`wire/policy/policy_statement.py`).

The node sends its statement for a vault whenever that changes, and when the coordinator announces an update.
The response has the governance changes that the node lacks, the vault's signing groups, and the statements of
the other nodes. The node verifies all of it.
"""

import logging
import time
from collections.abc import Iterable
from contextlib import suppress
from itertools import islice

from signers.checks.governance import policy_enforcement
from signers.checks.governance.policy_enforcement import KnownSet
from signers.checks.history.proved_history import MISSING_ENTRIES
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.coordinator.responses import ShownGroup
from signers.coordinator.transport import CoordinatorTransport
from signers.errors import NodeError, RefusalError, refuse_on_error, sanitize
from signers.store.engine.database import LockTakenOver
from signers.store.tables.anchors import holders_of
from signers.store.tables.group_ids import check_group_vault
from signers.store.tables.policy_status import PolicyStatus
from signers.store.tables.sessions import SessionRecord
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.history.history_sync import HistorySync
from signers.workflow.shares.group_erasure import EraseHandler
from signers.workflow.shares.share_lifecycle import ShareLifecycle
from signers.workflow.shares.successor_statements import SuccessorStatements
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from wire.holders.manifest import Manifest
from wire.policy.policy_statement import KnownGroup, SignedPolicyStatement
from wire.trust_anchor import TrustAnchor

log = logging.getLogger("quorate.node")

# A failure here must not slow down the rest of the node.
_PAUSE_S = 60.0
# Ceremonies wait meanwhile, so a node with many vaults spreads them over several turns.
_VAULTS_PER_TURN = 4


class PolicySync(NodePart):
    """The queue of vaults whose policy statement one unlocked node has to exchange."""

    def __init__(
        self,
        node: NodeContext,
        lifecycle: ShareLifecycle,
        erase_handler: EraseHandler,
        attachment_fetcher: AttachmentFetcher,
    ) -> None:
        super().__init__(node)
        self._lifecycle = lifecycle
        self._history_sync = HistorySync(node, attachment_fetcher)
        self._successors = SuccessorStatements(node)
        self._erase_handler = erase_handler
        self._attachment_fetcher = attachment_fetcher
        self._due: dict[str, None] = {}
        # These due vaults have news, which must not wait for the end of a download.
        self._announced: set[str] = set()
        # This is the page of each vault's list of past requests to ask for next. The newest page is 0.
        self._pages: dict[str, int] = {}
        # These vaults' last statement reports an open ceremony, which may end without a new certificate.
        self._unsettled: set[str] = set()
        # This caches the parsed sets by certificate hash, because a vault that is refreshed daily has
        # thousands.
        self._sets: dict[bytes, KnownSet | None] = {}
        # This has the digest and the vault id of each request that waits for the download of entries.
        self.waiting: set[tuple[str, str]] = set()
        self._started = False
        self._paused_until = 0.0

    @property
    def has_more(self) -> bool:
        """Return whether another turn should follow at once."""
        return bool(self._due or self._store.anchors.changed) and time.monotonic() >= self._paused_until

    def exchange(self, transport: CoordinatorTransport, announced: Iterable[str]) -> bool:
        """Exchange the statements that are due, and return whether a governance change was applied.

        `announced` holds the ids of the vaults for which the coordinator has announced an update.
        """
        self._queue_due_vaults(announced)
        applied = False
        for vault_id in list(islice(self._due, _VAULTS_PER_TURN)):
            if time.monotonic() < self._paused_until:
                break
            del self._due[vault_id]
            try:
                with refuse_on_error():
                    applied = self._exchange(transport, vault_id) or applied
            except LockTakenOver:
                raise
            except NodeError as error:
                # The vault goes to the end of the queue, so that it cannot block the others.
                self._due[vault_id], self._paused_until = None, time.monotonic() + _PAUSE_S
                detail = sanitize(error.message, 500)
                log.warning(
                    "event=policy_sync_failed vault=%s code=%s detail=%s", vault_id, error.code, detail
                )
        return applied

    def _queue_due_vaults(self, announced: Iterable[str]) -> None:
        """Queue the vaults in which this node has held a share, if they were announced or their statement
        changed.
        """
        store, announced = self._store, set(announced)
        candidates, store.anchors.changed = store.anchors.changed | announced | self._unsettled, set()
        if not self._started:
            candidates |= set(store.anchors.vault_ids())
            # The announcement of a statement that an erasure needs may have been lost with the last process.
            announced |= {each.vault_id for each in store.shares.retired()}
        for vault_id in sorted(each for each in candidates if each not in self._due):
            has_held_share = any(share.certificate for share in store.shares.of_vault(vault_id))
            if has_held_share and (vault_id in announced or self._is_outdated(vault_id)):
                self._due[vault_id] = None
        # A node that joins a group needs the group's entries before it has a share (R38).
        asked, self.waiting = self.waiting, set(store.requests.refused_as(MISSING_ENTRIES))
        self._due |= {
            each[1]: None for each in sorted(self.waiting) if each not in asked or each[1] in announced
        }
        restored = announced and announced & {
            each.vault_id for each in store.shares.restored_undecided() if each.base
        }
        news = self._successors.list_vaults_with_news()
        self._due |= dict.fromkeys(sorted(self._lifecycle.awaiting_entry | restored | news))
        self._announced |= (announced | self._lifecycle.awaiting_entry) & self._due.keys()
        self._lifecycle.awaiting_entry, self._started = set(), True

    def _is_outdated(self, vault_id: str) -> bool:
        """Return whether the vault's last delivered statement is missing or no longer describes this node."""
        status = self._store.policy_status.get(vault_id)
        # An announcement may have been lost with the previous process.
        if status is None or (status.gaps and not self._started):
            return True
        with suppress(RefusalError):
            return status.statement != self._sign_statement(self._anchor(vault_id))
        return True

    def _exchange(self, transport: CoordinatorTransport, vault_id: str) -> bool:
        """Send one vault's statement, and verify and apply the response. Return whether the governance
        changed.
        """
        # An exchange lists the whole history, so the turns of a download go without it.
        if vault_id not in self._announced and self._history_sync.resume(transport, vault_id):
            self._due[vault_id] = None
            return False
        anchor, page = self._anchor(vault_id), self._pages.pop(vault_id, 0)
        page = 0 if vault_id in self._announced else page
        self._announced.discard(vault_id)
        sent, saved = self._sign_statement(anchor), self._successors.sign(vault_id)
        response = transport.policies(sent, *saved, history_page=page)
        # An Erase is verified against the policy of its time.
        self._erase_handler.handle(response.erasures)
        self._lifecycle.adopt_known(response.certificates)
        # The download comes last, because an older change is easier to verify before newer sets are known. It
        # also runs after a refused change, which a downloaded entry may confirm.
        try:
            verifier = self._checks.update_history(anchor, response.certificates, response.decrees)
        finally:
            has_more = self._history_sync.download(transport, vault_id, response.history)
            self._lifecycle.adopt_known()
        if has_more or response.next_history_page:
            self._pages[vault_id] = page if has_more else response.next_history_page
        self._attachment_fetcher.fetch_for_changes(transport, response.decrees)
        rosters = [self._verify_roster(self._anchor(vault_id), verifier, group) for group in response.groups]
        self._successors.record(vault_id, (*saved, *response.saved), response.statements)
        current = self._sign_statement(self._anchor(vault_id))
        # `current` covers this exchange's own writes, which must not cause another turn at once.
        self._store.anchors.changed.discard(vault_id)
        self._unsettled = self._unsettled - {vault_id} | ({vault_id} if current.open_ceremony else set())
        if current == sent and vault_id not in self._pages:
            gaps = policy_enforcement.find_enforcement_gaps(
                current, self._known_sets(vault_id), rosters, response.statements
            )
            self._store.policy_status.save(PolicyStatus(current, tuple(gaps)))
        else:
            self._due[vault_id] = None
        return current.governance != sent.governance

    def _known_sets(self, vault_id: str) -> list[KnownSet]:
        """Return every certified set of the vault that can sign."""
        sets = []
        for certificate_hash, group_id in self._store.anchors.certified_sets(vault_id):
            if certificate_hash not in self._sets:
                self._sets[certificate_hash] = self._read_set(certificate_hash)
            if known := self._sets[certificate_hash]:
                sets.append(known._replace(group_id=group_id))
        return sets

    def _read_set(self, certificate_hash: bytes) -> KnownSet | None:
        """Load a trusted certificate as a `KnownSet`. Return None for a Recovery group, which cannot sign."""
        certificate = self._store.anchors.certificate(certificate_hash, self._data_key)
        if certificate is None or (context := certificate.statement.context).role == "recovery":
            return None
        return KnownSet("", context.epoch, context.threshold, frozenset(holders_of(certificate)))

    def _verify_roster(
        self, anchor: TrustAnchor, verifier: CertificateVerifier, shown: ShownGroup
    ) -> Manifest:
        """Parse a roster, and verify it against its certificate."""
        manifest = Manifest.parse(shown.manifest.encode())
        certificate = verifier.verify(shown.certificate_hash, "source_not_certified")
        if (certificate.statement.context.manifest_hash, anchor.vault_id) != (
            manifest.hash(),
            manifest.vault_id,
        ):
            raise RefusalError(
                "source_mismatch", "a roster from the coordinator does not match its certificate"
            )
        check_group_vault(self._store.database, anchor.vault_id, manifest.group_id)
        return manifest

    def _anchor(self, vault_id: str) -> TrustAnchor:
        return self._store.anchors.require(vault_id, self._data_key).anchor

    def _sign_statement(self, anchor: TrustAnchor) -> SignedPolicyStatement:
        """Return this node's signed statement of the policy, Main group and share sets that it enforces."""
        anchors, vault_id = self._store.anchors, anchor.vault_id
        groups = []
        for group_id in anchors.groups(vault_id):
            certificate = anchors.newest_certificate(group_id)
            if certificate is not None and (context := certificate.statement.context).role != "recovery":
                retired = anchors.is_retired(vault_id, group_id, context.epoch)
                groups.append(KnownGroup(group_id, context.epoch, certificate.hash(), retired))
        return SignedPolicyStatement(
            vault_id=vault_id,
            node_id=self._identity.node_id,
            policy_hash=anchor.policy_hash,
            main_group_id=anchor.main_group_id,
            main_since=anchor.main_since,
            groups=tuple(groups),
            open_ceremony=any(
                session.vault_id == vault_id and not self._is_abandoned(session)
                for session in self._store.sessions.active()
            ),
        ).signed_by(self._identity.sign)

    def _is_abandoned(self, session: SessionRecord) -> bool:
        """Return whether a holder has signed that the session's share set can never become final.

        The statement of a service signer proves nothing, because the coordinator controls it (R1).
        """
        abandoned_by = self._store.statements.abandoned_by(session.session_id)
        record = self._store.requests.get(session.digest) if abandoned_by else None
        if record is None:
            return False
        rosters = (
            Manifest.parse(text.encode()) for text in (record.manifest, record.source_manifest) if text
        )
        services = {card.node_id for roster in rosters for card in roster.holders if card.kind == "service"}
        return bool(abandoned_by - services)

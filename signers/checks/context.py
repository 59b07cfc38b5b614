"""What this node's store adds to the description of a request (wire.summaries.documents.Context)."""

from signers.coordinator.answers import Documents
from signers.store.store import Store
from wire.intent import POLICY_CHANGE, RECOVERY, ROLE_CHANGE, Intent
from wire.manifest import Manifest
from wire.policy import VaultPolicy
from wire.summaries.changes import changes
from wire.summaries.documents import Context, ParsedDocuments, Quorum


def weakens_protection(store: Store, intent: Intent, documents: Documents) -> bool:
    """Return whether the description of a request with valid documents has an alarm."""
    # A Sign changes nothing, and is frequent.
    if intent.sign is not None:
        return False
    return any(each.alarm for each in changes(parsed(documents, context_of(store, intent))))


def parsed(documents: Documents, context: Context) -> ParsedDocuments:
    """Parse the texts of a request. Raises CanonicalError, and WireError also if the intent names others."""
    source, new_policy = documents.source_manifest, documents.new_policy
    found = ParsedDocuments(
        Intent.parse(documents.intent.encode()),
        Manifest.parse(documents.manifest.encode()),
        Manifest.parse(source.encode()) if source else None,
        VaultPolicy.parse(documents.policy.encode()),
        VaultPolicy.parse(new_policy.encode()) if new_policy else None,
        context,
    )
    found.check_hashes()
    return found


def context_of(store: Store, intent: Intent) -> Context:
    if intent.type == POLICY_CHANGE:
        freezes = store.freezes.standing(intent.vault_id)
        return Context(lifts_freeze=any(each.time < intent.not_before for each in freezes))
    if intent.type == RECOVERY and intent.retires:
        return Context(old_main=_quorum(store, intent.retires[0].group_id))
    if intent.type == ROLE_CHANGE:
        anchor = store.anchors.unauthenticated(intent.vault_id)
        return Context(old_main=_quorum(store, anchor.main_group_id) if anchor else None)
    return Context()


def _quorum(store: Store, group_id: str) -> Quorum | None:
    certificate = store.anchors.newest_certificate(group_id)
    if certificate is None:
        return None
    return Quorum(certificate.statement.context.threshold, certificate.statement.context.receivers)

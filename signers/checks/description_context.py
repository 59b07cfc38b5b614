"""The facts from this node's store that the description of a request needs (`wire/summaries/`)."""

from signers.coordinator.responses import Documents
from signers.store.store import Store
from wire.intent import POLICY_CHANGE, RECOVERY, ROLE_CHANGE, Intent
from wire.manifest import Manifest
from wire.summaries.changes import changes
from wire.summaries.documents import Context, ParsedDocuments, Quorum
from wire.vault_policy import VaultPolicy


def weakens_protection(store: Store, intent: Intent, documents: Documents) -> bool:
    """Return whether a request weakens the vault's protection, that is, whether its description has an alarm.

    The documents must already have been validated.
    """
    # A Sign changes no protection. It is also the most frequent request, so it is not parsed again.
    if intent.sign is not None:
        return False
    return any(change.alarm for change in changes(parsed(documents, context_of(store, intent))))


def parsed(documents: Documents, context: Context) -> ParsedDocuments:
    """Parse the JSON texts of a request, and check them against the hashes in the intent.

    Raises CanonicalError or WireError.
    """
    source, new_policy = documents.source_manifest, documents.new_policy
    parsed_documents = ParsedDocuments(
        Intent.parse(documents.intent.encode()),
        Manifest.parse(documents.manifest.encode()),
        Manifest.parse(source.encode()) if source else None,
        VaultPolicy.parse(documents.policy.encode()),
        VaultPolicy.parse(new_policy.encode()) if new_policy else None,
        context,
    )
    parsed_documents.check_hashes()
    return parsed_documents


def context_of(store: Store, intent: Intent) -> Context:
    """Return what only the store can tell about a request: a freeze that it lifts, or the old Main quorum."""
    if intent.type == POLICY_CHANGE:
        freezes = store.freezes.standing(intent.vault_id)
        return Context(lifts_freeze=any(freeze.time < intent.not_before for freeze in freezes))
    if intent.type == RECOVERY and intent.retires:
        return Context(old_main=_quorum(store, intent.retires[0].group_id))
    if intent.type == ROLE_CHANGE:
        anchor = store.anchors.unauthenticated(intent.vault_id)
        return Context(old_main=_quorum(store, anchor.main_group_id) if anchor else None)
    return Context()


def _quorum(store: Store, group_id: str) -> Quorum | None:
    """Return the threshold and size of a group's newest known share set, or None if no set is known."""
    certificate = store.anchors.newest_certificate(group_id)
    if certificate is None:
        return None
    return Quorum(certificate.statement.context.threshold, certificate.statement.context.receivers)

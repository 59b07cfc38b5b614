"""The restore of one verified past request, in a transaction that locks its vault.

A request that is already stored is skipped, so several nodes may upload the same request, and the next upload
continues after a crash.
"""

from collections.abc import Collection

from django.db import IntegrityError, transaction

from tss.errors import ItemRefused, StaleRowError
from tss.models import HistoryEntry, RequestType, ShareSet, State, TssRequest, UnconfirmedUpload
from tss.requests import expiry
from tss.requests.writes import batched_request_writes
from tss.restore import attachments, confirmations, proved, records, revocations, unproved, verification
from tss.sync import policy_updates
from tss.upload import Upload
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.intents.intent import KEY_CREATION_TYPES, SHARING_TYPES


def find_lacking(digests: Collection[str]) -> set[str]:
    """Return those of the digests and entry ids whose requests the nodes should upload."""
    lacking = set(digests) - _find_stored(digests)
    # A request that introduced a policy is also the way in which nodes supply that policy's attachments.
    types = (*KEY_CREATION_TYPES, RequestType.POLICY_CHANGE)
    requests = TssRequest.objects.filter(digest__in=digests, type__in=types, state=State.SUCCEEDED)
    return lacking | {
        each.digest
        for each in requests.select_related("vault")
        if attachments.lacks_attachments(each.vault, each.new_policy or each.policy)
    }


def rank_upload(upload: Upload) -> tuple[bool, int]:
    """Return the key by which to sort the uploads of one call. Any order leads to the same proved state."""
    intent = upload.completed.intent
    return (True, 0) if intent.history else (False, intent.not_before)


def restore_request(upload: Upload) -> None:
    """Store a verified past request, and apply its effects. Raises ItemRefused or WireError."""
    digest = upload.completed.entry_id
    if not upload.attachments and not find_lacking([digest]):
        return
    vault = verification.require_vault(upload)
    try:
        with transaction.atomic(), batched_request_writes():
            vaults.lock_vault(vault)
            vault.refresh_from_db()
            _restore_locked(vault, upload)
    except confirmations.Unconfirmed as refusal:
        confirmations.record_unconfirmed(vault, upload, refusal)
        raise
    except (StaleRowError, ServiceError, IntegrityError) as error:
        raise ItemRefused(
            "not_yet", f"the request cannot be applied to the current state of the database: {error}"
        ) from None
    if find_lacking([digest]):
        raise ItemRefused("not_yet", "no node has uploaded all attachments of the new vault policy")


def _restore_locked(vault: Vault, upload: Upload) -> None:
    completed = upload.completed
    verification.check_key(vault, completed)
    attachments.restore_attachments(vault, upload)
    if _find_stored([completed.entry_id]):
        return
    if records.is_about_to_publish(completed):
        raise ItemRefused(
            "not_yet", "the coordinator has all messages of the ceremony and will publish the result shortly"
        )
    if completed.intent.history is not None:
        proved.restore_entry(vault, upload)
    else:
        unproved.restore_unproved(vault, upload)
    revocations.apply_to_uploaded(vault)
    UnconfirmedUpload.objects.filter(digest=completed.digest).delete()
    policy_updates.announce_governance_change(vault.pk)
    expiry.recheck_requests(vault)


def _find_stored(digests: Collection[str]) -> set[str]:
    """Return those of the digests whose entry or successful result the database has."""
    sets = ShareSet.objects.filter(ceremony__request__digest__in=digests)
    # A dealing whose share set was dropped can be restored again.
    done = TssRequest.objects.filter(digest__in=digests, state=State.SUCCEEDED).exclude(
        type__in=SHARING_TYPES
    )
    return {
        *HistoryEntry.objects.filter(entry_id__in=digests).values_list("entry_id", flat=True),
        *done.values_list("digest", flat=True),
        *sets.values_list("ceremony__request__digest", flat=True),
    }

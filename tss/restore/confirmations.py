"""The confirmation of an uploaded request that nodes would accept only from their own knowledge or holder.

An honest node uploads only what it has accepted. So such a request counts once t holders of a share set have
uploaded it, because one of them is honest, or once the operator has accepted it.
"""

from django.db import transaction

from tss.errors import ItemRefused
from tss.models import OPEN_STATES, Decision, RequestEvent, State, TssRequest, UnconfirmedUpload
from tss.requests.lifecycle import record_event
from tss.upload import Upload
from tss.vote_tally import get_holder_decisions, tally_votes
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.holders.manifest import Manifest
from wire.intents.intent import GOVERNANCE_TYPES

# Former holders can invent any number of requests.
MAX_UNCONFIRMED_PER_NODE = 100
# This timeline event records a holder's claim that a request succeeded although the database says otherwise.
_UPLOADED_EVENT = "shown_as_past"


class Unconfirmed(ItemRefused):
    """A refusal that further uploads or the operator can lift. Pass it to `record_unconfirmed`."""


def is_accepted(upload: Upload) -> bool:
    """Return whether the operator has accepted the request."""
    return UnconfirmedUpload.objects.filter(digest=upload.completed.digest, accepted=True).exists()


def require_confirmation(upload: Upload, holders: Manifest | None, doubt: str, code: str = "not_yet") -> None:
    """Raise Unconfirmed unless t of the `holders` have uploaded the request, or the operator accepts it."""
    earlier = UnconfirmedUpload.objects.filter(digest=upload.completed.digest).values_list("node", flat=True)
    if holders is not None and len({upload.node.pk, *earlier} & set(holders.node_ids)) >= holders.threshold:
        return
    if not is_accepted(upload):
        raise Unconfirmed(code, doubt)


def check_not_ended_otherwise(upload: Upload) -> None:
    """Require a confirmation of a policy change or role change whose row contradicts its success (R13).

    Such a request has no certificate, so one holder could complete it with a late or withdrawn approval.
    """
    completed = upload.completed
    request = TssRequest.objects.filter(digest=completed.digest, type__in=GOVERNANCE_TYPES).first()
    if request is None or request.state == State.SUCCEEDED:
        return
    decisions = dict.fromkeys(completed.approvers, str(Decision.APPROVE)) | get_holder_decisions(request)
    if request.state not in OPEN_STATES or not all(tally.won for tally in tally_votes(request, decisions)):
        doubt = (
            "the coordinator's database records that the request did not succeed, and too few holders have "
            "reported that it did"
        )
        require_confirmation(upload, completed.source_manifest, doubt, "refused_here")


def record_unconfirmed(vault: Vault, upload: Upload, refusal: Unconfirmed) -> None:
    """Record that the node has uploaded the request, after the transaction that refused it."""
    completed, actor = upload.completed, upload.actor
    with transaction.atomic():
        vaults.lock_vault(vault)
        own = UnconfirmedUpload.objects.filter(vault=vault, node=upload.node)
        if own.filter(digest=completed.digest).update(reason=refusal.message):
            return
        if own.count() >= MAX_UNCONFIRMED_PER_NODE:
            return
        UnconfirmedUpload.objects.create(
            vault=vault,
            node=upload.node,
            digest=completed.digest,
            intent=completed.texts["intent"],
            reason=refusal.message,
        )
        request = TssRequest.objects.select_related("target_group").filter(digest=completed.digest).first()
        events = RequestEvent.objects.filter(request=request, kind=_UPLOADED_EVENT, actor=actor.label)
        if request is not None and not events.exists():
            record_event(request=request, kind=_UPLOADED_EVENT, actor=actor, detail={})


def accept_upload(*, actor: Actor, vault: Vault, digest: str) -> None:
    """Accept an unconfirmed request, so that its next upload restores it. Raises ServiceError 2029."""
    with transaction.atomic():
        vaults.lock_vault(vault)
        if not UnconfirmedUpload.objects.filter(vault=vault, digest=digest).update(accepted=True):
            raise wrong_state(f"No upload with the digest {digest} is waiting for a confirmation.")
        detail = {"digest": digest}
        actor.record_change("vault.upload_accepted", vault, detail)

"""The effects of a successful Erase on the coordinator's database (R16)."""

from datetime import UTC, datetime

from django.utils import timezone

from tss import webhook_events
from tss.documents import parse_intent
from tss.models import Ceremony, CeremonyState, Erasure, ShareSet, TssRequest
from tss.requests import expiry
from tss.sync import epoch_copies, notify_nodes, policy_updates
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Group
from wire.intents.erase_proof import valid_until


def apply_erase(request: TssRequest, proof: bytes, actor: Actor) -> None:
    """Store the proof and delete the group, in the transaction of the success, which locks the vault."""
    group = Group.objects.select_related("vault").get(pk=request.target_group_id)
    until = datetime.fromtimestamp(valid_until(parse_intent(request.intent)) / 1000, UTC)
    Erasure.objects.create(request=request, group=group, proof=proof, valid_until=until)
    members = ShareSet.objects.filter(group=group).values_list("ceremony__members__node", flat=True)
    epoch_copies.check_group(group.pk, set(members.distinct()) - {None})
    for share_set in ShareSet.objects.filter(group=group, active=True).select_related("group__vault"):
        ShareSet.objects.filter(pk=share_set.pk).update(active=False, superseded_at=timezone.now())
        webhook_events.emit_share_set(share_set, "superseded")
    stalled = Ceremony.objects.filter(request__target_group=group, state=CeremonyState.STALLED)
    stalled.update(state=CeremonyState.FAILED)
    if group.retired_at is None:
        vaults.retire_group(actor=actor, group=group)
    policy_updates.mark_policy_update(group.vault_id)
    expiry.recheck_requests(group.vault)
    notify_nodes.wake_holders(request)

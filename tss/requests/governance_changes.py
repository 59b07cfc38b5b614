"""The effects of an approved PolicyChange or RoleChange on the coordinator's database (R12, R16).

These requests run no ceremony. Nodes learn of them from later documents and verify them independently.
"""

from django.utils import timezone

from tss import freezes, webhook_events
from tss.documents import parse_intent
from tss.errors import StaleRowError
from tss.models import RequestType, ShareSet, TssRequest
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.models import Group, GroupStatus, GroupType, Vault
from wire.intents.intent import CONVERTED


def apply_governance_change(request: TssRequest) -> None:
    """Apply an approved governance change, in the transaction that locks the vault and marks it Succeeded.

    Raises `StaleRowError` if the policy or the Main group was changed concurrently.
    """
    if request.type == RequestType.POLICY_CHANGE:
        _change_policy(request)
    else:
        _change_roles(request)
    policy_updates.announce_governance_change(request.vault_id)


def _change_policy(request: TssRequest) -> None:
    governed = Vault.objects.filter(pk=request.vault_id, policy=request.policy)
    if governed.update(policy=request.new_policy) != 1:
        raise StaleRowError
    vault = Vault.objects.get(pk=request.vault_id)
    vaults.announce_policy(vault)
    freezes.lift_freezes(vault, parse_intent(request.intent))


def _change_roles(request: TssRequest) -> None:
    main = Group.objects.filter(
        vault=request.vault_id, type=GroupType.MAIN, status=GroupStatus.VALID, retired_at__isnull=True
    ).first()
    if main is None:
        raise StaleRowError
    keep = parse_intent(request.intent).original_main == CONVERTED
    vaults.promote_group(group=request.target_group, main=main, keep_main=keep)
    if not keep:
        for share_set in ShareSet.objects.filter(group=main, active=True).select_related("group__vault"):
            ShareSet.objects.filter(pk=share_set.pk).update(active=False, superseded_at=timezone.now())
            webhook_events.emit_share_set(share_set, "superseded")
    webhook_events.emit_group_updated(main)
    webhook_events.emit_group_updated(request.target_group)

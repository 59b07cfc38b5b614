"""The page of one group: its holders, and how many of them have erased their shares (R16, R28)."""

from dataclasses import dataclass
from typing import Any

from django.db.models import F

from quorate.console.vaults.loss_tolerance import RemainingGroup
from quorate.dashboard.models import KeyPlan
from tss.documents import parse_policy
from tss.models import OPEN_STATES, RequestType, ShareSet, State, TssRequest
from tss.reports.erasure_progress import SAVE_OTHER_SHARES, get_erasure_progress
from tss.reports.labels import group_name
from tss.responses import ErasureProgress
from tss.selectors import find_last_request
from tss.services.resubmit import has_ended_without_effect
from vaults.models import Group, GroupStatus, GroupType, Vault
from vaults.selectors import deleted_groups, groups_in_use
from wire.intents.intent import ERASE


def former_groups(vault: Vault) -> list[tuple[Group, str, ErasureProgress]]:
    """Return the deleted and retired groups that had shares, with name and erasure, the latest first."""
    sets = ShareSet.objects.filter(group__vault=vault, group__retired_at__isnull=False)
    rows = sets.filter(epoch=F("group__epoch")).select_related("group").order_by("-group__retired_at")
    return [(each.group, group_name(each.group), get_erasure_progress(each)) for each in rows]


def last_recovery_warning(group: Group) -> str:
    """Return a warning if the vault would have no Recovery group without this group, or else ""."""
    others = groups_in_use().filter(vault=group.vault_id, type=GroupType.RECOVERY).exclude(pk=group.pk)
    if group.type != GroupType.RECOVERY or others.exists():
        return ""
    return (
        "This is the last Recovery group. Without it, the Main group cannot be recovered if it loses too "
        "many holders. Create another Recovery group first."
    )


def approvals_needed(group: Group) -> int:
    """Return the approvals that the policy requires of a group in use, or else the group's threshold."""
    is_in_use = group.status == GroupStatus.VALID and group.retired_at is None
    return RemainingGroup(group, ()).needed if is_in_use else group.threshold


@dataclass(frozen=True)
class GroupOrigin:
    """The request or the set-up from which a group without shares expects them, if it has either."""

    request: TssRequest | None
    is_planned: bool

    @property
    def is_unused(self) -> bool:
        return not self.is_planned and (self.request is None or has_ended_without_effect(self.request))


def find_origin(group: Group) -> GroupOrigin | None:
    """Return the origin of a group that waits for its first shares, and None for any other group."""
    if group.status != GroupStatus.NEW or group.retired_at:
        return None
    return GroupOrigin(find_last_request(group), KeyPlan.objects.filter(group=group).exists())


def context(vault: Vault, group: Group) -> dict[str, Any]:
    """Return the template context of the group's page."""
    last_set = group.share_sets.order_by("-epoch").first()
    erases = TssRequest.objects.filter(organisation=vault.organisation_id, type=RequestType.ERASE)
    erases = erases.filter(target_group=group).order_by("-created_at")
    is_main = group.type == GroupType.MAIN and group.status == GroupStatus.VALID
    shares = get_erasure_progress(last_set) if last_set else None
    name = group_name(group)
    return {
        "title": f"{name[0].upper()}{name[1:]} of {vault.name}",
        "group_name": name,
        "group": group,
        "origin": find_origin(group),
        "holders": group.holders.order_by("index"),
        "shares": shares,
        "can_be_put_back": deleted_groups().contains(group),
        "needed": approvals_needed(group),
        "save_other_shares": SAVE_OTHER_SHARES,
        "erase": erases.filter(state=State.SUCCEEDED).first(),
        "pending": erases.filter(state__in=OPEN_STATES).first(),
        "erasable": shares is not None and bool(shares["not_erased"]) and not is_main,
        "erase_allowed": ERASE in parse_policy(vault.policy).creators,
        "warning": last_recovery_warning(group),
    }

"""Whether vaults could sign a payment now, by the rules with which a Sign request is created and started."""

import uuid
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from django.db.models import (
    Case,
    Exists,
    F,
    Func,
    IntegerField,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    TextField,
    Value,
    When,
)
from django.utils import timezone

from tss.ceremonies.presence import online_window
from tss.documents import parse_policy
from tss.models import Ban, ReportedSet
from tss.vault_snapshot import select_active_freezes, select_epochs_ahead
from vaults.models import GroupType, Holder
from vaults.selectors import groups_in_use
from wire.intents.intent import SIGN
from wire.policy.required_approvals import source_approvals_needed
from wire.policy.vault_policy import VaultPolicy


@dataclass(frozen=True)
class GroupReadiness:
    """A group that signs, and the approvals that it needs for a payment below all spending tiers.

    `voters` counts the holders whose approvals count, `able` those of them whose nodes can sign, and `online`
    those of these that are online. `is_behind` is true if a holder has newer shares than the database.
    `needed_at_most` is the number for the highest spending tier. `has_ban` is true if one of the `able`
    holders has banned another (R31), and `has_online_ban` if both are online.
    """

    type: str
    threshold: int
    needed: int
    needed_at_most: int
    voters: int
    able: int
    online: int
    is_frozen: bool
    is_behind: bool
    has_ban: bool
    has_online_ban: bool

    @property
    def can_sign(self) -> bool:
        return self.online >= self.needed and not (self.is_frozen or self.is_behind or self.is_stopped_by_ban)

    @property
    def is_stopped_by_ban(self) -> bool:
        """Return whether no other holder could sign in the place of the banned one."""
        return self.has_ban and (self.online if self.has_online_ban else self.able) <= self.threshold


def count_payment_approvals(threshold: int, holders: int, policy: VaultPolicy) -> tuple[int, int]:
    """Return a group's approvals for a payment below all spending tiers, and for one in the highest tier."""
    needed = source_approvals_needed(SIGN, threshold, holders, policy, ())
    return needed, max([needed, *(tier.approvals for tier in policy.spending)])


def load_readiness(vaults: Any, *conditions: Q) -> dict[uuid.UUID, list[GroupReadiness]]:
    """Return the groups that sign by vault id, in one query. `vaults` is a list or a query set.

    Only the holders that meet the `conditions` count.
    """
    reported = ReportedSet.objects.filter(group=OuterRef("group"), node=OuterRef("node"))
    all_voters = Holder.objects.filter(Holder.CAN_APPROVE, *conditions)
    all_able = all_voters.filter(~Exists(reported.filter(epoch__lt=F("group__epoch"))), needs_refresh=False)
    voters, able = (rows.filter(group=OuterRef("pk")) for rows in (all_voters, all_able))
    banned = Ban.objects.filter(holder=OuterRef("pk"), peer__in=all_able.filter(pk=OuterRef("peer")))
    since = timezone.now() - online_window()
    online = able.filter(node__last_seen_at__gte=since)
    # No threshold is below two, so most policies need not be loaded, which matters with many vaults.
    is_plain = Q(vault__policy__contains='"required_approvals":2,') & ~Q(
        vault__policy__contains='"spending":[{'
    )
    signing_groups = groups_in_use().filter(vault=OuterRef("vault"), type=GroupType.SIGNING)
    rows = (
        groups_in_use()
        .filter(vault__in=vaults)
        # The counts are costly, so the groups that do not sign are left out first.
        .filter(Q(type=GroupType.SIGNING) | Q(~Exists(signing_groups), type=GroupType.MAIN))
        .annotate(
            strict_policy=Case(
                When(is_plain, then=Value("")), default="vault__policy", output_field=TextField()
            ),
            voters=count_in_subquery(voters),
            able=count_in_subquery(able),
            online=count_in_subquery(online),
            is_frozen=Exists(select_active_freezes(OuterRef("vault"))),
            is_behind=Exists(select_epochs_ahead(OuterRef("vault"))),
            has_ban=Exists(able.filter(Exists(banned))),
            has_online_ban=Exists(online.filter(Exists(banned.filter(peer__node__last_seen_at__gte=since)))),
        )
    )
    counts = ("voters", "able", "online", "is_frozen", "is_behind", "has_ban", "has_online_ban")
    groups = defaultdict(list)
    for vault_id, type, threshold, size, policy, *values in rows.values_list(
        "vault", "type", "threshold", "participants", "strict_policy", *counts
    ):
        needed = most = threshold
        if policy:
            needed, most = count_payment_approvals(threshold, size, parse_policy(policy))
        groups[vault_id].append(GroupReadiness(type, threshold, needed, most, *values))
    return dict(groups)


def count_in_subquery(rows: QuerySet[Any]) -> Subquery:
    return Subquery(rows.order_by().values(count=Func("pk", function="COUNT", output_field=IntegerField())))

"""Whether vaults could sign a payment now, by the rules with which a Sign request is created and started."""

import uuid
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from django.db.models import Exists, F, OuterRef, Q
from django.utils import timezone

from tss.ceremonies.presence import online_window
from tss.documents import parse_policy
from tss.models import Ban, ReportedSet
from tss.nodes.backup_status import get_restore_test_cutoff, select_holders_with_backups
from tss.vault_snapshot import select_active_freezes, select_epochs_ahead
from vaults.models import Holder, Vault
from vaults.policies import find_vaults_without_book
from vaults.selectors import signing_type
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
    is_behind: bool
    has_ban: bool
    has_online_ban: bool

    @property
    def can_sign(self) -> bool:
        return self.online >= self.needed and not (self.is_behind or self.is_stopped_by_ban)

    @property
    def is_stopped_by_ban(self) -> bool:
        """Return whether no other holder could sign in the place of the banned one."""
        return self.has_ban and (self.online if self.has_online_ban else self.able) <= self.threshold


def count_payment_approvals(threshold: int, holders: int, policy: VaultPolicy) -> tuple[int, int]:
    """Return a group's approvals for a payment below all spending tiers, and for one in the highest tier."""
    needed = source_approvals_needed(SIGN, threshold, holders, policy, ())
    return needed, max([needed, *(tier.approvals for tier in policy.spending)])


class Survey:
    """The groups in use of some vaults, and what decides whether they can sign, with no query for each vault.

    `groups` has each group as the list of its holders. These are rows of `select_holders_with_backups` as
    plain objects, which cost much less than models.
    """

    def __init__(self, vaults: Sequence[Vault]) -> None:
        self.vaults, self.groups = vaults, _load_holders(vaults)
        self.without_book = find_vaults_without_book(vaults)
        is_frozen, is_behind = (
            Exists(x(OuterRef("pk"))) for x in (select_active_freezes, select_epochs_ahead)
        )
        rows = Vault.objects.filter(pk__in=self.groups).values_list("pk", is_frozen, is_behind)
        self.frozen, self._behind = ({row[0] for row in rows if row[column]} for column in (1, 2))
        bans = Ban.objects.filter(holder__group__vault__organisation__in={x.organisation_id for x in vaults})
        self._bans = list(bans.values_list("holder", "peer"))

    def list_holders(self, vault: Vault) -> list[Any]:
        return [holder for holders in self.groups.get(vault.pk, ()) for holder in holders]

    def can_sign(self, vault: Vault) -> bool:
        """Return whether the vault's nodes could sign now, including those whose owner is disabled."""
        is_stopped = vault.history_conflict or vault.pk in self.frozen or vault.pk in self.without_book
        return not is_stopped and any(each.can_sign for each in self.judge_signers(vault, counts_all=True))

    def is_recoverable(self, vault: Vault) -> bool:
        """Return whether one group has enough backups, by the rule of `select_recoverable_groups`."""
        groups = self.groups.get(vault.pk, ())
        return any(sum(1 for x in own if x.backed_up_at) >= own[0].group.threshold for own in groups)

    def judge_signers(self, vault: Vault, *, counts_all: bool = False) -> Iterator[GroupReadiness]:
        """Yield the groups that sign. Holders whose owner is disabled count only with `counts_all`."""
        groups = self.groups.get(vault.pk, ())
        type = signing_type({holders[0].group.type for holders in groups})
        for group, holders in ((each[0].group, each) for each in groups if each[0].group.type == type):
            voters = [each for each in holders if each.can_approve and (counts_all or each.is_counted)]
            able = {each.id for each in voters if not (each.needs_refresh or each.has_older_share)}
            online = {each.id for each in voters if each.is_online} & able
            yield GroupReadiness(
                type,
                group.threshold,
                *count_payment_approvals(group.threshold, group.participants, parse_policy(vault.policy)),
                voters=len(voters),
                able=len(able),
                online=len(online),
                is_behind=vault.pk in self._behind,
                has_ban=any(map(able.issuperset, self._bans)),
                has_online_ban=any(map(online.issuperset, self._bans)),
            )


def _load_holders(vaults: Sequence[Vault]) -> dict[uuid.UUID, list[list[Any]]]:
    older = ReportedSet.objects.filter(group=OuterRef("group"), node=OuterRef("node"))
    rows = select_holders_with_backups().filter(group__vault__in=vaults)
    rows = rows.annotate(
        can_approve=Q(Holder.CAN_APPROVE),
        is_online=Q(node__last_seen_at__gte=timezone.now() - online_window()),
        is_tested=Q(tested_at__gte=get_restore_test_cutoff()),
        has_older_share=Exists(older.filter(epoch__lt=F("group__epoch"))),
        outdated_rules=F("node__setup__outdated_rules"),
        software=F("node__software"),
    )
    columns = ("id", "group_id", "node_id", "name", "status", "needs_refresh", *rows.query.annotations)
    related = (
        "group__vault",
        "group__type",
        "group__threshold",
        "group__participants",
        "node__kind",
        "node__owner",
    )
    groups = defaultdict[uuid.UUID, dict[uuid.UUID, list[Any]]](dict)
    for *own, vault_id, type, threshold, participants, kind, owner_id in rows.values_list(*columns, *related):
        holder = SimpleNamespace(zip(columns, own, strict=True))
        holder.group = SimpleNamespace(type=type, threshold=threshold, participants=participants)
        holder.node = SimpleNamespace(pk=holder.node_id, kind=kind, owner_id=owner_id)
        groups[vault_id].setdefault(holder.group_id, []).append(holder)
    return {vault_id: list(own.values()) for vault_id, own in groups.items()}

"""Which shares are in a backup, and when one was last proved: what the holders' nodes say of themselves.

A node signs it with its call like everything there. Pages and figures rest on it, no decision does.
"""

import uuid
from collections import Counter, defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from itertools import chain
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Count, F, Max, OuterRef, Q, QuerySet, Subquery
from django.utils import timezone

from audit import rationing
from tss.models import ShareBackup, ShareSet
from tss.representation import milliseconds
from tss.responses import GroupBackups, HolderBackup, VaultBackups
from vaults.actors import Actor
from vaults.models import Group, Holder, Node, Vault
from vaults.selectors import groups_in_use
from wire.fields import Fields
from wire.limits import MAX_BACKED_UP
from wire.manifest import MAX_PARTICIPANTS, Manifest
from wire.node_request import MAX_SKEW_MS


@dataclass(frozen=True)
class Act:
    """sets: certificate hashes, hex."""

    time: datetime
    sets: tuple[str, ...]


@dataclass(frozen=True)
class Report:
    """backup: the newest file that the node wrote; drill: the last time that a copy of it was started from
    one."""

    backup: Act | None
    drill: Act | None

    @classmethod
    def take(cls, fields: Fields) -> "Report":
        """Take `backups` from a call. Raises WireError."""
        inner = Fields(fields.take("backups"), fields.path("backups"))
        report = cls(_act(inner, "backup"), _act(inner, "drill"))
        inner.end()
        return report


def keep(*, node: Node, report: Report) -> None:
    """Note what is new in it."""
    if not (report.backup or report.drill) or not rationing.due((node.pk, "backups", report)):
        return
    with transaction.atomic():
        for act, column in ((report.backup, "made_at"), (report.drill, "drilled_at")):
            if act is not None and (sets := _news(node, act, column)):
                for share_set in sets:
                    # Who proves a backup has one.
                    first = {"made_at": act.time, column: act.time}
                    ShareBackup.objects.update_or_create(
                        share_set=share_set, node=node, defaults={column: act.time}, create_defaults=first
                    )
                Actor.of_node(node).did(
                    "node.backed_up" if act is report.backup else "node.drilled",
                    f"node:{node.pk}",
                    {"sets": [each.certificate_hash for each in sets]},
                    node.organisation_id,
                )


def _news(node: Node, act: Act, column: str) -> list[ShareSet]:
    """Sets of which this node has a share and says something that is not known."""
    if act.time > timezone.now() + timedelta(milliseconds=MAX_SKEW_MS):
        return []  # a clock that ran ahead must not make a backup look fresh for years
    known = ShareBackup.objects.filter(node=node, **{f"{column}__gte": act.time}).values("share_set")
    held = ShareSet.objects.filter(certificate_hash__in=act.sets, group__holders__node=node)
    return list(held.exclude(pk__in=known).distinct().order_by("pk"))


def _act(fields: Fields, name: str) -> Act | None:
    value = fields.take(name)
    if value is None:
        return None
    inner = Fields(value, fields.path(name))
    time = datetime.fromtimestamp(inner.integer("time", high=2**42) / 1000, UTC)
    hashes = tuple(each.hex() for each in inner.hexes("sets", 32, max_length=MAX_BACKED_UP))
    inner.end()
    return Act(time, hashes)


# what follows from it


def recoverable() -> QuerySet[Group]:
    """Groups of whose shares in use enough are in backups to give the key back."""
    saved = Count("share_sets__backups", filter=Q(share_sets__active=True))
    return groups_in_use().annotate(saved=saved).filter(saved__gte=F("threshold"))


def holders() -> QuerySet[Any]:
    """Holders of shares in use. backed_up_at: when a backup of that share was made; drilled_at: when their
    node last proved one; both None for never."""
    of_share = ShareBackup.objects.filter(
        node=OuterRef("node"), share_set__group=OuterRef("group"), share_set__active=True
    )
    of_node = ShareBackup.objects.filter(node=OuterRef("node"), drilled_at__isnull=False)
    return Holder.objects.filter(group__in=groups_in_use()).annotate(
        backed_up_at=Subquery(of_share.values("made_at")[:1]),
        drilled_at=Subquery(of_node.order_by("-drilled_at").values("drilled_at")[:1]),
    )


def newest(node_ids: Collection[str]) -> dict[str, datetime]:
    """When each node made its newest backup, as far as it has told; without those that made none."""
    rows = ShareBackup.objects.filter(node__in=node_ids).order_by("node")
    return dict(rows.values_list("node").annotate(Max("made_at")))


def proved_at(vault: Vault) -> datetime | None:
    """When so many holders of one share set had last proved their backups that these give the key back.

    Of any epoch: a Refresh leaves the key as it is.
    """
    drilled = ShareBackup.objects.filter(share_set__group__vault=vault, drilled_at__isnull=False)
    rows = drilled.order_by("-drilled_at", "pk").values_list("share_set__certificate_hash", "drilled_at")
    proved: Counter[str] = Counter()
    # A vault may have had thousands of sets: the older ones are read only if the newest do not say it.
    for each, time in chain[tuple[str, datetime | None]](rows[:MAX_PARTICIPANTS], rows[MAX_PARTICIPANTS:]):
        proved[each] += 1
        # One alone never gives a key back.
        if proved[each] > 1 and proved[each] == _threshold(each):
            return time
    return None


@lru_cache(maxsize=4096)
def _threshold(certificate_hash: str) -> int:
    """Of a share set, which never changes."""
    manifest = ShareSet.objects.values_list("manifest", flat=True).get(certificate_hash=certificate_hash)
    return Manifest.parse(manifest.encode()).threshold


def overdue(drilled_at: datetime | None) -> bool:
    """Whether nobody can be sure any more that the node's backup opens (D06)."""
    return drilled_at is None or drilled_at < drill_limit()


def drill_limit() -> datetime:
    """A drill before this moment is overdue."""
    return timezone.now() - timedelta(seconds=settings.QUORATE["DRILL_OVERDUE_S"])


def overview(vault: Vault) -> VaultBackups:
    """For the API: whose shares of which group are in a backup."""
    members: defaultdict[uuid.UUID, list[HolderBackup]] = defaultdict(list)
    for each in holders().filter(group__vault=vault).order_by("index"):
        members[each.group_id].append(
            {
                "tss_node_id": each.node_id,
                "name": each.name,
                "backup_timestamp": milliseconds(each.backed_up_at) if each.backed_up_at else None,
                "drill_timestamp": milliseconds(each.drilled_at) if each.drilled_at else None,
                "drill_overdue": overdue(each.drilled_at),
            }
        )
    enough = set(recoverable().filter(vault=vault).values_list("pk", flat=True))
    groups: list[GroupBackups] = [
        {
            "key_share_holder_group_id": str(group.pk),
            "epoch": group.epoch,
            "threshold": group.threshold,
            "recoverable": group.pk in enough,
            "key_share_holders": members[group.pk],
        }
        for group in groups_in_use().filter(vault=vault).order_by("created_at", "pk")
    ]
    return {"recoverable": bool(enough), "groups": groups}

"""Backup status of shares, from the nodes' own reports of their backups and restore tests.

A report is signed only as part of the node's sync request. The coordinator uses it for its pages and metrics,
and to withhold addresses (`key_risk`). No node relies on it.
"""

import uuid
from collections import Counter, defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, cast

from django.db import transaction
from django.db.models import (
    Case,
    Count,
    Exists,
    F,
    FilteredRelation,
    Max,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    When,
)
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.audit import throttle
from tss.models import NodeReport, ShareBackup, ShareSet
from tss.representation import milliseconds
from tss.responses import GroupBackups, HolderBackup, VaultBackups
from vaults.actors import Actor
from vaults.models import Group, Holder, Node, Vault
from vaults.selectors import groups_in_use
from wire.codec.fields import FieldReader
from wire.node_api.node_api_limits import MAX_BACKED_UP
from wire.node_api.node_request_signature import MAX_SKEW_MS
from wire.node_api.state_changes import StateChanges

# A set may be published or restored just after a node has reported its backup, so the node is asked again.
_RETRY_INTERVAL = timedelta(minutes=1)


@dataclass(frozen=True)
class BackupEvent:
    """A backup or a restore test. `sets` has the hex certificate hashes of the share sets that it covered."""

    time: datetime
    sets: tuple[str, ...]


@dataclass(frozen=True)
class BackupReport:
    """A node's report of its latest `backup` and its latest restore test (`drill`)."""

    backup: BackupEvent | None
    drill: BackupEvent | None

    @classmethod
    def parse(cls, fields: FieldReader) -> BackupReport:
        """Parse the `backups` field of a sync request. Raises WireError."""
        inner = FieldReader(fields.take("backups"), fields.path("backups"))
        report = cls(_parse_backup_event(inner, "backup"), _parse_backup_event(inner, "drill"))
        inner.end()
        return report


def record_backup_report(*, node: Node, report: BackupReport) -> None:
    """Store a full report. The node repeats it in every sync request, so it is read only occasionally."""
    if (report.backup or report.drill) and throttle.should_record((node.pk, "backups", report)):
        _record_events(node, report)


def record_backup_page(*, node: Node, stored: NodeReport, changes: StateChanges, page: BackupReport) -> str:
    """Store one page of a node's report, and return the position from which the node must continue.

    `stored` is the node's row as this request has read it.
    """
    row = NodeReport.objects.filter(node=node)
    if stored.backups_retry_at and stored.backups_retry_at <= timezone.now():
        row.update(backups_position="", backups_retry_at=None)
        stored.backups_position = ""
    if changes.backups_to == changes.backups_from and not (page.backup or page.drill):
        return stored.backups_position
    with transaction.atomic():
        NodeReport.objects.select_for_update().get_or_create(node=node)
        _record_events(node, page)
        if not all(_is_usable(event) for event in (page.backup, page.drill) if event):
            row.filter(backups_retry_at=None).update(backups_retry_at=timezone.now() + _RETRY_INTERVAL)
        # The position does not move past pages that a restored database has lost.
        row.filter(backups_position=changes.backups_from).update(backups_position=changes.backups_to)
        return row.get().backups_position


def _is_usable(event: BackupEvent) -> bool:
    """Return whether the event's time has come, and the database has all its share sets."""
    stored = ShareSet.objects.filter(certificate_hash__in=event.sets)
    return not _is_in_future(event) and stored.count() == len(set(event.sets))


def _is_in_future(event: BackupEvent) -> bool:
    return event.time > timezone.now() + timedelta(milliseconds=MAX_SKEW_MS)


def _record_events(node: Node, report: BackupReport) -> None:
    """Store the backups and restore tests in the report that are new, and write audit events for them."""
    with transaction.atomic():
        # A node retracts its backup in this way, for example because the holder has lost the password.
        if report.backup and not report.backup.sets and not (report.drill and report.drill.sets):
            until = max(each.time for each in (report.backup, report.drill) if each)
            ShareBackup.objects.filter(node=node, share_set__active=True, made_at__lt=until).delete()
        for event, column in ((report.backup, "made_at"), (report.drill, "drilled_at")):
            if event is not None and (sets := _find_updated_sets(node, event, column)):
                # A successful restore test implies that a backup exists.
                times = {"made_at": event.time, column: event.time}
                ShareBackup.objects.bulk_create(
                    [ShareBackup(share_set_id=set_id, node=node, **times) for set_id in sets],
                    update_conflicts=True,
                    unique_fields=["share_set", "node"],
                    update_fields=[column],
                )
                Actor.of_node(node).record_change(
                    "node.backed_up" if event is report.backup else "node.drilled",
                    node,
                    {"sets": list(sets.values())},
                )


def _find_updated_sets(node: Node, event: BackupEvent, column: str) -> dict[int, str]:
    """Return the certificate hash, by id, of the node's sets for which the event is newer than `column`."""
    if _is_in_future(event):
        return {}  # A fast clock must not make a backup look fresh for years.
    up_to_date = ShareBackup.objects.filter(
        share_set=OuterRef("pk"), node=node, **{f"{column}__gte": event.time}
    )
    held = ShareSet.objects.filter(
        ~Exists(up_to_date), certificate_hash__in=event.sets, group__holders__node=node
    )
    return dict(held.order_by("pk").values_list("pk", "certificate_hash"))


def _parse_backup_event(fields: FieldReader, name: str) -> BackupEvent | None:
    value = fields.take(name)
    if value is None:
        return None
    inner = FieldReader(value, fields.path(name))
    time = datetime.fromtimestamp(inner.integer("time", high=2**42) / 1000, UTC)
    hashes = tuple(each.hex() for each in inner.hex_list("sets", 32, max_length=MAX_BACKED_UP))
    inner.end()
    return BackupEvent(time, hashes)


def select_recoverable_groups() -> QuerySet[Group]:
    """Select the groups in use that have at least a threshold of their active shares in backups."""
    owner = "share_sets__backups__node__owner"
    is_counted = Q(**{owner: None}) | Q(**{f"{owner}__user__is_active": True})
    saved = Count("share_sets__backups", filter=Q(is_counted, share_sets__active=True))
    return groups_in_use().annotate(saved=saved).filter(saved__gte=F("threshold"))


def select_holders_with_backups() -> QuerySet[Any]:
    """Select the holders of groups in use, annotated with `backed_up_at` and `tested_at`.

    These are the times of the active share's backup and of its restore test, or None if there was none.
    `is_counted` is false if the node's owner is disabled, and the share then has no backup.
    """
    # Unique constraints allow one active set for a group, and one backup of it for a node.
    holders = Holder.objects.filter(group__in=groups_in_use()).alias(
        shares=FilteredRelation("group__share_sets", condition=Q(group__share_sets__active=True)),
        backup=FilteredRelation("shares__backups", condition=Q(shares__backups__node=F("node"))),
    )
    return holders.annotate(
        is_counted=Case(When(Holder.IS_COUNTED, then=True), default=False),
        backed_up_at=Case(When(Holder.IS_COUNTED, then="backup__made_at")),
        tested_at=Case(When(Holder.IS_COUNTED, then="backup__drilled_at")),
    )


def select_holders_with_drills() -> QuerySet[Any]:
    """Select the same holders, also with `drilled_at`, the node's last restore test of any share."""
    tests = ShareBackup.objects.filter(node=OuterRef("node"), drilled_at__isnull=False).order_by(
        "-drilled_at"
    )
    newest = Subquery(tests.values("drilled_at")[:1])
    return cast("QuerySet[Any]", select_holders_with_backups().annotate(drilled_at=newest))


def load_latest_backup_times(node_ids: Collection[str]) -> dict[str, datetime]:
    """Return the time of each node's latest reported backup, by node id, omitting nodes without one."""
    rows = ShareBackup.objects.filter(node__in=node_ids).order_by("node")
    return dict(rows.values_list("node").annotate(Max("made_at")))


def find_recovery_tested_at(vault: Vault) -> datetime | None:
    """Return the latest time since which a threshold of one share set's holders have passed a restore test.

    Returns None if no set in use qualifies. Holders are told to destroy the backups of earlier sets.
    """
    holders = select_holders_with_backups().filter(group__vault=vault, tested_at__isnull=False)
    tested: Counter[uuid.UUID] = Counter()
    for group_id, threshold, time in holders.order_by("-tested_at").values_list(
        "group", "group__threshold", "tested_at"
    ):
        tested[group_id] += 1
        if tested[group_id] == threshold:
            return cast(datetime, time)
    return None


def is_restore_test_overdue(drilled_at: datetime | None) -> bool:
    """Return whether a node's last restore test is missing or too old to trust its backup."""
    return drilled_at is None or drilled_at < get_restore_test_cutoff()


def get_restore_test_cutoff() -> datetime:
    """Return the time before which a restore test counts as overdue."""
    return timezone.now() - timedelta(seconds=app_settings.DRILL_OVERDUE_S)


def serialize_backup_statuses(vaults: Collection[Vault]) -> dict[uuid.UUID, VaultBackups]:
    """Return the API responses that show which shares of each group are in a backup, by vault id."""
    members: defaultdict[uuid.UUID, list[HolderBackup]] = defaultdict(list)
    for holder in select_holders_with_drills().filter(group__vault__in=vaults).order_by("index"):
        members[holder.group_id].append(
            {
                "tss_node_id": holder.node_id,
                "name": holder.name,
                "backup_timestamp": milliseconds(holder.backed_up_at) if holder.backed_up_at else None,
                "drill_timestamp": milliseconds(holder.drilled_at) if holder.drilled_at else None,
                "drill_overdue": is_restore_test_overdue(holder.drilled_at),
            }
        )
    recoverable_ids = set(select_recoverable_groups().filter(vault__in=vaults).values_list("pk", flat=True))
    groups: dict[uuid.UUID, list[GroupBackups]] = {vault.pk: [] for vault in vaults}
    for group in groups_in_use().filter(vault__in=vaults).order_by("created_at", "pk"):
        groups[group.vault_id].append(
            {
                "key_share_holder_group_id": str(group.pk),
                "epoch": group.epoch,
                "threshold": group.threshold,
                "recoverable": group.pk in recoverable_ids,
                "key_share_holders": members[group.pk],
            }
        )
    return {
        key: {"recoverable": any(each["recoverable"] for each in own), "groups": own}
        for key, own in groups.items()
    }

"""The comparison of the database with the record of withdrawn access, and the gate before the review.

The record gets a marker when it begins, and after each gap. It is complete for a backup that has its newest
marker. A Redis that has restarted may have missed or forgotten entries. That is a gap, unless a database that
has lost nothing refills the record first, and adds an entry for the new server.

A restore by a command always needs a review. A loss that the coordinator notices by itself needs one unless
the record is provably complete. The proof fails if the record went back with the database or was left behind
in a move, if Redis restarted before it was refilled or may not run INFO, if both servers restarted together,
and if an older release or an unfinished upgrade has run since the backup.
"""

from datetime import datetime, timedelta
from typing import Any
from uuid import uuid4

from django.db import ProgrammingError, connection, transaction
from django.db.models import QuerySet
from django.utils import timezone

from quorate.payments.models import AccessCheck
from quorate.restore import detection, guard, restarts
from vaults import upgrades
from vaults.actors import Actor
from vaults.models import AccessChange
from vaults.revocations import changes, kinds, record

_ACTOR = Actor.system("restore")
_RECENT = timedelta(days=7)
_STATUS = """
SELECT {}, {}, (SELECT instance FROM payments_accesscheck),
    (SELECT awaits_operator FROM payments_accesscheck), (SELECT database_identity FROM payments_accesscheck),
    count(*), coalesce(max(time), 0)
FROM vaults_accesschange
"""
_IS_LOADING = f"to_regnamespace('{guard.PREVIOUS_SCHEMA}') IS NOT NULL"
UNFINISHED = "A restore of the database is unfinished. The operator must repeat `restored load`, or undo it."
UNREVIEWED = "The database was restored. The operator must review access with `restored access` first."
UNREADABLE = (
    "The database was restarted or restored, and the record of withdrawn access cannot be read. The operator"
    " must start Redis, or review access with `restored access`."
)


def find_obstacle() -> str:
    """Apply the withdrawals that the database lacks, and return why no request may be served, or ""."""
    try:
        instance, is_loading, compared, awaits_operator, identity, *summary = _read_status()
    except ProgrammingError:
        # The dump of an older release lacks the tables until it is migrated.
        if not guard.is_loading():
            raise
        return UNFINISHED
    if is_loading:
        return UNFINISHED
    try:
        is_equal = instance == compared and tuple(summary) == record.summarise()
        if not (is_equal and identity and record.has(record.name_server())):
            catch_up()
            awaits_operator = is_gate_closed()
    except record.RecordUnavailable:
        # A database without the row is new, and one that has run since the last comparison has lost nothing.
        if compared not in (None, instance) and not awaits_operator:
            return UNREADABLE
    return UNREVIEWED if awaits_operator else ""


def catch_up(*, is_stated: bool = False) -> list[str]:
    """Apply the withdrawals that the database lacks, and describe them. Raises RecordUnavailable.

    `is_stated` means that the operator has moved the database here, and has lost no commit.
    """
    server, recorded = record.name_server(), record.read()
    is_unknown, is_copy = _find_marker_time(recorded) is None, is_stated or _is_copy()
    # After a restart, the files may be from a snapshot. Only a Redis that has kept running would show that.
    instance, _, compared, *_ = _read_status()
    may_be_outdated = is_copy or compared not in (None, instance)
    if _was_interrupted(server, recorded):
        counter = detection.load_counter()
        has_gap = is_unknown or may_be_outdated or guard.read_mark(counter.key) > counter.count
    else:
        # A record that is refilled from a backup must not count as complete for that backup.
        has_gap = is_unknown and may_be_outdated
    with transaction.atomic():
        withdrawn = _catch_up(server, recorded, has_gap=has_gap, is_announced=is_stated)
        # No request may be served until a worker has seen the evidence.
        if has_gap and not is_stated and detection.find_evidence():
            close_gate()
    return withdrawn


def catch_up_after_restore(*, is_copy: bool = False) -> tuple[list[str], bool]:
    """Do the same before the commit counter is reset, and also return whether the record is complete."""
    counter = detection.load_counter()
    try:
        server, recorded = record.name_server(), record.read()
    except record.RecordUnavailable:
        detection.select_unjudged().update(complete_until=counter.counted_at)
        AccessCheck.objects.update_or_create(pk=1, defaults={"instance": ""})
        changes.mark_gap()
        return [], False
    # Only the commit mark can show that the record has not gone back together with the database's files.
    is_current = guard.read_mark(counter.key) >= counter.count + (not is_copy and not _is_copy())
    since = _find_marker_time(recorded)
    covers_backup = since is not None and since <= counter.counted_at.timestamp() * 10**6
    # Releases before 0.8.0 record less, and only the end of that upgrade marks the gap in an old backup.
    is_complete = (
        is_current and covers_backup and upgrades.is_finished("0.8.0") and not upgrades.list_skipped()
    )
    is_complete = is_complete and not _was_interrupted(server, recorded)
    return _catch_up(server, recorded, has_gap=not is_complete, is_announced=True), is_complete


@transaction.atomic
def _catch_up(server: str, recorded: dict[str, int], *, has_gap: bool, is_announced: bool) -> list[str]:
    # The migration creates the row in a database whose earlier withdrawals were not recorded.
    check, is_new = AccessCheck.objects.select_for_update().get_or_create(pk=1)
    if is_new and not has_gap and not _select_markers().exists():
        changes.store({f"{changes.MARKER}{uuid4()} -": 1})
    elif has_gap or not _select_markers().exists():
        changes.mark_gap()
    # This reaches the record in one step with the entries that the record has missed.
    changes.store({server: 1})
    withdrawn = changes.catch_up(_ACTOR, recorded)
    is_unbroken = server in recorded and not _was_interrupted(server, recorded)
    _note_instance(check, is_redis_unbroken=is_unbroken, is_announced=is_announced)
    return withdrawn


def _note_instance(check: AccessCheck, *, is_redis_unbroken: bool, is_announced: bool = False) -> None:
    """Store which database runs now, and judge its restart. The caller has locked the row."""
    instance = _read_status()[0]
    if check.instance not in ("", instance):
        AccessCheck.objects.update(complete_until=detection.load_counter().counted_at)
        if not is_announced:
            restarts.judge_restart(check.database_identity, is_redis_unbroken=is_redis_unbroken)
    AccessCheck.objects.update(instance=instance, database_identity=guard.database_identity())


def _find_marker_time(recorded: dict[str, int]) -> int | None:
    """Return the time of the database's newest marker, if that is the record's newest too."""
    own = _select_markers().order_by("time").last()
    newest = max((time for entry, time in recorded.items() if entry.startswith(changes.MARKER)), default=0)
    return newest if own and recorded.get(own.entry) == newest else None


def _was_interrupted(server: str, recorded: dict[str, int]) -> bool:
    """Return whether Redis may have restarted or failed over since the last comparison."""
    if server == record.UNKNOWN_SERVER:
        return True
    return server not in recorded and any(entry.startswith(record.SERVER) for entry in recorded)


def _is_copy() -> bool:
    return detection.load_counter().database_identity != guard.copy_identity()


def close_gate() -> None:
    """End all sessions, and serve no request until the operator has reviewed access."""
    AccessCheck.objects.update_or_create(pk=1, defaults={"awaits_operator": True})
    for end in (*kinds.END, *kinds.DROP):
        end()


def is_gate_closed() -> bool:
    return AccessCheck.objects.filter(awaits_operator=True).exists()


def find_recent_restart() -> datetime | None:
    """Return the time of the last commit before a recent start of Postgres, which may have been a restore."""
    since = AccessCheck.objects.values_list("complete_until", flat=True).first()
    is_recent = connection.vendor == "postgresql" and restarts.read_start() > timezone.now() - _RECENT
    return since if is_recent else None


@transaction.atomic
def record_operator_review(actor: Actor) -> None:
    """Let the coordinator serve requests, on the operator's word that no withdrawn access is back."""
    try:
        catch_up()
    except record.RecordUnavailable:
        check, _ = AccessCheck.objects.select_for_update().get_or_create(pk=1)
        _note_instance(check, is_redis_unbroken=False)
    AccessCheck.objects.update(awaits_operator=False)
    actor.record_audit_event("access.reviewed", "coordinator", {})


def _select_markers() -> QuerySet[AccessChange]:
    return AccessChange.objects.filter(entry__startswith=changes.MARKER)


def _read_status() -> tuple[Any, ...]:
    with connection.cursor() as cursor:
        is_loading = _IS_LOADING if connection.vendor == "postgresql" else "0"
        cursor.execute(_STATUS.format(guard.name_instance(), is_loading))
        return tuple(cursor.fetchone())

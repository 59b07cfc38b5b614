"""The comparison of the database with the record of withdrawn access, and the review if that is lost.

The record gets a marker when it begins, and after each gap. It is complete for a backup that has its newest
marker. A Redis that has restarted may have missed or forgotten entries. That is a gap, unless a database that
has lost nothing refills the record first, and adds an entry for the new server.
"""

from contextlib import suppress
from typing import Any
from uuid import uuid4

from django.db import ProgrammingError, connection, transaction
from django.db.models import QuerySet

from quorate.payments.models import AccessCheck, VaultRestore
from quorate.restore import detection, guard
from vaults import upgrades
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import AccessChange, Organisation
from vaults.revocations import changes, record

_ACTOR = Actor.system("restore")
# Every restore changes the first column: a dump creates new tables, and restored files need a start of the
# server. The second column says whether a load is unfinished.
_INSTANCE = f"""concat_ws(
    '/', extract(epoch FROM pg_postmaster_start_time()), current_database(),
    'payments_accesscheck'::regclass::oid
), to_regnamespace('{guard.PREVIOUS_SCHEMA}') IS NOT NULL"""
_STATUS = """
SELECT {}, (SELECT instance FROM payments_accesscheck), (SELECT awaits_operator FROM payments_accesscheck),
    count(*), coalesce(max(time), 0)
FROM vaults_accesschange
"""
UNFINISHED = "A restore of the database is unfinished. The operator must repeat `restored load`, or undo it."
UNREVIEWED = "The database was restored. The operator must review access with `restored access` first."
UNREADABLE = (
    "The database was restarted or restored, and the record of withdrawn access cannot be read. The operator"
    " must start Redis, or review access with `restored access`."
)


def find_obstacle() -> str:
    """Apply the withdrawals that the database lacks, and return why no request may be served, or ""."""
    try:
        instance, is_loading, compared, awaits_operator, *summary = _read_status()
    except ProgrammingError:
        # The dump of an older release lacks the tables until it is migrated.
        if not guard.is_loading():
            raise
        return UNFINISHED
    if is_loading:
        return UNFINISHED
    try:
        is_equal = instance == compared and tuple(summary) == record.summarise()
        if not is_equal or not record.has(record.name_server()):
            catch_up()
    except record.RecordUnavailable:
        # A database without the row is new, and one that has run since the last comparison has lost nothing.
        if compared not in (None, instance) and not awaits_operator:
            return UNREADABLE
    return UNREVIEWED if awaits_operator else ""


def catch_up(*, is_copy: bool = False) -> list[str]:
    """Apply the withdrawals that the database lacks, and describe them. Raises RecordUnavailable."""
    server, recorded = record.name_server(), record.read()
    is_unknown, is_copy = _find_marker_time(recorded) is None, is_copy or _is_copy()
    # After a restart, the files may be from a snapshot. Only a Redis that has kept running would show that.
    instance, _, compared, *_ = _read_status()
    may_be_outdated = is_copy or compared not in (None, instance)
    if _was_interrupted(server, recorded):
        counter = detection.load_counter()
        has_gap = is_unknown or may_be_outdated or guard.read_mark(counter.key) > counter.count
    else:
        # A record that is refilled from a backup must not count as complete for that backup.
        has_gap = is_unknown and may_be_outdated
    return _catch_up(server, recorded, has_gap=has_gap)


def catch_up_after_restore(*, is_copy: bool = False) -> tuple[list[str], bool]:
    """Do the same before the commit counter is reset, and also return whether the record is complete."""
    counter = detection.load_counter()
    try:
        server, recorded = record.name_server(), record.read()
    except record.RecordUnavailable:
        AccessCheck.objects.update_or_create(pk=1, defaults={"instance": ""})
        changes.mark_gap()
        return [], False
    # Only the commit mark can show that the record has not gone back together with the database's files.
    is_current = guard.read_mark(counter.key) >= counter.count + (not is_copy and not _is_copy())
    since = _find_marker_time(recorded)
    covers_backup = since is not None and since <= counter.counted_at.timestamp() * 10**6
    # Releases before 0.7.0 record nothing, and an interrupted `migrate` has not marked that gap yet.
    is_complete = is_current and covers_backup and not upgrades.list_skipped()
    is_complete = is_complete and not _was_interrupted(server, recorded)
    return _catch_up(server, recorded, has_gap=not is_complete), is_complete


@transaction.atomic
def _catch_up(server: str, recorded: dict[str, int], *, has_gap: bool) -> list[str]:
    # The migration creates the row in a database whose earlier withdrawals were not recorded.
    _, is_new = AccessCheck.objects.select_for_update().get_or_create(pk=1)
    if is_new and not has_gap and not _select_markers().exists():
        changes.store({f"{changes.MARKER}{uuid4()} -": 1})
    elif has_gap or not _select_markers().exists():
        changes.mark_gap()
    # This reaches the record in one step with the entries that the record has missed.
    changes.store({server: 1})
    withdrawn = changes.catch_up(_ACTOR, recorded)
    AccessCheck.objects.update(instance=_read_status()[0])
    return withdrawn


def _find_marker_time(recorded: dict[str, int]) -> int | None:
    """Return the time of the database's newest marker, if that is the record's newest too."""
    own = _select_markers().order_by("time").last()
    newest = max((time for entry, time in recorded.items() if entry.startswith(changes.MARKER)), default=0)
    return newest if own and recorded.get(own.entry) == newest else None


def _was_interrupted(server: str, recorded: dict[str, int]) -> bool:
    return server not in recorded and any(entry.startswith(record.SERVER) for entry in recorded)


def _is_copy() -> bool:
    return detection.load_counter().database_identity != guard.copy_identity()


@transaction.atomic
def record_operator_review(actor: Actor) -> None:
    """Let the coordinator serve requests, on the operator's word that no withdrawn access is back."""
    with suppress(record.RecordUnavailable):
        catch_up()
    values = {"awaits_operator": False, "instance": _read_status()[0]}
    AccessCheck.objects.update_or_create(pk=1, defaults=values)
    actor.record_audit_event("access.reviewed", "coordinator", {})


@transaction.atomic
def confirm_review(*, actor: Actor, organisation: Organisation) -> None:
    """Close the review. The actor must be an administrator. Raises ServiceError 2029 if none is open."""
    if not select_unreviewed().filter(vault__organisation=organisation).update(needs_access_review=False):
        raise wrong_state("The organisation has no open review of access.")
    actor.record_audit_event("access.reviewed", f"organisation:{organisation.pk}", {}, organisation.pk)


def select_unreviewed() -> QuerySet[VaultRestore]:
    return VaultRestore.objects.filter(needs_access_review=True)


def _select_markers() -> QuerySet[AccessChange]:
    return AccessChange.objects.filter(entry__startswith=changes.MARKER)


def _read_status() -> tuple[Any, ...]:
    with connection.cursor() as cursor:
        cursor.execute(_STATUS.format(_INSTANCE if connection.vendor == "postgresql" else "'sqlite', 0"))
        return tuple(cursor.fetchone())

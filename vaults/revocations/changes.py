"""Noting a change of access, and applying the changes that a restore has lost."""

import logging
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from uuid import uuid4

from django.contrib.auth.models import User
from django.core.exceptions import ValidationError
from django.db import transaction
from django.db.models import Max, Model

from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import AccessChange
from vaults.revocations import kinds, record

logger = logging.getLogger(__name__)

# Entries with this prefix show since when the record is complete (`quorate.restore.access`).
MARKER = "marker "
UNRECORDED = (
    "The change of access is in force, but it could not be recorded outside the database. Ask the operator to"
    " check Redis. If the database is restored from a backup before that is repaired, make the change again."
)
# A web request sets this to a set, which receives the warnings for its user.
request_warnings: ContextVar[set[str]] = ContextVar("request_warnings")


def note(kind: str, subject: object, value: str = kinds.NOTHING) -> None:
    """Note in the caller's transaction that the subject has at most the access that `value` names.

    Neither argument may be a secret. A later note with the same kind and subject supersedes this one.
    """
    note_all(kind, [kinds.identify_user(subject) if isinstance(subject, User) else subject], value)


def note_all(kind: str, names: Iterable[object], value: str) -> None:
    """Do what `note` does for several subjects, which are not users."""
    # The clocks of two machines may differ.
    latest = AccessChange.objects.aggregate(latest=Max("time", default=0))["latest"]
    entries = {f"{kind} {name} {value}": max(time.time_ns() // 1000, latest + 1) for name in names}
    store(entries)

    def copy() -> None:
        if not record.add(entries) and kind in kinds.APPLY and value != kinds.GRANTED:
            logger.warning("%s The entry is: %s", UNRECORDED, ", ".join(entries))
            request_warnings.get(set()).add(UNRECORDED)

    transaction.on_commit(lambda: copy(), robust=True)


def find_value(kind: str, subject: object) -> str:
    """Return the value of the newest entry about a subject, or ""."""
    row = AccessChange.objects.filter(entry__startswith=f"{kind} {subject} ").order_by("time").last()
    return row.entry.rpartition(" ")[2] if row else ""


def retire_secret(identifier: str) -> None:
    """Note that a credential has ended for good, by a value that it would have again in a new row."""
    note("retired_secret", kinds.fingerprint(identifier))


def is_retired(identifier: str) -> bool:
    """Return whether the credential has ended, even if a restore has lost its row."""
    return bool(find_value("retired_secret", kinds.fingerprint(identifier)))


def mark_gap() -> None:
    """Note that the record may lack withdrawals from before this moment."""
    note(MARKER.strip(), uuid4())


def store(entries: Mapping[str, int]) -> None:
    rows = [AccessChange(entry=entry, time=time) for entry, time in entries.items()]
    AccessChange.objects.bulk_create(
        rows, batch_size=400, update_conflicts=True, update_fields=["time"], unique_fields=["entry"]
    )


def catch_up(actor: Actor, recorded: Mapping[str, int]) -> list[str]:
    """Give the database and the record each other's entries, and describe the access that this withdraws.

    The record must have been read before this call, or a change that has just been made would look lost.
    """
    stored = dict(AccessChange.objects.values_list("entry", "time"))
    lost = {entry: time for entry, time in recorded.items() if time > stored.get(entry, 0)}
    if unrecorded := {entry: time for entry, time in stored.items() if time > recorded.get(entry, 0)}:
        transaction.on_commit(lambda: record.add(unrecorded), robust=True)
    store(lost)
    merged = stored | lost
    newest = {entry.rpartition(" ")[0]: entry for entry in sorted(merged, key=merged.__getitem__)}
    withdrawn = []
    for kind, subject, value in (entry.split() for entry in newest.values() if entry in lost):
        # A forged entry may have any subject and value.
        with suppress(ValidationError, ValueError, ServiceError), transaction.atomic():
            if kind in kinds.APPLY and (row := kinds.APPLY[kind](subject, value)):
                _record_withdrawal(actor, kind, row)
                withdrawn.append(f"{kind}: {row}")
    return withdrawn


def _record_withdrawal(actor: Actor, kind: str, row: Model) -> None:
    if isinstance(row, User):
        actor.record_user_event("access.withdrawn_again", row, {"kind": kind})
    else:
        target, organisation_id = f"{kind.partition('.')[0]}:{row.pk}", getattr(row, "organisation_id", None)
        actor.record_audit_event("access.withdrawn_again", target, {"kind": kind}, organisation_id)

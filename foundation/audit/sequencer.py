"""The sequencer, which moves committed audit events to the end of the hash chain.

An action only inserts a `PendingEvent`, so actions never wait for each other's commits. A worker runs the
sequencer every two seconds. Code that shows the log runs it first, and therefore sees every committed event.

Events are appended in the order of their ids. An event that was recorded after another had been committed
thus comes later in the chain. An event whose transaction is still open is appended by a later run.
"""

import logging
import re
from typing import Any

from django.db import connection, transaction
from django.db.models import Max, QuerySet

from foundation.audit.hash_chain import GENESIS, AuditEntry, entry_hash
from foundation.audit.models import AuditRow, PendingEvent
from wire.codec.canonical_json import MAX_SAFE_INTEGER, CanonicalError
from wire.user_input import normalize

logger = logging.getLogger(__name__)

# The id of the advisory lock: "audit" in ASCII. Any number that nothing else locks would do.
CHAIN_LOCK = int.from_bytes(b"audit")
_BATCH_SIZE = 500
_CONTENT = ("time", "organisation_id", "actor", "act", "subject", "detail")


def current_rows() -> QuerySet[AuditRow]:
    """Return all rows of the audit log, after appending the events that are pending now."""
    append_pending()
    return AuditRow.objects.all()


def append_pending(*, wait: bool = True) -> None:
    """Append the events that are pending now. Without `wait`, leave them to a sequencer that is running.

    Each batch is one transaction, so a crash neither loses nor repeats an event. With `wait`, a session
    that cannot write, such as one on a standby or of a read-only role, leaves the events pending.
    """
    newest = PendingEvent.objects.aggregate(newest=Max("pk"))["newest"]
    more = newest is not None and (not wait or _can_write())
    while more:
        with transaction.atomic():
            events = PendingEvent.objects.filter(pk__lte=newest)
            more = _lock_chain(wait=wait) and append_batch(events, AuditRow)


def append_batch(pending: QuerySet[Any], row_model: Any) -> bool:
    """Move the oldest events of `pending` to the chain in `row_model`, and return whether more may be left.

    The caller must be in a transaction, and must be the only sequencer. A migration passes its own models.
    """
    events = list(pending.order_by("pk").values_list("pk", *_CONTENT)[:_BATCH_SIZE])
    last = row_model.objects.order_by("-sequence").values_list("sequence", "hash").first()
    sequence, previous_hash = last or (0, GENESIS)
    if not re.fullmatch("[0-9a-f]{64}", previous_hash):
        # The last row was altered. Verification reports that row, and the log must go on meanwhile.
        previous_hash = GENESIS
    rows = []
    for _, *values in events:
        sequence += 1
        fields: dict[str, Any] = dict(
            zip(_CONTENT, values, strict=True), sequence=sequence, previous_hash=previous_hash
        )
        try:
            previous_hash = entry_hash(AuditEntry(**fields, hash=""))
        except CanonicalError as error:
            logger.error("The event for audit row %s cannot be hashed and is normalized: %s", sequence, error)
            fields = _normalize(fields, row_model)
            previous_hash = entry_hash(AuditEntry(**fields, hash=""))
        rows.append(row_model(**fields, hash=previous_hash))
    row_model.objects.bulk_create(rows)
    # A range of ids would also delete an event with a lower id that has been committed since the query.
    pending.filter(pk__in=[event[0] for event in events]).delete()
    return len(events) == _BATCH_SIZE


def _normalize(fields: dict[str, Any], row_model: Any) -> dict[str, Any]:
    """Return the fields of a row with values that can be hashed, so that one event cannot stop the log.

    `record` has checked the event. It may have been altered since, or checked with older Unicode tables.
    """
    texts = {
        name: normalize("NFC", value)[: row_model._meta.get_field(name).max_length]
        for name, value in fields.items()
        if isinstance(value, str)
    }
    return fields | texts | {"time": fields["time"] if abs(fields["time"]) <= MAX_SAFE_INTEGER else 0}


def _can_write() -> bool:
    """Return whether this database session may append rows."""
    if connection.vendor != "postgresql":
        return True
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT current_setting('transaction_read_only') = 'off' AND has_table_privilege(%s, 'INSERT')",
            [AuditRow._meta.db_table],
        )
        return bool(cursor.fetchone()[0])


def _lock_chain(*, wait: bool) -> bool:
    """Lock the end of the chain until the transaction ends, and return whether the lock was taken."""
    if connection.vendor != "postgresql":
        return True  # SQLite allows only one writer at a time.
    lock = "pg_advisory_xact_lock(%s) IS NOT NULL" if wait else "pg_try_advisory_xact_lock(%s)"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {lock}", [CHAIN_LOCK])
        return bool(cursor.fetchone()[0])

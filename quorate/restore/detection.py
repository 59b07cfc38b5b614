"""The coordinator's own evidence of lost commits: a counter in the database, and its mark outside it.

The counter grows after each commit whose loss could cost money, and once a minute. It stops while it is
behind its mark, so that later commits cannot hide a restore.

A restore is also proved by a node that has signed a request which the database lacks, by a node's checkpoint
that the audit log lacks, and by a block with the exact transaction of an unsigned transfer. Neither a node's
claim without proof nor a failover is enough.
"""

from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.expressions import RawSQL
from django.utils import timezone
from django.utils.encoding import force_bytes

from mpc.encoding import tagged_hash
from quorate.payments.models import AccessCheck, CommitCounter, RestoreCause
from quorate.restore import guard
from tss.models import TssRequest

_INTERVAL = timedelta(minutes=1)


def load_counter() -> CommitCounter:
    if counter := CommitCounter.objects.first():
        return counter
    # This may be the backup of an older release, which is known to be complete only up to its last request.
    newest = TssRequest.objects.order_by("-pk").values_list("updated_at", flat=True).first()
    identity = "" if guard.is_loading() else guard.copy_identity()
    values = {
        "counted_at": newest or timezone.now(),
        "database_identity": identity,
        "secret_fingerprint": fingerprint_secret_key(),
    }
    return CommitCounter.objects.get_or_create(pk=1, defaults=values)[0]


def fingerprint_secret_key() -> str:
    return tagged_hash("quorate/secret-key-fingerprint/v1", force_bytes(settings.SECRET_KEY)).hex()[:32]


def find_evidence() -> RestoreCause | None:
    """Return why the database must be an older copy, or None. A failover alone is no evidence."""
    counter = load_counter()
    mark = guard.read_mark(counter.key)
    # The row is read again, so that a commit since the first reading does not look like a restore.
    if mark > counter.count and mark > load_counter().count:
        return RestoreCause.LOST_COMMITS
    if counter.database_identity != (identity := guard.copy_identity()):
        if not mark or mark < counter.count or counter.is_behind or guard.is_loading():
            return RestoreCause.MOVED
        CommitCounter.objects.update(database_identity=identity)
    return None


def count_on_commit() -> None:
    """Make the loss of the current transaction noticeable."""
    transaction.on_commit(lambda: _count(), robust=True)


def select_due_counter() -> QuerySet[CommitCounter]:
    return CommitCounter.objects.filter(Q(count=0) | Q(counted_at__lt=timezone.now() - _INTERVAL))


def select_unjudged() -> QuerySet[AccessCheck]:
    """Select the row of the last comparison with Redis, if the database has restarted since."""
    instance = RawSQL(guard.name_instance(), ())  # noqa: S611
    return AccessCheck.objects.exclude(instance="").exclude(instance=instance)


def _count() -> None:
    # While the mark cannot be read, a restored counter could overtake it. A restart is judged by the time of
    # the last count before it.
    if guard.try_read_mark(load_counter().key) is None or select_unjudged().exists():
        CommitCounter.objects.update(is_behind=True)
    elif find_evidence() is None:
        CommitCounter.objects.update(
            count=F("count") + 1,
            counted_at=timezone.now(),
            is_behind=False,
            secret_fingerprint=fingerprint_secret_key(),
        )
        counter = load_counter()
        guard.raise_mark(counter.key, counter.count)

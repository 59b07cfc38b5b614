"""The state of a rolling upgrade, during which this release and the previous one share the database.

A migration begins the upgrade, and the operator finishes it for good. In between, the coordinator writes
nothing that the previous release would misread, so that release can keep running, or can be started again.
Any older release must be stopped before `migrate` (docs/operators/upgrading.md).

Each gate names the release that introduced its feature, so a later upgrade does not turn that feature off.
"""

from collections import Counter

from django.db import connection, transaction
from django.db.models import QuerySet
from django.utils import timezone

from product import VERSION
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import ReleaseUpgrade, Upgrade
from vaults.revocations import changes
from wire.software_version import parse_version

# This is the previous release's newest migration in each app. That release runs on all later ones.
_PREVIOUS_MIGRATIONS = {
    "accounts": 5,
    "audit": 5,
    "bitcoin": 6,
    "cobo": 3,
    "dashboard": 10,
    "deposits": 14,
    "payments": 14,
    "relay": 2,
    "rpc": 5,
    "tss": 45,
    "vaults": 23,
    "waas": 7,
    "webhooks": 8,
}
REMINDER = (
    f"The upgrade to {VERSION} is not finished, so some features and security fixes are off. When all"
    " processes run the new version, run `quorate manage upgrade finish`."
)
# `config.database` names each session after its release. Sessions of 0.3.0 and older have no name. If
# DATABASE_URL sets a name, the sessions of all releases have that name, and each of them may be old.
_OTHER_SESSIONS = """
    SELECT coalesce(host(client_addr), 'the local socket') FROM pg_stat_activity
    WHERE datname = current_database() AND usename = session_user AND backend_type = 'client backend'
        AND pid <> pg_backend_pid() AND application_name <> %s
        AND (application_name IN ('', current_setting('application_name')) OR application_name ~ '^quorate ')
"""


def _select_unfinished(version: str) -> QuerySet[ReleaseUpgrade]:
    return ReleaseUpgrade.objects.filter(version=version, finished_at=None)


def is_finished(version: str) -> bool:
    """Return whether the formats that release `version` introduced may be written."""
    return not _select_unfinished(version).exists()


def require_finished(version: str, feature: str) -> None:
    """Raise ServiceError 2029 unless `is_finished(version)`. `feature` is the subject of the message."""
    if not is_finished(version):
        raise wrong_state(
            f"{feature} is not possible until the coordinator's upgrade to {VERSION} is finished. Ask the"
            " operator to run `quorate manage upgrade finish`."
        )


def list_skipped() -> list[Upgrade | ReleaseUpgrade]:
    """Return the unfinished upgrades to earlier releases, whose predecessors cannot run beside this one."""
    rows: list[Upgrade | ReleaseUpgrade] = [*Upgrade.objects.filter(finished_at=None)]
    rows += ReleaseUpgrade.objects.filter(finished_at=None)
    return [each for each in rows if parse_version(each.version) < parse_version(VERSION)]


@transaction.atomic
def finish(actor: Actor) -> None:
    """Allow all formats up to this release. The caller has checked that no older process runs."""
    skipped = list_skipped()
    rows: list[Upgrade | ReleaseUpgrade] = [*_select_unfinished(VERSION).select_for_update(), *skipped]
    for row in rows:
        row.finished_at = timezone.now()
        row.save()
        actor.record_audit_event("upgrade.finished", f"upgrade:{row.version}", {"version": row.version})
    if rows:
        # Earlier releases withdraw some access without recording it, so a restore could revive it unnoticed.
        changes.mark_gap()


def needs_downtime(app: str, migration: str) -> bool:
    """Return whether the previous release has the migration, so that a database without it is older."""
    return int(migration[:4]) <= _PREVIOUS_MIGRATIONS.get(app, 0)


def describe_other_releases() -> str:
    """Describe the database sessions that may belong to another release, or return "" if there are none.

    The connection pool of a web or worker process keeps at least one session open, even while it is idle.
    """
    if connection.vendor != "postgresql":
        return ""
    with connection.cursor() as cursor:
        cursor.execute(_OTHER_SESSIONS, [f"quorate {VERSION}"])
        hosts = Counter(host for (host,) in cursor.fetchall())
    counts = ", ".join(f"{count} from {host}" for host, count in sorted(hosts.items()))
    return counts and f"These database sessions may belong to another release: {counts}."

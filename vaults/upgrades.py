"""The state of a rolling upgrade, during which two releases share the database (docs/operators/upgrading.md).

A migration begins the upgrade, and the operator finishes it. In between, the coordinator writes nothing that
the previous release would misread, so that release can keep running, or can be started again.

Each gate names the release that introduced its feature, so a later upgrade does not turn that feature off.
"""

from collections import Counter

from django.db import connection, transaction
from django.db.models import Exists, Q
from django.utils import timezone

from foundation.db import CompiledQuery
from product import VERSION
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import ReleaseUpgrade, Upgrade, Vault
from vaults.signals import upgrade_reopening
from wire.intents.intent import PROVED_HISTORY_SINCE
from wire.software_version import parse_version

# This is the oldest release that runs on the current schema, and its newest migration in each app. All later
# migrations only add.
ROLLING_SINCE = "0.3.0"
_ITS_MIGRATIONS = {
    "accounts": 4,
    "audit": 4,
    "dashboard": 5,
    "payments": 2,
    "relay": 2,
    "rpc": 5,
    "tss": 27,
    "vaults": 4,
    "waas": 4,
    "webhooks": 3,
}
# These are the releases after `ROLLING_SINCE`, and the tables in which their migrations begin the upgrade.
_TABLES: dict[str, type[Upgrade | ReleaseUpgrade]] = {
    "0.4.0": Upgrade,
    "0.5.0": ReleaseUpgrade,
    "0.6.0": ReleaseUpgrade,
    "0.7.0": ReleaseUpgrade,
    "0.8.0": ReleaseUpgrade,
}
# A rollback to one of these releases reverses no migration. The last one is the previous release.
ROLLBACK_TARGETS = (ROLLING_SINCE, *_TABLES)[:-1]
# This is the release that introduced each periodic task, if that is newer than `ROLLING_SINCE`. Older workers
# log an error for an unknown task, so beat sends it only after that upgrade (`config.beat_scheduler`).
TASK_VERSIONS: dict[str, str] = {
    "payments.tasks.advance_sweeps": "0.5.0",
    "cobo.tasks.advance_orders": "0.5.0",
    "bitcoin.tasks.follow": "0.6.0",
    "tss.tasks.repeat_statements": "0.6.0",
}
# The query is compiled, because the creation of every Sign request runs it.
_UNFINISHED = CompiledQuery(
    lambda: (
        Upgrade.objects.filter(finished_at=None)
        .values_list("version", flat=True)
        .union(ReleaseUpgrade.objects.filter(finished_at=None).values_list("version", flat=True), all=True)
    )
)
# From this release on, `rpc.tasks.sweep` finds the work of these tasks, so beat sends them only until then.
SUPERSEDED_TASKS = dict.fromkeys(
    ("payments.tasks.advance_sweeps", "cobo.tasks.advance_orders", "bitcoin.tasks.follow"), "0.7.0"
)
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


def is_finished(version: str) -> bool:
    """Return whether the formats that release `version` introduced may be written.

    This is so when the upgrades to that release and to all earlier releases are finished. The answer must not
    be cached.
    """
    relevant = {each for each in _TABLES if parse_version(each) <= parse_version(version)}
    return not relevant or relevant.isdisjoint(_UNFINISHED())


def match_if_finished(version: str) -> Q:
    """Return `is_finished(version)` as a condition of another query."""
    relevant = (each for each in _TABLES if parse_version(each) <= parse_version(version))
    return Q(*(~Exists(_TABLES[each].objects.filter(version=each, finished_at=None)) for each in relevant))


def require_finished(version: str, feature: str) -> None:
    """Raise ServiceError 2029 unless `is_finished(version)`. `feature` is the subject of the message."""
    if not is_finished(version):
        raise wrong_state(
            f"{feature} is not possible until the coordinator's upgrade to {VERSION} is finished. Ask the"
            " operator to run `quorate manage upgrade finish`."
        )


def finish(actor: Actor) -> None:
    """Allow all formats up to this release. The caller has checked that no older process runs."""
    with transaction.atomic():
        for version, table in _TABLES.items():
            if table.objects.filter(version=version, finished_at=None).update(finished_at=timezone.now()):
                actor.record_audit_event("upgrade.finished", f"upgrade:{version}", {"version": version})


def reopen(actor: Actor, target: str) -> None:
    """Stop writing what release `target` would misread, before a rollback. What has been written stays.

    Raises ServiceError 2029 if the release would misread a proved history, or the rows of another app.
    """
    proved = Vault.objects.exclude(history_tip="").order_by("created_at").first()
    if proved and parse_version(target) < parse_version(PROVED_HISTORY_SINCE):
        raise wrong_state(
            f"A rollback to {target} is not possible, because vault {proved.id} has a proved history, which "
            f"releases before {PROVED_HISTORY_SINCE} cannot read."
        )
    with transaction.atomic():
        upgrade_reopening.send(None, target=target)
        for version, table in _TABLES.items():
            is_open = table.objects.filter(version=version, finished_at=None).exists()
            if parse_version(version) > parse_version(target) and not is_open:
                table.objects.update_or_create(version=version, defaults={"finished_at": None})
                actor.record_audit_event("upgrade.reopened", f"upgrade:{version}", {"version": version})


def needs_downtime(app: str, migration: str) -> bool:
    """Return whether the migration is from before rolling upgrades, and so may remove or rewrite data."""
    return app in _ITS_MIGRATIONS and int(migration[:4]) <= _ITS_MIGRATIONS[app]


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

"""Django's `migrate`, made safe for a database that a running coordinator uses."""

import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from django.core.checks import Tags
from django.core.management.base import CommandError, CommandParser
from django.core.management.commands import migrate
from django.db import OperationalError, connection
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.recorder import MigrationRecorder
from redis import RedisError

from foundation.runtime import heartbeats, server_requirements
from product import PREVIOUS_VERSION, VERSION
from vaults import upgrades
from vaults.actors import Actor
from vaults.late_locking import late_locking
from vaults.migration_executor import fast_migrations
from vaults.models import Node
from vaults.representation import is_outdated
from vaults.selectors import retired_nodes

# Requests queue behind a migration that waits for a lock. The limit is well below Postgres's deadlock_timeout
# of one second, so in a deadlock the migration gives way, and the request does not fail.
_LIMIT_LOCK_WAIT = "SET LOCAL lock_timeout = '200ms'"
_LOCK_NOT_AVAILABLE = "55P03"
_MAX_TRIES, _PAUSE_S = 100, 1.0


class Command(migrate.Command):
    help = f"Update the database schema. Only a coordinator of {PREVIOUS_VERSION} may keep running meanwhile."
    # `QuorateCommand` explains why the other checks are left out.
    requires_system_checks = (Tags.database, Tags.models)

    def add_arguments(self, parser: CommandParser) -> None:
        super().add_arguments(parser)
        parser.add_argument(
            "--ignore-sessions",
            action="store_true",
            help="upgrade from an older release although some database sessions may belong to that release",
        )

    @fast_migrations()
    def handle(self, *args: Any, **options: Any) -> None:
        only_reads = options["plan"] or options["check_unapplied"]
        if connection.vendor == "postgresql" and not only_reads:
            self._check_servers()
        if only_reads or connection.vendor != "postgresql" or not MigrationRecorder(connection).has_table():
            super().handle(*args, **options)
        elif any(upgrades.needs_downtime(*key) for key in list_unapplied()) or upgrades.list_skipped():
            if not options["ignore_sessions"]:
                _require_stopped()
            super().handle(*args, **options)
        elif options["migration_name"]:
            super().handle(*args, **options)
        else:
            self._migrate_between_requests(*args, **options)
        if only_reads or list_unapplied():
            return
        if upgrades.list_skipped():
            # No older process runs, and none can be started again, so nothing has to wait.
            upgrades.finish(Actor.system("upgrade"))
        elif not upgrades.is_finished(VERSION):
            # `quorate setup` and upgrade scripts migrate with verbosity 0, and their operator must know too.
            self.stdout.write(upgrades.REMINDER)
        if outdated := _describe_outdated_nodes():
            self.stdout.write(
                f"These nodes stay offline until they run {PREVIOUS_VERSION} or newer: {outdated}."
            )

    def _check_servers(self) -> None:
        with connection.cursor() as cursor:
            problems = list(server_requirements.check_postgres(cursor))
        # A migration needs no Redis, and /readyz reports its outage.
        with suppress(RedisError):
            if client := heartbeats.shared_redis():
                problems += server_requirements.check_redis(client)
        if fatal := [each.text for each in problems if each.is_fatal]:
            raise CommandError(" ".join(["Nothing was migrated.", *fatal]))
        for problem in problems:
            self.stderr.write(f"Warning: {problem.text}")

    def _migrate_between_requests(self, *args: Any, **options: Any) -> None:
        """Apply each migration as soon as it gets its locks without holding up other transactions."""
        for _ in range(_MAX_TRIES):
            try:
                with late_locking(), connection.execute_wrapper(_limit_lock_wait):
                    super().handle(*args, **options)
            except OperationalError as error:
                if getattr(error.__cause__, "sqlstate", None) != _LOCK_NOT_AVAILABLE:
                    raise
                # Django leaves the transaction open if a deferred statement, such as a foreign key, fails.
                connection.close()
                connection.connect()
                self.stdout.write(" A table is in use. Trying again.")
                time.sleep(_PAUSE_S)
            else:
                return
        raise CommandError(
            "A long transaction, a backup or a vacuum keeps a table locked. The running coordinator is not"
            " affected. Run this command again later."
        )


def list_unapplied() -> list[tuple[str, str]]:
    """Return the app and the name of each migration that the database lacks."""
    executor = MigrationExecutor(connection)
    plan = executor.migration_plan(executor.loader.graph.leaf_nodes())
    return [(migration.app_label, migration.name) for migration, _ in plan]


def _require_stopped() -> None:
    if others := upgrades.describe_other_releases():
        raise CommandError(
            f"Nothing was migrated. Only {PREVIOUS_VERSION} can keep running during this upgrade, and only"
            f" after its own `upgrade finish`. {others} Stop the coordinator on every machine, back up the"
            " database, and run this command again. If it is stopped, add --ignore-sessions."
        )


def _describe_outdated_nodes() -> str:
    nodes = Node.objects.exclude(pk__in=retired_nodes()).only("name", "software").order_by("name")
    return ", ".join(f"{each.name} ({each.software})" for each in nodes if is_outdated(each))


def _limit_lock_wait(
    execute: Callable[..., Any], sql: str, parameters: Any, many: bool, context: dict[str, Any]
) -> Any:
    # A setting of the session would reach other clients behind a pooler, so each transaction gets its own.
    if connection.in_atomic_block:
        execute(_LIMIT_LOCK_WAIT, None, False, context)
    return execute(sql, parameters, many, context)

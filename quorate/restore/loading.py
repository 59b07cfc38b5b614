"""The steps of `restored load`. A crash keeps the previous data, and the steps can be repeated."""

from contextlib import suppress
from dataclasses import dataclass, field
from io import StringIO
from pathlib import Path
from typing import Any

from django.apps import apps
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.migrations.loader import MigrationLoader

from quorate.payments.models import AccessCheck, BaseCounter, CommitCounter, RestoreCause
from quorate.restore import access, detection, guard, postgres_dump, sqlite_dump, state
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Organisation
from vaults.revocations import kinds, record


@dataclass
class Outcome:
    """The result of a load. `restored` is the number of vaults that have entered the state Restored."""

    skipped_tables: list[str]
    restored: int = 0
    withdrawn_again: list[str] = field(default_factory=list)


def load(*, actor: Actor, file: Path, is_move: bool, ignores_sessions: bool) -> Outcome:
    """Replace the coordinator's data with a dump. Raises ServiceError 2029, and then keeps the data."""
    if not file.exists():
        raise wrong_state(f"The file {file} does not exist.")
    dump = postgres_dump if connection.vendor == "postgresql" else sqlite_dump
    try:
        record.summarise()
        with dump.exclusive_use(ignores_sessions=ignores_sessions):
            _save_evidence()
            with dump.replacing_data(file) as skipped_tables:
                _migrate()
                _check_complete()
                outcome = Outcome(skipped_tables)
                with transaction.atomic():
                    if is_move:
                        _finish_move()
                    else:
                        _finish_restore(actor, outcome)
                    detail = {"file": ascii(file.name)[1:-1], "move": is_move}
                    actor.record_audit_event("database.loaded", "coordinator", detail)
                    dump.discard_previous()
                return outcome
    except record.RecordUnavailable:
        raise wrong_state("The record of withdrawn access cannot be read. Start Redis.") from None


def _save_evidence() -> None:
    """Copy what the previous data proves to the places outside it, as far as that data is readable."""
    if not guard.is_loading():
        for step in (access.catch_up, _raise_marks):
            with suppress(DatabaseError):
                step()


def _raise_marks() -> None:
    for key, count in _list_counts():
        guard.raise_mark(key, count)


def _list_counts() -> list[tuple[Any, int]]:
    """Return the key and the value of each counter that has a mark."""
    tables: list[Any] = [each for each in apps.get_models() if issubclass(each, BaseCounter)]
    addresses = (row for each in tables for row in each.objects.values_list("pk", "next_index"))
    return [*CommitCounter.objects.values_list("key", "count"), *addresses]


def _migrate() -> None:
    loader = MigrationLoader(connection)
    unknown = loader.applied_migrations.keys() - loader.disk_migrations.keys()
    if newer := sorted(f"{app}.{name}" for app, name in unknown if app in loader.migrated_apps):
        raise wrong_state(f"The dump is from a newer release, with {newer[0]}. Install that release first.")
    call_command("migrate", interactive=False, ignore_sessions=True, verbosity=0, stdout=StringIO())


def _check_complete() -> None:
    tables = connection.introspection
    if missing := sorted({*tables.django_table_names()} - {*tables.table_names(include_views=True)}):
        raise wrong_state(f"The dump lacks the table {missing[0]}. Use a dump of the whole database.")
    if not Organisation.objects.exists():
        raise wrong_state("The dump has no organisation, so it is from a coordinator that was never used.")


def _finish_restore(actor: Actor, outcome: Outcome) -> None:
    outcome.withdrawn_again, is_complete = access.catch_up_after_restore(is_copy=True)
    outcome.restored = state.enter_all(actor, RestoreCause.COMMAND, needs_review=not is_complete)
    if not is_complete:
        AccessCheck.objects.update(awaits_operator=True)
        for end in kinds.END:
            end()


def _finish_move() -> None:
    """Let the rows that held in the dumped database hold in this one, unless commits are known to be lost."""
    # The dump of a release before 0.6.0 does not say which database it is from.
    source = CommitCounter.objects.values_list("database_identity", flat=True).first()
    for model in apps.get_models():
        if model is not CommitCounter and hasattr(model, "database_identity"):
            rows = model._default_manager.filter(database_identity__contains="/")
            found = rows.order_by().values_list("database_identity", flat=True).distinct()
            valid = [each for each in found if source in (None, guard.copy_identity(each))]
            rows.filter(database_identity__in=valid).update(database_identity=guard.database_identity())
    detection.load_counter()
    CommitCounter.objects.update(database_identity=guard.copy_identity())
    is_revived = access.catch_up(is_copy=True)
    if is_revived or any(guard.read_mark(key) > count for key, count in _list_counts()):
        raise wrong_state("The dump lacks commits that the coordinator has made. Load it without --move.")
    transaction.on_commit(lambda: _raise_marks(), robust=True)

"""The steps of `restored load`. A crash keeps the previous data, and the steps can be repeated."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from io import StringIO
from pathlib import Path
from typing import Any
from uuid import UUID

from django.apps import apps
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.migrations.loader import MigrationLoader
from redis import RedisError

from foundation.runtime import heartbeats
from quorate.payments.models import BaseCounter, CommitCounter, RestoreCause
from quorate.restore import access, detection, guard, postgres_dump, sqlite_dump, state
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Organisation, RootKey
from vaults.revocations import record

_OTHER_KEY = (
    "The dump was made under another SECRET_KEY. Put that key back. Otherwise the nodes cannot hand back the"
    " transfers that they signed after the backup, so those could be paid again. Authenticator apps, the"
    " headers of webhooks, unsent invitations and the second copies of wallet backups would be lost too. To"
    " accept these losses, add --accept-other-secret-key."
)


@dataclass(frozen=True)
class Consent:
    """What the operator has stated or accepted. `without_vaults` has ids or names."""

    is_move: bool = False
    ignores_sessions: bool = False
    other_secret_key: bool = False
    without_vaults: Sequence[str] = ()


@dataclass
class Outcome:
    """The result of a load. `restored` is the number of vaults that have entered the state Restored.

    `secret_key` is what `compare_secret_key` has returned.
    """

    skipped_tables: list[str]
    skipped_objects: list[str]
    secret_key: str
    restored: int = 0
    withdrawn_again: list[str] = field(default_factory=list)


def load(*, actor: Actor, file: Path, consent: Consent) -> Outcome:
    """Replace the coordinator's data with a dump. Raises ServiceError 2029, and then keeps the data."""
    dump = _choose_format(file)
    try:
        record.summarise()
        with dump.exclusive_use(ignores_sessions=consent.ignores_sessions):
            _require_unused_redis()
            present = dump.list_keyed_vaults()
            _save_evidence()
            with loaded_data(file) as outcome:
                _check_vaults(present, consent.without_vaults)
                if outcome.secret_key == "other" and not consent.other_secret_key:  # noqa: S105
                    raise wrong_state(_OTHER_KEY)
                with transaction.atomic():
                    if consent.is_move:
                        _finish_move()
                    else:
                        _finish_restore(actor, outcome)
                    CommitCounter.objects.update(secret_fingerprint=detection.fingerprint_secret_key())
                    detail = {"file": ascii(file.name)[1:-1], "move": consent.is_move}
                    actor.record_audit_event("database.loaded", "coordinator", detail)
                    dump.discard_previous()
                return outcome
    except record.RecordUnavailable:
        raise wrong_state("The record of withdrawn access cannot be read. Start Redis.") from None


@contextmanager
def loaded_data(file: Path) -> Iterator[Outcome]:
    """Let the block work on the migrated data of a dump. An exception brings the previous data back."""
    with _choose_format(file).replacing_data(file) as skipped:
        _migrate()
        _check_complete()
        yield Outcome(skipped.skipped_tables, skipped.skipped_objects, compare_secret_key())


def compare_secret_key() -> str:
    """Return whether the data is from the "same" or an "other" SECRET_KEY, or "unknown" before 0.8.0."""
    if not (stored := CommitCounter.objects.values_list("secret_fingerprint", flat=True).first()):
        return "unknown"
    return "same" if stored == detection.fingerprint_secret_key() else "other"


def _choose_format(file: Path) -> Any:
    if not file.exists():
        raise wrong_state(f"The file {file} does not exist.")
    if file.is_dir() and not (file / "toc.dat").exists():
        # The newest backup may be from after the damage, or from a new and empty installation.
        raise wrong_state(f"{file} is a folder, and no dump. Name one backup's file.")
    return postgres_dump if connection.vendor == "postgresql" else sqlite_dump


def _require_unused_redis() -> None:
    """Refuse the Redis of a running coordinator, which would take the load for its own restore."""
    try:
        is_used = heartbeats.is_anything_running()
    except RedisError:
        raise record.RecordUnavailable from None
    if is_used:
        raise wrong_state(
            "A running coordinator uses this Redis. Stop it on every machine. To try a backup out, run"
            " `quorate manage backup test` instead."
        )


def _check_vaults(present: Mapping[UUID, str], named: Sequence[str]) -> None:
    kept = set(RootKey.objects.values_list("vault", flat=True))
    lost = {str(key): name for key, name in present.items() if key not in kept}
    if unknown := [each for each in named if each not in (*lost, *lost.values())]:
        raise wrong_state(
            f"The dump lacks no key of a vault {unknown[0]} of the present database. Check --without-vault."
        )
    if unnamed := [f"{name} ({key})" for key, name in lost.items() if not {key, name} & {*named}]:
        raise wrong_state(
            f"The dump lacks the keys of these vaults of the present database: {', '.join(unnamed)}."
            " Check that it is from this installation. If it is only older than they are, name each with"
            " --without-vault. Their holders' nodes can then bring the keys back."
        )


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
    outcome.restored = state.enter_all(actor, RestoreCause.COMMAND, is_record_complete=is_complete)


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
    is_revived = access.catch_up(is_stated=True)
    if is_revived or any(guard.read_mark(key) > count for key, count in _list_counts()):
        raise wrong_state("The dump lacks commits that the coordinator has made. Load it without --move.")
    transaction.on_commit(lambda: _raise_marks(), robust=True)

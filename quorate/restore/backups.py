"""The making of the database's backups, which are files in one folder."""

import fcntl
import os
import re
from pathlib import Path

from django.apps import apps
from django.db import connection
from django.utils import timezone

from quorate.payments.models import CommitCounter
from quorate.restore import access, detection, guard, postgres_dump, postgres_programs, sqlite_dump
from vaults.errors import wrong_state
from vaults.models import Organisation, RootKey

KEPT_DAYS = 14
_NAME = re.compile(r"quorate-(\d{8})T\d{6}Z\.dump")


def list_backups(folder: Path) -> list[Path]:
    """Return the backups in a folder, the oldest first."""
    return sorted(each for each in folder.iterdir() if _NAME.fullmatch(each.name))


def choose_file(path: Path) -> Path:
    """Return the newest backup in a folder of backups, and any other path unchanged."""
    return [path, *(list_backups(path) if path.is_dir() else ())][-1]


def has_keys() -> bool:
    """Return whether the database has a vault's key or an embedded wallet."""
    return RootKey.objects.exists() or apps.get_model("waas", "Wallet").objects.exists()


def make_backup(folder: Path, *, kept_days: int = KEPT_DAYS, is_daily: bool = False) -> Path | None:
    """Write a backup, and delete those of all but the newest `kept_days` days.

    Returns None if there is nothing to back up. With `is_daily`, returns today's backup if there is one.
    Raises ServiceError 2029 or OSError.
    """
    if connection.vendor == "postgresql":
        postgres_dump.require_direct()
    if guard.is_loading():
        raise wrong_state(access.UNFINISHED)
    # The daily backups of a new installation would displace those that were copied back to it.
    if not (has_keys() if is_daily else Organisation.objects.exists()):
        return None
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        now = timezone.now()
        file = folder / f"quorate-{now:%Y%m%dT%H%M%S}Z.dump"
        if is_daily and (today := [each for each in list_backups(folder) if _day(each) == _day(file)]):
            return today[-1]
        detection.load_counter()
        _write(file)
        os.fsync(descriptor)
        CommitCounter.objects.update(backed_up_at=now)
        # Days are counted instead of files or age, so that neither many runs nor a long pause cost a backup.
        kept = {_day(file), *sorted(set(map(_day, list_backups(folder))))[-kept_days:]}
        for each in list_backups(folder):
            if _day(each) not in kept:
                each.unlink()
        return file
    finally:
        os.close(descriptor)


def _write(file: Path) -> None:
    """Write the file under another name first, so that a crash leaves no backup that is cut off."""
    draft = file.with_name(".unfinished")
    draft.unlink(missing_ok=True)
    draft.touch(mode=0o600)
    try:
        (postgres_programs if connection.vendor == "postgresql" else sqlite_dump).write_dump(draft)
        with draft.open("rb") as written:
            os.fsync(written.fileno())
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)


def _day(file: Path) -> str:
    return _NAME.sub(r"\1", file.name)

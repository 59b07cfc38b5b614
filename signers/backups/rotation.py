"""Unattended backup rotation: write a new backup when the node changes, and delete superseded ones."""

import json
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from itertools import count, pairwise, zip_longest
from pathlib import Path

from signers.backups import backup_restore, file_format, tables
from signers.backups.contents import BackupPart
from signers.backups.file_format import BackupFile
from signers.backups.retention import (
    find_needed_shares,
    has_conflict,
    has_lost_activated_share,
    is_from_lost_period,
)
from signers.backups.saved_copy import SavedCopy
from signers.backups.snapshot import take_snapshot, vault_sets
from signers.errors import NodeError
from signers.store.engine.encryption import UnlockSecret
from signers.store.store import clock
from signers.workflow.node import SignerNode

_DAY_MS = 24 * 3600 * 1000
# The clock may have been set back slightly since the last backup.
_CLOCK_SKEW_MS = 60_000


@dataclass(frozen=True)
class RotationResult:
    """The result of one rotation.

    `created` is true if `newest` was just written, and false if it was still up to date. `deleted` lists the
    deleted files. `unreadable` has an error message for each file that the operator should inspect.
    `is_saved` is true if somebody has said where the folder is copied to.
    """

    newest: Path
    created: bool
    deleted: tuple[Path, ...]
    unreadable: tuple[str, ...]
    is_saved: bool


def rotate_backups(node: SignerNode, folder: Path, secret: UnlockSecret, days: int) -> RotationResult:
    """Ensure that the newest backup in `folder` is up to date and opens with `secret`.

    An older backup is deleted `days` days after its successor was written. The delay is needed because t
    holders' backups recover a key only if they are from the same epoch, and other holders may back up later.
    It stays for as long as `signers.backups.retention` needs one of its shares, or its vault has a conflict.
    Raises NodeError.
    """
    _require_folder(folder)
    backups, unreadable = _list_backups(node, folder, clock() - days * _DAY_MS)
    newest = backups[-1] if backups else None
    created = newest is None or not _is_up_to_date(node, newest[1], secret)
    if newest is None or created:
        path = new_backup_path(node, folder)
        newest = path, backup_restore.create_backup(node, path, secret)
        backups.append(newest)
    is_saved = SavedCopy(node.store).record_automatic(newest[1])
    expired = _list_expired(node, folder, [backup for _, backup in backups], days)
    for path, backup in (each for each in backups if each[0] in expired):
        try:
            is_needed = has_lost_activated_share(
                node.store, backup_restore.open_backup(backup, secret).parts()
            )
        except NodeError:  # The file may have an earlier password.
            is_needed = is_from_lost_period(node.store, backup.label.made_at)
        if is_needed:
            expired.remove(path)
    for path in expired:
        path.unlink(missing_ok=True)
    return RotationResult(newest[0], created, tuple(expired), tuple(unreadable), is_saved)


def confirm_mirror(node: SignerNode, folder: Path, place: str) -> None:
    """Count the automatic backups in `folder`, which are copied to `place`. Raises NodeError."""
    _require_folder(folder)
    (saved := SavedCopy(node.store)).confirm_mirror(folder, place)
    for _, backup in _list_backups(node, folder, 0)[0][-1:]:
        saved.record_automatic(backup)


def _require_folder(folder: Path) -> None:
    if not folder.is_dir():
        # The folder is not created here, because it may be on a disk that is not mounted right now.
        raise NodeError("no_folder", f"{folder} is not an existing folder: check that its disk is mounted")


def _list_expired(node: SignerNode, folder: Path, backups: list[BackupFile], days: int) -> list[Path]:
    now = clock()
    cutoff = now - days * _DAY_MS
    old = {each: vault_sets(each.sets()) for each, later in pairwise(backups) if later.label.made_at < cutoff}
    # The first parts of the other files are enough to notice early that a share has ended.
    shares = vault_sets(share for each in backups for share in old.get(each, each.label.sets))
    saved = {each for each in vault_sets(backups[-1].sets()) if not has_conflict(node.store, each.vault_id)}
    needed = find_needed_shares(node.store, folder, shares - saved, now, cutoff)
    return [backup.path for backup, held in old.items() if not held & needed]


_SUFFIX = ".quorate"


def new_backup_path(node: SignerNode, folder: Path) -> Path:
    """Return an unused path for a backup that is made now, with a name that the rotation recognises."""
    # The name has whole seconds, so a second backup within one second takes the next name.
    times = (datetime.fromtimestamp(second, UTC) for second in count(clock() // 1000))
    paths = (folder / f"{_file_prefix(node)}{time:%Y%m%dT%H%M%SZ}{_SUFFIX}" for time in times)
    return next(path for path in paths if not path.exists())


def _file_prefix(node: SignerNode) -> str:
    return f"{node.identity.node_id[:13]}-"


def _list_backups(
    node: SignerNode, folder: Path, cutoff: int
) -> tuple[list[tuple[Path, BackupFile]], list[str]]:
    """Return this node's backups in `folder`, oldest first, and the errors for unreadable files."""
    backups, unreadable = [], []
    for path in folder.glob(f"{_file_prefix(node)}*{_SUFFIX}"):
        try:
            backup = file_format.read_first_part(path)
            # The folder can hold many large files. Only one from before `cutoff` can replace another.
            if not cutoff <= backup.label.made_at <= clock() + _CLOCK_SKEW_MS:
                file_format.read(path)
        except NodeError as error:
            unreadable.append(error.message)
            continue
        if backup.label.node_id == node.identity.node_id:
            backups.append((path, backup))
    # A backup dated in the future was written while the clock was wrong. It sorts first, so it is replaced.
    now = clock() + _CLOCK_SKEW_MS
    return sorted(
        backups, key=lambda entry: (made_at := entry[1].label.made_at) <= now and made_at
    ), unreadable


def _is_up_to_date(node: SignerNode, backup: BackupFile, secret: UnlockSecret) -> bool:
    """Return whether a new backup would have the same contents, apart from the last day's payments."""
    ignored = tables.ACTIVITY if clock() - backup.label.made_at < _DAY_MS else ()
    with take_snapshot(node) as snapshot:
        try:
            saved = _list_items(backup_restore.open_backup(backup, secret).parts(), ignored)
            return all(old == new for old, new in zip_longest(saved, _list_items(snapshot.parts(), ignored)))
        except NodeError:
            return False


def _list_items(parts: Iterable[BackupPart], ignored: Collection[str]) -> Iterator[tuple[str, bytes]]:
    """Yield the name and a hash of each value in a backup, except its time and the `ignored` tables."""
    for part in parts:
        fields = json.loads(part.encode())
        fields.pop("made_at", None)
        rows = [entry for entry in fields.pop("tables").items() if entry[0] not in ignored]
        # Lists are flattened, because the ignored rows move the boundaries between the parts.
        for name, value in (*fields.items(), *rows):
            for item in value if isinstance(value, list) else [value]:
                yield name, sha256(json.dumps(item).encode()).digest()

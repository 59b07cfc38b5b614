"""Backups without a person: a new one when the shares have changed, and an end for those before it."""

from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path

from signers.backups import file, nodes, tables
from signers.backups.file import BackupFile
from signers.errors import NodeError
from signers.store.sealing import Secret
from signers.store.store import clock
from signers.vault.node import Node

_DAY_MS = 24 * 3600 * 1000
# A clock may have gone back a little since the last backup.
_PERHAPS_NOW_MS = 60_000


@dataclass(frozen=True)
class Kept:
    """made: the new backup, None where the newest one is still good; ended: files that were deleted;
    unreadable: files that somebody should look at."""

    newest: Path
    made: bool
    ended: tuple[Path, ...]
    unreadable: tuple[str, ...]


def keep(node: Node, folder: Path, secret: Secret, days: int) -> Kept:
    """See to it that the newest backup in `folder` has every share of now and opens with `secret`.

    An older one stays for `days` after the next was made: t holders' backups give a key back only where they
    are of one epoch, and the others' may be a little later. Raises NodeError.
    """
    if not folder.is_dir():
        # Not made here: behind it may be a medium that is not there just now.
        raise NodeError("no_folder", f"{folder} is no folder: is its disk mounted?")
    found, unreadable = _own(node, folder)
    newest = found[-1] if found else None
    made = newest is None or not _is_good(node, newest[1], secret)
    if newest is None or made:
        now = datetime.fromtimestamp(clock() / 1000, UTC)
        path = folder / f"{_prefix(node)}{now:%Y%m%dT%H%M%SZ}{_SUFFIX}"
        nodes.make(node, path, secret)
        newest = path, file.read(path)
        found.append(newest)
    limit = clock() - days * _DAY_MS
    ended = [path for (path, _), (_, successor) in pairwise(found) if successor.label.made_at < limit]
    for path in ended:
        path.unlink(missing_ok=True)
    return Kept(newest[0], made, tuple(ended), tuple(unreadable))


_SUFFIX = ".quorate"


def _prefix(node: Node) -> str:
    return f"{node.identity.node_id[:13]}-"


def _own(node: Node, folder: Path) -> tuple[list[tuple[Path, BackupFile]], list[str]]:
    """The files that `keep` made here, oldest first, and why others with such names are none."""
    found, unreadable = [], []
    for path in folder.glob(f"{_prefix(node)}*{_SUFFIX}"):
        try:
            backup = file.read(path)
        except NodeError as error:
            unreadable.append(error.message)
            continue
        if backup.label.node_id == node.identity.node_id:
            found.append((path, backup))
    # One of a later time was made while the clock was wrong: others take its place.
    now = clock() + _PERHAPS_NOW_MS
    return sorted(found, key=lambda each: (made := each[1].label.made_at) <= now and made), unreadable


def _is_good(node: Node, backup: BackupFile, secret: Secret) -> bool:
    """Whether a copy of the node could start from it with all its shares, and with the same restrictions."""
    if set(backup.label.sets) != nodes.described(node):
        return False
    try:
        contents = nodes.check(backup, secret)
    except NodeError:
        return False
    return tables.restrictions(contents.tables) == tables.restrictions(tables.read(node.store.database))

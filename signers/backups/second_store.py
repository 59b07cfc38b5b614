"""A node's second store: a folder on another disk, with one encrypted file for each wallet or key.

The files are encrypted under a key that follows from the node's identity, which the folder has in a backup.
So the folder and the backup password are enough to restore the signer.
"""

import re
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any

from mpc.encoding import tagged_hash
from signers.backups import file_format
from signers.checks.rules.local_policy import POLICY_FILE, load_policy
from signers.errors import NodeError, RefusalError
from signers.input_files import read_file
from signers.platforms import files
from signers.store.engine.encryption import AssociatedData, DataKey, write_new_private_file
from signers.store.engine.opening import DATABASE_FILE
from signers.store.identity import NodeIdentity
from signers.threads import start_thread
from wire.wallets.wallet_order import DOMAIN

NODE_FILE = "node.quorate"
# The names of the records of wallets.toml, of api.toml, and of the API's users and policies.
RULES, API_SETTINGS, API_ACCESS = "rules", "api_settings", "api_access"
# The record of a key of the node's API has this prefix before the key's ID.
API_KEY = "key_"
_COPY = "copy_"
_WAIT_S = 2.0
_FILE_NAME = re.compile(r"(\w+)\.([1-9][0-9]{0,14})")


class StoreDown(RefusalError):
    """The second store cannot be used. `cause` is for the operator, and is not sent to users."""

    def __init__(self, cause: str = "") -> None:
        super().__init__(
            "second_store_down", "the signer's second store is unavailable or not set up: try again later"
        )
        self.cause = cause


def record_name(wallet_id: str) -> str:
    return sha256(wallet_id.encode()).hexdigest()


def copy_name(wallet_id: str) -> str:
    """Return the name of the copy of a wallet's backup files."""
    return _COPY + record_name(wallet_id)


def is_independent(folder: Path, *, state: Path, url: str, is_replicated: bool) -> bool:
    """Return whether a store in `folder` counts for the new keys of the node in `state`.

    `url` is that of the node's coordinator or relay, because a demo runs only on loopback.
    """
    # With Postgres, the disk of the state folder still has the key file or the settings.
    own = {path.stat().st_dev for path in (state, state / DATABASE_FILE) if path.exists()}
    return is_replicated or folder.stat().st_dev not in own or load_policy(state / POLICY_FILE, url).demo


class SecondStore:
    """Thread-safe access to the folder that `locate` returns. All methods raise StoreDown.

    `counts` tells whether that folder counts for new keys. `failures` counts the failed accesses. A write
    that has failed may still arrive.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        locate: Callable[[], Path | None],
        counts: Callable[[Path], bool] = lambda _: False,
    ) -> None:
        self.locate, self._counts, self.failures = locate, counts, 0
        self._node_id = identity.node_id
        self._key = DataKey(tagged_hash("quorate/wallet-store/v1", identity.secret()))
        self._busy = threading.Lock()
        self._last_failed: Future[Any] | None = None

    def require_independent(self) -> None:
        """Check that the store is set up and counts for new wallets and keys."""
        if not self._access(self._counts):
            raise StoreDown(
                f"{self.locate()} is on the node's own file system: run `wallet-store init` on another disk,"
                " or set `second_store_is_replicated = true` if this storage is replicated"
            )

    def read(self, name: str) -> tuple[int, bytes]:
        """Return the highest revision of a record, or 0, with its contents, or b"" if they are damaged."""

        def read(root: Path) -> tuple[int, bytes]:
            folder = _folder_of(root, name)
            revision = _revisions_in(folder).get(name, 0)
            sealed = (folder / f"{name}.{revision}").read_bytes() if revision else b""
            try:
                contents = self._key.open(self._associated_data(name, revision), sealed)
            except NodeError:
                return revision, b""
            # A crash may have interrupted the write's deletions.
            with suppress(OSError):
                _delete_below(folder, name, revision)
            return revision, contents

        return self._access(read)

    def write(self, name: str, revision: int, contents: bytes) -> None:
        """Write a new revision durably, and delete the lower ones. An existing file is never replaced."""
        sealed = self._key.seal(self._associated_data(name, revision), contents)

        def write(root: Path) -> None:
            folder = _folder_of(root, name)
            if not _revisions_in(folder):
                files.make_private_folder(folder)
                # A durable write in each parent also makes the names of new folders durable.
                for parent in folder.relative_to(root).parents:
                    _write_probe(root / parent)
            write_new_private_file(folder / f"{name}.{revision}", sealed)
            _delete_below(folder, name, revision)

        self._access(write)

    def delete(self, name: str) -> None:
        """Delete all revisions of a record."""
        self._access(lambda root: _delete_below(_folder_of(root, name), name, 10**15))

    def copy_file(self, name: str, path: Path) -> None:
        """Write a settings file as the record `name` if it has changed."""
        (revision, stored), contents = self.read(name), read_file(path)
        if stored != contents:
            self.write(name, revision + 1, contents)

    def probe(self) -> None:
        """Check that the store accepts writes."""
        self._access(_write_probe)

    def revisions(self, area: str = "wallets") -> dict[str, int]:
        """Return the highest revision of each record in the folder `wallets` or `api`, by name."""
        revisions: dict[str, int] = {}
        for folder in self._access(lambda root: [x for x in _entries(root / area) if len(x.name) == 3]):
            revisions |= self._access(partial(lambda each, _: _revisions_in(each), folder))
        return revisions

    def _access[T](self, job: Callable[[Path], T]) -> T:
        """Run `job` alone and in its own thread, because a network mount can block for ever."""
        root = self.locate()
        if root is None:
            raise StoreDown("`second_store` is not set: run `wallet-store init` on another disk")
        if (self._last_failed and not self._last_failed.done()) or not self._busy.acquire(timeout=_WAIT_S):
            raise StoreDown(f"{root} does not respond")

        def run() -> T:
            try:
                # The folder of a missing mount must not pass for an empty store.
                if file_format.read_first_part(root / NODE_FILE).label.node_id != self._node_id:
                    raise NodeError("foreign_backup", "it is the second store of another node")
                return job(root)
            finally:
                self._busy.release()

        future = start_thread(run)
        try:
            return future.result(_WAIT_S)
        except (OSError, NodeError) as error:
            self._last_failed, self.failures = future, self.failures + 1
            raise StoreDown(f"{root}: {str(error) or 'no response'}") from None

    def _associated_data(self, name: str, revision: int) -> AssociatedData:
        return AssociatedData("wallet-record", self._node_id, domain=DOMAIN, group_id=name, epoch=revision)


def _folder_of(root: Path, name: str) -> Path:
    # A signer of 0.6.0 would take any other file in `wallets` for a damaged record.
    if name.startswith(_COPY):
        return root / "backups" / name.removeprefix(_COPY)[:3]
    if name.startswith(API_KEY):
        return root / "api" / name.removeprefix(API_KEY)[:3]
    return root if name in (RULES, API_SETTINGS, API_ACCESS) else root / "wallets" / name[:3]


def _entries(folder: Path) -> list[Path]:
    # Unlike `glob`, this does not take an unreadable folder for an empty one.
    try:
        return list(folder.iterdir())
    except FileNotFoundError:
        return []


def _revisions_in(folder: Path) -> dict[str, int]:
    matches = (_FILE_NAME.fullmatch(path.name) for path in _entries(folder))
    return dict(sorted((match[1], int(match[2])) for match in matches if match))


def _delete_below(folder: Path, name: str, revision: int) -> None:
    """Delete a record's lower revisions and unfinished files, which may have shares that were erased."""
    for path in _entries(folder):
        match = _FILE_NAME.match(path.name.lstrip("."))
        if match and match[1] == name and int(match[2]) < revision:
            path.unlink(missing_ok=True)


def _write_probe(folder: Path) -> None:
    (folder / ".probe").unlink(missing_ok=True)
    write_new_private_file(folder / ".probe", b"\n")
    (folder / ".probe").unlink()

"""The backup page, which makes a backup and runs its restore test (R30).

The page's access code must not be enough to obtain the node's key shares. The browser therefore receives a
backup only in exchange for the password of the node's automatic backups, which this page never shows. A node
without that password writes the backup to its own disk, where only the node's user can read it.
"""

import hmac
import shutil
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from signers.backups import backup_restore, rotation, snapshot
from signers.backups.automatic import AutomaticBackups
from signers.backups.password import correct_typed_password
from signers.errors import NodeError, format_utc
from signers.store import backup_records
from signers.store.engine import encryption
from signers.store.engine.encryption import UnlockSecret
from signers.store.store import NodeStore, clock
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.node import SignerNode

# The page accepts this many wrong passwords in an hour.
MAX_PASSWORD_ATTEMPTS = 5
_ATTEMPT_WINDOW_MS = 3600 * 1000
_ATTEMPTS_SETTING = "backup_password_attempts"
_TOO_MANY_ATTEMPTS = "too_many_attempts"


def check_backup_password(node: SignerNode, typed: str, *, is_displayed: bool = False) -> UnlockSecret:
    """Return the password of the automatic backups if the holder has typed it. Raises NodeError.

    Attempts are limited, unless the page displays the password anyway.
    """
    secret, attempt = AutomaticBackups(node).password(), encryption.parse_password(typed)
    if not is_displayed:
        _use_password_attempt(node.store)
    if not hmac.compare_digest(correct_typed_password(attempt.value), correct_typed_password(secret.value)):
        node.store.log("wrong_backup_password", "a wrong backup password was typed on the node's page")
        raise NodeError(
            "wrong_backup_password", "this is not the node's backup password: check it and type it again"
        )
    node.store.set_setting(_ATTEMPTS_SETTING, "")
    return secret


def _use_password_attempt(store: NodeStore) -> None:
    """Count an attempt before the password is compared. Raises NodeError if no attempt is left.

    The count is in the store, so neither a new browser session nor a restart resets it.
    """
    now = clock()
    with store.database.exclusive_transaction():
        times = [int(time) for time in store.setting(_ATTEMPTS_SETTING).split()]
        recent = [time for time in times if now - _ATTEMPT_WINDOW_MS < time]
        if len(recent) >= MAX_PASSWORD_ATTEMPTS:
            raise NodeError(
                _TOO_MANY_ATTEMPTS,
                f"a wrong password was typed {MAX_PASSWORD_ATTEMPTS} times: try again after"
                f" {format_utc(min(recent) + _ATTEMPT_WINDOW_MS)}, or run `quorate-signer backup make`"
                " on the node's machine",
            )
        store.set_setting(_ATTEMPTS_SETTING, " ".join(map(str, (*recent, now))))


class BackupPages:
    """The backup views, for one browser session."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node = node
        self._renderer = renderer
        self._state = node.policy_path.parent.absolute()
        self._backups = AutomaticBackups(node)

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a backup page."""
        views: dict[tuple[str, str], Callable[[], PageResponse]] = {
            ("GET", "/backup"): self._backup_page,
            ("POST", "/backup/save"): lambda: self._save(form),
            ("POST", "/backup/download"): lambda: self._download(form),
        }
        view = views.get((method, path))
        try:
            return view() if view else None
        except NodeError as error:
            return self._backup_page(429 if error.code == _TOO_MANY_ATTEMPTS else 400, error=error.message)

    def _backup_page(self, status: int = 200, *, error: str = "", saved_path: str = "") -> PageResponse:
        backup, restore_test = (
            backup_records.load_event_time(self._node.store, event)
            for event in (backup_records.BACKUP, backup_records.DRILL)
        )
        return self._renderer.render(
            "backup.html",
            status,
            error=error,
            saved_path=saved_path,
            has_shares=snapshot.has_shares(self._node),
            last_backup=format_utc(backup) if backup else "",
            last_restore_test=format_utc(restore_test) if restore_test else "",
            has_password=self._backups.has_password,
            password_file=str(self._backups.password_file) if self._backups.password_file.exists() else "",
        )

    def _save(self, form: Mapping[str, str]) -> PageResponse:
        """Write a backup with a new password to the node's disk."""
        # The folder of the automatic backups is copied off the machine, and the rotation deletes older files.
        if self._backups.has_password:
            raise NodeError(
                "has_backup_password", "this node has a backup password: download a backup with it"
            )
        if form.get("password") != form.get("again"):
            raise NodeError("bad_password", "the two passwords differ: type the same password twice")
        secret = encryption.parse_password(form.get("password", ""), new=True)
        try:
            self._backups.folder.mkdir(mode=0o700, exist_ok=True)
        except OSError as error:
            raise NodeError(
                "file_unwritable", f"cannot create {self._backups.folder}: {error.strerror}"
            ) from None
        return self._backup_page(saved_path=str(self._make_tested_backup(self._backups.folder, secret)))

    def _download(self, form: Mapping[str, str]) -> PageResponse:
        """Return a new backup as a file, if the holder has typed the password of the automatic backups."""
        secret = check_backup_password(self._node, form.get("password", ""))
        with tempfile.TemporaryDirectory(prefix="download-", dir=self._state) as folder:
            path = self._make_tested_backup(Path(folder), secret)
            headers = {"Content-Disposition": f'attachment; filename="{path.name}"'}
            # Windows cannot delete an open file, so the server gets a copy that disappears when it is closed.
            copy = tempfile.TemporaryFile(dir=self._state)  # noqa: SIM115
            with path.open("rb") as file:
                shutil.copyfileobj(file, copy)
        copy.seek(0)
        return PageResponse(200, "", headers, "application/octet-stream", file=copy)

    def _make_tested_backup(self, folder: Path, secret: UnlockSecret) -> Path:
        """Write a backup into the folder, restore a temporary copy from it, and tell the coordinator."""
        path = rotation.new_backup_path(self._node, folder)
        backup_restore.run_restore_test(
            self._node, backup_restore.create_backup(self._node, path, secret), secret
        )
        with suppress(NodeError):  # The running node reports the backup later.
            self._node.deliver()
        return path

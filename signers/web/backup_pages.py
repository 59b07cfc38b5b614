"""The backup page, which makes and tests this node's recovery kit, and asks where it is kept (R30).

The page's access code must not be enough to obtain the node's key shares. The browser therefore receives a
backup only in exchange for the password of the node's automatic backups, which this page never shows. A node
without that password writes the backup to its own disk, where only the node's user can read it.
"""

import hmac
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import IO

from signers.backups import backup_restore, rotation, snapshot
from signers.backups.automatic import AutomaticBackups
from signers.backups.password import correct_typed_password
from signers.backups.saved_copy import SavedCopy
from signers.errors import NodeError, format_utc
from signers.store import backup_records
from signers.store.engine import encryption
from signers.store.engine.encryption import UnlockSecret
from signers.store.store import NodeStore, clock
from signers.web.recovery_kit import write_kit
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.uploads import MAX_KIT_BYTES, uploaded_file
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
        self._backups, self._copy = AutomaticBackups(node), SavedCopy(node.store)

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a backup page."""
        views: dict[tuple[str, str], Callable[[], PageResponse]] = {
            ("GET", "/backup"): self._backup_page,
            ("POST", "/backup/save"): lambda: self._save(form),
            ("POST", "/backup/download"): lambda: self._download(form),
            ("POST", "/backup/confirm"): lambda: self._confirm(form),
            ("POST", "/backup/test"): lambda: self._test(form),
            ("POST", "/backup/destroyed"): self._record_destroyed,
        }
        view = views.get((method, path))
        try:
            return view() if view else None
        except NodeError as error:
            return self._backup_page(429 if error.code == _TOO_MANY_ATTEMPTS else 400, error=error.message)

    def _backup_page(
        self, status: int = 200, *, error: str = "", saved_path: str = "", is_tested: bool = False
    ) -> PageResponse:
        store = self._node.store
        backup, restore_test = (
            backup_records.load_event_time(store, x) if backup_records.load_event_sets(store, x) else None
            for x in (backup_records.BACKUP, backup_records.DRILL)
        )
        page = self._renderer.render(
            "backup.html",
            status,
            error=error,
            saved_path=saved_path,
            is_tested=is_tested,
            missed=self._copy.missed,
            is_outdated=bool(self._copy.warning),
            had_shares=any(each.certificate for each in store.shares.all()),
            folder=str(self._state),
            place=self._copy.place,
            mirror=self._copy.mirror[1],
            has_shares=snapshot.has_shares(self._node),
            last_backup=format_utc(backup) if backup else "",
            last_restore_test=format_utc(restore_test) if restore_test else "",
            has_password=self._backups.has_password,
            password_file=str(self._backups.password_file) if self._backups.password_file.exists() else "",
        )
        return replace(page, upload_path=f"{self._renderer.path_prefix}/backup/test")

    def _save(self, form: Mapping[str, str]) -> PageResponse:
        """Write a kit with a new password to the node's disk."""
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
        name, kit = self._make_kit(secret)
        with kit:
            encryption.write_new_private_file(
                self._backups.folder / name, iter(lambda: kit.read(1 << 20), b"")
            )
        return self._backup_page(saved_path=str(self._backups.folder / name))

    def _download(self, form: Mapping[str, str]) -> PageResponse:
        """Return a new kit as a file, if the holder has typed the password of the automatic backups."""
        name, kit = self._make_kit(check_backup_password(self._node, form.get("password", "")))
        headers = {"Content-Disposition": f'attachment; filename="{name}"'}
        return PageResponse(200, "", headers, "application/zip", file=kit)

    def _make_kit(self, secret: UnlockSecret) -> tuple[str, IO[bytes]]:
        """Return the name and the contents of a kit whose backup has passed its restore test."""
        with tempfile.TemporaryDirectory(prefix="download-", dir=self._state) as folder:
            path = rotation.new_backup_path(self._node, Path(folder))
            backup = backup_restore.create_backup(self._node, path, secret)
            # Windows cannot delete an open file, so the kit is a file that disappears when it is closed.
            kit = tempfile.TemporaryFile(dir=self._state)  # noqa: SIM115
            write_kit(self._node, backup, kit)
            if kit.tell() > MAX_KIT_BYTES:
                kit.close()
                raise NodeError(
                    "file_unwritable", "the kit is too large for this page: run `quorate-signer backup make`"
                )
            backup_restore.run_restore_test(self._node, backup, secret, is_new_kit=True)
        kit.seek(0)
        return f"recovery-kit-{path.stem}.zip", kit

    def _confirm(self, form: Mapping[str, str]) -> PageResponse:
        self._copy.confirm(form.get("place", ""))
        return self._renderer.redirect("/" if self._renderer.desktop.get("step") else "/backup")

    def _test(self, form: Mapping[str, str]) -> PageResponse:
        """Run the restore test of an uploaded kit. Another node's kit is refused before it is decrypted."""
        with tempfile.TemporaryDirectory(prefix="download-", dir=self._state) as folder:
            secret = encryption.parse_password(form.get("password", ""))
            backup_restore.run_restore_test(self._node, uploaded_file(form).read_backup(folder), secret)
        return self._backup_page(is_tested=True)

    def _record_destroyed(self) -> PageResponse:
        self._copy.record_destroyed()
        return self._renderer.redirect("/")

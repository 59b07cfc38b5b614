"""The setup wizard. Its current step follows from the node's store, so it resumes after any interruption."""

from collections.abc import Mapping

from signers.backups import snapshot
from signers.backups.automatic import AutomaticBackups
from signers.backups.password import generate_password
from signers.backups.saved_copy import SavedCopy
from signers.errors import NodeError
from signers.store.tables.requests import ASK, AUTO, RequestRecord
from signers.web.backup_pages import check_backup_password
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status
from wire.intents.intent import Intent

# The steps in their order, each with its label and its page.
STEPS = {
    "join": ("Join", "/"),
    "passkey": ("Passkey", "/setup/passkey"),
    "notifications": ("Notifications", "/messages"),
    "password": ("Backup password", "/setup/password"),
    "pairing": ("Pairing", "/pairing"),
    "key": ("Key", "/setup/key"),
    "backup": ("Backup", "/setup/backup"),
}
_OPTIONAL_STEPS = ("passkey", "notifications")


def describe_step(step: str) -> dict[str, object]:
    """Return the template values of the step bar. `step` is "" after the wizard."""
    return {"step": step, "steps": [(label, name == step) for name, (label, _) in STEPS.items() if step]}


class Wizard:
    """The progress of one node's setup, and the views of the steps that have no page elsewhere."""

    def __init__(self, node: SignerNode) -> None:
        self._node, self._store = node, node.store
        self._backups, self._copy = AutomaticBackups(node), SavedCopy(node.store)

    def require_backup_password(self) -> None:
        """Make the node refuse new shares until its holder has a backup password."""
        if not self._backups.has_password:
            self._backups.set_password(generate_password().encode())
        elif not self._backups.is_confirmed:
            self._backups.set_confirmed(False)

    def current_step(self) -> str:
        """Return the first step that is not done, or "" if all are."""
        store, has_copy = self._store, self._copy.exists
        has_key = has_copy or bool(store.shares.active())
        # Every page needs the step, so an unreadable request must not keep a holder from freezing a vault.
        requests = [] if has_key else self._share_requests()
        done = {
            "passkey": has_key or store.card().credentials or store.setting("wizard_passed_passkey"),
            "notifications": self._node.notifier.address or store.setting("wizard_passed_notifications"),
            "password": self._backups.is_confirmed,
            # A request passes the node's checks only with all pins, which may also have been made pairwise.
            "pairing": has_key or requests or store.vault_names.all(),
            "key": has_key or (requests and not self._waiting_request()),
            "backup": has_copy,
        }
        return next((step for step, is_done in done.items() if not is_done), "")

    def pass_step(self, step: str) -> None:
        """Never ask for an optional step again. Raises NodeError for any other step."""
        if step not in _OPTIONAL_STEPS:
            raise NodeError("step_required", "this step of the setup cannot be skipped")
        self._store.set_setting(f"wizard_passed_{step}", "1")

    def _share_requests(self) -> list[RequestRecord]:
        """Return the open requests that create shares and have passed the node's checks."""
        return [
            record
            for record in self._store.requests.all(open_only=True)
            if record.verdict in (ASK, AUTO) and Intent.parse(record.intent.encode()).makes_shares
        ]

    def _waiting_request(self) -> RequestRecord | None:
        requests = self._share_requests()
        return next((each for each in requests if request_status.waits_for_holder(self._store, each)), None)

    def respond(
        self, renderer: PageRenderer, method: str, path: str, form: Mapping[str, str], *, just_started: bool
    ) -> PageResponse:
        """Run the view for a path under /setup/. Any page but that of the current step leads to that step.

        `just_started` says that a start of the app logged the browser in minutes ago. That proves access
        to the node's files. A session alone must not reveal a password with which it could download shares.
        """
        is_trusted = just_started or not snapshot.has_shares(self._node)
        may_see_password = is_trusted and not self._backups.password_file.exists()
        step = self.current_step()
        match method, path.removeprefix("/setup/"), step:
            case "POST", "skip", _:
                self.pass_step(form.get("step", ""))
            case "POST", "new-password", _:
                if not (may_see_password and just_started):
                    return self._password_page(renderer, 403, is_displayed=False)
                with self._store.database.transaction():
                    self._backups.set_password(generate_password().encode())
                    self._copy.record("")
            case "GET", "password", "password":
                return self._password_page(renderer, 200, is_displayed=may_see_password)
            case "POST", "password", "password":
                try:
                    check_backup_password(self._node, form.get("password", ""), is_displayed=may_see_password)
                except NodeError as error:
                    return self._password_page(renderer, 400, error.message, is_displayed=may_see_password)
                self._backups.set_confirmed(True)
            case "GET", "passkey", "passkey":
                return renderer.render("desktop/passkey.html", url=self._store.setting("coordinator"))
            case "GET", "key", "key":
                return self._key_page(renderer)
            case "GET", "backup", "backup":
                has_key = bool(self._copy.hash_shares())
                page = renderer.render("desktop/first_backup.html", has_key=has_key)
                return page if has_key else page.reloading()
        return renderer.redirect("/")

    def _password_page(
        self, renderer: PageRenderer, status: int, error: str = "", *, is_displayed: bool
    ) -> PageResponse:
        file = self._backups.password_file
        return renderer.render(
            "desktop/password.html",
            status,
            password=self._backups.password().value.decode() if is_displayed else "",
            file=str(file) if file.exists() else "",
            is_confirmed=self._backups.is_confirmed,
            error=error,
        )

    def _key_page(self, renderer: PageRenderer) -> PageResponse:
        if waiting := self._waiting_request():
            return renderer.redirect(f"/request/{waiting.digest}")
        requests = [
            (record.digest, request_status.request_title(self._store, record))
            for record in self._store.requests.all(open_only=True)
        ]
        return renderer.render("desktop/key.html", requests=requests).reloading()

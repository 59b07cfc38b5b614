"""The node's page as the desktop app serves it: with the wizard, notices, the start at login and Quit."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from signers import __version__
from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.checks.signing_ability import list_groups_to_refresh
from signers.desktop.announcer import Announcer
from signers.desktop.wizard import STEPS, Wizard, describe_step
from signers.errors import NodeError
from signers.network_overrides import describe_overrides, forget_overrides
from signers.web.app import PageApp
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.sessions import BrowserSession
from signers.workflow.node import SignerNode

_JUST_STARTED_S = 600
_MANUAL_START_SETTING = "manual_start"


@dataclass(frozen=True)
class AppControls:
    """What the page needs of the app's process. `taken_port` is the wanted port if another program has it."""

    origins: tuple[str, ...]
    taken_port: int
    log_file: Path
    problems: Callable[[], list[str]]
    set_start_at_login: Callable[[bool], None]
    quit: Callable[[], PageResponse]


class DesktopPage(PageApp):
    """The page of an enrolled node in the desktop app."""

    _IS_DESKTOP = True

    def __init__(self, node: SignerNode, controls: AppControls) -> None:
        super().__init__(node, controls.origins, persistent=not controls.taken_port)
        self._controls, self._wizard, self._backups = controls, Wizard(node), AutomaticBackups(node)
        self._announcer = Announcer(node.store, controls.origins[0])
        self._announced_revision: object = None
        self._started_at: dict[str, float] = {}
        self._starts_at_login, self._login_item_error = False, ""
        if controls.taken_port:
            # The other program can read the sessions that browsers remember for its port.
            self._sessions.delete_all()
        self._wizard.require_backup_password()
        # Each start renews the entry, because the holder may have moved or upgraded the program.
        if not node.store.setting(_MANUAL_START_SETTING):
            self._set_start_at_login(True)

    def do_periodic_work(self) -> None:
        super().do_periodic_work()
        if (revision := self._node.store.database.revision()) != self._announced_revision:
            self._announcer.announce_news()
            self._announced_revision = revision

    def log_in(self, session: BrowserSession | None = None) -> PageResponse:
        """Log in the browser that has redeemed a ticket, or continue the `session` of the welcome page."""
        if session is None:
            session = BrowserSession.generate()
            self._started_at[session.name] = time.time()
        return PageRenderer(session.path_prefix).redirect("/", {"Set-Cookie": self._sessions.add(session)})

    def _set_start_at_login(self, enabled: bool) -> None:
        try:
            self._controls.set_start_at_login(enabled)
        except NodeError as error:
            self._login_item_error = f"Quorate Signer {error.message}."
            return
        self._starts_at_login, self._login_item_error = enabled, ""
        self._node.store.set_setting(_MANUAL_START_SETTING, "" if enabled else "1")

    def _make_renderer(self, session: BrowserSession) -> PageRenderer:
        step, notices = self._wizard.current_step(), [*self._controls.problems(), self._login_item_error]
        if any(notices) and describe_overrides(self._controls.log_file.parent):
            notices.append("If your node is offline, check its network settings under This computer.")
        if port := self._controls.taken_port:
            notices.append(
                f"Another program is using port {port}, so the web console's links to your node lead to that"
                " program. Type nothing there. Close that program, then quit and start Quorate Signer."
            )
        try:
            self._node.policy()
        except NodeError as error:
            notices.append(f"Your node refuses every request until its rules are fixed: {error.message}.")
        desktop = describe_step(step) | {"notices": [notice for notice in notices if notice]}
        desktop["needs_refresh"] = bool(list_groups_to_refresh(self._node.store))
        desktop["has_obsolete_kit"] = SavedCopy(self._node.store).is_obsolete
        return PageRenderer(session.path_prefix, session.csrf_token, desktop)

    def _run_view(
        self, session: BrowserSession, renderer: PageRenderer, method: str, path: str, form: Mapping[str, str]
    ) -> PageResponse:
        if step := str(renderer.desktop["step"]):  # The wizard asks for the backup itself.
            renderer = replace(renderer, alerts=[each for each in renderer.alerts if each[2] != "/backup"])
        match method, path:
            case _ if path.startswith("/setup/"):
                age = time.time() - self._started_at.get(session.name, 0)
                return self._wizard.respond(renderer, method, path, form, just_started=age < _JUST_STARTED_S)
            case "GET", "/" if step:
                return renderer.redirect(STEPS[step][1])
            case "GET", "/overview":
                path = "/"
            case _, "/join" | "/restore":
                text = "This computer already has a node, so it cannot join again or restore a backup."
                text += " If you have restored an outdated kit, the Backup page says what to do."
                return renderer.message(409, "Already joined", text)
            case "POST", "/quit":
                return self._controls.quit()
            case "POST", "/app/start-at-login" | "/app/manual-start":
                self._set_start_at_login(path == "/app/start-at-login")
                return renderer.redirect("/app")
            case "POST", "/app/forget-network":
                forget_overrides(self._controls.log_file.parent)
                text = "Quit and start Quorate Signer. It then uses this computer's own network settings."
                return renderer.message(200, "Settings removed", text)
            case "GET", "/app":
                return renderer.render(
                    "desktop/app.html",
                    starts_at_login=self._starts_at_login,
                    backups=str(self._backups.folder),
                    log=str(self._controls.log_file),
                    notification_problem=self._announcer.problem,
                    overrides=describe_overrides(self._controls.log_file.parent),
                    version=__version__,
                )
            case "POST", "/messages/off":
                self._wizard.pass_step("notifications")
        response = super()._run_view(session, renderer, method, path, form)
        if method == "POST" and step in ("passkey", "key") and self._wizard.current_step() != step:
            return renderer.redirect("/")
        return response

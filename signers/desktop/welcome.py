"""The desktop app's page before a node exists, where the holder joins, restores a kit or recovers keys."""

import hmac
import re
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from signers.desktop.wizard import describe_step
from signers.errors import NodeError, refuse_on_error
from signers.invitation_links import unwrap_link
from signers.web.app import PageRequest
from signers.web.form_routes import find_form
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.sessions import BrowserSession, claimed_sessions, split_session_path
from signers.web.uploads import Upload, parse_body, uploaded_file

if TYPE_CHECKING:
    from signers.desktop.offline_recovery import OfflineRecovery


class WelcomePage:
    """The first step of the wizard. There is no store yet, so its only session is in memory.

    `join` receives an invitation link, and `restore` a backup with its password. Both raise NodeError.
    """

    def __init__(
        self,
        join: Callable[[str], None],
        restore: Callable[[Upload, str], None],
        quit_app: Callable[[], PageResponse],
    ) -> None:
        self._join, self._restore, self._quit = join, restore, quit_app
        self.session = BrowserSession.generate()
        self.has_node = False
        self._recovery: OfflineRecovery | None = None
        self._renderer = PageRenderer(
            self.session.path_prefix, self.session.csrf_token, describe_step("join") | {"notices": []}
        )

    def log_in(self) -> PageResponse:
        return self._renderer.redirect("/", {"Set-Cookie": self.session.cookie()})

    def respond(self, request: PageRequest) -> PageResponse:
        """Respond to a request that has passed `screen_request`."""
        name, path = split_session_path(request.path)
        claimed = claimed_sessions(name, request.headers["Cookie"])
        if not any(hmac.compare_digest(each.csrf_token, self.session.csrf_token) for each in claimed):
            text = "Start Quorate Signer again, and paste your invitation link into the page that it opens."
            return PageRenderer().message(403, "Your node is not set up yet", text)
        form = (
            parse_body(request.body, request.upload, request.boundary) if request.method == "POST" else None
        )
        if form is not None and not self.session.has_sent(form):
            return self._renderer.message(403, "Page expired", "Reload the page and try again.")
        if form and not find_form(path):
            return self._renderer.message(
                405, "Action not allowed", "This page does not support that action."
            )
        if form and path == "/quit":
            return self._quit()
        if path == "/recover":
            return replace(self._recover(form), upload_path=request.path)
        # A process that has opened kits for a recovery never becomes a node, and so never uses the network.
        if self._recovery and self._recovery.has_kits:
            return self._renderer.redirect("/recover")
        template = "desktop/restore.html" if path == "/restore" else "desktop/join.html"
        if form is None:
            return replace(
                self._renderer.render(template, error=""),
                upload_path=request.path if path == "/restore" else "",
            )
        try:
            with refuse_on_error():
                return self._submit(path, form)
        except NodeError as error:
            return replace(self._renderer, typed=form).render(template, 400, error=error.message)

    def _recover(self, form: dict[str, str] | None) -> PageResponse:
        # Imported here, so that a running node does not load the code that combines shares.
        from signers.desktop.offline_recovery import OfflineRecovery

        self._recovery = self._recovery or OfflineRecovery()
        return self._recovery.respond(
            replace(self._renderer, desktop={**self._renderer.desktop, "steps": []}, typed=form or {}), form
        )

    def _submit(self, path: str, form: dict[str, str]) -> PageResponse:
        if path != "/restore":
            self._join(form.get("link", ""))
        elif form.get("retired"):
            self._restore(uploaded_file(form), form.get("password", ""))
        else:
            raise NodeError("step_required", "you have not confirmed that the old node will never run again")
        self.has_node = True
        if form.get("open") and (
            invitation := re.search(r"http[!-~]{1,2048}&node=[\w-]+", unwrap_link(form.get("link", "")))
        ):
            # The Content-Security-Policy forbids a form to redirect to another origin.
            return PageResponse(200, "", {"Refresh": f"0; url={invitation[0]}"})
        return self._renderer.redirect("/")

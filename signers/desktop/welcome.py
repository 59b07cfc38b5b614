"""The desktop app's page before a node exists, where the holder joins or restores a backup."""

import hmac
import re
from collections.abc import Callable

from signers.desktop.wizard import describe_step
from signers.errors import NodeError, refuse_on_error
from signers.web.app import PageRequest
from signers.web.forms import parse_form
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.sessions import BrowserSession, claimed_sessions, split_session_path


class WelcomePage:
    """The first step of the wizard. There is no store yet, so its only session is in memory.

    `join` receives an invitation link, and `restore` a backup with its password. Both raise NodeError.
    """

    def __init__(
        self,
        join: Callable[[str], None],
        restore: Callable[[bytes, str], None],
        quit_app: Callable[[], PageResponse],
    ) -> None:
        self._join, self._restore, self._quit = join, restore, quit_app
        self.session = BrowserSession.generate()
        self.has_node = False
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
        template = "desktop/restore.html" if path == "/restore" else "desktop/join.html"
        if request.method == "GET":
            return self._renderer.render(template, error="")
        try:
            with refuse_on_error():
                return self._submit(path, request.body)
        except NodeError as error:
            return self._renderer.render(template, 400, error=error.message)

    def _submit(self, path: str, body: bytes) -> PageResponse:
        form, file = _parse_upload(body) if path == "/restore" else (parse_form(body.decode("latin-1")), b"")
        if not self.session.has_sent(form):
            return self._renderer.message(403, "Page expired", "Reload the page and try again.")
        if path == "/quit":
            return self._quit()
        if path != "/restore":
            self._join(form.get("link", ""))
        elif form.get("retired"):
            self._restore(file, form.get("password", ""))
        else:
            raise NodeError("step_required", "you have not confirmed that the old node will never run again")
        self.has_node = True
        if form.get("open") and (
            invitation := re.search(r"http[!-~]{1,2048}&node=[\w-]+", form.get("link", ""))
        ):
            # The Content-Security-Policy forbids a form to redirect to another origin.
            return PageResponse(200, "", {"Refresh": f"0; url={invitation[0]}"})
        return self._renderer.redirect("/")


def _parse_upload(body: bytes) -> tuple[dict[str, str], bytes]:
    """Return the text fields and the field `file` of a multipart form, whose first line is its boundary."""
    boundary, _, parts = body.partition(b"\r\n")
    fields = {}
    for part in parts.split(b"\r\n" + boundary, 10):
        headers, _, value = part.partition(b"\r\n\r\n")
        if name := re.search(rb'; name="(\w+)"', headers):
            fields[name[1].decode()] = value
    file = fields.pop("file", b"")
    return {name: value.decode(errors="replace") for name, value in fields.items()}, file

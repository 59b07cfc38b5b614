"""The web application of the node's page: origin checks, login, CSRF protection and routing.

A GET changes nothing, and nothing changes without a session. A session (sessions.py) starts with an access
code that the terminal shows. Each form carries the session's CSRF token and the hash of what its page
displayed. Only fixed host names are accepted, which prevents DNS rebinding, and a form is accepted only if
the browser reports this page as its origin.
"""

import hmac
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from signers.errors import NodeError, refuse_on_error
from signers.web.access_code import persistent_access_code
from signers.web.alerts import list_alerts
from signers.web.background_calls import NO_ANSWER_YET
from signers.web.backup_pages import BackupPages
from signers.web.bulk_pages import BulkPages
from signers.web.delivery import PageDelivery
from signers.web.form_routes import find_form, mac_subject
from signers.web.forms import parse_form, stale_page_error
from signers.web.pairing_pages import PairingPages
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.repair_pages import RepairPages
from signers.web.request_pages import RequestPages
from signers.web.rule_pages import RulePages
from signers.web.sessions import BrowserSession, BrowserSessionStore, split_session_path
from signers.web.setup_pages import SetupPages
from signers.web.uploads import Upload, parse_body
from signers.web.vault_pages import VaultPages
from signers.workflow.node import SignerNode

_STATIC_FOLDER = Path(__file__).with_name("static")
_STATIC_FILES = {
    f"/{name}": PageResponse(
        200, (_STATIC_FOLDER / name).read_text("utf-8"), {}, f"{media_type}; charset=utf-8"
    )
    for name, media_type in (
        ("style.css", "text/css"),
        ("desktop.css", "text/css"),
        ("session.js", "text/javascript"),
        ("kit.js", "text/javascript"),
        ("live.js", "text/javascript"),
    )
}
_ANONYMOUS = PageRenderer()


@dataclass(frozen=True)
class PageRequest:
    """An HTTP request to the page. The path includes the query string.

    The headers are Host, Origin, Sec-Fetch-Site, Sec-Fetch-Mode and Cookie, with "" for a missing header.
    """

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes = b""
    upload: Upload | None = None
    boundary: bytes = b""


def screen_request(request: PageRequest, origins: tuple[str, ...]) -> PageResponse | None:
    """Return the refusal of a request from elsewhere, or a static file, or None if a view must respond."""
    origin = f"http://{request.headers['Host']}"
    if origin not in origins:
        return _ANONYMOUS.message(421, "Wrong address", "Open this page at 127.0.0.1 or localhost.")
    # A link on the coordinator's console may lead here, which is safe because a GET changes nothing.
    is_navigation = request.method == "GET" and request.headers["Sec-Fetch-Mode"] == "navigate"
    if request.headers["Sec-Fetch-Site"] not in ("", "none", "same-origin") and not is_navigation:
        return _ANONYMOUS.message(
            403,
            "Request blocked",
            "The request came from another website. Open this page by typing its address.",
        )
    if request.method == "POST" and request.headers["Origin"] != origin:
        return _ANONYMOUS.message(403, "Request blocked", "The form was not sent from this node's page.")
    return _STATIC_FILES.get(split_session_path(request.path)[1])


class PageApp:
    """The application that turns each request to a node's page into a response.

    By default the access code logs in one browser, once. A `persistent` page is meant to run all the time:
    its code can be used again and its sessions stay valid, also after a restart.
    """

    _IS_DESKTOP = False

    def __init__(self, node: SignerNode, origins: tuple[str, ...], *, persistent: bool = False) -> None:
        self._node = node
        self._origins = origins
        self._persistent = persistent
        self._sessions = BrowserSessionStore(node, persistent=persistent)
        self._single_use_code = secrets.token_urlsafe(16)
        self._code_used = False
        self._pairing = PairingPages(node)
        self._tested_addresses: dict[str, str] = {}
        self._delivery = PageDelivery(node)

    def do_periodic_work(self) -> None:
        self._delivery.proceed()

    @property
    def access_code(self) -> str:
        # The persistent code is not cached, because another process may revoke it.
        return persistent_access_code(self._node) if self._persistent else self._single_use_code

    def respond(self, request: PageRequest) -> PageResponse:
        """Check where the request comes from, find its session, and return the response or an error page."""
        if response := screen_request(request, self._origins):
            return response
        session_name, target = split_session_path(request.path)
        renderer = _ANONYMOUS
        try:
            with refuse_on_error():
                if request.method == "POST" and target == "/open":
                    return self._log_in(parse_form(request.body.decode(errors="replace")))
                session = self._sessions.find(session_name, request.headers["Cookie"])
                if session is None:
                    return self._login_page("/" if request.method == "POST" else target)
                renderer = replace(
                    self._make_renderer(session),
                    alerts=list_alerts(self._node),
                    mac_subject=partial(mac_subject, self._node),
                )
                return self._route(session, renderer, request, target)
        except NodeError as error:  # For example a full disk, a wrong clock or an unreachable coordinator.
            if error.code == NO_ANSWER_YET and request.method == "GET":
                return renderer.message(200, "Waiting for the coordinator", "This page continues by itself.")
            return renderer.render("error.html", 500, message=error.message, code=error.code)

    def _make_renderer(self, session: BrowserSession) -> PageRenderer:
        return PageRenderer(session.path_prefix, session.csrf_token)

    def _login_page(self, next_path: str, *, failed: bool = False) -> PageResponse:
        """Return the login form. A browser that remembers a session goes to `next_path` without it."""
        return _ANONYMOUS.render(
            "login.html",
            403,
            next_path=next_path or "/",
            resume_path=next_path if _is_local_path(next_path) and not failed else "",
            failed=failed,
            persistent=self._persistent,
            is_desktop=self._IS_DESKTOP,
        )

    def _log_in(self, form: Mapping[str, str]) -> PageResponse:
        next_path = form.get("next", "/")
        is_valid = hmac.compare_digest(form.get("code", "").strip().encode(), self.access_code.encode())
        if not is_valid or (self._code_used and not self._persistent):
            return self._login_page(next_path, failed=True)
        session = BrowserSession.generate()
        cookie = self._sessions.add(session)
        self._code_used = True
        location = next_path if _is_local_path(next_path) else "/"
        return PageRenderer(session.path_prefix).redirect(location, {"Set-Cookie": cookie})

    def _route(
        self, session: BrowserSession, renderer: PageRenderer, request: PageRequest, target: str
    ) -> PageResponse:
        """Check the CSRF token of a POST, and pass the request of a logged-in browser to its view."""
        path, _, query = target.partition("?")
        is_post = request.method == "POST"
        form = parse_body(request.body, request.upload, request.boundary) if is_post else parse_form(query)
        if not is_post:
            return self._run_view(session, renderer, request.method, path, form)
        if not session.has_sent(form):
            return renderer.message(403, "Page expired", "Reload the page and try again.")
        if path == "/log-out":
            self._sessions.delete(session)
            return renderer.redirect("/")
        if path == "/log-out-all":
            self._sessions.delete_all()
            return renderer.redirect("/")
        return self._submit(session, renderer, path, form)

    def _submit(
        self, session: BrowserSession, renderer: PageRenderer, path: str, form: Mapping[str, str]
    ) -> PageResponse:
        """Run a form's view, unless the form is a repetition or its subject has changed (form_routes.py)."""
        if (route := find_form(path)) is None:
            return renderer.message(405, "Action not allowed", "This page does not support that action.")
        is_single_use = "once" in form and not route.reads
        if is_single_use and self._sessions.is_done(path, form):
            return renderer.message(200, "Already done", "You have sent this form before, so it did nothing.")
        try:
            if "seen" in form and form["seen"] != mac_subject(self._node, path, form):
                raise stale_page_error()
            response = self._run_view(session, replace(renderer, typed=form), "POST", path, form)
        except NodeError as error:
            if error.code == NO_ANSWER_YET:
                raise
            refused = replace(renderer, typed=form, refusal=error.message)
            page = self._run_view(session, refused, "GET", route.page, {})
            if page.status != 200:
                raise
            return replace(page, status=409, headers={})
        if is_single_use and response.status < 400:
            self._sessions.mark_done(path, form)
        return response

    def _run_view(
        self, session: BrowserSession, renderer: PageRenderer, method: str, path: str, form: Mapping[str, str]
    ) -> PageResponse:
        response = (
            SetupPages(self._node, renderer, self._tested_addresses).respond(method, path, form)
            or VaultPages(self._node, renderer).respond(method, path, form)
            or self._pairing.respond(renderer, method, path, form)
            or BackupPages(self._node, renderer).respond(method, path, form)
            or RepairPages(self._node, renderer).respond(method, path, form)
            or RulePages(self._node, renderer).respond(method, path, form)
            or BulkPages(self._node, renderer).respond(method, path, form)
            or RequestPages(self._node, renderer).respond(method, path, form)
        )
        if method == "POST" and response.status < 400:
            self._delivery.start()
        return response


def _is_local_path(path: str) -> bool:
    """Return whether a redirect to this path stays on this origin, which prevents open redirects."""
    return (
        path.startswith("/") and path.isascii() and path.isprintable() and not path.startswith(("//", "/\\"))
    )

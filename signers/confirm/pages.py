"""What the confirmation page shows and does. Nothing changes by a GET, and nothing without a session.

The session (sessions.py) begins with a code that the terminal shows. Each form carries a token of the
session, and the hash of what its page displayed. The names that a browser may call this page by are fixed, so
that no other site's name leads here (DNS rebinding), and a form counts only when the browser says that it
came from here.
"""

import hmac
import secrets
from base64 import b32encode
from collections.abc import Callable, Mapping
from html import escape
from urllib.parse import quote

from signers.confirm import sessions
from signers.confirm.arranging import Arranging
from signers.confirm.html import STYLE, Forms, Request, Response, fields, page, safe, shown_hash, to
from signers.confirm.sessions import Session, Sessions
from signers.confirm.vaults import Vaults
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, contained
from signers.store.requests import REFUSED, RequestRecord
from signers.vault import standing
from signers.vault.node import Node
from wire.approval import APPROVE, REJECT, WITHDRAW
from wire.intent import Intent

_PAGE_TAG = "quorate/node-page/v1"
# A setting. It is empty until the code is revoked for the first time.
_CODE_SALT = "page_code_salt"
_STATIC = {
    "/style.css": Response(200, STYLE, type="text/css; charset=utf-8"),
    "/session.js": Response(200, sessions.SCRIPT, type="text/javascript; charset=utf-8"),
}
_OWN_WORDS = {
    APPROVE: "You have approved this.",
    REJECT: "You have rejected this.",
    WITHDRAW: "You have taken your approval back.",
}


class Pages:
    """The page of one node.

    code: opens it once, for one browser. kept: the same code opens it again and again, also after a restart,
    and browsers stay logged in: for a page that runs all the time.
    """

    def __init__(self, node: Node, origins: tuple[str, ...], *, kept: bool = False) -> None:
        self._node = node
        self._origins = origins
        self._kept = kept
        self._sessions = Sessions(node, kept=kept)
        self._single_use_code = secrets.token_urlsafe(16)
        self._code_used = False
        # The address of the last trial message, by its hash (signers.confirm.arranging).
        self._trials: dict[str, str] = {}

    @property
    def code(self) -> str:
        # Read each time: another process may have revoked it.
        return kept_code(self._node) if self._kept else self._single_use_code

    def respond(self, request: Request) -> Response:
        host = f"http://{request.headers['Host']}"
        if host not in self._origins:
            return page(421, "Not here", "This page answers to its own name only.")
        # A link on the coordinator's page may lead here: to look changes nothing.
        followed = request.method == "GET" and request.headers["Sec-Fetch-Mode"] == "navigate"
        if request.headers["Sec-Fetch-Site"] not in ("", "none", "same-origin") and not followed:
            return page(403, "Not from there", "Open this page by typing its address.")
        if request.method == "POST" and request.headers["Origin"] != host:
            return page(403, "Not from there", "This form is not one of this page.")
        name, target = sessions.split(request.path)
        if static := _STATIC.get(target):
            return static
        session = None
        try:
            with contained():
                if request.method == "POST" and target == "/open":
                    return self._open(fields(request.body.decode(errors="replace")))
                session = self._sessions.find(name, request.headers["Cookie"])
                if session is None:
                    return _closed("/" if request.method == "POST" else target)
                response = self._in_session(session, request, target)
        except NodeError as error:  # its disk is full, its clock is behind, or the coordinator is away
            said = f"{safe(error.message)} <small>({safe(error.code)})</small>"
            response = page(
                500, "That did not work", f'<p class="mind">{said}</p><p><a href="/">Back</a></p>'
            )
        return session.scoped(response) if session else response

    # the session

    def _open(self, form: Mapping[str, str]) -> Response:
        wanted = form.get("next", "/")
        is_right = hmac.compare_digest(form.get("code", "").strip().encode(), self.code.encode())
        if not is_right or (self._code_used and not self._kept):
            advice = (
                "<code>confirm-page --code</code> prints the right one"
                if self._kept
                else "start the page again"
            )
            return _closed(wanted, f"That code is wrong or used: {advice}.")
        session, cookie = self._sessions.begin()
        self._code_used = True
        return session.scoped(to(wanted if _is_own(wanted) else "/", {"Set-Cookie": cookie}))

    def _in_session(self, session: Session, request: Request, target: str) -> Response:
        path, _, query = target.partition("?")
        is_form, forms = request.method == "POST", session.forms
        form = fields(request.body.decode(errors="replace") if is_form else query)
        if is_form and not hmac.compare_digest(form.get("token", "").encode(), forms.token.encode()):
            return page(403, "Too old", "Load the page again.")
        if is_form and path == "/log-out":
            self._sessions.end(session)
            return to("/")
        if is_form and path == "/log-out-all":
            self._sessions.end_all()
            return to("/")
        arranging = Arranging(self._node, forms, self._trials)
        requests = _Requests(self._node, forms, arranging.links)
        views = arranging.respond, Vaults(self._node, forms).respond, requests.respond
        return next(filter(None, (view(request.method, path, form) for view in views)))


class _Requests:
    """The list of requests, and the page on which the holder decides one. settings: returns more links."""

    def __init__(self, node: Node, forms: Forms, settings: Callable[[], str]) -> None:
        self._node = node
        self._forms = forms
        self._settings = settings

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> Response:
        if path == "/" and method == "GET":
            return self._list()
        digest, _, act = path.removeprefix("/request/").partition("/")
        record = self._node.store.requests.get(digest)
        if record is None:
            return page(
                404,
                "Not here yet",
                "<p>This node knows no such request. If it is new, load this page again in a moment.</p>",
            )
        if method == "GET" and not act:
            return self._show(record)
        if method == "POST" and act == "approve" and form.get("shown") != self._shown(record):
            return self._show(record, "The description or its warnings have changed: read it again.", 409)
        if method == "POST" and act in ("approve", "reject"):
            return self._decide(record, act, form.get("reason", ""))
        return page(405, "Not so", "<p>There is no such act.</p>")

    def _shown(self, record: RequestRecord) -> str:
        return shown_hash(record.digest, standing.in_short(self._node.store, record))

    def _list(self) -> Response:
        store = self._node.store
        records = store.requests.all(open_only=True)
        rows = [
            f'<li><a href="/request/{each.digest}">{safe(each.request_id or each.digest[:16])}</a>'
            f" {safe(standing.in_a_line(store, each))}</li>"
            for each in sorted(records, key=lambda each: not standing.waits(store, each))
        ]
        found = f"<ul>{''.join(rows)}</ul>" if rows else "<p>Nothing waits for you.</p>"
        log_out = self._forms.form("/log-out", "<button>Log out</button>")
        log_out += self._forms.form("/log-out-all", "<button>Log out all browsers</button>")
        return page(
            200, "Requests", f'<section>{found}</section>{self._settings()}<div class="two">{log_out}</div>'
        )

    def _show(self, record: RequestRecord, said: str = "", status: int = 200) -> Response:
        store = self._node.store
        grouped = " ".join(record.digest[at : at + 4] for at in range(0, 64, 4))
        parts = [
            f'<p role="status" class="quiet">{safe(said or self._standing(record))}</p>',
            _way_out(record),
            f'<section><p class="say">{escape(standing.in_short(store, record))}</p>',
        ]
        if standing.waits(store, record):
            reason = '<label>Reason, to reject <input name="reason" required></label>'
            parts.append(f'<div class="two">{self._form(record, "reject", reason)}')
            parts.append(f"{self._form(record, 'approve', '', 'yes')}</div>")
        parts += [
            "</section><section><h2>All that this node has read</h2>",
            f"<pre>{escape(standing.in_words(store, record))}</pre>",
            f'<p>Digest: <strong class="code">{grouped}</strong></p></section>',
        ]
        return page(status, "Request", "".join([*parts, '<p><a href="/">All requests</a></p>']))

    def _standing(self, record: RequestRecord) -> str:
        own = self._node.store.requests.own_decision(record.digest, self._node.identity.node_id)
        if own and not standing.waits(self._node.store, record):
            # A signature may be there before the page that follows the click.
            return _OWN_WORDS[own.decision] + (f" It has {record.result}." if record.result else "")
        status = standing.status(self._node.store, record)
        return f"{status[:1].upper()}{status[1:]}"

    def _form(self, record: RequestRecord, act: str, content: str, kind: str = "") -> str:
        button = f'<button class="{kind}">{act.capitalize()}</button>'
        return self._forms.form(
            f"/request/{record.digest}/{act}", content + button, shown=self._shown(record)
        )

    def _decide(self, record: RequestRecord, act: str, reason: str) -> Response:
        try:
            if act == "approve":
                self._node.approve(record)
            else:
                self._node.reject(record, reason)
        except NodeError as error:
            return self._show(record, f"{error.code}: {error.message}", 409)
        try:
            self._node.deliver()
        except TransportError as error:
            said = f"Stored; not delivered yet ({error.message}): the running node will try again."
            return self._show(record, said)
        return to(f"/request/{record.digest}")


def kept_code(node: Node) -> str:
    """What opens the page that runs all the time: 80 bits, for people to type once."""
    salt = node.store.setting(_CODE_SALT)
    return b32encode(node.data_key.mac(_PAGE_TAG, b"code" + salt.encode())[:10]).decode().lower()


def revoke(node: Node) -> None:
    """Log out every browser, and replace the code of the page that runs all the time."""
    with node.store.database.transaction():
        Sessions(node, kept=True).end_all()
        node.store.set_setting(_CODE_SALT, secrets.token_hex(16))
        node.store.log(
            "page_revoked", "the holder ended all sessions of the node's page and replaced its code"
        )


def _closed(wanted: str, said: str = "") -> Response:
    """wanted: the page that opens afterwards, or at once if this browser remembers a session."""
    resume = wanted if _is_own(wanted) and not said else ""
    return page(
        403,
        "Closed",
        "<section><p>The terminal in which you made this node, or started this page, shows the code that"
        " opens it. <code>confirm-page --code</code> prints it again where the page runs all the time.</p>"
        f'<form method="post" action="/open" data-resume="{escape(resume)}">'
        f'<input type="hidden" name="next" value="{escape(wanted or "/")}">'
        '<label>Code <input name="code" autocomplete="off" required></label>'
        f'<button class="yes">Open</button></form>{f"<p>{said}</p>" if said else ""}</section>',
    )


def _is_own(path: str) -> bool:
    """Whether a browser that is sent there stays here."""
    return (
        path.startswith("/") and path.isascii() and path.isprintable() and not path.startswith(("//", "/\\"))
    )


def _way_out(record: RequestRecord) -> str:
    """For a refusal that its operator can put right here."""
    if record.verdict != REFUSED:
        return ""
    if record.code == "unpinned_node":
        return '<p><a href="/holders">Compare words with the other holders</a></p>'
    if record.code == "no_anchor":
        vault_id = Intent.parse(record.intent.encode()).vault_id
        words = "Join the vault: compare its words with a holder"
        return f'<p><a href="/vault/{quote(vault_id, safe="")}">{words}</a></p>'
    return ""

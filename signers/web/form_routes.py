"""The route map of all forms, with which a form does what it showed, once. No other path accepts a POST.

* Each form carries `once`, which is new on each loaded page. A repetition of a finished form does nothing.
* A form with a `subject` carries its MAC in `seen`, and is refused if the subject has changed since. The
  forms that confirm a review carry the hash of that review instead (forms.py).
* A refused form gets its `page` again, with the present state, the reason, and what the holder has typed.

No form that says no has a subject, so nothing can hold up a Freeze, a rejection or an Unpin.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from urllib.parse import unquote

from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.workflow.node import SignerNode

_Subject = Callable[[SignerNode, Mapping[str, str]], object]


@dataclass(frozen=True)
class FormRoute:
    """A form and the `page` that shows it. A form that only `reads` can be repeated."""

    page: str
    subject: _Subject | None = None
    reads: bool = False


# A star stands for the id of a vault or the digest of a request. A subject gets it as the field "*".
FORMS = {
    "/log-out": FormRoute("/"),
    "/log-out-all": FormRoute("/"),
    "/request/*/approve": FormRoute("/request/*"),
    "/request/*/reject": FormRoute("/request/*"),
    "/request/*/withdraw": FormRoute("/request/*"),
    "/bulk/approve": FormRoute("/bulk"),
    "/bulk/reject": FormRoute("/bulk"),
    "/holders": FormRoute("/holders"),
    "/holders/unpin": FormRoute("/holders"),
    "/holders/rename": FormRoute("/holders", lambda node, x: node.store.pins.labels().get(x.get("node", ""))),
    "/passkeys/add": FormRoute("/passkeys"),
    "/passkeys/remove": FormRoute("/passkeys"),
    "/messages": FormRoute("/messages"),
    "/messages/arrived": FormRoute("/messages", lambda node, _: node.notifier.address),
    "/messages/off": FormRoute("/messages", lambda node, _: node.notifier.address),
    "/pairing": FormRoute("/pairing"),
    "/pairing/cancel": FormRoute("/pairing"),
    "/pairing/mismatch": FormRoute("/pairing"),
    "/pairing/confirm": FormRoute("/pairing"),
    "/vault/*": FormRoute("/vault/*"),
    "/name/*": FormRoute("/vaults", lambda node, x: node.store.vault_names.get(x["*"])),
    "/names": FormRoute("/names"),
    "/policy/*": FormRoute("/policy/*"),
    "/approver/*": FormRoute("/policy/*"),
    "/freeze/*": FormRoute("/freeze/*"),
    "/freeze-all": FormRoute("/freeze-all"),
    "/erasures/*": FormRoute("/erasures/*"),
    "/lift": FormRoute("/vaults"),
    "/backup/save": FormRoute("/backup"),
    "/backup/download": FormRoute("/backup", reads=True),
    "/backup/test": FormRoute("/backup", reads=True),
    "/backup/confirm": FormRoute("/backup", lambda node, _: SavedCopy(node.store).hash_shares()),
    "/backup/destroyed": FormRoute("/backup"),
    "/repairs": FormRoute("/repairs", lambda node, x: node.store.shares.quarantine(x.get("vault", ""))),
    "/repairs/review": FormRoute("/repairs", reads=True),
    "/rules/form": FormRoute("/rules", reads=True),
    "/rules/change": FormRoute("/rules", reads=True),
    "/rules/review": FormRoute("/rules", reads=True),
    "/rules/save": FormRoute("/rules"),
    "/rules/upgrade": FormRoute("/rules/upgrade"),
    # Only the desktop app has the following forms.
    "/setup/skip": FormRoute("/"),
    "/setup/password": FormRoute("/"),
    "/setup/new-password": FormRoute("/app", lambda node, _: AutomaticBackups(node).sealed_password),
    "/app/start-at-login": FormRoute("/app"),
    "/app/manual-start": FormRoute("/app"),
    "/app/forget-network": FormRoute("/app"),
    "/quit": FormRoute("/"),
    "/join": FormRoute("/"),
    "/restore": FormRoute("/"),
    "/recover": FormRoute("/", reads=True),
}


def find_form(path: str) -> FormRoute | None:
    """Return the route of a path, with the path's id in its page."""
    parts = path.split("/")
    route = FORMS.get(path) or FORMS.get("/".join((*parts[:2], "*", *parts[3:])) if parts[2:] else "")
    return route and replace(route, page=route.page.replace("*", "".join(parts[2:3])))


def mac_subject(node: SignerNode, path: str, fields: Mapping[str, str]) -> str:
    """Return the MAC of a form's subject, which may be a secret, or "" if the form has no subject."""
    if (route := find_form(path)) is None or route.subject is None:
        return ""
    subject = route.subject(node, {**fields, "*": unquote(path.rpartition("/")[2])})
    return node.data_key.mac("quorate/form-subject/v1", repr(subject).encode()).hex()

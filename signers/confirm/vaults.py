"""Vaults on the node's page: where they are paid (R3), and how a holder joins one that exists (R6)."""

from collections.abc import Callable, Mapping
from getpass import getuser
from urllib.parse import quote

from signers.checks.frozen import in_words
from signers.confirm.html import Forms, Response, page, page_changed, safe, section, shown_hash, to, words
from signers.errors import NodeError, utc
from signers.vault import governance
from signers.vault.node import Node
from wire.address_list import Wanted, address_list
from wire.address_types import KINDS
from wire.anchor import Anchor
from wire.fields import WireError

_COUNT = 5


class Vaults:
    """The vault pages of one session."""

    def __init__(self, node: Node, forms: Forms) -> None:
        self._node = node
        self._forms = forms

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> Response | None:
        """None for a path that is not of these. Raises NodeError."""
        kind, _, vault_id = path.removeprefix("/").partition("/")
        views: dict[tuple[str, str], Callable[[], Response]] = {
            ("GET", "vaults"): self._list,
            ("GET", "addresses"): lambda: self._addresses(vault_id, form),
            ("GET", "vault"): lambda: self._offer(vault_id),
            ("POST", "lift"): lambda: self._lift(form),
            ("POST", "vault"): lambda: self._join(vault_id, form),
        }
        view = views.get((method, kind))
        return view() if view else None

    def _list(self) -> Response:
        known = self._node.store.anchors.all()
        rows = (
            section(
                f"Vault {safe(each.anchor.vault_id)}",
                f"{words(each.anchor.vault_words())}"
                f'<p><a href="/addresses/{quote(each.anchor.vault_id)}">Its addresses</a></p>'
                f"{self._policy(each.anchor)}",
            )
            for each in known
        )
        lead = "Who is to join one of these calls you, and compares its words." if known else "None yet."
        return page(200, "Vaults", f"<p>{lead}</p>{''.join(rows)}")

    def _policy(self, anchor: Anchor) -> str:
        store = self._node.store
        parts = [f"<p>Its policy is {safe(governance.of_vault(store, anchor))}.</p>"]
        parts += [
            f'<p class="mind">{safe(in_words(each))}</p>' for each in store.freezes.standing(anchor.vault_id)
        ]
        for change in store.pending_changes.of_vault(anchor.vault_id):
            name = f"{change.parsed_intent.type} {safe(change.request_id)}"
            lift = self._forms.form("/lift", "<button>Lift the restriction</button>", shown=change.digest)
            parts.append(
                f'<p class="mind">You approved {name}. It is {governance.PENDING}. Before you lift this'
                f" restriction, make sure with the other holders that the change failed.</p>{lift}"
            )
        return "".join(parts)

    def _lift(self, form: Mapping[str, str]) -> Response:
        change = self._node.store.pending_changes.get(form.get("shown", ""))
        if change is None:
            raise NodeError("no_pending_change", "this change no longer restricts the node")
        self._node.lift_restriction(change)
        return to("/vaults")

    def _addresses(self, vault_id: str, form: Mapping[str, str]) -> Response:
        """From the root keys in this node's own store, to be compared with what the site shows."""
        roots = [key.extended() for key in self._node.anchor(vault_id).root_keys]
        first = form.get("first", "0")
        try:
            wanted = Wanted(
                chain=form.get("chain", "eth"),
                type=form.get("type", ""),
                first=int(first) if first.isdecimal() and len(first) < 11 else -1,
                count=_COUNT,
            )
            found = address_list(roots, wanted)["addresses"]
        except WireError as error:
            raise NodeError("bad_address", f"{error.field} {error.message}") from None
        exported_at = self._node.store.anchors.exported().get(vault_id)
        warning = (
            f"Exported {utc(exported_at)}: somebody can sign alone. Fund none of them." if exported_at else ""
        )
        chains = "".join(
            f"<option{' selected' if each == wanted.chain else ''}>{each}</option>" for each in KINDS
        )
        rows = "".join(
            f'<li><span class="quiet">{row["path"]}</span>'
            f' <strong class="code">{row["address"]}</strong></li>'
            for row in found
        )
        return page(
            200,
            "Addresses",
            f"<p>This node has worked them out itself. Fund one only if the site shows the same.</p>"
            f'{f"""<p class="mind">{warning}</p>""" if warning else ""}'
            f"<section><ul>{rows}</ul></section>"
            f'<form method="get"><label>Of <select name="chain">{chains}</select></label>'
            "<button>Show addresses</button></form>",
        )

    def _offer(self, vault_id: str) -> Response:
        shown = self._node.offered_anchor(vault_id)
        yes = self._forms.compared(
            f"/vault/{quote(vault_id)}", "A holder read out these words", shown=shown_hash(shown.encode())
        )
        return page(
            200,
            "Join a vault",
            "<p>You are to get a share of a key that exists. Call somebody who holds one, and ask for the"
            " vault's words: <strong>Vaults</strong> on their node's page has them.</p>"
            + section("The vault, as the site shows it", words(shown.vault_words()) + yes),
        )

    def _join(self, vault_id: str, form: Mapping[str, str]) -> Response:
        shown = self._node.offered_anchor(vault_id)
        if shown_hash(shown.encode()) != form.get("shown"):
            raise page_changed()
        self._node.pin_anchor(shown, checked_how=form.get("how", ""), pinned_by=getuser())
        return to("/")

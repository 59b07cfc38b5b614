"""The page of the rare remedies: the clock, a quarantine, a restore, and an ignored change."""

from collections.abc import Mapping
from dataclasses import replace

from signers.checks.request_warnings import is_restored
from signers.errors import NodeError
from signers.store.store import clock
from signers.web.alerts import is_clock_behind, list_alerts
from signers.web.forms import content_hash, stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow import repairs, stated_payments
from signers.workflow.node import SignerNode


class RepairPages:
    """The repair views, for one browser session. Each remedy lifts a protection, so it needs a tick."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node, self._store, self._renderer = node, node.store, renderer

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a repair page."""
        try:
            match method, path:
                case "GET", "/repairs":
                    return self._page()
                case "POST", "/repairs/review":
                    digest, text, refusals = repairs.describe_acceptance(
                        self._store, form.get("request", "-")
                    )
                    return self._page(change=(digest, text, content_hash(digest, text) if refusals else ""))
                case "POST", "/repairs":
                    return self._page(done=self._repair(form))
        except NodeError as error:
            return self._page(error=error.message)
        return None

    def _repair(self, form: Mapping[str, str]) -> str:
        match form.get("confirmed"):
            case "clock":
                self._store.reset_clock()
                return "Your node trusts this computer's clock again."
            case "quarantine":
                repairs.lift_quarantine(self._store, form.get("vault", ""))
                return "The quarantine is lifted."
            case "rules":
                if form.get("shown") != content_hash(repairs.describe_suspended_rules(self._node)):
                    raise stale_page_error()
                self._node.resume_rules()
                return "Your rules are resumed."
            case "payments":
                return self._state_payments(form)
            case "change":
                digest, text, refusals = repairs.describe_acceptance(self._store, form.get("request", "-"))
                if form.get("shown") != content_hash(digest, text):
                    raise stale_page_error()
                self._node.accept_change(digest, refusals)
                return "Your node applies the change when the coordinator next shows it."
        raise NodeError("step_required", "tick the box to confirm")

    def _state_payments(self, form: Mapping[str, str]) -> str:
        rules = self._node.policy()
        # The field has all vaults that the page listed, if the holder says that none of them has paid.
        vault_ids = form.get("vaults", "").split()
        if not vault_ids or not {*vault_ids} <= {*stated_payments.list_unknown(self._store, rules)}:
            raise stale_page_error()
        typed = (filter(str.strip, form.get(name, "").split(";")) for name in ("paid", "approved"))
        ordinary, approved = (stated_payments.parse_amounts(each, rules) for each in typed)
        return stated_payments.state(self._store, vault_ids, ordinary, approved)

    def _page(self, *, done: str = "", error: str = "", change: tuple[str, ...] = ()) -> PageResponse:
        store, rules, unknown = self._store, "", list[str]()
        try:
            rules = repairs.describe_suspended_rules(self._node) if is_restored(store, clock()) else ""
            unknown = stated_payments.list_unknown(store, self._node.policy())
        except NodeError as unreadable:
            error = error or unreadable.message
        return replace(self._renderer, alerts=list_alerts(self._node)).render(
            "repairs.html",
            409 if error else 200,
            done=done,
            error=error,
            change=change,
            clock=clock() if is_clock_behind(store) else 0,
            suspended=rules,
            shown=content_hash(rules),
            question=stated_payments.QUESTION,
            unknown={
                x: (store.vault_names.label(x), stated_payments.describe_known(store, x)) for x in unknown
            },
            risk=repairs.RESUMING_RISK,
            quarantines=[
                (each.vault_id, store.vault_names.label(each.vault_id), each.message)
                for each in store.shares.quarantines()
            ],
        )

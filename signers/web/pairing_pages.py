"""The pages on which a holder pairs with a whole group during one call (R37)."""

from collections.abc import Mapping
from getpass import getuser

from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.web.forms import stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.holders.pairing import PairingRun, list_disputed, list_names, list_vaults
from signers.workflow.node import SignerNode
from wire.holders.pairing import PairingProposal


class PairingPages:
    """The pairing views. All browser sessions share this object, so that the page has one run at a time."""

    def __init__(self, node: SignerNode) -> None:
        self._node = node
        self._run: PairingRun | None = None
        self._confirmed: Mapping[str, str] | None = None

    def respond(
        self, renderer: PageRenderer, method: str, path: str, form: Mapping[str, str]
    ) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a pairing page."""
        run = self._run if self._run and not self._run.has_ended else None
        try:
            match method, path:
                case "GET", "/mismatch":
                    return renderer.render("mismatch.html")
                case "GET", "/pairing":
                    return self._run_page(renderer, run) if run else self._start_page(renderer)
                case "POST", "/pairing":
                    self._start(form)
                    return renderer.redirect("/pairing")
                case "POST", "/pairing/cancel":
                    self._run = None
                    return renderer.redirect("/pairing")
                case "POST", "/pairing/mismatch":
                    if run:
                        run.stop("the holder reported that the code or the list did not match")
                    return renderer.redirect("/mismatch")
                case "POST", "/pairing/confirm" if form == self._confirmed:  # This is a double click.
                    return renderer.redirect("/")
                case "POST", "/pairing/confirm":
                    return self._confirm(renderer, run, form)
        except NodeError as error:
            self._run = None
            return renderer.render("pairing_stopped.html", 409, message=error.message)
        return None

    def _start_page(self, renderer: PageRenderer) -> PageResponse:
        try:
            groups, problem = (
                [self._describe(proposal) for proposal in self._node.transport.pairing_proposals()],
                "",
            )
        except TransportError as error:
            groups, problem = [], error.message
        return renderer.render("pairing_start.html", groups=groups, problem=problem).reloading(not groups)

    def _start(self, form: Mapping[str, str]) -> None:
        proposals = {proposal.hash().hex(): proposal for proposal in self._node.transport.pairing_proposals()}
        if form.get("shown") not in proposals:
            raise stale_page_error()
        self._run = PairingRun(self._node, proposals[form["shown"]])

    def _run_page(self, renderer: PageRenderer, run: PairingRun, problem: str = "") -> PageResponse:
        """Show the code, or for whom the run waits. A GET only continues the run that the holder started."""
        try:
            run.advance()
        except TransportError as error:
            problem = error.message
        if not run.code:
            names = list_names(self._node, run.proposal)
            missing = [names[entry.node_id] for entry in run.missing]
            return renderer.render("pairing_wait.html", missing=missing, problem=problem).reloading()
        return renderer.render(
            "pairing_code.html",
            group=self._describe(run.proposal),
            code=run.code,
            own_number=run.own_number,
            vouches=run.vouches,
            disputed=list_disputed(self._node, run.proposal),
            needs_voucher=bool(run.new_anchors),
            run_id=run.commitment.hex(),
            problem=problem,
        )

    def _confirm(
        self, renderer: PageRenderer, run: PairingRun | None, form: Mapping[str, str]
    ) -> PageResponse:
        if run is None or form.get("shown") != run.commitment.hex():
            raise stale_page_error()
        ticked = [number for number in run.others if f"entry-{number}" in form]
        voucher = next((number for number in run.others if form.get("voucher") == str(number)), 0)
        try:
            run.confirm(ticked, voucher, form.get("vault_name", ""), getuser())
        except NodeError as error:
            if error.code != "bad_vault_name":
                raise
            return self._run_page(renderer, run, error.message)
        self._confirmed = form
        return renderer.redirect("/")

    def _describe(self, proposal: PairingProposal) -> dict[str, object]:
        store = self._node.store
        pinned = {pin.node_id for pin in store.pins.all()}
        own_id, own_name = self._node.identity.node_id, store.vault_names.get(proposal.vault_id)
        names = list_names(self._node, proposal)
        vault_name = store.vault_names.suggest(proposal.vault_id, proposal.vault_name)
        is_named = store.vault_names.all().keys() >= {vault.vault_id for vault in proposal.vaults}
        entries = [
            {
                "number": number,
                "name": names[entry.node_id],
                "is_own": entry.node_id == own_id,
                "is_person": entry.is_person,
                "receives": entry.receives,
                "is_new": bool(pinned) and entry.node_id not in (own_id, *pinned),
            }
            for number, entry in enumerate(proposal.entries, start=1)
        ]
        return {
            "hash": proposal.hash().hex(),
            "vault_name": vault_name or f"with the id {proposal.vault_id}",
            "vaults": list_vaults(self._node, proposal) if proposal.more_vaults else [],
            "taken_name": "" if vault_name or proposal.more_vaults else proposal.vault_name,
            "unnamed_id": "" if own_name else proposal.vault_id,
            "has_key": bool(proposal.vault_fingerprint),
            "role": proposal.role.capitalize(),
            "threshold": proposal.threshold,
            "entries": entries,
            "is_paired": is_named and all(each.node_id in (own_id, *pinned) for each in proposal.entries),
        }

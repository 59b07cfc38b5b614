"""The vault pages: fingerprints and policies, deposit addresses (R3), joining, freezes and erasures."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from getpass import getuser
from urllib.parse import quote, unquote

from chains.address_types import ADDRESS_TYPES
from signers.checks.governance import seen_policies
from signers.checks.holders import holdings
from signers.checks.share_sets import retired_shares
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, format_utc
from signers.web.forms import content_hash, stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow import repairs
from signers.workflow.history import governance_status
from signers.workflow.history.policy_description import PolicyDescription, describe_policy, group_unread
from signers.workflow.node import SignerNode
from wire.address_list import AddressQuery, list_addresses
from wire.codec.fields import WireError
from wire.summaries.titles import TYPE_TITLES
from wire.trust_anchor import TrustAnchor
from wire.votes.freeze import MAX_REASON

_ADDRESSES_PER_PAGE = 5


class VaultPages:
    """The views of vaults, for one browser session."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node = node
        self._renderer = renderer

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a vault page. Raises NodeError."""
        section, _, vault_id = unquote(path).removeprefix("/").partition("/")
        views: dict[tuple[str, str], Callable[[], PageResponse]] = {
            ("GET", "vaults"): self._vaults_page,
            ("GET", "addresses"): lambda: self._addresses_page(vault_id, form),
            ("GET", "vault"): lambda: self._join_page(vault_id),
            ("GET", "policy"): lambda: self._policy_page(vault_id),
            ("POST", "policy"): lambda: self._confirm_policy(vault_id, form),
            ("POST", "approver"): lambda: self._change_approver(vault_id, form),
            ("GET", "freeze"): lambda: self._freeze_page(vault_id),
            ("POST", "freeze"): lambda: self._freeze(vault_id, form),
            ("GET", "freeze-all"): self._freeze_all_page,
            ("POST", "freeze-all"): lambda: self._freeze_all(form),
            ("GET", "names"): self._names_page,
            ("POST", "names"): lambda: self._confirm_names(form),
            ("GET", "erasures"): lambda: self._erasures_page(vault_id),
            ("POST", "erasures"): lambda: self._change_erasures(vault_id, form),
            ("POST", "lift"): lambda: self._lift_restriction(form),
            ("POST", "name"): lambda: self._rename(vault_id, form),
            ("POST", "vault"): lambda: self._join_vault(vault_id, form),
        }
        view = views.get((method, section))
        return view() if view else None

    def _vaults_page(self) -> PageResponse:
        with self._node.store.database.cached_reads():
            vaults = [self._vault_context(record.anchor) for record in self._node.store.anchors.all()]
        return self._renderer.render("vaults.html", vaults=vaults, pending_status=governance_status.PENDING)

    def _vault_context(self, anchor: TrustAnchor) -> dict[str, object]:
        store = self._node.store
        return {
            "id": anchor.vault_id,
            "name": store.vault_names.get(anchor.vault_id),
            "holders": holdings.describe_holders(store, anchor.vault_id),
            "is_removed": self._is_removed(anchor.vault_id),
            "fingerprint": anchor.vault_fingerprint_hash(),
            "policy_status": governance_status.vault_status(store, anchor),
            "history_status": governance_status.history_status(store, anchor.vault_id),
            "sides": governance_status.list_sides(store, anchor.vault_id),
            "is_paused": retired_shares.is_paused(store, anchor.vault_id),
            "is_frozen": bool(store.freezes.active(anchor.vault_id)),
            "pending_changes": [
                (TYPE_TITLES[change.parsed_intent.type], change.request_id, change.digest)
                for change in store.pending_changes.of_vault(anchor.vault_id)
            ],
        }

    def _is_removed(self, vault_id: str) -> bool:
        store = self._node.store
        return store.card().node_id in store.anchors.revoked(vault_id) or holdings.is_removed(store, vault_id)

    def _policy_page(self, vault_id: str) -> PageResponse:
        anchor = self._node.anchor(vault_id)
        try:
            description, *others = equal = self._list_equal_policies(anchor)
        except NodeError as error:
            return self._renderer.message(
                404, "No policy to show", f"Nothing is shown, because {error.message}."
            )
        return self._renderer.render(
            "vault_policy.html",
            vault_id=vault_id,
            vault_name=self._node.store.vault_names.get(vault_id),
            sections=description.sections,
            is_read=description.is_read,
            approvers=description.policy.approvers,
            unpinned=self._node.store.pins.removed(),
            others=[self._node.store.vault_names.with_id(each.policy.vault_id) for each in others],
            shown=content_hash(*(each.key for each in equal)),
        )

    def _list_equal_policies(self, anchor: TrustAnchor) -> list[PolicyDescription]:
        """Return the vault's policy and, if it is unread, the equal unread policies of other vaults."""
        own = describe_policy(self._node.store, anchor)
        groups = [] if own.is_read else group_unread(self._node.store)
        return [own, *(each for equal in groups if own in equal for each in equal if each != own)]

    def _confirm_policy(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        equal = self._list_equal_policies(self._node.anchor(vault_id))
        if form.get("shown") != content_hash(*(each.key for each in equal)):
            raise stale_page_error()
        for each in equal:
            seen_policies.record_read(self._node.store, each.policy, each.shown)
        return self._renderer.redirect(f"/policy/{quote(vault_id, safe='')}")

    def _change_approver(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        store, approver_id = self._node.store, form.get("approver", "")
        if "again" in form and not form.get("confirmed"):
            raise NodeError("step_required", "tick the box to confirm")
        if (approver_id in store.pins.removed()) == ("again" in form):
            (repairs.count_approver_again if "again" in form else repairs.unpin)(store, approver_id)
        return self._renderer.redirect(f"/policy/{quote(vault_id, safe='')}")

    def _rename(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        self._node.store.vault_names.set(self._node.anchor(vault_id).vault_id, form.get("name", ""))
        return self._renderer.redirect("/vaults")

    def _names_page(self) -> PageResponse:
        names = self._node.suggest_vault_names()
        lines = [f'{vault_id} "{name}"' for vault_id, name in names.items()]
        return self._renderer.render("vault_names.html", lines=lines, shown=content_hash(repr(names)))

    def _confirm_names(self, form: Mapping[str, str]) -> PageResponse:
        if form.get("shown") != content_hash(repr(names := self._node.suggest_vault_names())):
            raise stale_page_error()
        self._node.store.vault_names.set_many(names)
        return self._renderer.redirect("/")

    def _lift_restriction(self, form: Mapping[str, str]) -> PageResponse:
        """Lift the restriction that an approved but unverified governance change puts on this node."""
        change = self._node.store.pending_changes.get(form.get("shown", ""))
        if change is None:
            raise NodeError("no_pending_change", "this change no longer restricts the node")
        self._node.lift_restriction(change)
        return self._renderer.redirect("/vaults")

    def _freeze_page(self, vault_id: str) -> PageResponse:
        return self._renderer.render(
            "freeze.html",
            vault_id=self._node.anchor(vault_id).vault_id,
            vault_name=self._node.store.vault_names.get(vault_id),
            max_reason=MAX_REASON,
            is_removed=self._is_removed(vault_id),
        )

    def _freeze(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        if self._node.identity.node_id in self._node.store.anchors.revoked(vault_id):
            raise NodeError("revoked_node", "your node was replaced in this vault")
        with suppress(TransportError):  # The banner says so until the freeze is delivered.
            self._node.freeze(vault_id, form.get("reason", "").strip())
        return self._renderer.redirect("/vaults")

    def _freeze_all_page(self) -> PageResponse:
        count = len(self._node.store.anchors.vault_ids())
        return self._renderer.render("freeze_all.html", count=count, max_reason=MAX_REASON)

    def _freeze_all(self, form: Mapping[str, str]) -> PageResponse:
        """Store the freezes, which `PageDelivery` then sends."""
        if refusals := self._node.freeze_all(form.get("reason", "").strip()):
            label = self._node.store.vault_names.label
            text = " ".join(f"Vault {label(each)}: {error.message}." for each, error in refusals.items())
            return self._renderer.message(200, "Some vaults are not frozen", f"{text} All others are frozen.")
        return self._renderer.redirect("/vaults")

    def _erasures_page(self, vault_id: str) -> PageResponse:
        store = self._node.store
        shares = retired_shares.list_retired(store, self._node.anchor(vault_id).vault_id)
        return self._renderer.render(
            "erasures.html",
            vault_id=vault_id,
            vault_name=store.vault_names.get(vault_id),
            shares=[each.describe(store) for each in shares],
            shown=self._hash_erasures(vault_id, shares),
            possibly_stolen=sorted(
                holdings.name_nodes(store, retired_shares.list_possibly_stolen(store, vault_id))
            ),
            is_paused=retired_shares.is_paused(store, vault_id),
            is_restored=any(each.known.is_restored for each in shares),
            can_release=any(each.can_be_released for each in shares),
        )

    def _change_erasures(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        store, action = self._node.store, form.get("confirmed")
        shares = retired_shares.list_retired(store, self._node.anchor(vault_id).vault_id)
        if action == "pause":
            retired_shares.set_paused(store, vault_id, True)
        elif action not in ("resume", "theft", "release", "no theft"):
            raise NodeError("step_required", "tick the box to confirm")
        elif form.get("shown") != self._hash_erasures(vault_id, shares):
            raise stale_page_error()
        elif action == "no theft":
            retired_shares.record_not_stolen(store, vault_id)
        elif action == "release":
            retired_shares.release_restored(store, shares)
        else:
            retired_shares.release(store, vault_id, shares if action == "theft" else ())
        return self._renderer.redirect(f"/erasures/{quote(vault_id, safe='')}")

    def _addresses_page(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        """Derive addresses from the node's own root keys, for comparison with the coordinator's."""
        root_keys = [key.extended() for key in self._node.anchor(vault_id).root_keys]
        first = form.get("first", "0")
        try:
            query = AddressQuery(
                chain=form.get("chain", "eth"),
                type=form.get("type", ""),
                first=int(first) if first.isdecimal() and len(first) < 11 else -1,
                count=_ADDRESSES_PER_PAGE,
            )
            addresses = list_addresses(root_keys, query)["addresses"]
        except WireError as error:
            raise NodeError("bad_address", f"{error.field} {error.message}") from None
        exported_at = self._node.store.anchors.exported().get(vault_id)
        return self._renderer.render(
            "addresses.html",
            vault_name=self._node.store.vault_names.get(vault_id),
            addresses=addresses,
            exported_at=format_utc(exported_at) if exported_at else "",
            chains=[(chain, chain == query.chain) for chain in ADDRESS_TYPES],
        )

    def _join_page(self, vault_id: str) -> PageResponse:
        """Show the trust anchor that the coordinator offers, for comparison with a holder."""
        anchor = self._node.fetch_anchor(vault_id)
        return self._renderer.render(
            "join_vault.html",
            vault_id=vault_id,
            fingerprint=anchor.vault_fingerprint_hash(),
            content_hash=content_hash(anchor.encode()),
        )

    def _join_vault(self, vault_id: str, form: Mapping[str, str]) -> PageResponse:
        """Pin the offered trust anchor if it is still the anchor that the page displayed."""
        anchor = self._node.fetch_anchor(vault_id)
        if content_hash(anchor.encode()) != form.get("shown"):
            raise stale_page_error()
        self._node.pin_anchor(anchor, checked_how=form.get("how", ""), pinned_by=getuser())
        return self._renderer.redirect("/")

    def _hash_erasures(self, vault_id: str, shares: list[retired_shares.RetiredShare]) -> str:
        replaced = sorted(self._node.store.anchors.revoked(vault_id))
        return content_hash(*replaced, *(f"{x.record.session_id} {x.known.own_freeze}" for x in shares))

"""The page on which the holder decides at once on requests with the same effect in several vaults (R41)."""

import re
from collections.abc import Mapping
from dataclasses import asdict

from signers.web.forms import stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.node import SignerNode
from signers.workflow.requests import bulk_decisions, request_status
from signers.workflow.requests.approval_view import summarize_shown
from signers.workflow.requests.bulk_decisions import Bulk
from signers.workflow.requests.request_description import describe_bulk


class BulkPages:
    """The views of bulk decisions. A form carries the effect and the digests that its page showed."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node = node
        self._renderer = renderer

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a bulk page. Raises NodeError."""
        if (method, path) == ("GET", "/bulk"):
            return self._list_page()
        if method == "POST" and path in ("/bulk/approve", "/bulk/reject"):
            return self._decide(form, approves=path == "/bulk/approve")
        return None

    def _list_page(self) -> PageResponse:
        store, bulks = self._node.store, bulk_decisions.list_bulks(self._node)
        return self._renderer.render(
            "bulk.html",
            bulks=[self._describe(each) for each in bulks],
            apart=[
                (x.digest, store.vault_names.label(x.vault_id))
                for x in bulk_decisions.list_apart(store, bulks)
            ],
            passkey_note=request_status.PASSKEY_FOR_EACH * store.card().needs_passkey,
        )

    def _describe(self, bulk: Bulk) -> dict[str, object]:
        store = self._node.store
        return {
            "summary": asdict(summarize_shown(store, bulk.shown)),
            "description": describe_bulk(bulk.shown),
            "changes_book": bool(request_status.list_address_book_changes(store, bulk.records[0])),
            "vaults": [store.vault_names.with_id(record.vault_id) for record in bulk.records],
            "has_unnamed": not all(store.vault_names.get(record.vault_id) for record in bulk.records),
            "effect": bulk.effect,
            "digests": bulk.request_digests,
        }

    def _decide(self, form: Mapping[str, str], *, approves: bool) -> PageResponse:
        digests = [*dict.fromkeys(form.get("requests", "").split())]
        if not digests or not all(re.fullmatch("[0-9a-f]{64}", each) for each in digests):
            raise stale_page_error()
        if approves:
            errors = bulk_decisions.approve_listed(self._node, form.get("shown", ""), digests)
        else:
            errors = bulk_decisions.reject_listed(self._node, digests, form.get("reason", ""))
        return self._renderer.render(
            "bulk_result.html",
            200 if len(errors) < len(digests) else 409,
            count=len(digests),
            approves=approves,
            errors={digest: error.message for digest, error in errors.items()},
        )

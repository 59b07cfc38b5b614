"""The inbox, the history, and the page where the holder approves, rejects or withdraws."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from urllib.parse import quote

from signers.checks.rules.rule_advice import explain_waiting
from signers.checks.verdict import DELAYED
from signers.errors import NodeError, RefusalError, name_state, refuse_on_error
from signers.store.store import clock
from signers.store.tables.requests import NOTICE, OPEN, REFUSED, RULE, RequestRecord
from signers.store.tables.undelivered import DECISION
from signers.web.forms import content_hash
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.node import SignerNode
from signers.workflow.notifications.event_notices import current_text
from signers.workflow.requests import bulk_decisions, request_status
from signers.workflow.requests.approval_view import ApprovalView, load_approval_view
from wire.intents.intent import NOTIFYING_TYPES, RECOVERY, Intent
from wire.summaries.descriptor_previews import has_unlisted_previews
from wire.summaries.documents import ChangeRow
from wire.summaries.policy_changes import MAX_ADDRESS_BOOK_ROWS
from wire.votes.approval import APPROVE, REJECT, WITHDRAW

_DECISION_TEXTS = {
    APPROVE: "You have approved this request.",
    REJECT: "You have rejected this request.",
    WITHDRAW: "You have withdrawn your approval.",
}
_PAIR_FIRST = "Next step: pair with the other holders."
# These refusals are normal steps of the set-up.
_SETUP_REFUSALS = {
    "no_anchor": _PAIR_FIRST,
    "unpinned_node": _PAIR_FIRST,
    "no_backup_password": "Next step: start Quorate Signer, and write down your backup password.",
}
_RECHECKING = "That step is complete. Your node is checking this request again."
_PER_PAGE = 25


def _hash_summary(record: RequestRecord, view: ApprovalView) -> str:
    """Return the hash of everything that the page shows before the decision."""
    return content_hash(record.digest, json.dumps(asdict(view.summary)))


def _parse_intent(record: RequestRecord) -> Intent | None:
    """Return a request's intent, or None if it is malformed."""
    with suppress(RefusalError), refuse_on_error():
        return Intent.parse(record.intent.encode())
    return None


def _is_recovery(record: RequestRecord) -> bool:
    # Parsing every open request would be slow. Canonical JSON escapes these quotes in users' text.
    return f'"type":"{RECOVERY}"' in record.intent


def _is_refused(record: RequestRecord) -> bool:
    is_open = record.state == OPEN and not record.result
    return is_open and record.verdict == REFUSED and record.code not in (DELAYED, "rejected", "withdrawn")


class RequestPages:
    """The views of requests, for one browser session."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node = node
        self._renderer = renderer

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse:
        """Run the view for a path, or return a 404 or 405 page."""
        lists = {"/": self._home_page, "/history": self._history_page, "/log": self._log_page}
        if path in lists and method == "GET":
            start = form.get("start", "0")
            if not (start.isdecimal() and len(start) < 9):
                return self._renderer.message(400, "Page not found", "The start of a list must be a number.")
            return lists[path](int(start))
        digest, _, action = path.removeprefix("/request/").partition("/")
        record = self._node.store.requests.get(digest)
        if record is None:
            return self._missing_request_page(digest, form, rejects=(method, action) == ("POST", "reject"))
        if record.is_compacted:
            text = f"Request {request_status.describe_compacted(record)}."
            return self._renderer.message(410, "Request has ended", text)
        if (
            method == "GET"
            and action == "address-book"
            and (changes := self._list_book_changes(record, previews=True))
        ):
            rows = [asdict(change) for change in changes]
            return self._renderer.render("address_book_changes.html", digest=record.digest, changes=rows)
        if method == "GET" and not action:
            return self._request_page(record)
        if method == "POST" and action == "approve":
            view = load_approval_view(self._node.store, record)
            if view is None or form.get("shown") != _hash_summary(record, view):
                text = "The description or its warnings have changed. Read the request again."
                return self._request_page(record, text, 409)
        if method == "POST" and action in ("approve", "reject", "withdraw"):
            return self._decide(record, action, form.get("reason", ""))
        return self._renderer.message(405, "Action not allowed", "This page does not support that action.")

    def _missing_request_page(self, digest: str, form: Mapping[str, str], *, rejects: bool) -> PageResponse:
        """Store a rejection even without the request, which the coordinator can close and present again."""
        store = self._node.store
        if rejects and re.fullmatch("[0-9a-f]{64}", digest):
            self._node.decisions.reject(digest, form.get("reason", ""))
            return self._renderer.redirect(f"/request/{digest}")
        if own := store.requests.own_decision(digest, self._node.identity.node_id):
            return self._renderer.message(200, "Request has ended", _DECISION_TEXTS[own.decision])
        state = store.request_ids.final_state(digest)
        return self._renderer.render(
            "no_request.html",
            200 if state else 404,
            state=name_state(state),
            digest=digest,
            is_known=store.request_ids.is_known(digest),
        )

    def _list_rows(self, records: list[RequestRecord]) -> list[tuple[str, str, str, str, int]]:
        return [
            (
                record.digest,
                request_status.request_title(self._node.store, record),
                self._vault_name(record),
                self._next_step(record, self._setup_step(record)),
                record.received_at,
            )
            for record in records[:_PER_PAGE]
        ]

    def _history_page(self, start: int) -> PageResponse:
        store = self._node.store
        records = store.requests.closed(start, _PER_PAGE + 1)
        # Several shares can cause the same notice, and freezes have a list of their own.
        recent = (x for x in store.notices.recent(clock()) if not x.key.startswith("event freeze "))
        notices = {current_text(store, each): each.time for each in recent}
        freezes = [each for each in store.log_entries()[::-1] if each.code in ("frozen", "freeze_lifted")]
        return self._renderer.render(
            "history.html",
            requests=self._list_rows(records),
            next_start=start + _PER_PAGE if records[_PER_PAGE:] else 0,
            notices=[] if start else [(time, text) for text, time in notices.items()],
            freezes=[] if start else [(each.time, each.message) for each in freezes[:_PER_PAGE]],
        )

    def _log_page(self, start: int) -> PageResponse:
        entries = self._node.store.log_entries()[::-1][start:]
        return self._renderer.render(
            "log.html",
            entries=[asdict(entry) for entry in entries[:_PER_PAGE]],
            next_start=start + _PER_PAGE if entries[_PER_PAGE:] else 0,
        )

    def _home_page(self, start: int) -> PageResponse:
        store = self._node.store
        # A flood of payments must not hide a request to which the holder can object only for a day.
        records = sorted(
            store.requests.all(open_only=True),
            key=lambda record: (
                not _is_recovery(record),
                record.code != DELAYED and record.verdict != NOTICE,
                not request_status.waits_for_holder(store, record),
            ),
        )
        return self._renderer.render(
            "home.html",
            requests=self._list_rows(records[start:]),
            next_start=start + _PER_PAGE if records[start + _PER_PAGE :] else 0,
            bulk_count=len(bulk_decisions.list_candidates(store)),
            is_needed=any(map(self._is_needed, records)),
            console_url=store.setting("coordinator"),
            pin_count=len(store.pins.all()),
            passkey_count=len(store.card().credentials),
            notifications_enabled=bool(self._node.notifier.address),
            has_vaults=bool(store.anchors.all()),
        )

    def _request_page(self, record: RequestRecord, message: str = "", status: int = 200) -> PageResponse:
        """Return the page of a request. A `message` replaces its status line."""
        store = self._node.store
        view = load_approval_view(store, record)
        step = self._setup_step(record)
        book_changes = self._list_book_changes(record)
        own_decision = self._own_decision(record)
        # A request that the coordinator reports as Failed can run again, with the approvals that it has.
        may_run = not (record.result or store.request_ids.final_state(record.digest))
        # A ceremony or a change goes on whatever the coordinator reports, while a signature is checked again.
        intent = _parse_intent(record)
        may_object = may_run or bool(
            own_decision == APPROVE
            and not record.result
            and intent
            and not intent.sign
            and not store.history.has(record.digest)
        )
        return self._renderer.render(
            "request.html",
            status,
            digest=record.digest,
            digest_bytes=bytes.fromhex(record.digest),
            status_line=message or self._next_step(record, step),
            vault_name=self._vault_name(record),
            is_needed=self._is_needed(record),
            console_url=store.setting("coordinator"),
            request_id=quote(record.request_id, safe=""),
            view=asdict(view) if view else None,
            description=request_status.full_description(store, record),
            rule_reasons=self._explain_waiting(record) if may_run else [],
            passkey_status=request_status.passkey_status(store, record),
            is_live=not message,
            needs_decision=may_run and request_status.waits_for_holder(store, record),
            can_reject=may_object and own_decision != REJECT,
            can_withdraw=may_object and own_decision == APPROVE,
            no_veto="" if request_status.has_vote(store, record) else request_status.NO_VETO,
            declined=request_status.explain_declined(store, record.digest),
            ends_shares=bool(intent and intent.type in NOTIFYING_TYPES),
            is_undelivered=any(item.key[0] == record.digest for item in store.unsent.of_kind(DECISION)),
            is_refused=_is_refused(record),
            has_unlisted_changes=len(book_changes) > MAX_ADDRESS_BOOK_ROWS
            or has_unlisted_previews(book_changes),
            needs_pairing=step == _PAIR_FIRST,
            vault_to_join=quote(record.vault_id, safe="") if record.code == "no_anchor" else "",
            content_hash=_hash_summary(record, view) if view else "",
        )

    def _explain_waiting(self, record: RequestRecord) -> list[str]:
        """Return why the rules leave a Sign request to the holder, or nothing for any other request."""
        node, intent = self._node, _parse_intent(record)
        if not (intent and intent.sign and request_status.waits_for_holder(node.store, record)):
            return []
        try:
            with refuse_on_error():
                checked = node.check(record)
                if checked.is_outside(node.identity.node_id):
                    return [
                        "Another group signs this payment, and the vault's policy requires people outside"
                        " that group to approve it. No rule can give such an approval for you."
                    ]
                known = node.checks.take_snapshot(checked, node.policy())
                return list(explain_waiting(checked, known)) or ["You have no automatic rule for this vault."]
        except NodeError as error:
            return [f"Your node now refuses the request: {error.message}"]

    def _setup_step(self, record: RequestRecord) -> str:
        """Return the step of the set-up for which an open request waits, or "" if there is none."""
        if (record.state, record.verdict) != (OPEN, REFUSED) or record.code not in _SETUP_REFUSALS:
            return ""
        # Pairing can pin neither the recipient of an Export nor a node that the holder has unpinned.
        has_removed = any(node_id in record.manifest for node_id in self._node.store.pins.removed())
        intent = _parse_intent(record)
        if record.code == "unpinned_node" and (has_removed or (intent and intent.export)):
            return ""
        # The running node needs a moment to notice a new pin, so the stored refusal may be out of date.
        try:
            self._node.check(record)
        except NodeError as error:
            return _SETUP_REFUSALS.get(error.code, f"Refused: {error.message}")
        return "" if record.attempt else _RECHECKING

    def _next_step(self, record: RequestRecord, setup_step: str) -> str:
        text = setup_step or self._status_line(record)
        if _is_refused(record) and _is_recovery(record):
            return f"{text.removesuffix('.')}. If you did not expect this Recovery, reject it now."
        return text

    def _vault_name(self, record: RequestRecord) -> str:
        return self._node.store.vault_names.get(record.vault_id)

    def _is_needed(self, record: RequestRecord) -> bool:
        """Return whether this node has approved a request that has not ended yet."""
        is_open = record.state == OPEN and not (
            record.result or self._node.store.declined.get(record.digest, APPROVE)
        )
        counts = not request_status.is_uncounted(self._node.store, record)
        return is_open and counts and self._own_decision(record) == APPROVE

    def _own_decision(self, record: RequestRecord) -> str:
        own = self._node.store.requests.own_decision(record.digest, self._node.identity.node_id)
        return own.decision if own else ""

    def _status_line(self, record: RequestRecord) -> str:
        store, decision = self._node.store, self._own_decision(record)
        result = "" if record.state == OPEN else self._describe_end(record)
        result = f" Result: {record.result}." if record.result else result
        if decision == REJECT and not request_status.has_vote(store, record):
            return f"You have objected to this request.{result}"
        if decision in (REJECT, WITHDRAW):
            return _DECISION_TEXTS[decision] + result
        if decision and not record.code and request_status.is_uncounted(store, record):
            return request_status.UNCOUNTED
        if decision and (result or not (record.code or request_status.waits_for_holder(store, record))):
            by_rule = store.requests.decision_origin(record.digest, self._node.identity.node_id) == RULE
            return ("Your rule has approved this request." if by_rule else _DECISION_TEXTS[APPROVE]) + result
        if result:
            return result.strip()
        if record.code == DELAYED:
            until = record.message.rpartition("before ")[2]
            return f"You can object now. Your node waits until {until}, but other nodes may not."
        if record.code == "frozen":
            return "Your node refuses this request, because the vault is frozen."
        status = request_status.status_text(store, record).replace(f"refused: {record.code}:", "refused:", 1)
        return f"{status[:1].upper()}{status[1:]}"

    def _describe_end(self, record: RequestRecord) -> str:
        text = f" The coordinator reports it as {name_state(record.state)}."
        if record.state == "Unsatisfiable" and self._node.store.freezes.active(record.vault_id):
            return f"{text} The vault is frozen."
        if record.state in ("Rejected", "Unsatisfiable") and self._own_decision(record) != REJECT:
            return f"{text} The web console says who stopped it, and why."
        return text

    def _list_book_changes(self, record: RequestRecord, *, previews: bool = False) -> list[ChangeRow]:
        """Return all changes of the address book, or none if the request's page reports it as unreadable."""
        try:
            return request_status.list_address_book_changes(self._node.store, record, previews=previews)
        except RefusalError:
            return []

    def _decide(self, record: RequestRecord, action: str, reason: str) -> PageResponse:
        """Store the holder's decision, which binds this node whether or not the coordinator learns of it."""
        try:
            if action == "approve":
                self._node.approve(record)
            elif record.result:
                return self._request_page(record, "It is too late: this request has already succeeded.", 409)
            elif action != self._own_decision(record):
                (self._node.reject if action == "reject" else self._node.withdraw)(record, reason)
        except NodeError as error:
            return self._request_page(record, f"Nothing was changed: {error.message}", 409)
        return self._renderer.redirect(f"/request/{record.digest}")

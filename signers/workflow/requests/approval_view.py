"""The content of a request's page on the node, built only from the intent and from this node's store."""

import re
from dataclasses import dataclass, replace

from signers.checks.payments import payment_memory
from signers.checks.payments.requesters import VerifiedRequester
from signers.errors import RefusalError, format_utc, refuse_on_error
from signers.store.store import NodeStore
from signers.store.tables.requests import RequestRecord
from signers.workflow.history import governance_status
from signers.workflow.requests import request_status
from signers.workflow.requests.request_description import (
    REQUESTER_NAMES,
    ShownRequest,
    lookalike_warnings,
)
from wire.intents.intent import Intent
from wire.summaries.approval_summary import ApprovalSummary, summarize_for_approval
from wire.summaries.changes import SHARE_EPOCH
from wire.summaries.facts import Fact, SummaryWarning


@dataclass(frozen=True)
class ApprovalView:
    """The `summary` that comes before the decision, and the `details` that follow it.

    The `note` says what a signature is for. It comes after the warnings, so that it cannot push them away.
    """

    summary: ApprovalSummary
    details: tuple[Fact, ...]
    note: Fact | None


def load_approval_view(store: NodeStore, record: RequestRecord) -> ApprovalView | None:
    """Return the content of a request's page, or None if the request cannot be displayed."""
    try:
        with refuse_on_error():
            shown = request_status.load_shown_request(store, record)
            note = _note_fact(shown.intent) if shown.intent.sign and shown.intent.description else None
            details = tuple(fact for fact in _list_details(store, record, shown) if fact != note)
            return ApprovalView(summarize_shown(store, shown), details, note)
    except RefusalError:
        return None


def summarize_shown(store: NodeStore, shown: ShownRequest) -> ApprovalSummary:
    """Return the summary that the web console shows too, with the warnings that only this node can give."""
    intent = shown.intent
    requester = _requester_fact(intent, payment_memory.examine(store, intent).requester)
    summary = summarize_for_approval(shown.intent_summary, requester, shown.node_name)
    texts = (fact.text for section in summary.sections for fact in section.facts)
    own_warnings = (
        *(SummaryWarning(text, severe=True) for text in shown.warnings),
        *(SummaryWarning(each) for text in texts for each in lookalike_warnings(text, "the message")),
    )
    # The details have the epochs.
    changes = tuple(
        replace(change, before=re.sub(r"^in use, up to epoch \d+$", "in use", change.before))
        for change in summary.changes
        if change.what != SHARE_EPOCH
    )
    return replace(summary, changes=changes, warnings=(*own_warnings, *summary.warnings))


def _requester_fact(intent: Intent, verified: VerifiedRequester) -> Fact:
    if verified.api_key and intent.sign:
        return Fact("Requester", f"Verified API client, external id {verified.external_id}", verified.api_key)
    kind = REQUESTER_NAMES[intent.requester.kind].capitalize()
    return Fact("Requester", f"{kind} (unverified)")


def _note_fact(intent: Intent) -> Fact:
    warning = " ".join(lookalike_warnings(intent.description, "the requester's note"))
    return Fact("Note (unverified)", warning=warning, text=intent.description)


def _list_details(store: NodeStore, record: RequestRecord, shown: ShownRequest) -> tuple[Fact, ...]:
    intent = shown.intent
    facts = (
        _note_fact(intent),
        Fact("Expires", format_utc(intent.expires)),
        Fact("Your passkey", request_status.passkey_status(store, record).replace("_", " ")),
        Fact("The change is", governance_status.change_status(store, record)),
        Fact("Requester's id", address=intent.requester.id),
        Fact(SHARE_EPOCH, str(intent.target.epoch)),
        Fact("Request", address=intent.request_id),
        Fact("Vault", shown.documents.context.vault_name, intent.vault_id),
        *(Fact("Holder", shown.node_name(node_id), node_id) for node_id in shown.documents.manifest.node_ids),
    )
    return tuple(fact for fact in facts if fact.value or fact.address or fact.text)

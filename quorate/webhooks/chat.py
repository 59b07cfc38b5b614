"""Events as messages for the incoming webhooks of Slack and Mattermost.

Both accept JSON with `text`, code spans, and links of the form <URL|label>. Mattermost has no switch that
turns off Markdown or mentions, so `quote` makes users' text harmless by itself.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from django.urls import reverse

from foundation.app_settings import app_settings
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import OutboxEvent, WebhookEndpoint
from tss.models import State, TssRequest
from tss.reports.labels import humanize_sentence, label_for, request_title
from tss.representation import list_approved_names, request_url, serialize_request
from tss.selectors import select_requests
from vaults.models import Node, Organisation, Vault
from vaults.untrusted_text import reveal
from wire.user_input import normalize

_MAX_QUOTED = 300
_REPLACED = str.maketrans(
    {"@": "(at)", "`": "'", "[": "(", "]": ")", "&": "+", "~": "-", "#": "No ", "\\": "/"}
    | {
        "<": "\N{SINGLE LEFT-POINTING ANGLE QUOTATION MARK}",
        ">": "\N{SINGLE RIGHT-POINTING ANGLE QUOTATION MARK}",
    }
)
# A domain or a URL needs a dot or a colon inside a word. An amount or a time of day is neither.
_NUMBER = re.compile(r"\(?[\d,]+[.:]\d+[.,:;)]?")
_INNER_MARK = re.compile(r"[.:\N{IDEOGRAPHIC FULL STOP}](?=.)")
_OUTCOMES: dict[str, str] = {
    State.AWAITING_APPROVAL: "awaits approval",
    State.APPROVED: "is approved",
    State.RUNNING: "is running",
    State.SUCCEEDED: "has succeeded",
    State.FAILED: "has failed",
    State.REJECTED: "was rejected",
    State.EXPIRED: "has expired",
    State.CANCELLED: "was cancelled",
    State.UNSATISFIABLE: "is no longer possible",
}
_TEXTS = {"Note": "description", "Reason": "state_reason", "Reason given": "reason", "Text": "text"}


def quote(value: object) -> str:
    """Return untrusted text as one code span that has no mention, link, markup or line break.

    The span keeps Mattermost from notifying people whose names are in it. Slack also links URLs inside a
    span, so the characters of links and mentions are replaced too.
    """
    text = " ".join(normalize("NFKC", str(value)[: 2 * _MAX_QUOTED]).split())
    text = reveal(text if len(text) <= _MAX_QUOTED else f"{text[:_MAX_QUOTED]} …").translate(_REPLACED)
    words = (x if _NUMBER.fullmatch(x) else _INNER_MARK.sub(r"(\g<0>)", x) for x in text.split())
    return f"`{' '.join(words) or '-'}`"


def build_messages(endpoint: WebhookEndpoint, events: Sequence[OutboxEvent]) -> list[dict[str, str]]:
    """Return the body for each event. The number of queries does not depend on the number of events."""
    # The data of a test event is its sender's choice, and could name a vault that is hidden from them.
    real = [each for each in events if not each.data.get("test")]
    rows = select_requests(Organisation(pk=endpoint.organisation_id))
    requests = rows.in_bulk({_find_request_id(each.data) for each in real})
    vaults = Vault.objects.in_bulk({each.vault_id for each in real if each.vault_id})
    nodes = Node.objects.in_bulk({each.data.get("tss_node_id", "") for each in real})

    def describe(event: OutboxEvent) -> Iterator[str]:
        if event.data.get("test"):
            return iter(("This is a test.", _state_event(event.type, {})))
        vault = vaults.get(event.vault_id) if event.vault_id else None
        node = nodes.get(event.data.get("tss_node_id", ""))
        return _list_lines(event, requests.get(_find_request_id(event.data)), vault, node)

    return [{"text": "\n".join(describe(each))} for each in events]


def _find_request_id(data: Mapping[str, Any]) -> str:
    """Return the id of the event's request, or that of its transfer's newest request, or ""."""
    return str((data.get("attempts") or [data])[-1].get("tss_request_id") or "")


def _state_event(type: str, data: Mapping[str, Any]) -> str:
    """Return the sentence that says what has happened."""
    if ".tss_request." in type and data.get("state") in _OUTCOMES:
        return f"A {'new ' * type.endswith('.created')}request {_OUTCOMES[data['state']]}."
    if data.get("author_name"):
        act = "gave a reason for cancelling" if data["is_cancellation_reason"] else "commented on"
        return f"{quote(data['author_name'])} {act} a request."
    return humanize_sentence(EVENT_TYPES[type])


def _list_lines(
    event: OutboxEvent, request: TssRequest | None, vault: Vault | None, node: Node | None
) -> Iterator[str]:
    data = event.data
    yield _state_event(event.type, data)
    if request:
        # Where the event names the missing approvers, it has those of its own time.
        known: dict[str, Any] = {**serialize_request(request), **data}
        requester = quote(known["requester_name"]) if known["requester_name"] else "Quorate"
        title = quote(request_title(request))
        yield f"{requester} requested {title} in the vault {quote(request.vault.name)}."
        missing = [each["name"] for each in known["missing"]]
        if approved := [name for name in list_approved_names(request) if name not in missing]:
            yield f"It is approved by {', '.join(map(quote, approved))}."
        if missing:
            yield f"It waits for {', '.join(map(quote, missing))}."
    elif vault:
        yield f"Vault: {quote(vault.name)}"
    if node:
        yield f"Node: {quote(node.name)}"
    elif data.get("data_type") == "Approval":
        yield f"Approver: {quote(data['name'])}"
    if data.get("amount") and data.get("asset"):
        yield f"Amount: {quote(data['amount'])} {quote(data['asset'])}"
    if ".tss_request." not in event.type and (state := data.get("state") or data.get("status")):
        yield f"State: {quote(label_for(str(state)))}"
    yield from (f"{label}: {quote(data[name])}" for label, name in _TEXTS.items() if data.get(name))
    if request:
        yield f"<{request_url(request)}|Open the request>"
    elif vault:
        yield f"<{app_settings.SITE_URL}{reverse('admin:vault', args=[vault.pk])}|Open the vault>"

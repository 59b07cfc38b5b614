"""The status and description of a stored request, which the command line and the node's page both show."""

from contextlib import suppress
from dataclasses import replace

from signers.checks.description_context import load_context, parse_documents
from signers.checks.holders.roster_warnings import list_roster_warnings
from signers.checks.payments import payment_memory
from signers.checks.request_warnings import list_warnings
from signers.errors import RefusalError, format_utc, name_state, refuse_on_error, sanitize
from signers.store.store import NodeStore
from signers.store.tables.requests import ASK, AUTO, COMPACTED, NOTICE, OPEN, REFUSED, RULE, RequestRecord
from signers.workflow.history import governance_status
from signers.workflow.notifications.approval_notification import build_notification
from signers.workflow.requests.request_description import ShownRequest, describe_request
from wire.intents.intent import Intent
from wire.policy.required_approvals import all_voters, required_votes
from wire.summaries.descriptor_previews import add_previews
from wire.summaries.documents import ChangeRow, VaultContext
from wire.summaries.effects import summarize_effects
from wire.summaries.policy_changes import address_book_changes
from wire.summaries.titles import intent_title
from wire.votes.approval import APPROVE

_UNREADABLE = "This request cannot be displayed"
NO_VETO = (
    "You have no vote, so your objection does not stop the request. The voters see it on their own nodes. A"
    " compromised coordinator can withhold it, and nodes before 0.6.0 do not show it, so call them too."
)
OWN_REQUEST = (
    "this request was made in your name, so your approval does not count; if it is not yours, reject it"
)
UNCOUNTED = (
    "The coordinator says that your approval no longer counts, because your node is being replaced or cannot"
    " sign. Your node cannot verify that, so withdraw the approval if you no longer stand by it."
)
PASSKEY_FOR_EACH = "Your approval method also needs your passkey for each request, in the web console."
UNCOUNTED_SETTING = "uncounted_requests"
DETAILS_DELETED = "this node no longer stores its details"


def full_description(store: NodeStore, record: RequestRecord) -> str:
    """Return the full description of a request, computed from its text, with the holder's passkey vote."""
    try:
        with refuse_on_error():
            shown = load_shown_request(store, record)
            requester = str(payment_memory.examine(store, shown.intent).requester)
            description = describe_request(shown, requester)
    except RefusalError as error:
        reason = f"{record.code}: {record.message}" if record.code else error.message
        return sanitize(f"{_UNREADABLE}: {reason}")
    change = governance_status.change_status(store, record)
    rows = {"passkey": passkey_status(store, record), "change": change}
    return "\n".join([description, *(f"{name:<13}{text}" for name, text in rows.items() if text)])


def load_shown_request(store: NodeStore, record: RequestRecord, *, in_bulk: bool = False) -> ShownRequest:
    """Parse a stored request, and add this node's pins, introductions and warnings for its description.

    With `in_bulk`, the description fits all requests with this effect. Raises CanonicalError or WireError.
    """
    pins = {pin.node_id: pin for pin in store.pins.all()}
    # A stolen node keeps its pin for other vaults, and its successor usually has the same label.
    for node_id in store.pins.replaced() & pins.keys():
        pins[node_id] = replace(pins[node_id], label=f"the REPLACED node of {pins[node_id].label}")
    introduced = store.introductions.for_request(record.digest)
    intent = Intent.parse(record.intent.encode())
    name = "" if in_bulk else store.vault_names.get(intent.vault_id)
    context = replace(load_context(store, intent), vault_name=name, in_bulk=in_bulk)
    request = ShownRequest.from_documents(
        record.documents(), pins, store.card().node_id, introduced, context, store.attachments.loader
    )
    silence = [record.message] if record.verdict == ASK and record.message else []
    documents = request.documents
    of_roster = list_roster_warnings(store, intent, documents.manifest)
    if store.history.has(record.digest) and not waits_for_holder(store, record):
        return request  # The node's records now include the change, so warnings from them would be false.
    return replace(request, warnings=(*silence, *list_warnings(store, intent, documents.book), *of_roster))


def list_repeated(store: NodeStore, record: RequestRecord) -> list[bytes]:
    """Return the digests of the requests that a description now warns of as possible double payments."""
    with suppress(RefusalError), refuse_on_error():
        payment = payment_memory.examine(store, Intent.parse(record.intent.encode()), in_full=True)
        return [each.digest for each in payment.repetitions]
    return []


def list_address_book_changes(
    store: NodeStore, record: RequestRecord, *, previews: bool = False
) -> list[ChangeRow]:
    """Return every change of the address book in a request, however many there are. Raises RefusalError.

    With `previews`, each new descriptor comes with its preview.
    """
    with refuse_on_error():
        context = load_context(store, Intent.parse(record.intent.encode()))
        documents = parse_documents(record.documents(), context, store.attachments.loader)
        rows = documents.compare_policies(lambda old, new: address_book_changes(old.book, new.book))
        return list(add_previews(rows, store.attachments.loader)) if previews else rows


def short_description(store: NodeStore, record: RequestRecord) -> str:
    """Return the short description of a request that the node uses in notifications."""
    try:
        with refuse_on_error():
            return build_notification(load_shown_request(store, record)).text
    except RefusalError:
        return f"{_UNREADABLE}."


def request_title(store: NodeStore, record: RequestRecord) -> str:
    """Return the decoded title of a request, or its id if the request cannot be displayed."""
    try:
        with refuse_on_error():
            return intent_title(
                Intent.parse(record.intent.encode()), store.attachments.parse_policy(record.policy)
            )
    except RefusalError:
        return record.request_id or record.digest[:16]


def waits_for_holder(store: NodeStore, record: RequestRecord) -> bool:
    """Return whether the request waits for the decision of this node's holder."""
    # A request that a rule approved returns to the holder if that rule no longer matches (R35).
    if record.verdict != ASK or is_own_request(store, record):
        return False
    return store.requests.decision_origin(record.digest, store.card().node_id) in ("", RULE)


def is_own_request(store: NodeStore, record: RequestRecord) -> bool:
    """Return whether the coordinator says that the holder made the request, and so has no vote (R14)."""
    return record.verdict == ASK and store.declined.get(record.digest, APPROVE) == OWN_REQUEST


def is_uncounted(store: NodeStore, record: RequestRecord) -> bool:
    """Return whether the coordinator says that it ignores this node's approval. No check depends on that."""
    return record.state == OPEN and not record.result and record.digest in store.setting(UNCOUNTED_SETTING)


def explain_declined(store: NodeStore, digest: str) -> str:
    """Return a sentence if the coordinator has permanently refused this node's decision, or ""."""
    own = store.requests.own_decision(digest, store.card().node_id)
    reason = store.declined.get(digest, own.decision) if own else ""
    return (
        reason
        and f"The coordinator has refused your decision, and your node has stopped sending it: {reason}."
    )


def has_vote(store: NodeStore, record: RequestRecord) -> bool:
    """Return whether the request names this node as a voter, whatever the node's verdict is."""
    with suppress(RefusalError), refuse_on_error():
        parsed = parse_documents(record, VaultContext(), store.attachments.loader)
        return parsed.intent.sign is not None or store.card().node_id in all_voters(
            required_votes(parsed.intent, parsed.manifest, parsed.policy)
        )
    return True


def status_text(store: NodeStore, record: RequestRecord) -> str:
    """Return a short text for the request's status on this node, such as "awaiting your approval"."""
    if record.verdict == COMPACTED:
        return f"{record.result or record.state}; {DETAILS_DELETED}"
    if record.result:
        return record.result
    decision = store.requests.own_decision(record.digest, store.card().node_id)
    if declined := explain_declined(store, record.digest):
        return declined
    if is_own_request(store, record):
        return OWN_REQUEST
    if record.verdict == REFUSED:
        return f"refused: {record.code}: {record.message}"
    if record.verdict == NOTICE:
        return "for your information: you have no vote on this request"
    if waits_for_holder(store, record):
        return "awaiting your approval"
    if record.verdict == AUTO and record.state == OPEN and not decision:
        return "your rule waits for the approvals of people outside the group"
    if decision and is_uncounted(store, record):
        return UNCOUNTED
    return f"your decision: {decision.decision}; {record.state}" if decision else record.state


def describe_compacted(record: RequestRecord) -> str:
    """Return a compacted request's id and outcome, and where its details are, to follow "request"."""
    # The state is `OPEN` while the coordinator presents the request again, which the node refuses.
    outcome = record.result or ("" if record.state == OPEN else name_state(record.state))
    ended = f"has ended ({outcome})" if outcome else "has ended"
    return (
        f"{record.request_id or record.digest[:16]} {ended}, and {DETAILS_DELETED} because it is older than"
        " keep_requests_days in policy.toml. Look it up in the coordinator's web console"
    )


def status_line(store: NodeStore, record: RequestRecord) -> str:
    """Return the request's status for a list. A waiting Sign also shows what it does."""
    text = status_text(store, record)
    try:
        with refuse_on_error():
            if not waits_for_holder(store, record):
                change = governance_status.change_status(store, record)
                return f"{text}; the change is {change}" if change else text
            intent = Intent.parse(record.intent.encode())
            if intent.sign is None:
                return f"{text}: {intent.type}"
            book = store.attachments.parse_policy(record.policy).book
            return (
                f"{text}: {summarize_effects((decoded.effects for decoded in intent.decoded_payloads), book)}"
            )
    except RefusalError:
        return f"{text}: {_UNREADABLE}."


def passkey_status(store: NodeStore, record: RequestRecord) -> str:
    """Return a text about the holder's passkey vote, or "" if there is no vote and none is needed."""
    card = store.card()
    stored = store.passkeys.get(record.digest, card.node_id)
    if stored is None:
        return "no passkey vote yet; your approval method requires one" if card.needs_passkey else ""
    if stored.code:
        return sanitize(f"the vote was refused: {stored.code}")
    return f"voted to {stored.vote.decision} at {format_utc(stored.vote.time)}"

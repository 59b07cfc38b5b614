"""The status and description of a stored request, which the command line and the node's page both show."""

from dataclasses import replace

from signers.checks.description_context import context_of
from signers.checks.requesters import requester_of
from signers.errors import Refusal, contained, plain, utc
from signers.store.requests import ASK, NOTICE, REFUSED, RULE, RequestRecord
from signers.store.store import Store
from signers.workflow import double_payments, governance_status
from signers.workflow.notification_text import letter
from signers.workflow.request_description import ShownRequest, describe
from wire.conflict_keys import is_replaced, slots
from wire.intent import Intent
from wire.summaries.effects import summary
from wire.vault_policy import VaultPolicy

_UNREADABLE = "This request cannot be read"


def in_words(store: Store, record: RequestRecord) -> str:
    """Return the full description of a request, computed from its text, with the holder's passkey vote."""
    try:
        with contained():
            requester = str(requester_of(store, record.digest))
            description = describe(shown(store, record), _replaced(store, record), requester)
    except Refusal as error:
        reason = f"{record.code}: {record.message}" if record.code else error.message
        return plain(f"{_UNREADABLE}: {reason}")
    change = governance_status.of_request(store, record)
    return "\n".join(
        [description, *_passkey(store, record), *([f"{'change':<13}{change}"] if change else [])]
    )


def shown(store: Store, record: RequestRecord) -> ShownRequest:
    """Parse a stored request, and add this node's pins, introductions and warnings for its description.

    Raises CanonicalError or WireError.
    """
    pins = {each.node_id: each for each in store.pins.all()}
    introduced = store.introductions.of(record.digest)
    context = context_of(store, Intent.parse(record.intent.encode()))
    request = ShownRequest.of(record.documents(), pins, store.card().node_id, introduced, context)
    return replace(request, warnings=tuple(double_payments.warnings(store, request.intent)))


def in_short(store: Store, record: RequestRecord) -> str:
    """Return the short description of a request that the node uses in notifications."""
    try:
        with contained():
            return letter(shown(store, record)).text
    except Refusal:
        return f"{_UNREADABLE}."


def waits(store: Store, record: RequestRecord) -> bool:
    """Return whether the request waits for the decision of this node's holder."""
    # A request that a rule approved returns to the holder if that rule no longer matches (R35).
    return record.verdict == ASK and store.requests.decided_by(record.digest, store.card().node_id) in (
        "",
        RULE,
    )


def status(store: Store, record: RequestRecord) -> str:
    """Return a short text for the request's status on this node, such as "waits for you"."""
    if record.result:
        return record.result
    own = store.requests.own_decision(record.digest, store.card().node_id)
    if record.verdict == REFUSED:
        return f"refused: {record.code}: {record.message}"
    if record.verdict == NOTICE:
        return "you are only told: it goes on without this holder"
    if waits(store, record):
        return "waits for you"
    return f"you said {own.decision}; {record.state}" if own else record.state


def in_a_line(store: Store, record: RequestRecord) -> str:
    """Return the request's status for a list. A waiting Sign also shows what it does."""
    text = status(store, record)
    try:
        with contained():
            if not waits(store, record):
                change = governance_status.of_request(store, record)
                return f"{text}; the change is {change}" if change else text
            intent = Intent.parse(record.intent.encode())
            if intent.sign is None:
                return f"{text}: {intent.type}"
            book = VaultPolicy.parse(record.policy.encode()).book
            return f"{text}: {summary((each.effects for each in intent.readings), book)}"
    except Refusal:
        return f"{text}: {_UNREADABLE}."


def _replaced(store: Store, record: RequestRecord) -> list[Intent]:
    """Return the earlier requests that this node has signed for the same nonces or coins."""
    intent = Intent.parse(record.intent.encode())
    conflicting = store.slots.taken(slots(intent), record.digest)
    signed = [
        Intent.parse(each.intent.encode()) for each in conflicting if each.received_at < record.received_at
    ]
    return [each for each in signed if is_replaced(each, intent)]


def _passkey(store: Store, record: RequestRecord) -> list[str]:
    """Return a line about the holder's passkey vote, or no line if there is no vote and none is needed."""
    card = store.card()
    stored = store.passkeys.of(record.digest, card.node_id)
    if stored is not None and stored.code:
        text = f"a vote that does not count: {stored.code}"
    elif stored is not None:
        text = f"said {stored.vote.decision} at {utc(stored.vote.time)}"
    elif card.needs_passkey:
        text = "has not voted yet, and this holder's vote needs it"
    else:
        return []
    return [plain(f"{'passkey':<13}{text}")]

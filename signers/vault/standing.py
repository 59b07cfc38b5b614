"""How a request stands on this node, in words for its operator: command line and page show the same."""

from dataclasses import replace

from signers.checks.context import context_of
from signers.checks.requesters import requester_of
from signers.errors import Refusal, contained, plain, utc
from signers.store.requests import ASK, NOTICE, REFUSED, RULE, RequestRecord
from signers.store.store import Store
from signers.vault import duplicates, governance
from signers.vault.describe import ShownRequest, describe
from signers.vault.letter import letter
from wire.effects.words import summary
from wire.intent import Intent
from wire.policy import VaultPolicy
from wire.slots import is_replaced, slots

_UNREADABLE = "This request cannot be read"


def in_words(store: Store, record: RequestRecord) -> str:
    """What the request would do, recomputed from its own text, and what a passkey of this holder said."""
    try:
        with contained():
            requester = str(requester_of(store, record.digest))
            words = describe(shown(store, record), _replaced(store, record), requester)
    except Refusal as error:
        reason = f"{record.code}: {record.message}" if record.code else error.message
        return plain(f"{_UNREADABLE}: {reason}")
    change = governance.of_request(store, record)
    return "\n".join([words, *_passkey(store, record), *([f"{'change':<13}{change}"] if change else [])])


def shown(store: Store, record: RequestRecord) -> ShownRequest:
    """With what the operator and others have said of its holders. Raises CanonicalError, WireError."""
    pins = {each.node_id: each for each in store.pins.all()}
    introduced = store.introductions.of(record.digest)
    context = context_of(store, Intent.parse(record.intent.encode()))
    request = ShownRequest.of(record.documents(), pins, store.card().node_id, introduced, context)
    return replace(request, warnings=tuple(duplicates.warnings(store, request.intent)))


def in_short(store: Store, record: RequestRecord) -> str:
    """What the node would write to its holder."""
    try:
        with contained():
            return letter(shown(store, record)).text
    except Refusal:
        return f"{_UNREADABLE}."


def waits(store: Store, record: RequestRecord) -> bool:
    """Whether the operator is to decide."""
    # What a rule approved comes back where that rule does not fit any more (R35).
    return record.verdict == ASK and store.requests.decided_by(record.digest, store.card().node_id) in (
        "",
        RULE,
    )


def status(store: Store, record: RequestRecord) -> str:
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
    """The status; of messages to be signed also what they do, so that the operator can tell them apart."""
    said = status(store, record)
    try:
        with contained():
            if not waits(store, record):
                change = governance.of_request(store, record)
                return f"{said}; the change is {change}" if change else said
            intent = Intent.parse(record.intent.encode())
            if intent.sign is None:
                return f"{said}: {intent.type}"
            book = VaultPolicy.parse(record.policy.encode()).book
            return f"{said}: {summary((each.effects for each in intent.readings), book)}"
    except Refusal:
        return f"{said}: {_UNREADABLE}."


def _replaced(store: Store, record: RequestRecord) -> list[Intent]:
    """What this node signed before for the same nonces or coins."""
    intent = Intent.parse(record.intent.encode())
    found = store.slots.taken(slots(intent), record.digest)
    signed = [Intent.parse(each.intent.encode()) for each in found if each.received_at < record.received_at]
    return [each for each in signed if is_replaced(each, intent)]


def _passkey(store: Store, record: RequestRecord) -> list[str]:
    card = store.card()
    kept = store.passkeys.of(record.digest, card.node_id)
    if kept is not None and kept.code:
        said = f"a vote that does not count: {kept.code}"
    elif kept is not None:
        said = f"said {kept.vote.decision} at {utc(kept.vote.time)}"
    elif card.needs_passkey:
        said = "has not voted yet, and this holder's vote needs it"
    else:
        return []
    return [plain(f"{'passkey':<13}{said}")]

"""One call of a node, from authenticated bytes to rows and back. Runs in a worker thread."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta

from django.conf import settings
from django.db.models import Q
from django.utils import timezone

from audit import log_context, rationing
from audit import services as audit
from quorate.db import CompiledQuery
from runtime import clock
from tss import services
from tss.builders.software import can_read
from tss.ceremonies import evidence, mailbox, statements
from tss.ceremonies.early import MAX_EARLY
from tss.errors import REFUSALS, ItemRefused
from tss.nodes import backups, cards, inbox, reconcile, witnessing
from tss.proofs import from_base64, to_base64
from tss.representation import milliseconds
from tss.requests import decisions
from tss.selectors import first_set
from vaults import selectors
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Node
from wire.canonical import CanonicalError, Json, parse_json
from wire.envelope import MAX_ENVELOPE, EnvelopeError
from wire.fields import Fields, WireError
from wire.freeze import Freeze
from wire.identity import HolderCard
from wire.limits import MAX_ITEMS, MAX_WAIT_MS
from wire.node_request import MAX_PEERS, verify_request

# What is wrong with the others stands in the log with the request or ceremony that it is about.
_OTHER_ITEMS = ("statements", "audit.words")
_DENIALS = ("bad_signature", "foreign_node", "foreign_key")
_PRESENCE = timedelta(seconds=5)
_Errors = list[dict[str, str]]
# The items of a call, by kind; and the node that says them.
_Items = Mapping[str, Sequence[Json]]
_Said = tuple[Node, _Items]
_ENROLLED = CompiledQuery(lambda node: Node.objects.select_related("organisation").filter(pk=node))
# Nodes that have called here; an id stands for its keys (R4).
_CALLERS: dict[str, Node] = {}


@dataclass(frozen=True)
class Call:
    """A call as it arrived. time: Unix milliseconds; signature: over the exact body."""

    node_id: str
    path: str
    time: int
    signature: bytes
    body: bytes = field(repr=False)


@dataclass
class SyncCall:
    """A sync call whose items are stored, and the news for its node so far."""

    node: Node
    ask: inbox.Ask
    wait_ms: int
    errors: list[dict[str, str]]
    audit: dict[str, Json] | None
    news: inbox.News


def enrol(call: Call) -> dict[str, Json]:
    """Enrol a node. Raises ServiceError: 2006 (card), 2023 (signature), 2025 (code)."""
    try:
        fields = Fields(parse_body(call), "body")
        code = fields.text("code", max_length=128)
        holder_card = fields.take("holder_card")
        card = HolderCard.from_json(holder_card, "body.holder_card")
        software = fields.text("software", max_length=32)
        fields.end()
    except WireError as error:
        raise _malformed(error) from None
    # Proof of possession: the call is signed by the very key that the card introduces (R4).
    if card.node_id != call.node_id:
        raise _bad_signature()
    _check_signature(call, card.signing_key)
    try:
        node = vaults.enrol_node(code=code, holder_card=holder_card, software=software)
    except ServiceError as error:
        # Anybody can make a key and try codes, so these rows are rationed all together.
        if error.code is ErrorCode.FORBIDDEN and rationing.due("enrolment"):
            audit.record(
                actor=f"node:{card.node_id}",
                act="node.enrolment_denied",
                subject=f"node:{card.node_id}",
                detail={"reason": error.message},
            )
        raise
    return {
        "organisation_id": str(node.organisation_id) if node.organisation_id else None,
        "name": node.name,
    }


def authenticate(call: Call) -> Node:
    """The enrolled node that signed the call. Raises ServiceError 2023, 2024."""
    node = _enrolled(call.node_id)
    try:
        _check_signature(call, bytes.fromhex(node.signing_key))
    except ServiceError as error:
        _denied(node, "call", error.message)
        raise
    _CALLERS[call.node_id] = node
    return node


def _enrolled(node_id: str) -> Node:
    """Raises ServiceError 2024."""
    node = next(iter(_ENROLLED(node=node_id)), None)
    if node is None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "this node is not enrolled")
    return node


def freeze(call: Call) -> dict[str, Json]:
    """Stop a vault for the node's holder. Raises ServiceError as `sync`, and as tss.services.freeze."""
    node = authenticate(call)
    try:
        fields = Fields(parse_body(call), "body")
        word = Freeze.from_json(fields.take("freeze"), "body.freeze")
        fields.end()
    except WireError as error:
        raise _malformed(error) from None
    services.freeze(actor=Actor.of_node(node), node=node, word=word)
    return {}


def anchor(call: Call) -> dict[str, Json]:
    """How a vault of the node's organisation began: from there the node proves all the rest (R6).

    Raises ServiceError as `sync`; 2028 for a vault that is another's or has no key.
    """
    node = authenticate(call)
    try:
        fields = Fields(parse_body(call), "body")
        vault_id = fields.identifier("vault_id")
        fields.end()
    except WireError as error:
        raise _malformed(error) from None
    found = first_set(node, vault_id)
    if found is None:
        raise ServiceError(ErrorCode.NOT_FOUND, "there is no such vault with a key")
    return {"intent": found.ceremony.request.intent, "certificate": to_base64(bytes(found.certificate))}


def peers(call: Call) -> dict[str, Json]:
    """The cards of the nodes that this one may meet, for its operator to compare (R5).

    Raises ServiceError as `sync`.
    """
    node = authenticate(call)
    try:
        Fields(parse_body(call), "body").end()
    except WireError as error:
        raise _malformed(error) from None
    rows = [row for row in selectors.peers(node=node)[:MAX_PEERS] if can_read(node, row.holder_card)]
    return {"peers": [{"name": row.name, "holder_card": row.holder_card} for row in rows]}


def sync(call: Call) -> SyncCall:
    """Store what the node hands in, each item by itself, and read what there is for it.

    Raises ServiceError: 2024 for an unknown node, 2023 for a bad signature, 2006 for a malformed call.
    """
    node = authenticate(call)
    try:
        fields = Fields(parse_body(call), "body")
        software = fields.text("software", max_length=32)
        wait_ms = fields.integer("wait_ms", high=MAX_WAIT_MS)
        ask = inbox.Ask.take(fields)
        watch = witnessing.Watch.take(fields)
        report = backups.Report.take(fields)
        items = {name: fields.list(name, max_length=limit) for name, limit in MAX_ITEMS.items()}
        fields.end()
    except WireError as error:
        raise _malformed(error) from None
    with log_context.about(node_id=node.tss_node_id):
        backups.keep(node=node, report=report)
        return _exchange(node, ask, watch, software, wait_ms, items)


def listen(call: Call) -> None:
    """Check who wants to listen. Raises ServiceError as `sync`."""
    authenticate(call)
    try:
        Fields(parse_body(call), "body").end()
    except WireError as error:
        raise _malformed(error) from None


def hand_in(calls: Sequence[Call]) -> list[dict[str, Json] | Exception]:
    """Store what others wait for, and read nothing for the nodes, which hear the rest in their streams.

    Several speak at the same time, for they hear at the same time. Gives for each call its answer, or a
    ServiceError as of `sync`.
    """
    answers: dict[int, dict[str, Json] | Exception] = {}
    said: dict[int, _Said] = {}
    for place, call in enumerate(calls):
        try:
            said[place] = _known(call) or authenticate(call), _items_of(call)
        except ServiceError as error:
            answers[place] = error
    decided, stored = _decisions(list(said.values())), _messages(list(said.values()))
    for (place, (node, items)), first, second in zip(said.items(), decided, stored, strict=True):
        errors = first + second
        try:
            # Rows of a node keep it enrolled; without them it may be gone, with a database that went back.
            if len(errors) == len(items["decisions"]) + len(items["messages"]):
                _enrolled(node.pk)
            answers[place] = {"errors": list[Json](errors)}
        except ServiceError as error:
            answers[place] = error
    return [answers[place] for place in range(len(calls))]


def _known(call: Call) -> Node | None:
    """The node that has signed the call, if it has called before."""
    with suppress(ServiceError):  # said once its row is read
        if node := _CALLERS.get(call.node_id):
            _check_signature(call, bytes.fromhex(node.signing_key))
            return node
    return None


def _items_of(call: Call) -> _Items:
    """Raises ServiceError."""
    try:
        fields = Fields(parse_body(call), "body")
        items = {name: fields.list(name, max_length=MAX_ITEMS[name]) for name in ("decisions", "messages")}
        items["early"] = _early(fields, len(items["decisions"]))
        fields.end()
    except WireError as error:
        raise _malformed(error) from None
    return items


def _early(fields: Fields, decisions: int) -> list[str]:
    """What comes with each decision, as its row has it; nothing of what no row takes. Raises WireError."""
    if not fields.has("early"):
        return [""] * decisions
    given = fields.list("early", max_length=decisions)
    if len(given) != decisions:
        raise WireError(fields.path("early"), "must have a list for each decision")
    for position, each in enumerate(given):
        if not isinstance(each, list) or not all(isinstance(text, str) for text in each):
            raise WireError(f"{fields.path('early')}[{position}]", "must be a list of texts")
    texts = [" ".join(each) for each in given]
    return [
        text if len(text) <= MAX_EARLY and text.isascii() and text.isprintable() else "" for text in texts
    ]


def _exchange(
    node: Node,
    ask: inbox.Ask,
    watch: witnessing.Watch,
    software: str,
    wait_ms: int,
    items: dict[str, Sequence[Json]],
) -> SyncCall:
    seen(node, software)
    errors = _stored(node, items)
    errors += _each("audit.words", watch.words, lambda item: witnessing.accept(node=node, value=item))
    _note_denials(node, errors)
    # A store that has not changed has nothing new to compare, but somebody may have gone back to an old dump.
    if rationing.due((node.pk, "epochs"), frozenset(ask.epochs.items())):
        reconcile.compare(node, ask.epochs)
    return SyncCall(node, ask, wait_ms, errors, witnessing.next_for(node, watch), inbox.read(node, ask))


def _stored(node: Node, items: Mapping[str, Sequence[Json]]) -> list[dict[str, str]]:
    """Take the items of a call, by kind; what is wrong with some."""
    takers: dict[str, Callable[[Json], None]] = {
        "refusals": lambda item: decisions.refuse(node=node, value=item),
        # Before the messages: they would end the ceremony that the evidence is about.
        "evidence": lambda item: evidence.accept(node=node, value=item),
    }
    [errors] = _decisions([(node, items)])
    errors += [error for name, take in takers.items() for error in _each(name, items[name], take)]
    errors += _messages([(node, items)])[0]
    last: dict[str, Callable[[Json], None]] = {
        "statements": lambda item: statements.accept(node=node, value=item),
        "cards": lambda item: cards.publish(node=node, value=item),
    }
    return errors + [error for name, take in last.items() for error in _each(name, items[name], take)]


def _note_denials(node: Node, errors: Sequence[dict[str, str]]) -> None:
    for error in errors:
        if error["item"].startswith(_OTHER_ITEMS) and error["code"] in _DENIALS:
            _denied(node, error["item"].partition("[")[0], error["message"])


def _each(name: str, items: Sequence[Json], take: Callable[[Json], None]) -> list[dict[str, str]]:
    """Take each item; what is wrong with one does not stop the others."""
    errors = []
    for position, item in enumerate(items):
        try:
            take(item)
        except REFUSALS as error:
            errors.append(_wrong(name, position, error))
    return errors


def _decisions(said: Sequence[_Said]) -> list[_Errors]:
    """As `_each`, for all decisions of several nodes at once; the errors of each node."""
    values = [(place, value) for place, (_, items) in enumerate(said) for value in items["decisions"]]
    early = [text for _, items in said for text in items.get("early", [""] * len(items["decisions"]))]
    wrong = decisions.take([(said[place][0], value) for place, value in values], early)
    return _by_node("decisions", [place for place, _ in values], wrong, len(said))


def _messages(said: Sequence[_Said]) -> list[_Errors]:
    """The same for their messages."""
    places, envelopes = list[int](), dict[int, bytes]()
    wrong: dict[int, Exception] = {}
    for place, (_, items) in enumerate(said):
        for item in items["messages"]:
            try:
                envelopes[len(places)] = _envelope(item)
            except ItemRefused as error:
                wrong[len(places)] = error
            places.append(place)
    numbers = list(envelopes)
    refused = mailbox.take([(said[places[number]][0], data) for number, data in envelopes.items()])
    wrong |= {numbers[each]: error for each, error in refused.items()}
    return _by_node("messages", places, wrong, len(said))


def _by_node(name: str, places: Sequence[int], wrong: Mapping[int, Exception], nodes: int) -> list[_Errors]:
    """places: of the node that each item is from; wrong: by the item's number."""
    errors: list[_Errors] = [[] for _ in range(nodes)]
    positions = [0] * nodes
    for number, place in enumerate(places):
        if number in wrong:
            errors[place].append(_wrong(name, positions[place], wrong[number]))
        positions[place] += 1
    return errors


def _wrong(name: str, position: int, error: Exception) -> dict[str, str]:
    match error:
        case ItemRefused() | EnvelopeError():
            code, message = error.code, str(error)
        case ServiceError():
            code, message = error.code.name.lower(), error.message
        case _:
            code, message = "malformed", str(error)
    return {"item": f"{name}[{position}]", "code": code, "message": message}


def _envelope(item: Json) -> bytes:
    # The size is checked before anything is decoded.
    if not isinstance(item, str) or len(item) > 4 * MAX_ENVELOPE // 3 + 4:
        raise ItemRefused("too_large", f"an envelope is base64 of at most {MAX_ENVELOPE} bytes")
    return from_base64(item)


def parse_body(call: Call) -> Json:
    """The call's JSON. Raises ServiceError 2006."""
    try:
        return parse_json(call.body, max_bytes=settings.MAX_BODY_BYTES)
    except CanonicalError as error:
        raise invalid(error.field or "body", error.message) from None


def _check_signature(call: Call, verify_key: bytes) -> None:
    valid = verify_request(
        verify_key,
        node_id=call.node_id,
        method="POST",
        path=call.path,
        time=call.time,
        body=call.body,
        signature=call.signature,
        now=milliseconds(timezone.now()),
    )
    if not valid:
        raise _bad_signature()


def _denied(node: Node, what: str, reason: str) -> None:
    """Write a denial; rationed, since a node id is public and anybody can call in its name."""
    if rationing.due((node.pk, "denied", what)):
        audit.record(
            actor=f"node:{node.tss_node_id}",
            act="node.denied",
            subject=f"node:{node.tss_node_id}",
            detail={"what": what, "reason": reason},
            organisation_id=str(node.organisation_id) if node.organisation_id else "",
        )


def _malformed(error: WireError) -> ServiceError:
    return invalid(error.field.removeprefix("body."), error.message)


def _bad_signature() -> ServiceError:
    return ServiceError(
        ErrorCode.BAD_SIGNATURE, "the call's signature is not this node's, or its time is far from this clock"
    )


def seen(node: Node, software: str) -> None:
    """Write down that the node has called; not every time."""
    now = timezone.now()
    if node.software == software and node.last_seen_at and abs(now - node.last_seen_at) < _PRESENCE:
        return
    stale = (
        Q(last_seen_at__isnull=True) | Q(last_seen_at__lt=clock.stamp() - _PRESENCE) | ~Q(software=software)
    )
    Node.objects.filter(stale, pk=node.pk).update(last_seen_at=clock.stamp(), software=software)
    # The first response after an upgrade must already have what the new version can read.
    node.software = software

"""Handlers of the node API, which authenticate a node's request, store its items and build the response.

They are synchronous and run in a worker thread.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from django.conf import settings
from django.utils import timezone

from foundation.audit import log_context, throttle
from foundation.audit import services as audit
from foundation.db import CompiledQuery
from tss import services
from tss.ceremonies import evidence, mailbox, share_statements
from tss.ceremonies.early_round import MAX_EARLY_LENGTH
from tss.errors import ITEM_ERRORS, ItemRefused
from tss.nodes import audit_witness, backup_status, cards, sync_response
from tss.nodes.last_seen import refuse_outdated, update_last_seen
from tss.nodes.sync_rows import SyncCursor
from tss.proofs import from_base64, to_base64
from tss.representation import milliseconds
from tss.selectors import find_first_share_set, list_replaced_nodes
from tss.sync import epoch_copies, reported_epochs
from tss.voting import node_decisions
from vaults import selectors
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Node
from wire.ceremonies.envelope import MAX_ENVELOPE, EnvelopeError
from wire.codec.canonical_json import CanonicalError, Json, parse_json
from wire.codec.fields import FieldReader, WireError
from wire.holders.holder_card import HolderCard
from wire.node_api.node_api_limits import MAX_SYNC_ITEMS, MAX_WAIT_MS
from wire.node_api.node_request_signature import MAX_PEERS, verify_request
from wire.votes.freeze import SignedFreeze

# Denials of these items are audited here. Denials of other items are audited with their request or ceremony.
_AUDITED_ITEMS = ("statements", "audit.words")
_DENIALS = ("bad_signature", "foreign_node", "foreign_key")
_Errors = list[dict[str, str]]
# `_Items` has the items of a node's request by kind, and `_Submission` pairs them with the submitting node.
_Items = Mapping[str, Sequence[Json]]
_Submission = tuple[Node, _Items]
_ENROLLED = CompiledQuery(lambda node: Node.objects.select_related("organisation").filter(pk=node))
# This caches authenticated nodes by id. A node id is bound to its keys (R4), so the cached key stays valid.
_NODE_CACHE: dict[str, Node] = {}


@dataclass(frozen=True)
class NodeRequest:
    """A node's HTTP request before authentication. `time` is in Unix milliseconds."""

    node_id: str
    path: str
    time: int
    signature: bytes
    body: bytes = field(repr=False)


@dataclass
class SyncResult:
    """The result of a sync request after its items are stored, with the updates found for the node so far.

    `backups_position` is how far the node has reported its backups.
    """

    node: Node
    cursor: SyncCursor
    wait_ms: int
    errors: list[dict[str, str]]
    audit: dict[str, Json] | None
    response: sync_response.SyncResponse
    backups_position: str

    def to_json(self) -> dict[str, Any]:
        """Return the body of the response, without `server_time`."""
        changes = {"epochs_wanted": self.response.epochs_wanted, "backups": self.backups_position}
        return {**self.response.to_json(), "errors": self.errors, "audit": self.audit, "changes": changes}


def handle_enrol(request: NodeRequest) -> dict[str, Json]:
    """Enrol a node with an enrolment code and its holder card.

    Raises ServiceError 2006 for a bad card, 2023 for a bad signature, 2025 for a bad code, or 2029 for an
    outdated node.
    """
    with read_body(request) as fields:
        code = fields.text("code", max_length=128)
        holder_card = fields.take("holder_card")
        card = HolderCard.from_json(holder_card, "body.holder_card")
        software = fields.text("software", max_length=32)
    # Proof of possession: the request must be signed by the key on the submitted card (R4).
    if card.node_id != request.node_id:
        raise _bad_signature()
    _check_signature(request, card.signing_key)
    refuse_outdated(Node(software=software))
    try:
        node = vaults.enrol_node(code=code, holder_card=holder_card, software=software)
    except ServiceError as error:
        # Anybody can generate a key and try codes, so all these audit events share one throttle.
        if error.code is ErrorCode.FORBIDDEN and throttle.should_record("enrolment"):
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


def authenticate(request: NodeRequest) -> Node:
    """Verify the request's signature and return the enrolled node. Raises ServiceError 2023 or 2024."""
    node = _load_enrolled_node(request.node_id)
    try:
        _check_signature(request, bytes.fromhex(node.signing_key))
    except ServiceError as error:
        _record_denial(node, "call", error.message)
        raise
    _NODE_CACHE[request.node_id] = node
    return node


def _load_enrolled_node(node_id: str) -> Node:
    """Load the enrolled node with this id. Raises ServiceError 2024 if there is none."""
    node = next(iter(_ENROLLED(node=node_id)), None)
    if node is None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "This node is not enrolled at the coordinator.")
    return node


def handle_freeze(request: NodeRequest) -> dict[str, Json]:
    """Freeze a vault for the node's holder.

    Raises ServiceError like `handle_sync` and `tss.services.freeze_vault`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        statement = SignedFreeze.from_json(fields.take("freeze"), "body.freeze")
    services.freeze_vault(actor=Actor.of_node(node), node=node, word=statement)
    return {}


def handle_anchor(request: NodeRequest) -> dict[str, Json]:
    """Return the intent and certificate of a vault's first key, from which a node verifies all the rest (R6).

    Raises ServiceError like `handle_sync`, or 2028 if the vault has no key or belongs to another
    organisation.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        vault_id = fields.identifier("vault_id")
    share_set = find_first_share_set(node, vault_id)
    if share_set is None:
        raise ServiceError(
            ErrorCode.NOT_FOUND, "The vault does not exist in this node's organisation, or has no key yet."
        )
    return {
        "intent": share_set.ceremony.request.intent,
        "certificate": to_base64(bytes(share_set.certificate)),
    }


def handle_peers(request: NodeRequest) -> dict[str, Json]:
    """Return the cards of the node's possible peers, so that its operator can compare fingerprints (R5).

    Raises ServiceError like `handle_sync`.
    """
    node = authenticate_empty(request)
    peers = selectors.peers(node=node).exclude(pk__in=list_replaced_nodes(node.organisation_id))
    return {"peers": [{"name": row.name, "holder_card": row.holder_card} for row in peers[:MAX_PEERS]]}


def handle_sync(request: NodeRequest) -> SyncResult:
    """Store the items that the node submits, each independently, and read the updates for the node.

    Raises ServiceError 2024 for an unknown node, 2023 for a bad signature, 2006 for a malformed request, or
    2029 for an outdated node.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        software = fields.text("software", max_length=32)
        wait_ms = fields.integer("wait_ms", high=MAX_WAIT_MS)
        cursor = SyncCursor.parse(fields)
        audit_cursor = audit_witness.AuditCursor.parse(fields)
        report = backup_status.BackupReport.parse(fields)
        items = {name: fields.list(name, max_length=limit) for name, limit in MAX_SYNC_ITEMS.items()}
    with log_context.bind_ids(node_id=node.tss_node_id):
        update_last_seen(node, software)
        errors = _store_items(node, items) + _store_witness_statements(node, audit_cursor)
        _record_item_denials(node, errors)
        # The items come first, so that the holder of an outdated node can still reject and withdraw.
        refuse_outdated(node)
        position = _store_state(node, cursor, report)
        audit_checkpoint = audit_witness.get_next_checkpoint(node, audit_cursor)
        response = sync_response.build_sync_response(node, cursor)
        return SyncResult(node, cursor, wait_ms, errors, audit_checkpoint, response, position)


def authenticate_empty(request: NodeRequest) -> Node:
    """Authenticate a request whose body must be an empty object, and return the node.

    Raises ServiceError like `handle_sync`.
    """
    node = authenticate(request)
    with read_body(request):
        return node


def handle_submissions(requests: Sequence[NodeRequest]) -> list[dict[str, Json] | Exception]:
    """Store the decisions and messages of several concurrent node requests as one batch.

    No updates are read, because these nodes receive them through their event streams. Returns for each
    request its response body, or a ServiceError like those of `handle_sync`.
    """
    responses: dict[int, dict[str, Json] | Exception] = {}
    submissions: dict[int, _Submission] = {}
    for index, request in enumerate(requests):
        try:
            submissions[index] = (
                _authenticate_from_cache(request) or authenticate(request),
                _parse_items(request),
            )
        except ServiceError as error:
            responses[index] = error
    decision_errors, message_errors = (
        _process_decisions(list(submissions.values())),
        _process_messages(list(submissions.values())),
    )
    for (index, (node, items)), refused_decisions, refused_messages in zip(
        submissions.items(), decision_errors, message_errors, strict=True
    ):
        errors = refused_decisions + refused_messages
        try:
            # An accepted item proves that the node is still enrolled. Without one, the cached node may have
            # disappeared in a database restore.
            if len(errors) == len(items["decisions"]) + len(items["messages"]):
                _load_enrolled_node(node.pk)
            responses[index] = {"errors": list[Json](errors)}
        except ServiceError as error:
            responses[index] = error
    return [responses[index] for index in range(len(requests))]


def _authenticate_from_cache(request: NodeRequest) -> Node | None:
    """Return the node if it is cached and has signed the request, else None."""
    with suppress(ServiceError):  # `authenticate` reports the error after it has loaded the node.
        if node := _NODE_CACHE.get(request.node_id):
            _check_signature(request, bytes.fromhex(node.signing_key))
            return node
    return None


def _parse_items(request: NodeRequest) -> _Items:
    """Parse the decisions, messages and early messages of an `items` request. Raises ServiceError 2006."""
    with read_body(request) as fields:
        items = {
            name: fields.list(name, max_length=MAX_SYNC_ITEMS[name]) for name in ("decisions", "messages")
        }
        items["early"] = _parse_early_messages(fields, len(items["decisions"]))
    return items


def _parse_early_messages(fields: FieldReader, decisions: int) -> list[str]:
    """Return each decision's early messages as `Approval.early` stores them, or "" if it cannot store them.

    `decisions` is the number of decisions in the request. Raises WireError.
    """
    if not fields.has("early"):
        return [""] * decisions
    lists = fields.list("early", max_length=decisions)
    if len(lists) != decisions:
        raise WireError(fields.path("early"), "must contain one list for each decision")
    for position, entry in enumerate(lists):
        if not isinstance(entry, list) or not all(isinstance(text, str) for text in entry):
            raise WireError(f"{fields.path('early')}[{position}]", "must be a list of strings")
    texts = [" ".join(entry) for entry in lists]
    return [
        text if len(text) <= MAX_EARLY_LENGTH and text.isascii() and text.isprintable() else ""
        for text in texts
    ]


def _store_witness_statements(node: Node, cursor: audit_witness.AuditCursor) -> _Errors:
    return _process_items(
        "audit.words",
        cursor.statements,
        lambda item: audit_witness.accept_witness_statement(node=node, value=item),
    )


def _store_state(node: Node, cursor: SyncCursor, backups: backup_status.BackupReport) -> str:
    """Store the epochs and backups of a sync request, and return `SyncResult.backups_position`."""
    if cursor.changes is not None:
        report = epoch_copies.load_report(node)
        epoch_copies.apply_changes(report, cursor.changes, cursor.epochs)
        return backup_status.record_backup_page(
            node=node, stored=report, changes=cursor.changes, page=backups
        )
    backup_status.record_backup_report(node=node, report=backups)
    # Unchanged epochs are still compared occasionally, because the database may have been restored from a
    # dump.
    if throttle.should_record((node.pk, "epochs"), frozenset(cursor.epochs.items())):
        epoch_copies.check_vaults(node, reported_epochs.compare_epochs(node, cursor.epochs))
    return epoch_copies.load_report(node).backups_position


def _store_items(node: Node, items: Mapping[str, Sequence[Json]]) -> list[dict[str, str]]:
    """Process all items of a sync request, and return the errors of those that were refused."""
    first_handlers: dict[str, Callable[[Json], None]] = {
        "refusals": lambda item: node_decisions.accept_refusal(node=node, value=item),
        # Evidence is processed before the messages, which could end the ceremony that the evidence is about.
        "evidence": lambda item: evidence.accept_evidence(node=node, value=item),
    }
    [errors] = _process_decisions([(node, items)])
    errors += [
        error
        for name, accept in first_handlers.items()
        for error in _process_items(name, items[name], accept)
    ]
    errors += _process_messages([(node, items)])[0]
    last_handlers: dict[str, Callable[[Json], None]] = {
        "statements": lambda item: share_statements.accept_share_statement(node=node, value=item),
        "cards": lambda item: cards.accept_new_card(node=node, value=item),
    }
    return errors + [
        error for name, accept in last_handlers.items() for error in _process_items(name, items[name], accept)
    ]


def _record_item_denials(node: Node, errors: Sequence[dict[str, str]]) -> None:
    """Write audit events for the statements that were refused as forged or foreign."""
    for error in errors:
        if error["item"].startswith(_AUDITED_ITEMS) and error["code"] in _DENIALS:
            _record_denial(node, error["item"].partition("[")[0], error["message"])


def _process_items(name: str, items: Sequence[Json], accept: Callable[[Json], None]) -> list[dict[str, str]]:
    """Call `accept` for each item, and return the errors. A refused item does not stop the others."""
    errors = []
    for position, item in enumerate(items):
        try:
            accept(item)
        except ITEM_ERRORS as error:
            errors.append(_serialize_item_error(name, position, error))
    return errors


def _process_decisions(submissions: Sequence[_Submission]) -> list[_Errors]:
    """Process the decisions of several nodes as one batch, and return the errors of each node."""
    values = [(index, value) for index, (_, items) in enumerate(submissions) for value in items["decisions"]]
    early = [text for _, items in submissions for text in items.get("early", [""] * len(items["decisions"]))]
    failures = node_decisions.accept_decisions(
        [(submissions[index][0], value) for index, value in values], early
    )
    return _group_errors_by_node("decisions", [index for index, _ in values], failures, len(submissions))


def _process_messages(submissions: Sequence[_Submission]) -> list[_Errors]:
    """Process the ceremony messages of several nodes as one batch, and return the errors of each node."""
    node_indices, envelopes = list[int](), dict[int, bytes]()
    failures: dict[int, Exception] = {}
    for index, (_, items) in enumerate(submissions):
        for item in items["messages"]:
            try:
                envelopes[len(node_indices)] = _decode_envelope(item)
            except ItemRefused as error:
                failures[len(node_indices)] = error
            node_indices.append(index)
    numbers = list(envelopes)
    refused = mailbox.accept_messages(
        [(submissions[node_indices[number]][0], data) for number, data in envelopes.items()]
    )
    failures |= {numbers[position]: error for position, error in refused.items()}
    return _group_errors_by_node("messages", node_indices, failures, len(submissions))


def _group_errors_by_node(
    name: str, node_indices: Sequence[int], failures: Mapping[int, Exception], nodes: int
) -> list[_Errors]:
    """Split the errors of a batch into one list for each node.

    `node_indices` has the index of the submitting node for each item. `failures` has the errors by item
    number.
    """
    errors: list[_Errors] = [[] for _ in range(nodes)]
    positions = [0] * nodes
    for number, index in enumerate(node_indices):
        if number in failures:
            errors[index].append(_serialize_item_error(name, positions[index], failures[number]))
        positions[index] += 1
    return errors


def _serialize_item_error(name: str, position: int, error: Exception) -> dict[str, str]:
    match error:
        case ItemRefused() | EnvelopeError():
            code, message = error.code, str(error)
        case ServiceError():
            code, message = error.code.name.lower(), error.message
        case _:
            code, message = "malformed", str(error)
    return {"item": f"{name}[{position}]", "code": code, "message": message}


def _decode_envelope(item: Json) -> bytes:
    # The size is checked before anything is decoded.
    if not isinstance(item, str) or len(item) > 4 * MAX_ENVELOPE // 3 + 4:
        raise ItemRefused(
            "too_large", f"an envelope must be a Base64 string that encodes at most {MAX_ENVELOPE} bytes"
        )
    return from_base64(item)


@contextmanager
def read_body(request: NodeRequest) -> Iterator[FieldReader]:
    """Yield the fields of the request's body. Raises ServiceError 2006 for a malformed or unread field."""
    try:
        fields = FieldReader(parse_body(request), "body")
        yield fields
        fields.end()
    except WireError as error:
        raise invalid(error.field.removeprefix("body."), error.message) from None


def parse_body(request: NodeRequest) -> Json:
    """Parse the request's JSON body. Raises ServiceError 2006."""
    try:
        return parse_json(request.body, max_bytes=settings.MAX_BODY_BYTES)
    except CanonicalError as error:
        raise invalid(error.field or "body", error.message) from None


def _check_signature(request: NodeRequest, verify_key: bytes) -> None:
    valid = verify_request(
        verify_key,
        node_id=request.node_id,
        method="POST",
        path=request.path,
        time=request.time,
        body=request.body,
        signature=request.signature,
        now=milliseconds(timezone.now()),
    )
    if not valid:
        raise _bad_signature()


def _record_denial(node: Node, item_kind: str, reason: str) -> None:
    """Write an audit event for a denial. It is throttled, because anybody can use a node's public id."""
    if throttle.should_record((node.pk, "denied", item_kind)):
        audit.record(
            actor=f"node:{node.tss_node_id}",
            act="node.denied",
            subject=f"node:{node.tss_node_id}",
            detail={"what": item_kind, "reason": reason},
            organisation_id=str(node.organisation_id) if node.organisation_id else "",
        )


def _bad_signature() -> ServiceError:
    return ServiceError(
        ErrorCode.BAD_SIGNATURE,
        "The request does not have a valid signature from this node, or the node's clock differs too much "
        "from the coordinator's clock.",
    )

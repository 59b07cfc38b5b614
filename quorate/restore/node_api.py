"""The endpoint through which a node reports the transactions that it has signed."""

import logging
from collections.abc import Collection
from datetime import UTC, datetime, timedelta
from typing import NamedTuple, Self

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from foundation.runtime import db_clock
from quorate.payments.drivers import list_drivers
from quorate.payments.models import OPEN_STATES, NodeAnswer, ReportedRequest, RestoreFinding
from quorate.restore import rebuild, restarts, state
from tss import notes
from tss.documents import parse_intent
from tss.errors import ITEM_ERRORS
from tss.models import State, TssRequest
from tss.nodes.audit_witness import notice_if_lost
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.nodes.http_views import make_threaded_view
from tss.restore.records import record_sign
from vaults.actors import Actor
from vaults.models import Node, Vault
from vaults.services import lock_vault
from wire.audit_checkpoint import Checkpoint
from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import FieldReader
from wire.intents.intent import intent_digest
from wire.node_api.node_api_limits import MAX_DIGESTS

logger = logging.getLogger(__name__)

_TEXTS = ("intent", "manifest", "source_manifest", "policy", "note")
_MAX_RUNNING_MS = 2**40


class _Witness(NamedTuple):
    """A node's word on how long it has run without a break, and its newest checkpoint of the audit log."""

    question: int
    running_ms: int
    checkpoint: Checkpoint | None

    @classmethod
    def parse(cls, fields: FieldReader) -> Self:
        seen = Checkpoint.from_json(fields.take("checkpoint")) if fields.has("checkpoint") else None
        witness = cls(fields.integer("question"), fields.integer("running_ms", high=_MAX_RUNNING_MS), seen)
        fields.end()
        return witness


def handle_signed(request: NodeRequest) -> dict[str, Json]:
    """Record that the node signed `digests`, and return those whose `request` it must upload.

    The node's last calls have `witness`, and then `question` and `complete_since`. Raises ServiceError like
    `handle_sync`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        digests = [each.hex() for each in fields.hex_list("digests", 32, max_length=MAX_DIGESTS)]
        texts = _read_texts(fields.object("request"), len(request.body)) if fields.has("request") else None
        answer = fields.has("question") and (fields.integer("question"), fields.integer("complete_since"))
        witness = _Witness.parse(fields.object("witness")) if fields.has("witness") else None
    state.notice_evidence()
    known = set(TssRequest.objects.filter(digest__in=digests).values_list("digest", flat=True))
    _record_known(node, known)
    if texts:
        try:
            known.add(_record_lost(node, texts))
        except (*ITEM_ERRORS, CanonicalError) as error:
            logger.warning("a signed request that node %s uploaded was not restored: %s", node.pk, error)
    if witness:
        _record_witness(node, witness)
    if answer:
        _record_answer(node, *answer)
        restarts.end_answered(node)
    return {"lacking": [each for each in digests if each not in known]}


signed_requests = make_threaded_view(handle_signed)


def _read_texts(fields: FieldReader, limit: int) -> dict[str, str]:
    texts = {name: fields.text(name, max_length=limit, empty=True) for name in _TEXTS}
    fields.end()
    return texts


def _record_known(node: Node, digests: Collection[str]) -> None:
    """Record the node's unverified word that it has signed requests that were open in the backup."""
    is_asked = Q(transfer__vault__in=state.select_open().values("vault")) | Q(finding=RestoreFinding.UNKNOWN)
    is_reported = Q(request__digest__in=digests, request__voters__node=node, transfer__state__in=OPEN_STATES)
    ids = {
        pk
        for each in list_drivers()
        for (pk,) in each.attempts.filter(is_asked, is_reported).values_list("request")
    }
    for request in TssRequest.objects.filter(pk__in=ids).exclude(state=State.SUCCEEDED):
        with transaction.atomic():
            lock_vault(request.vault)
            _queue(request)


def _record_lost(node: Node, texts: dict[str, str]) -> str:
    """Verify and store an uploaded request, and return its digest. Raises ItemRefused or WireError."""
    digest = intent_digest(texts["intent"].encode()).hex()
    columns, stored = notes.open_note(digest, texts.pop("note")), TssRequest.objects.filter(digest=digest)
    if stored.exists():
        return digest
    intent = parse_intent(texts["intent"])
    state.notice_lost_commit(datetime.fromtimestamp(intent.not_before / 1000, UTC))
    vault = Vault.objects.filter(pk=intent.vault_id).first()
    if vault and columns["note_details"] != notes.NO_DETAILS:
        with transaction.atomic():
            lock_vault(vault)
            if not stored.exists():
                _queue(record_sign(Actor.of_node(node), vault, texts, columns))
    return digest


def _queue(request: TssRequest) -> None:
    """Keep a request until the state ends, when all can be applied in their order. The vault is locked."""
    ReportedRequest.objects.get_or_create(request=request)
    if not state.select_open().filter(vault=request.vault_id).exists():
        rebuild.apply_reports(request.vault)


def _record_witness(node: Node, witness: _Witness) -> None:
    # A node whose checkpoint an earlier restore has lost accepts no later one, so it has seen nothing since.
    if witness.checkpoint and notice_if_lost(witness.checkpoint):
        return
    if witness.question and witness.question == node.restore_question:
        asked_before = datetime.fromtimestamp((witness.question + 1) / 1000, UTC)
        running_since = timezone.now() - timedelta(milliseconds=witness.running_ms)
        restarts.accept_witness(node, asked_before, running_since)


@transaction.atomic
def _record_answer(node: Node, question: int, complete_since: int) -> None:
    if question and Node.objects.filter(pk=node.pk, restore_question=question).update(restore_question=0):
        earlier = NodeAnswer.objects.filter(node=node).first()
        NodeAnswer(node=node, question=question, complete_since=complete_since).save()
        waiting = state.select_open()
        # A worker asks again after an incomplete answer, so the same answer must not wake it.
        if earlier and earlier.complete_since <= complete_since:
            waiting = waiting.filter(
                entered_at__gte=datetime.fromtimestamp((earlier.question + 1) / 1000, UTC)
            )
        transaction.on_commit(lambda: waiting.update(look_at=db_clock.now_for_write()), robust=True)

"""Creation of a request in one pass: check the fields, load the vault, build the rows, and write them."""

import secrets
from collections.abc import Sequence
from datetime import UTC, datetime

from django.db import IntegrityError, transaction

from foundation.db import RawSql, execute_deferred, insert_sql
from tss.approval_cache import cache_approvals, cache_voters
from tss.builders import RequestParams, admission, build_draft
from tss.builders.context import CreationContext, lock_and_load_context
from tss.builders.rows import build_rows
from tss.models import (
    COMPATIBLE_TYPES,
    TssRequest,
    Voter,
)
from tss.models.requests import SHARED_DOCUMENTS
from tss.models.shared_texts import TextPacker
from tss.notes import NO_DETAILS, has_psbt
from tss.requests.expiry import recheck_requests
from tss.requests.lifecycle import record_creation
from tss.requests.writes import batched_request_writes, defer_insert
from tss.selectors import count_scope
from tss.signals import psbt_uploaded
from tss.sync import notify_nodes, push_events
from vaults import row_counts
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError

# This actor creates the scheduled Refresh requests.
SCHEDULE_ACTOR = Actor.system("schedule")
_ID_TRIES = 5


def create_request(params: RequestParams, *, savepoint: bool = True) -> TssRequest:
    """Create a request from `params`, and notify the holders that must approve its intent.

    Pass `savepoint=False` to save a savepoint if the caller rolls back its whole transaction on any error.
    Raises ServiceError 2003 or 2006 for invalid input, 2025 if R14 or the vault's policy forbids the request,
    2028 for an unknown group, and 2029 if the state of the group, the vault or another request prevents it.
    """
    admission.check_fields(params)
    with transaction.atomic(savepoint=savepoint):
        context = lock_and_load_context(params)
        if params.prove_history:
            # An earlier release may have left an open request, which would block the group until it expires.
            recheck_requests(context.vault)
        draft = build_draft(context)
        for _ in range(_ID_TRIES):
            now = datetime.now(UTC)
            request, voters = build_rows(context, draft, _generate_id(now), now)
            if request.note_details == NO_DETAILS and has_psbt(request):
                psbt_uploaded.send(TssRequest, request=request)
            try:
                _store_request(request, voters, context)
            except IntegrityError:
                # The unique constraints decide between concurrent callers, whichever of them checked first.
                admission.check_no_open_request(context, draft)
                if not TssRequest.objects.filter(pk=request.pk).exists():
                    raise
            else:
                return request
        raise ServiceError(
            ErrorCode.INTERNAL, "The coordinator could not generate an unused request id. Try again."
        )


def _store_request(request: TssRequest, voters: Sequence[Voter], context: CreationContext) -> None:
    """Store the request with its voters and events, and notify the nodes. Raises IntegrityError."""
    inserts = _build_inserts(request)
    node_ids = cache_voters(request, voters)
    cache_approvals(request, [])
    events = push_events.prepare_request_events(request, voters, context.histories, context.state.last_change)
    with transaction.atomic(), batched_request_writes():
        for insert in inserts:
            execute_deferred(insert)
        if request.type in COMPATIBLE_TYPES:
            row_counts.increment(count_scope(request.target_group_id))
        notify_nodes.wake_nodes(node_ids, events)
        for voter in voters:
            defer_insert(voter)
        record_creation(request, context.params.actor)


def _build_inserts(request: TssRequest) -> tuple[RawSql, RawSql]:
    """Return the INSERT of the shared documents, and the INSERT of the request with references to them.

    The documents are sent even if this process has stored them before, because a rollback or a restored
    database may have lost them. Postgres neither writes nor locks a document that it already has.
    """
    packer = TextPacker()
    packed = {name: packer.pack(getattr(request, name)) for name in SHARED_DOCUMENTS}
    packer.cache()
    return insert_sql(packer.rows(), "ON CONFLICT DO NOTHING"), insert_sql([request], stored=[packed])


def _generate_id(now: datetime) -> str:
    """Return a request id that sorts by time to the millisecond. Nodes upload lost requests in this order."""
    return f"{now:%Y%m%d%H%M%S}{now.microsecond // 1000:03d}{secrets.randbelow(10**15):015d}"

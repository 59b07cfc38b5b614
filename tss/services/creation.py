"""Creation of a request: its parameters are validated and stored as an intent, with a row for each voter."""

import secrets
from collections.abc import Sequence
from datetime import UTC, datetime

from django.db import IntegrityError, transaction

from foundation.db import RawSql, execute_deferred, insert_sql
from tss.abilities import may_request
from tss.approval_cache import cache_approvals, cache_voters
from tss.builders import Draft, RequestParams, build_draft
from tss.builders.context import CreationContext, lock_and_load_context
from tss.builders.first_history import (
    HISTORY_KINDS,
)
from tss.builders.history_link import check_history_allows
from tss.builders.intents import build_intent
from tss.builders.rows import build_request_row, build_voter_rows
from tss.freezes import is_stopped_by_freeze
from tss.models import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    RequestType,
    TssRequest,
    Voter,
)
from tss.models.requests import SHARED_DOCUMENTS
from tss.models.shared_texts import TextPacker
from tss.notes import NO_DETAILS, has_psbt
from tss.representation import milliseconds
from tss.requests.lifecycle import record_creation
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.requests.stalled import load_stalls
from tss.requests.writes import batched_request_writes, defer_insert
from tss.selectors import count_scope
from tss.services.backup_default import apply_backup_default
from tss.services.signed_requests import encode_signed_request
from tss.signals import psbt_uploaded
from tss.sync import notify_nodes, push_events
from vaults import row_counts
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from wire.intents.intent import (
    KEY_CREATION_TYPES,
    SHARING_TYPES,
)
from wire.signing.conflict_keys import recorded_keys

# This actor creates the scheduled Refresh requests.
SCHEDULE_ACTOR = Actor.system("schedule")
_ID_TRIES = 5
_MAX_DESCRIPTION = 1000


def create_request(wish: RequestParams, *, savepoint: bool = True) -> TssRequest:
    """Create a request from the parameters in `wish`, and notify the holders that must approve its intent.

    Pass `savepoint=False` to save a savepoint if the caller rolls back its whole transaction on any error.
    Raises ServiceError 2003 or 2006 for invalid input, 2025 if R14 or the vault's policy forbids the request,
    2028 for an unknown group, and 2029 if the state of the group, the vault or another request prevents it.
    """
    _check_fields(wish)
    with transaction.atomic(savepoint=savepoint):
        return _validate_and_create(wish, lock_and_load_context(wish))


def _check_fields(params: RequestParams) -> None:
    """Raise ServiceError 2003 or 2006 for parameters that are invalid in any vault."""
    if not params.type:
        raise missing("type")
    if params.type not in RequestType.values:
        raise invalid("type", f"must be one of {', '.join(RequestType.values)}")
    if len(params.description) > _MAX_DESCRIPTION:
        raise invalid("description", f"must be text of at most {_MAX_DESCRIPTION} characters")
    for field, value in (("sign", params.batch), ("export", params.recipient), ("import", params.brought)):
        if value is not None and params.type.lower() != field:
            raise invalid(field, f"is not allowed in a request of type {params.type}")
    if params.prove_history and params.type != RequestType.POLICY_CHANGE:
        raise invalid("prove_history", f"is not allowed in a request of type {params.type}")
    if params.history and params.type not in KEY_CREATION_TYPES:
        raise invalid("history", f"is not allowed in a request of type {params.type}")
    if params.history not in ("", *HISTORY_KINDS):
        raise invalid("history", f"must be {' or '.join(HISTORY_KINDS)}")


def _validate_and_create(params: RequestParams, context: CreationContext) -> TssRequest:
    """Check the request against the state of its locked vault, and build and store it."""
    _check_creator(params)
    if context.state.frozen_by is not None and is_stopped_by_freeze(params.type, params.vault.pk):
        raise wrong_state(
            f"The vault was frozen by {context.state.frozen_by}. To unfreeze it, the Main group must approve "
            "a policy change."
        )
    check_history_allows(params, context)
    draft = build_draft(params, context)
    _check_no_open_request(params, draft)
    _check_stalled(params, draft)
    if params.type in KEY_CREATION_TYPES:
        apply_backup_default(params, draft.target)
    for _ in range(_ID_TRIES):
        request, voters = _build_rows(params, context, draft)
        if request.note_details == NO_DETAILS and has_psbt(request):
            psbt_uploaded.send(TssRequest, request=request)
        try:
            _store_request(request, voters, params.actor, context)
        except IntegrityError:
            # The unique constraints decide between concurrent callers, whichever of them checked first.
            _check_no_open_request(params, draft)
            if not TssRequest.objects.filter(pk=request.pk).exists():
                raise
        else:
            return request
    raise ServiceError(
        ErrorCode.INTERNAL, "The coordinator could not generate an unused request id. Try again."
    )


def _build_rows(
    params: RequestParams, context: CreationContext, draft: Draft
) -> tuple[TssRequest, list[Voter]]:
    """Return the unsaved request, which has a new id and the current time, and its voters."""
    now = datetime.now(UTC)
    # The intent has milliseconds, and the row must have exactly the same expiry.
    now = now.replace(microsecond=now.microsecond // 1000 * 1000)
    intent, voters = build_intent(params, context, draft, _generate_id(now), milliseconds(now))
    request = build_request_row(params, draft, intent, voters.votes, now)
    request.signed_request = encode_signed_request(params)
    request.note_details = params.note_details if recorded_keys(intent) else ""
    return request, build_voter_rows(request, params.actor, draft, voters)


def _check_creator(params: RequestParams) -> None:
    """Raise ServiceError 2025 unless the vault's policy lets the actor create this type of request (R12)."""
    allowed = params.vault_policy.creators.get(params.type, ())
    if not may_request(params.actor.member, params.vault_policy, params.type):
        allowed_roles = f"only these roles: {', '.join(allowed)}" if allowed else "nobody"
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"Under the vault policy, a request of type {params.type} may be created by {allowed_roles}.",
            "type",
        )


def _check_stalled(params: RequestParams, draft: Draft) -> None:
    """Raise ServiceError 2029 if the target group has a stalled ceremony that must be completed first (R26).

    A Recovery is exempt, because it is the way out if that ceremony cannot be completed. Requests that create
    no shares are exempt too.
    """
    if params.type == RequestType.RECOVERY or params.type not in SHARING_TYPES:
        return
    for stall in load_stalls(draft.target.vault_id):
        request = stall.ceremony.request
        if request.target_group == draft.target and not find_unsatisfiable_reason(request):
            raise wrong_state(
                f"All holders have already stored the new key shares of request {request.id}, which is "
                f"unfinished. Retry that request first. It is waiting for {stall.awaited_names}. If a node "
                "is lost, the other nodes accept no further shares for this group, so replace the group.",
                params.names.target,
            )


def _check_no_open_request(params: RequestParams, draft: Draft) -> None:
    """Raise ServiceError 2029 if an open request changes the target group. Sign requests never conflict."""
    if params.type == RequestType.SIGN:
        return
    others = TssRequest.objects.filter(target_group=draft.target, state__in=OPEN_STATES)
    if others.exclude(type=RequestType.SIGN).exists():
        raise wrong_state(
            "The group already has an open request. Wait until that request ends, or cancel it.",
            params.names.target,
        )


def _store_request(
    request: TssRequest, voters: Sequence[Voter], actor: Actor, context: CreationContext
) -> None:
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
        record_creation(request, actor)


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

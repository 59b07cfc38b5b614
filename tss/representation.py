"""Serializer that builds `tss.responses.TSSRequest`, for the API, webhook payloads and the console."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cache

from django.urls import get_script_prefix, reverse

from foundation.app_settings import app_settings
from tss.approval_cache import get_voters
from tss.documents import get_outside_voters
from tss.models import Decision, Objection, State, TssRequest
from tss.responses import (
    COMPATIBLE_STATUS,
    ApprovalSummary,
    HolderObjection,
    MissingApprover,
    SourceGroup,
    TSSRequest,
    VoteCount,
)
from tss.vote_tally import Tally, get_holder_decisions, list_awaited, tally_votes
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError

_ID_PLACEHOLDER = "ID"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def compatible_status(state: str) -> str:
    """Return Cobo's status for a request state."""
    return COMPATIBLE_STATUS[State(state)]


def milliseconds(time: datetime) -> int:
    """Return the time in Unix milliseconds, without floating-point rounding."""
    return (time - _EPOCH) // timedelta(milliseconds=1)


def request_url(request: TssRequest) -> str:
    """Return the URL of the request's console page, where people review it and vote."""
    path = _path_template(get_script_prefix()).replace(_ID_PLACEHOLDER, request.id)
    return app_settings.SITE_URL + path


@cache
def _path_template(prefix: str) -> str:
    """Return the page's path with a placeholder for the id. It is cached because `reverse` is slow."""
    return reverse("admin:request", args=[_ID_PLACEHOLDER])


def serialize_request(request: TssRequest) -> TSSRequest:
    """Serialize a request. For a list, load the related rows as `tss.selectors.select_requests` does."""
    decisions = get_holder_decisions(request)
    tallies = tallies_or_empty(request, decisions)
    return {
        "tss_request_id": request.id,
        "source_key_share_holder_group": _source(request),
        "target_key_share_holder_group_id": str(request.target_group_id),
        "type": request.type,
        "status": compatible_status(request.state),
        "description": request.description,
        "created_timestamp": milliseconds(request.created_at),
        "vault_id": str(request.vault_id),
        "vault_name": request.vault.name,
        "requester_member_id": str(request.requester_member_id) if request.requester_member_id else None,
        "requester_name": request.requester_name or str(request.requester_member or ""),
        "missing": _list_missing(request, tallies),
        "state": request.state,
        "state_reason": request.state_reason,
        "failed_node_ids": request.failed_node_ids,
        "retryable": request.retryable,
        "updated_timestamp": milliseconds(request.updated_at),
        "expires_timestamp": milliseconds(request.expires_at),
        "digest": request.digest,
        "attempt": request.attempt,
        "approvals": _approvals(request, decisions, tallies),
        "replaces": request.replaces_id,
        "external_id": request.external_id or None,
        "url": request_url(request),
    }


def describe_request(request: TssRequest) -> dict[str, object]:
    """Return the fields by which a comment's or a reminder's event names its request."""
    whole: Mapping[str, object] = serialize_request(request)
    names = (
        "tss_request_id",
        "vault_id",
        "vault_name",
        "requester_name",
        "missing",
        "expires_timestamp",
        "url",
    )
    return {name: whole[name] for name in names} | {"approved_by": list_approved_names(request)}


def serialize_objection(row: Objection) -> HolderObjection:
    return {
        "tss_node_id": row.node_id,
        "name": row.name,
        "reason": row.reason,
        "created_timestamp": milliseconds(row.received_at),
    }


def _source(request: TssRequest) -> SourceGroup | None:
    if request.source_group_id is None:
        return None
    return {
        "key_share_holder_group_id": str(request.source_group_id),
        "tss_node_ids": request.source_node_ids or None,
    }


def _list_missing(request: TssRequest, tallies: Sequence[Tally]) -> list[MissingApprover]:
    if request.state != State.AWAITING_APPROVAL:
        return []
    names = get_voter_names(request) if tallies else {}
    awaited = sorted((names[each], each) for each in list_awaited(tallies) if each in names)
    return [{"tss_node_id": voter_id, "name": name} for name, voter_id in awaited]


def get_voter_names(request: TssRequest) -> dict[str, str]:
    """Return the display names of the request's voters, notified holders and listed approvers, by id."""
    voters = sorted(get_voters(request).values(), key=lambda each: each.pk or 0)
    names = {each.node_id: each.name for each in voters}
    with suppress(CanonicalError, WireError):
        names |= {id: each.name for id, each in get_outside_voters(request).approvers.items()}
    return names


def list_approved_names(request: TssRequest) -> list[str]:
    """Return the display names of those whose approval stands."""
    decisions = get_holder_decisions(request)
    names = get_voter_names(request) if decisions else {}
    return sorted(names.get(id, id) for id, decision in decisions.items() if decision == Decision.APPROVE)


def _approvals(
    request: TssRequest, decisions: Mapping[str, str], tallies: Sequence[Tally]
) -> ApprovalSummary:
    received = sorted(node_id for node_id, decision in decisions.items() if decision == Decision.APPROVE)
    return {
        "needed": request.approvals_needed,
        "received": len(received),
        "by": received,
        "votes": [_vote(tally) for tally in tallies],
    }


def _vote(tally: Tally) -> VoteCount:
    return {
        "side": tally.vote.side,
        "needed": tally.vote.needed,
        "received": len(tally.received),
        "by": list(tally.received),
        "of": list(tally.vote.node_ids),
    }


def tallies_or_empty(request: TssRequest, decisions: Mapping[str, str] | None = None) -> tuple[Tally, ...]:
    """Return the vote tallies, or none if the stored documents are corrupt.

    A request with corrupt documents must still be able to end, and ending it serializes it.
    """
    try:
        return tally_votes(request, decisions)
    except CanonicalError, WireError:
        return ()

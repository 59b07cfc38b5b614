"""The unsaved rows of a new request and of its voters."""

from dataclasses import replace
from datetime import datetime, timedelta

from tss.abilities import is_other_person, owns
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.intents import build_intent
from tss.builders.node_versions import RequestVoters
from tss.builders.outside_approvals import choose_outside_voters
from tss.builders.signed_requests import encode_signed_request
from tss.models import TssRequest, Voter
from tss.representation import milliseconds
from tss.requests.replaced_nodes import list_excluded
from tss.vote_tally import count_minimum_voters
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from wire.codec.canonical_json import CanonicalError
from wire.intents.intent import Intent, intent_digest
from wire.policy.required_approvals import SOURCE, TARGET, RequiredVote, all_voters, outside_approvals_needed
from wire.signing.conflict_keys import recorded_keys


def build_rows(
    context: CreationContext, draft: Draft, request_id: str, now: datetime
) -> tuple[TssRequest, list[Voter]]:
    """Return the request with its intent, and its voters. Raises ServiceError 2006, 2025 or 2029."""
    # The intent has milliseconds, and the row must have exactly the same expiry.
    now = now.replace(microsecond=now.microsecond // 1000 * 1000)
    intent, voters = build_intent(context, draft, request_id, milliseconds(now))
    request = _build_request_row(context, draft, intent, voters.votes, now)
    rows = _build_voter_rows(request, context.params.actor, draft, voters)
    if needed := outside_approvals_needed(intent, context.policy):
        outside = choose_outside_voters(context, draft.manifest, needed)
        request.outside_voters, request.awaited_outside = (
            outside.asked.encode(),
            " ".join(outside.asked.people),
        )
        request.approvals_needed += needed
        rows += (
            Voter(request_id=request.pk, node=x.node, name=x.name, outside=True) for x in outside.holders
        )
    return request, rows


def _build_request_row(
    context: CreationContext, draft: Draft, intent: Intent, votes: tuple[RequiredVote, ...], now: datetime
) -> TssRequest:
    """Return the request's row. Raises ServiceError 2006, or 2029 if it needs a replaced node's vote."""
    params, source = context.params, draft.source
    try:
        encoded = intent.encode()
    except CanonicalError as error:
        raise invalid("description", error.message) from None
    request = TssRequest(
        id=intent.request_id,
        organisation_id=context.vault.organisation_id,
        vault=context.vault,
        target_group=draft.target,
        source_group=source.active_set.group if source else None,
        source_node_ids=list(params.source_node_ids or ()),
        type=context.type,
        description=params.description,
        requester_member=params.actor.member,
        requester_name=params.actor.find_name(),
        replaces=params.replaces,
        external_id=params.external_id,
        signed_request=encode_signed_request(params),
        note_details=params.note_details if recorded_keys(intent) else "",
        intent=encoded.decode(),
        digest=intent_digest(encoded).hex(),
        manifest=draft.manifest.encode().decode(),
        source_manifest=source.active_set.group.manifest if source else "",
        policy=context.vault.policy,
        new_policy=draft.new_policy,
        approvals_needed=count_minimum_voters(votes),
        protocol_minimum=count_minimum_voters([_without_policy(vote, intent) for vote in votes]),
        created_at=now,
        updated_at=now,
        expires_at=now + timedelta(milliseconds=intent.expires - milliseconds(now)),
    )
    request.excluded_nodes = " ".join(sorted(_find_excluded(request, draft, votes, context.names.target)))
    return request


def _find_excluded(
    request: TssRequest, draft: Draft, votes: tuple[RequiredVote, ...], field: str
) -> set[str]:
    """Return the voters whose approvals do not count. Raises ServiceError 2029 if too few others remain."""
    source = draft.source
    holders = [
        holder for held in (draft.held, source and source.active_set) if held for holder in held.holders
    ]
    excluded = list_excluded(request, holders).intersection(all_voters(votes))
    if any(len(set(vote.node_ids) - excluded) < vote.needed for vote in votes if excluded):
        raise wrong_state(
            f"The request needs the approval of node {min(excluded)}, which is replaced in this vault. "
            "Replace it in this group too.",
            field,
        )
    return excluded


def _build_voter_rows(
    request: TssRequest, actor: Actor, draft: Draft, request_voters: RequestVoters
) -> list[Voter]:
    """Return an unsaved `Voter` for each holder that votes or is notified.

    Raises ServiceError 2025 if only the requester's own nodes would vote.
    """
    sides = {
        side: {node_id for vote in request_voters.votes if vote.side == side for node_id in vote.node_ids}
        for side in (SOURCE, TARGET)
    }
    nodes = request_voters.nodes
    counts_own_vote = draft.source is not None and draft.source.counts_own_vote
    others = [x for x in all_voters(request_voters.votes) if is_other_person(nodes[x], actor.member)]  # R14
    if actor.member is not None and not others:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            "All holders who could approve this request belong to the requester. At least one other person "
            "must approve it.",
        )
    return [
        Voter(
            request_id=request.pk,
            node=nodes[node_id],
            name=request_voters.names[node_id],
            source=node_id in sides[SOURCE],
            target=node_id in sides[TARGET],
            counts_as_source=node_id in sides[SOURCE]
            and (counts_own_vote or not owns(actor.member, nodes[node_id])),
            signer=node_id in draft.holder_info and draft.holder_info[node_id].signer,
        )
        for node_id in dict.fromkeys((*all_voters(request_voters.votes), *draft.notified))
    ]


def _without_policy(vote: RequiredVote, intent: Intent) -> RequiredVote:
    """Return the vote with only the approvals that the protocol needs, ignoring the vault's policy."""
    if vote.side == SOURCE and intent.source is not None:
        return replace(vote, needed=intent.source.threshold)
    return vote

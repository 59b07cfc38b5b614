"""Creation of a request: its parameters are validated and stored as an intent, with a row for each voter."""

import secrets
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from django.db import transaction

from quorate.db import RawSql, insert_sql, preload
from tss import freezes
from tss.approval_cache import know_approvals, know_voters, voters_of
from tss.builders import BUILDERS, Draft, Wish, quorum_safety, signing
from tss.builders.node_versions import SINCE, Asked, newer_in
from tss.builders.source_holders import needed_decoding, own
from tss.documents import policy_of
from tss.models import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    CeremonyState,
    RequestType,
    State,
    TssRequest,
    Voter,
)
from tss.representation import milliseconds
from tss.requests.lifecycle import add, changes, opened
from tss.requests.preconditions import obstacle
from tss.selectors import count_scope
from tss.services.signed_requests import signed_request_of
from tss.sync import notify_nodes, proof_cache, push_events
from tss.vote_tally import least_voters
from vaults import row_counts
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from vaults.models import Node, NodeKind
from wire.canonical_json import CanonicalError
from wire.ceremony_context import protocols_of
from wire.freeze import STOPPED
from wire.intent import CURVES, SHARING_TYPES, Intent, Requester, intent_digest
from wire.required_approvals import SOURCE, TARGET, Vote, voters, votes

# This actor creates the scheduled Refresh requests.
SCHEDULE = Actor.system("schedule")
_ID_TRIES = 5
_MAX_DESCRIPTION = 1000
_ROBOT = "robot"
# These actors are neither members nor API keys: `system` is the schedule or a management command, and
# `rpc_key` is a key in a URL (`quorate.rpc.rpc_keys`). An intent limits the length of the requester's id.
_ROBOTS = ("system", "rpc_key")
_MAX_REQUESTER = 64


def create_request(wish: Wish, *, savepoint: bool = True) -> TssRequest:
    """Create a request and notify the holders that must approve its intent.

    Pass `savepoint=False` to save a round trip if the caller rolls back its whole transaction on any error.
    Raises ServiceError 2003 or 2006 for invalid input, 2025 if R14 or the vault's policy forbids the request,
    2028 for an unknown group, and 2029 if the state of the group, the vault or another request prevents it.
    """
    if not wish.type:
        raise missing("type")
    if wish.type not in RequestType.values:
        raise invalid("type", f"must be one of {', '.join(RequestType.values)}")
    if len(wish.description) > _MAX_DESCRIPTION:
        raise invalid("description", f"must be text of at most {_MAX_DESCRIPTION} characters")
    for field, owner in (("sign", wish.batch), ("export", wish.recipient), ("import", wish.brought)):
        if owner is not None and wish.type.lower() != field:
            raise invalid(field, f"does not belong to a {wish.type}")
    is_sign = wish.type == RequestType.SIGN
    with transaction.atomic(savepoint=savepoint):
        # The vault's lock keeps its groups, share sets and policy unchanged until the request is stored.
        shared_locks = vaults.sharing_vault(wish.vault.pk) if is_sign else ()
        if not shared_locks:
            (vaults.share_vault if is_sign else vaults.hold_vault)(wish.vault)
        return _create(wish, shared_locks)


def _create(params: Wish, shared_locks: Sequence[RawSql]) -> TssRequest:
    vault_id = params.vault.pk
    sign_queries = signing.first_queries(vault_id) if params.type == RequestType.SIGN else ()
    queries = (
        freezes.of_vault(vault_id),
        quorum_safety.query(vault_id),
        proof_cache.of_vault(vault_id),
        *sign_queries,
    )
    with preload(*queries, first=shared_locks) as shared:
        for [(policy,)] in shared:
            params.vault.policy = policy
        _check_creator(params)
        if params.type in STOPPED:
            freezes.check_not_frozen(params.vault)
        draft = BUILDERS[RequestType(params.type)](params)
        if _is_taken(params, draft):
            raise _another_open(params)
        _check_stalled(params, draft)
        for _ in range(_ID_TRIES):
            request = _save(params, draft)
            if request is not None:
                return request
    raise ServiceError(ErrorCode.INTERNAL, "found no free request id")


def _check_creator(params: Wish) -> None:
    """Raise ServiceError 2025 unless the vault's policy lets the actor create this type of request (R12)."""
    allowed = params.vault_policy.creators.get(params.type, ())
    role = params.actor.member.role if params.actor.member is not None else _ROBOT
    if role not in allowed:
        allowed_roles = f"only {', '.join(allowed)}" if allowed else "nobody"
        raise ServiceError(
            ErrorCode.FORBIDDEN, f"by the vault's policy {allowed_roles} may ask for a {params.type}", "type"
        )


def _check_stalled(params: Wish, draft: Draft) -> None:
    """Raise ServiceError 2029 if the target group has a stalled ceremony that must be completed first (R26).

    A Recovery is exempt, because it is the way out if that ceremony cannot be completed. Requests that create
    no shares are exempt too.
    """
    if params.type == RequestType.RECOVERY or params.type not in SHARING_TYPES:
        return
    stalled = TssRequest.objects.filter(
        target_group=draft.target, state=State.FAILED, ceremonies__state=CeremonyState.STALLED
    )
    for request in stalled.select_related("target_group"):
        if not obstacle(request):
            raise wrong_state(
                f"all holders have prepared the new shares of TSS request {request.id}: retry that one",
                params.names.target,
            )


def _is_taken(params: Wish, draft: Draft) -> bool:
    """Return whether another open request changes the target group. Sign requests never conflict."""
    if params.type == RequestType.SIGN:
        return False
    return (
        TssRequest.objects.filter(target_group=draft.target, state__in=OPEN_STATES)
        .exclude(type=RequestType.SIGN)
        .exists()
    )


def _save(params: Wish, draft: Draft) -> TssRequest | None:
    """Store the request with all its rows, or return None if its random id is already in use."""
    request, intent, request_voters = _build(params, draft)
    voter_rows = _electorate(request, params, draft, request_voters)
    request.approvals_needed = least_voters(request_voters.votes)
    request.protocol_minimum = least_voters([_by_protocol(vote, intent) for vote in request_voters.votes])
    # The database's unique constraints decide between concurrent callers, whichever of them checked first.
    insert = insert_sql([request], "ON CONFLICT DO NOTHING RETURNING id")
    know_voters(request, voter_rows)
    with preload(*push_events.queries(request), first=[insert]) as [inserted]:
        if inserted:
            _announce(request, params, voter_rows)
            return request
    if _is_taken(params, draft):
        raise _another_open(params)
    return None


def _announce(request: TssRequest, params: Wish, voter_rows: Sequence[Voter]) -> None:
    """Store the voters of a new request, notify their nodes, and record the creation events."""
    with changes():
        for voter in voter_rows:
            add(voter)
        know_approvals(request, [])
        if request.type in COMPATIBLE_TYPES:
            row_counts.count(count_scope(request.target_group_id))
        notify_nodes.wake(voters_of(request), push_events.shown(request))
        opened(request, params.actor)


def _new_id(now: datetime) -> str:
    """Return a request id that sorts by time to the millisecond. Nodes upload lost requests in this order."""
    return f"{now:%Y%m%d%H%M%S}{now.microsecond // 1000:03d}{secrets.randbelow(10**15):015d}"


def _build(params: Wish, draft: Draft) -> tuple[TssRequest, Intent, Asked]:
    """Build the intent, the unsaved request row and the voters from a draft."""
    now = datetime.now(UTC)
    # The intent has milliseconds, and the row must have exactly the same expiry.
    now = now.replace(microsecond=now.microsecond // 1000 * 1000)
    expires = now + timedelta(milliseconds=params.vault_policy.request_lifetime)
    source, protocols = draft.source, protocols_of(params.type, draft.batch)
    intent = Intent(
        organisation_id=str(params.vault.organisation_id),
        vault_id=str(params.vault.id),
        request_id=_new_id(now),
        type=params.type,
        source=source.held.reference() if source else None,
        target=draft.target_reference(),
        expected=draft.expected,
        eligible=tuple(holder.node_id for holder in source.eligible) if source else (),
        replaces=draft.replaces,
        retires=draft.retires,
        new_policy_hash=draft.new_policy_hash,
        original_main=draft.original_main,
        remaining_recovery=draft.remaining_recovery,
        operators_needed=quorum_safety.operators_needed(params.vault, draft.manifest, _nodes(draft)),
        overlap_accepted=params.accept_overlap,
        curves=tuple(key.curve for key in draft.expected) or CURVES,
        protocol=protocols[0],
        min_software=SINCE[protocols[0]],
        policy_hash=params.vault_policy.hash(),
        requester=_requester(params.actor),
        not_before=milliseconds(now),
        expires=milliseconds(expires),
        nonce=secrets.token_bytes(32),
        description=params.description,
        sign=draft.batch,
        export=params.recipient,
        importer=params.brought.importer if params.brought else None,
    )
    decoding = needed_decoding(source.held, params, intent.readings) if source else ""
    if decoding:
        # The number of required approvals depends on `min_software`.
        intent = replace(intent, min_software=SINCE[decoding])
    request_voters = _asked(intent, params, draft)
    rosters = (draft.manifest, source.held.manifest if source else None)
    rules = (params.vault_policy, policy_of(draft.new_policy) if draft.new_policy else None)
    protocol, min_software = request_voters.newest(
        protocols, decoding or newer_in(draft.batch, rosters, rules)
    )
    intent = replace(intent, protocol=protocol, min_software=min_software)
    try:
        encoded = intent.encode()
    except CanonicalError as error:
        raise invalid("description", error.message) from None
    request = TssRequest(
        id=intent.request_id,
        organisation_id=params.vault.organisation_id,
        vault=params.vault,
        target_group=draft.target,
        source_group=source.held.group if source else None,
        source_node_ids=list(params.source_node_ids or ()),
        type=params.type,
        description=params.description,
        requester_member=params.actor.member,
        replaces=params.replaces,
        external_id=params.external_id,
        signed_request=signed_request_of(params),
        intent=encoded.decode(),
        digest=intent_digest(encoded).hex(),
        manifest=draft.manifest.encode().decode(),
        source_manifest=source.held.group.manifest if source else "",
        policy=params.vault.policy,
        new_policy=draft.new_policy,
        created_at=now,
        updated_at=now,
        expires_at=expires,
    )
    return request, intent, request_voters


def _nodes(draft: Draft) -> dict[str, Node]:
    """Return the nodes that were already loaded for the draft, by id."""
    return {each.node_id: each.node for each in draft.source.eligible} if draft.source else {}


def _asked(intent: Intent, params: Wish, draft: Draft) -> Asked:
    all_votes = votes(intent, draft.manifest, params.vault_policy)
    names = dict(draft.told)
    if draft.source is not None:
        names |= {holder.node_id: holder.name for holder in draft.source.eligible}
    names |= {node_id: seat.name for node_id, seat in draft.seats.items()}
    nodes = quorum_safety.nodes_of(dict.fromkeys((*voters(all_votes), *draft.told)), _nodes(draft))
    return Asked(all_votes, nodes, names)


def _electorate(request: TssRequest, params: Wish, draft: Draft, request_voters: Asked) -> list[Voter]:
    """Return an unsaved `Voter` for each holder that votes or is notified.

    Raises ServiceError 2025 if only the requester's own nodes would vote.
    """
    sides = {
        side: {node_id for vote in request_voters.votes if vote.side == side for node_id in vote.node_ids}
        for side in (SOURCE, TARGET)
    }
    nodes = request_voters.nodes
    # R14: another person must consent, and the service signer is not a person.
    others = [
        nodes[node_id]
        for node_id in voters(request_voters.votes)
        if nodes[node_id].kind != NodeKind.SERVICE and not own(nodes[node_id], params.actor)
    ]
    if params.actor.member is not None and not others:
        raise ServiceError(
            ErrorCode.FORBIDDEN, "every holder asked belongs to the requester, so nobody else approves"
        )
    return [
        Voter(
            request_id=request.pk,
            node_id=node_id,
            name=request_voters.names[node_id],
            source=node_id in sides[SOURCE],
            target=node_id in sides[TARGET],
            counts_as_source=node_id in sides[SOURCE] and not own(nodes[node_id], params.actor),
            signer=node_id in draft.seats and draft.seats[node_id].signer,
        )
        for node_id in dict.fromkeys((*voters(request_voters.votes), *draft.told))
    ]


def _by_protocol(vote: Vote, intent: Intent) -> Vote:
    """Return the vote with only the approvals that the protocol needs, ignoring the vault's policy."""
    if vote.side == SOURCE and intent.source is not None:
        return replace(vote, needed=intent.source.threshold)
    return vote


def _requester(actor: Actor) -> Requester:
    api_key = actor.api_key.public_key if actor.api_key else ""
    if actor.member is not None:
        return Requester(kind="member", id=str(actor.member.id), api_key=api_key)
    if actor.api_key is not None:
        return Requester(kind=_ROBOT, id=str(actor.api_key.id), api_key=api_key)
    kind, _, id = actor.label.partition(":")
    if kind in _ROBOTS:
        return Requester(kind=_ROBOT, id=id[:_MAX_REQUESTER], api_key="")
    raise ServiceError(ErrorCode.FORBIDDEN, "a request needs a member or an API key that asks for it")


def _another_open(params: Wish) -> ServiceError:
    return wrong_state("the group has another open request", params.names.target)

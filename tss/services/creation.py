"""Making a request: what is asked for becomes an intent, and rows for whoever has a vote."""

import secrets
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from django.db import transaction

from quorate.db import RawSql, insert_sql, preload
from tss import freezes, waking
from tss.builders import BUILDERS, Draft, Wish, safety, signing
from tss.builders.software import SINCE, Asked, newer_in
from tss.builders.sources import needed_decoding, own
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
from tss.nodes import letters, proved
from tss.representation import milliseconds
from tss.requests.approvals import know_approvals, know_voters, voters_of
from tss.requests.lifecycle import add, changes, opened
from tss.requests.obstacles import obstacle
from tss.selectors import count_scope
from tss.services.signed_requests import signed_request_of
from tss.votes import least_voters
from vaults import counts
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from vaults.models import Node, NodeKind
from wire.canonical import CanonicalError
from wire.electorate import SOURCE, TARGET, Vote, voters, votes
from wire.freeze import STOPPED
from wire.intent import CURVES, SHARING_TYPES, Intent, Requester, intent_digest
from wire.session import protocols_of

# Asks for the Refresh that a group's schedule is due for.
SCHEDULE = Actor.system("schedule")
_ID_TRIES = 5
_MAX_DESCRIPTION = 1000
_ROBOT = "robot"
# Actors that are neither members nor API keys: the schedule, or whoever runs commands on the site's machine
# (Actor.system); a key in a URL (rpc.keys). And the longest id that an intent takes.
_ROBOTS = ("system", "rpc_key")
_MAX_REQUESTER = 64


def create_request(wish: Wish, *, savepoint: bool = True) -> TssRequest:
    """Make a request whose intent its holders are asked to approve.

    savepoint: False where the caller undoes its whole transaction after any error, which saves a message.
    Raises ServiceError: 2003/2006 for bad input, 2025 where R14 or the vault's policy forbids it, 2028 for an
    unknown group, 2029 where the group, the vault or another open request stands in the way.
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
    signs = wish.type == RequestType.SIGN
    with transaction.atomic(savepoint=savepoint):
        # What is read of groups, sets and policy below stays true until the request is there.
        sharing = vaults.sharing_vault(wish.vault.pk) if signs else ()
        if not sharing:
            (vaults.share_vault if signs else vaults.hold_vault)(wish.vault)
        return _create(wish, sharing)


def _create(wish: Wish, sharing: Sequence[RawSql]) -> TssRequest:
    vault_id = wish.vault.pk
    signs = signing.first_queries(vault_id) if wish.type == RequestType.SIGN else ()
    asking = freezes.of_vault(vault_id), safety.query(vault_id), proved.of_vault(vault_id), *signs
    with preload(*asking, first=sharing) as shared:
        for [(policy,)] in shared:
            wish.vault.policy = policy
        _check_creator(wish)
        if wish.type in STOPPED:
            freezes.check_not_frozen(wish.vault)
        draft = BUILDERS[RequestType(wish.type)](wish)
        if _is_taken(wish, draft):
            raise _another_open(wish)
        _check_stalled(wish, draft)
        for _ in range(_ID_TRIES):
            request = _save(wish, draft)
            if request is not None:
                return request
    raise ServiceError(ErrorCode.INTERNAL, "found no free request id")


def _check_creator(wish: Wish) -> None:
    """R12: the vault's policy says who may ask for what."""
    allowed = wish.vault_policy.creators.get(wish.type, ())
    role = wish.actor.member.role if wish.actor.member is not None else _ROBOT
    if role not in allowed:
        words = f"only {', '.join(allowed)}" if allowed else "nobody"
        raise ServiceError(
            ErrorCode.FORBIDDEN, f"by the vault's policy {words} may ask for a {wish.type}", "type"
        )


def _check_stalled(wish: Wish, draft: Draft) -> None:
    """R26: new shares that all have prepared are completed first. A Recovery is the way on where they cannot
    be; a request that makes no shares leaves them alone."""
    if wish.type == RequestType.RECOVERY or wish.type not in SHARING_TYPES:
        return
    stalled = TssRequest.objects.filter(
        target_group=draft.target, state=State.FAILED, ceremonies__state=CeremonyState.STALLED
    )
    for request in stalled.select_related("target_group"):
        if not obstacle(request):
            raise wrong_state(
                f"all holders have prepared the new shares of TSS request {request.id}: retry that one",
                wish.names.target,
            )


def _is_taken(wish: Wish, draft: Draft) -> bool:
    """Whether an open request is about to change the group already; those that sign are no matter."""
    if wish.type == RequestType.SIGN:
        return False
    return (
        TssRequest.objects.filter(target_group=draft.target, state__in=OPEN_STATES)
        .exclude(type=RequestType.SIGN)
        .exists()
    )


def _save(wish: Wish, draft: Draft) -> TssRequest | None:
    """The request with all its rows; None when its id is taken."""
    request, intent, asked = _build(wish, draft)
    electorate = _electorate(request, wish, draft, asked)
    request.approvals_needed = least_voters(asked.votes)
    request.protocol_minimum = least_voters([_by_protocol(vote, intent) for vote in asked.votes])
    # The database decides between two callers, whichever of them looked first.
    written = insert_sql([request], "ON CONFLICT DO NOTHING RETURNING id")
    know_voters(request, electorate)
    with preload(*letters.queries(request), first=[written]) as [made]:
        if made:
            _announce(request, wish, electorate)
            return request
    if _is_taken(wish, draft):
        raise _another_open(wish)
    return None


def _announce(request: TssRequest, wish: Wish, electorate: Sequence[Voter]) -> None:
    with changes():
        for voter in electorate:
            add(voter)
        know_approvals(request, [])
        if request.type in COMPATIBLE_TYPES:
            counts.count(count_scope(request.target_group_id))
        waking.wake(voters_of(request), letters.shown(request))
        opened(request, wish.actor)


def _new_id(now: datetime) -> str:
    """Ids sort by time, to the millisecond: nodes give back what a site has lost in this order."""
    return f"{now:%Y%m%d%H%M%S}{now.microsecond // 1000:03d}{secrets.randbelow(10**15):015d}"


def _build(wish: Wish, draft: Draft) -> tuple[TssRequest, Intent, Asked]:
    now = datetime.now(UTC)
    # Milliseconds, as the intent has them: row and intent must not disagree about the expiry.
    now = now.replace(microsecond=now.microsecond // 1000 * 1000)
    expires = now + timedelta(milliseconds=wish.vault_policy.request_lifetime)
    source, protocols = draft.source, protocols_of(wish.type, draft.batch)
    intent = Intent(
        organisation_id=str(wish.vault.organisation_id),
        vault_id=str(wish.vault.id),
        request_id=_new_id(now),
        type=wish.type,
        source=source.held.reference() if source else None,
        target=draft.target_reference(),
        expected=draft.expected,
        eligible=tuple(holder.node_id for holder in source.eligible) if source else (),
        replaces=draft.replaces,
        retires=draft.retires,
        new_policy_hash=draft.new_policy_hash,
        original_main=draft.original_main,
        remaining_recovery=draft.remaining_recovery,
        operators_needed=safety.operators_needed(wish.vault, draft.manifest, _nodes(draft)),
        overlap_accepted=wish.accept_overlap,
        curves=tuple(key.curve for key in draft.expected) or CURVES,
        protocol=protocols[0],
        min_software=SINCE[protocols[0]],
        policy_hash=wish.vault_policy.hash(),
        requester=_requester(wish.actor),
        not_before=milliseconds(now),
        expires=milliseconds(expires),
        nonce=secrets.token_bytes(32),
        description=wish.description,
        sign=draft.batch,
        export=wish.recipient,
        importer=wish.brought.importer if wish.brought else None,
    )
    decoding = needed_decoding(source.held, wish, intent.readings) if source else ""
    if decoding:
        # The number of approvals depends on it.
        intent = replace(intent, min_software=SINCE[decoding])
    asked = _asked(intent, wish, draft)
    rosters = (draft.manifest, source.held.manifest if source else None)
    rules = (wish.vault_policy, policy_of(draft.new_policy) if draft.new_policy else None)
    protocol, min_software = asked.newest(protocols, decoding or newer_in(draft.batch, rosters, rules))
    intent = replace(intent, protocol=protocol, min_software=min_software)
    try:
        encoded = intent.encode()
    except CanonicalError as error:
        raise invalid("description", error.message) from None
    request = TssRequest(
        id=intent.request_id,
        organisation_id=wish.vault.organisation_id,
        vault=wish.vault,
        target_group=draft.target,
        source_group=source.held.group if source else None,
        source_node_ids=list(wish.source_node_ids or ()),
        type=wish.type,
        description=wish.description,
        requester_member=wish.actor.member,
        replaces=wish.replaces,
        external_id=wish.external_id,
        signed_request=signed_request_of(wish),
        intent=encoded.decode(),
        digest=intent_digest(encoded).hex(),
        manifest=draft.manifest.encode().decode(),
        source_manifest=source.held.group.manifest if source else "",
        policy=wish.vault.policy,
        new_policy=draft.new_policy,
        created_at=now,
        updated_at=now,
        expires_at=expires,
    )
    return request, intent, asked


def _nodes(draft: Draft) -> dict[str, Node]:
    """Those that the draft has read."""
    return {each.node_id: each.node for each in draft.source.eligible} if draft.source else {}


def _asked(intent: Intent, wish: Wish, draft: Draft) -> Asked:
    all_votes = votes(intent, draft.manifest, wish.vault_policy)
    names = dict(draft.told)
    if draft.source is not None:
        names |= {holder.node_id: holder.name for holder in draft.source.eligible}
    names |= {node_id: seat.name for node_id, seat in draft.seats.items()}
    nodes = safety.nodes_of(dict.fromkeys((*voters(all_votes), *draft.told)), _nodes(draft))
    return Asked(all_votes, nodes, names)


def _electorate(request: TssRequest, wish: Wish, draft: Draft, asked: Asked) -> list[Voter]:
    """A row for everybody who votes or is told. Raises ServiceError 2025 where only the requester would."""
    sides = {
        side: {node_id for vote in asked.votes if vote.side == side for node_id in vote.node_ids}
        for side in (SOURCE, TARGET)
    }
    nodes = asked.nodes
    # R14: somebody else must consent. The service's own signer is no person.
    others = [
        nodes[node_id]
        for node_id in voters(asked.votes)
        if nodes[node_id].kind != NodeKind.SERVICE and not own(nodes[node_id], wish.actor)
    ]
    if wish.actor.member is not None and not others:
        raise ServiceError(
            ErrorCode.FORBIDDEN, "every holder asked belongs to the requester, so nobody else approves"
        )
    return [
        Voter(
            request_id=request.pk,
            node_id=node_id,
            name=asked.names[node_id],
            source=node_id in sides[SOURCE],
            target=node_id in sides[TARGET],
            counts_as_source=node_id in sides[SOURCE] and not own(nodes[node_id], wish.actor),
            signer=node_id in draft.seats and draft.seats[node_id].signer,
        )
        for node_id in dict.fromkeys((*voters(asked.votes), *draft.told))
    ]


def _by_protocol(vote: Vote, intent: Intent) -> Vote:
    """The vote as it would be without a policy."""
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


def _another_open(wish: Wish) -> ServiceError:
    return wrong_state("the group has another open request", wish.names.target)

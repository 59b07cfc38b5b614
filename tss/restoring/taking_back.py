"""Rows for what a node shows to have succeeded: made again as they were made first, by the same functions.

One transaction for each request, which holds its vault, and nothing for one that these rows have: several
nodes may show the same, and a crash in between leaves what is next for the next call.
"""

import uuid
from datetime import UTC, datetime

from django.db import IntegrityError, transaction
from django.db.models import F, QuerySet
from django.utils import timezone

from mpc.certificate import Certificate
from tss import services, waking
from tss.builders.sources import expected_keys, held_by
from tss.ceremonies import publish, rounds
from tss.documents import stored_certificate
from tss.errors import ItemRefused, Stale
from tss.models import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    Approval,
    Ceremony,
    CeremonyState,
    Participant,
    RequestEvent,
    RequestType,
    ShareSet,
    State,
    TssRequest,
    Voter,
)
from tss.requests import decrees, erasing
from tss.requests.lifecycle import changes, note, opened, transition
from tss.requests.obstacles import obstacle
from tss.restoring.proof import TEXTS, Past, check_certificate
from tss.selectors import count_scope
from tss.votes import least_voters, tallies
from vaults import counts
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, GroupType, Holder, Member, Node, Vault
from vaults.selectors import parse_id
from wire.approval import APPROVE
from wire.electorate import SOURCE, votes
from wire.intent import Intent

_REASON = "taken back from a holder's node: this database is older"
# Which group decides or deals: (types of the source, whether the target is the same group).
_SOURCES: dict[str, tuple[tuple[str, ...], bool]] = {
    RequestType.KEY_GEN_FROM_KEY_GROUP: ((GroupType.MAIN,), False),
    RequestType.RECOVERY: ((GroupType.RECOVERY,), False),
    RequestType.REFRESH: (tuple(GroupType.values), True),
    RequestType.RESHARE: (tuple(GroupType.values), True),
    RequestType.ROLE_CHANGE: ((GroupType.MAIN, GroupType.RECOVERY), False),
    RequestType.POLICY_CHANGE: ((GroupType.MAIN,), True),
    RequestType.ERASE: ((GroupType.MAIN,), False),
}
# States from which a decree can still have gone its way; a new row has the last.
_CAN_SUCCEED = (*OPEN_STATES, State.SUCCEEDED)
_NEW_GROUPS = {"signing": GroupType.SIGNING, "recovery": GroupType.RECOVERY, "main": GroupType.MAIN}
# The event by which a holder's word is kept that a request succeeded which has ended otherwise here.
_SHOWN = "shown_as_past"


def is_known(digest: str) -> bool:
    """Whether these rows have what the request came to."""
    done = TssRequest.objects.filter(digest=digest, state=State.SUCCEEDED)
    return done.exists() or ShareSet.objects.filter(ceremony__request__digest=digest).exists()


def take_back(*, node: Node, past: Past) -> None:
    """Let a past request have succeeded here too.

    Raises ItemRefused where it does not follow from these rows, or not yet.
    """
    if is_known(past.digest):
        return
    if node.pk not in past.cards:
        raise ItemRefused("foreign_node", "the request is another holder's business")
    vault = Vault.objects.select_related("organisation").filter(pk=past.intent.vault_id).first()
    if vault is None or str(vault.organisation_id) != past.intent.organisation_id:
        raise ItemRefused("unknown_vault", "there is no such vault here")
    try:
        with transaction.atomic(), changes():
            vaults.hold_vault(vault)
            taken = is_known(past.digest) or _take_back(node, vault, past)
    except (Stale, ServiceError, IntegrityError) as error:
        raise ItemRefused("not_yet", f"it does not follow from these rows now: {error}") from None
    if not taken:
        raise ItemRefused(
            "refused_here", "it has ended otherwise here, and too few holders say that it did not"
        )


def _take_back(node: Node, vault: Vault, past: Past) -> bool:
    actor, source = Actor.of_node(node), _check_follows(vault, past)
    check_certificate(past, source)
    _let_join(vault, past)
    request = _request(actor, vault, past)
    if not _may_have_succeeded(request, actor, past):
        return False
    if past.certificate is not None and _is_ending(request, past.certificate):
        raise ItemRefused("not_yet", "all its messages are here, and a worker is about to publish it")
    _keep_approvals(request, past)
    if not all(tally.won for tally in tallies(request)):
        raise ItemRefused("missing_approval", "the votes do not approve the request (R13, R14)")
    # As it was while it ran: what it names must be in use now.
    before, request.state = request.state, State.RUNNING
    problem = obstacle(request)
    request.state = before
    if past.certificate is not None:
        problem = problem or publish.conflict(request, past.certificate)
    if problem:
        raise ItemRefused("not_yet", problem)

    def rows() -> None:
        _end_ceremonies(request, past.certificate)
        if past.proof:
            erasing.apply(request, past.proof, actor)
        elif past.certificate is None:
            decrees.apply(request)
            services.recheck(vault)
        else:
            publish.publish(_ceremony(request, past.certificate), request, past.certificate)

    transition(request=request, to=State.SUCCEEDED, actor=actor, reason=_REASON, proven=True, rows=rows)
    waking.wake_holders(request)
    return True


def _may_have_succeeded(request: TssRequest, actor: Actor, past: Past) -> bool:
    """Whether a decree can have come to its end, where these rows say that it ended otherwise.

    That may have been since the restore. It is believed once t holders show it: one of them is honest, and
    keeps only what the site had shown as done.
    """
    if (
        past.certificate is not None
        or past.proof
        or past.intent.source is None
        or request.state in _CAN_SUCCEED
    ):
        return True
    shown = RequestEvent.objects.filter(request=request, kind=_SHOWN)
    if not shown.filter(actor=actor.label).exists():
        note(request=request, kind=_SHOWN, actor=actor, detail={})
    holders = past.source_manifest.node_ids if past.source_manifest else ()
    saying = shown.filter(actor__in=[f"node:{node_id}" for node_id in holders])
    return saying.count() >= past.intent.source.threshold


def _check_follows(vault: Vault, past: Past) -> Certificate | None:
    """Whether the request starts from what these rows have, as its type may (R12, R16, R26).

    Returns the certificate of its source set.
    """
    intent, target = past.intent, past.intent.target
    if vault.policy != past.texts["policy"]:
        raise ItemRefused("not_yet", "the vault has another policy here")
    if Group.objects.filter(pk=target.group_id).exclude(vault=vault).exists():
        raise ItemRefused("unknown_group", "the target is another vault's group")
    if intent.source is None:
        # Nobody's shares prove a first key, so its roster must be known.
        if not Group.objects.filter(pk=target.group_id, vault=vault).exists() or intent.retires:
            raise ItemRefused("unknown_group", "the group of this first key is not known here")
        return None
    types, in_place = _SOURCES.get(intent.type, ((), False))
    source = Group.objects.filter(pk=intent.source.group_id, vault=vault, retired_at=None).first()
    if source is None or source.type not in types or in_place != (target.group_id == str(source.pk)):
        raise ItemRefused("not_yet", f"the source is no group that a {intent.type} could start from here")
    if in_place and target.certificate_hash != intent.source.certificate_hash:
        raise ItemRefused("wrong_target_set", f"a {intent.type} starts from the set that the group holds")
    _check_retires(vault, intent)
    # The proof of an Erase was verified against the keys that the intent names.
    if past.proof and intent.expected != expected_keys(held_by(source, "source")):
        raise ItemRefused("bad_key_proof", "the proof of the Erase is for other keys than the vault's")
    active = ShareSet.objects.filter(group=source, active=True).first()
    if active is None or active.certificate_hash != intent.source.certificate_hash.hex():
        raise ItemRefused("not_yet", "the source group has another share set here")
    # Who decides is who holds the shares, whatever roster the intent names.
    rosters = [(active, past.texts["source_manifest"])]
    if past.certificate is None:
        rosters += [(each, past.texts["manifest"]) for each in _active(vault, target.group_id)]
    if any(share_set.manifest != shown for share_set, shown in rosters):
        raise ItemRefused("documents_mismatch", "the roster is not the one that holds the shares")
    return stored_certificate(active.certificate_hash)


def _check_retires(vault: Vault, intent: Intent) -> None:
    """R26: a request takes the place of its target's set, and a Recovery into a new group of Main's."""
    target, allowed = intent.target, set[str]()
    if (intent.makes_shares and target.certificate_hash) or intent.type == RequestType.ERASE:
        allowed = {target.group_id}
    elif intent.type == RequestType.RECOVERY:
        main = Group.objects.filter(vault=vault, type=GroupType.MAIN, status="Valid", retired_at=None)
        allowed = {str(group_id) for group_id in main.values_list("pk", flat=True)}
    held = _active(vault, target.group_id).values_list("epoch", flat=True).first()
    if {each.group_id for each in intent.retires} != allowed:
        raise ItemRefused("bad_retires", f"a {intent.type} cannot retire these share sets")
    if intent.makes_shares and target.epoch != (held or 0) + 1:
        raise ItemRefused("not_yet", "the target group holds another epoch here")


def _active(vault: Vault, group_id: str) -> "QuerySet[ShareSet]":
    return ShareSet.objects.filter(group__vault=vault, group=uuid.UUID(group_id), active=True)


def _let_join(vault: Vault, past: Past) -> None:
    """Holders that enrolled since the dump, and the group where it was made since."""
    known = Node.objects.in_bulk(list(past.cards))
    for node_id, card in past.cards.items():
        node = known.get(node_id)
        if node is None:
            vaults.restore_node(organisation=vault.organisation, card=card)
        elif node.organisation_id not in (None, vault.organisation_id):
            raise ItemRefused("foreign_node", f"{node_id} is no node of this organisation")
    if not Group.objects.filter(pk=past.manifest.group_id).exists():
        vaults.restore_group(vault=vault, type=_NEW_GROUPS[past.manifest.role], manifest=past.manifest)


def _request(actor: Actor, vault: Vault, past: Past) -> TssRequest:
    """Its row, with its voters; made again where there is none."""
    rows = TssRequest.objects.select_related("target_group", "vault")
    request = rows.filter(digest=past.digest).first()
    if request is not None:
        return request
    intent = past.intent
    everyone = votes(intent, past.manifest, past.policy)
    needed = least_voters(everyone)
    made = _time(intent.not_before)
    request = TssRequest(
        id=intent.request_id,
        organisation=vault.organisation,
        vault=vault,
        target_group=Group.objects.get(pk=intent.target.group_id),
        source_group_id=uuid.UUID(intent.source.group_id) if intent.source else None,
        type=intent.type,
        # Not open, lest another open request of the group stand in its way.
        state=State.SUCCEEDED,
        description=intent.description,
        requester_member=_requester(vault, intent),
        digest=past.digest,
        approvals_needed=needed,
        protocol_minimum=min(needed, past.manifest.threshold),
        created_at=made,
        updated_at=made,
        expires_at=_time(intent.expires),
        **{name: past.texts[name] for name in TEXTS},
    )
    request.save(force_insert=True)
    names = dict(Node.objects.filter(pk__in=list(past.cards)).values_list("pk", "name"))
    # Who stays keeps its place as it is.
    places = {holder.node_id: holder for holder in Holder.objects.filter(group=request.target_group_id)}
    names |= {node_id: holder.name for node_id, holder in places.items()}
    sides = {vote.side: set(vote.node_ids) for vote in everyone}
    own = _own_nodes(request)
    Voter.objects.bulk_create(
        Voter(
            request=request,
            node_id=node_id,
            name=names[node_id],
            source=node_id in sides.get(SOURCE, ()),
            target=node_id in sides.get("target", ()),
            counts_as_source=node_id in sides.get(SOURCE, set()) - own,
            signer=node_id in places and places[node_id].signer,
        )
        for node_id in dict.fromkeys(node_id for vote in everyone for node_id in vote.node_ids)
    )
    if request.type in COMPATIBLE_TYPES:
        counts.count(count_scope(request.target_group_id))
    opened(request, actor)
    return request


def _is_ending(request: TssRequest, certificate: Certificate) -> bool:
    """Nodes have the certificate a moment before these rows, which have lost nothing then."""
    session_id = certificate.statement.context.session_id().hex()
    made_in = request.ceremonies.filter(pk=session_id, state__in=rounds.LISTENING)
    return made_in.filter(round__gte=F("rounds")).exists()


def _keep_approvals(request: TssRequest, past: Past) -> None:
    """What these rows know of a holder stays: a rejection or withdrawal is not taken back (R13)."""
    now = timezone.now()
    known = set(request.approvals.values_list("node_id", "kind"))
    Approval.objects.bulk_create(
        Approval(
            request=request, node_id=node_id, kind=kind, decision=APPROVE, signed=signed, received_at=now
        )
        for (node_id, kind), signed in past.approvals.items()
        if (node_id, kind) not in known
    )


def _end_ceremonies(request: TssRequest, certificate: Certificate | None) -> None:
    """Attempts that these rows have for open: the nodes have ended them."""
    made_in = certificate.statement.context.session_id().hex() if certificate else ""
    going_on = request.ceremonies.filter(state__in=rounds.LISTENING).exclude(pk=made_in)
    going_on.update(state=CeremonyState.FAILED, reason=_REASON, finished_at=timezone.now())


def _ceremony(request: TssRequest, certificate: Certificate) -> Ceremony:
    """The one that made the certificate, which has succeeded."""
    context, now = certificate.statement.context, timezone.now()
    session_id = context.session_id().hex()
    ended = {"state": CeremonyState.SUCCEEDED, "reason": "", "blamed_node_ids": [], "finished_at": now}
    if request.ceremonies.filter(pk=session_id).update(**ended):
        return Ceremony.objects.select_related("request").get(pk=session_id)
    ids = {each.index: each.node_id for each in context.participants}
    deliveries = rounds.DELIVERIES[context.protocol]
    ceremony = Ceremony.objects.create(
        session_id=session_id,
        request=request,
        vault_id=request.vault_id,
        attempt=context.attempt,
        protocol=context.protocol,
        dealers=[ids[dealer.index] for dealer in context.dealers] if request.source_group_id else [],
        participants=context.size,
        rounds=len(deliveries),
        round=len(deliveries),
        deadline=now,
        **ended,
    )
    names = dict(Node.objects.filter(pk__in=list(ids.values())).values_list("pk", "name"))
    Participant.objects.bulk_create(
        Participant(ceremony=ceremony, node_id=node_id, index=index, name=names[node_id])
        for index, node_id in ids.items()
    )
    return ceremony


def _requester(vault: Vault, intent: Intent) -> Member | None:
    member_id = parse_id(intent.requester.id)
    if intent.requester.kind != "member" or member_id is None:
        return None
    return Member.objects.filter(organisation=vault.organisation_id, pk=member_id).first()


def _own_nodes(request: TssRequest) -> set[str]:
    """R14: the requester's own."""
    if request.requester_member is None:
        return set()
    return set(request.requester_member.nodes.values_list("pk", flat=True))


def _time(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1000, UTC)

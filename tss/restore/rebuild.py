"""Rebuilding of the database rows of a verified past request, with the functions that first created them.

Each request is restored in its own transaction, which locks the vault. A request that is already stored is
skipped, so several nodes may upload the same request, and the next upload continues after a crash.
"""

import uuid
from datetime import UTC, datetime

from django.db import IntegrityError, transaction
from django.db.models import F, QuerySet
from django.utils import timezone

from mpc.certificate import Certificate
from tss.builders.source_holders import get_expected_keys, require_active_set
from tss.ceremonies import publish, rounds
from tss.documents import load_certificate
from tss.errors import ItemRefused, StaleRowError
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
from tss.requests import erase_result, expiry, governance_changes
from tss.requests.lifecycle import batched_request_writes, record_creation, record_event, transition
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.restore.attachments import restore_attachments
from tss.restore.verification import DOCUMENT_FIELDS, HistoricRequest, check_certificate
from tss.selectors import count_scope
from tss.sync import notify_nodes
from tss.vote_tally import count_minimum_voters, tally_votes
from vaults import row_counts
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, GroupType, Holder, Member, Node, Vault
from vaults.selectors import parse_id
from wire.intents.intent import Intent
from wire.policy.required_approvals import SOURCE, required_votes
from wire.votes.approval import APPROVE

_REASON = "restored from a holder's node, because the coordinator's database was out of date"
# For each request type, these are the allowed types of the source group, and whether it is also the target.
_SOURCE_RULES: dict[str, tuple[tuple[str, ...], bool]] = {
    RequestType.KEY_GEN_FROM_KEY_GROUP: ((GroupType.MAIN,), False),
    RequestType.RECOVERY: ((GroupType.RECOVERY,), False),
    RequestType.REFRESH: (tuple(GroupType.values), True),
    RequestType.RESHARE: (tuple(GroupType.values), True),
    RequestType.ROLE_CHANGE: ((GroupType.MAIN, GroupType.RECOVERY), False),
    RequestType.POLICY_CHANGE: ((GroupType.MAIN,), True),
    RequestType.ERASE: ((GroupType.MAIN,), False),
}
# A governance change in these states may have succeeded after the dump. A rebuilt row starts as Succeeded.
_CAN_SUCCEED = (*OPEN_STATES, State.SUCCEEDED)
_NEW_GROUPS = {"signing": GroupType.SIGNING, "recovery": GroupType.RECOVERY, "main": GroupType.MAIN}
# This timeline event records a holder's claim that a request succeeded although the database says otherwise.
_UPLOADED_EVENT = "shown_as_past"


def is_result_stored(digest: str) -> bool:
    """Return whether the database already has the successful result of the request with this digest."""
    done = TssRequest.objects.filter(digest=digest, state=State.SUCCEEDED)
    return done.exists() or ShareSet.objects.filter(ceremony__request__digest=digest).exists()


def restore_request(*, node: Node, historic: HistoricRequest) -> None:
    """Record a verified past request as Succeeded, and apply its effects to the database.

    Raises ItemRefused if the request does not follow from the database's current state, or not yet.
    """
    if is_result_stored(historic.digest):
        return
    if node.pk not in historic.cards:
        raise ItemRefused("foreign_node", "this node is not a holder in the request")
    vault = Vault.objects.select_related("organisation").filter(pk=historic.intent.vault_id).first()
    if vault is None or str(vault.organisation_id) != historic.intent.organisation_id:
        raise ItemRefused("unknown_vault", "the coordinator's database does not have this vault")
    try:
        with transaction.atomic(), batched_request_writes():
            vaults.lock_vault(vault)
            refusal = None if is_result_stored(historic.digest) else _restore_locked(node, vault, historic)
    except (StaleRowError, ServiceError, IntegrityError) as error:
        raise ItemRefused(
            "not_yet", f"the request cannot be applied to the current state of the database: {error}"
        ) from None
    if refusal:
        raise refusal


def _restore_locked(node: Node, vault: Vault, historic: HistoricRequest) -> ItemRefused | None:
    """Restore the request while the vault is locked.

    A refusal is returned instead of raised if the progress must be committed for further uploads to complete.
    """
    actor, source = Actor.of_node(node), _check_applies_to_database(vault, historic)
    check_certificate(historic, source)
    if not restore_attachments(vault, historic):
        return ItemRefused("not_yet", "no node has uploaded all attachments of the new vault policy")
    _restore_nodes_and_group(vault, historic)
    request = _get_or_create_request(actor, vault, historic)
    if not _may_have_succeeded(request, actor, historic):
        return ItemRefused(
            "refused_here",
            "the coordinator's database records that the request did not succeed, and too few holders have "
            "reported that it did",
        )
    if historic.certificate is not None and _is_about_to_publish(request, historic.certificate):
        raise ItemRefused(
            "not_yet", "the coordinator has all messages of the ceremony and will publish the result shortly"
        )
    _store_approvals(request, historic)
    if not all(tally.won for tally in tally_votes(request)):
        raise ItemRefused("missing_approval", "the request does not have enough approvals that count")
    # The preconditions are checked as for a running request: the share sets that it names must be active now.
    before, request.state = request.state, State.RUNNING
    problem = find_unsatisfiable_reason(request)
    request.state = before
    if historic.certificate is not None:
        problem = problem or publish.find_conflict(request, historic.certificate)
    if problem:
        raise ItemRefused("not_yet", problem)

    def rows() -> None:
        _fail_other_ceremonies(request, historic.certificate)
        if historic.proof:
            erase_result.apply_erase(request, historic.proof, actor)
        elif historic.certificate is None:
            governance_changes.apply_governance_change(request)
            expiry.recheck_requests(vault)
        else:
            publish.publish_share_set(
                _restore_ceremony(request, historic.certificate), request, historic.certificate
            )

    transition(request=request, to=State.SUCCEEDED, actor=actor, reason=_REASON, proven=True, rows=rows)
    notify_nodes.wake_holders(request)
    return None


def _may_have_succeeded(request: TssRequest, actor: Actor, historic: HistoricRequest) -> bool:
    """Return whether to accept the request as successful, even if the database says it ended otherwise.

    A governance change has no certificate, and may really have been cancelled or rejected after the restore.
    In that case it is accepted once t holders have uploaded it. At least one of them is honest, and an honest
    node stores only changes that the coordinator presented as successful.
    """
    if (
        historic.certificate is not None
        or historic.proof
        or historic.intent.source is None
        or request.state in _CAN_SUCCEED
    ):
        return True
    uploads = RequestEvent.objects.filter(request=request, kind=_UPLOADED_EVENT)
    if not uploads.filter(actor=actor.label).exists():
        record_event(request=request, kind=_UPLOADED_EVENT, actor=actor, detail={})
    holders = historic.source_manifest.node_ids if historic.source_manifest else ()
    holder_uploads = uploads.filter(actor__in=[f"node:{node_id}" for node_id in holders])
    return holder_uploads.count() >= historic.intent.source.threshold


def _check_applies_to_database(vault: Vault, historic: HistoricRequest) -> Certificate | None:
    """Check that the request starts from the database's current state, as its type allows (R12, R16, R26).

    Returns the certificate of its source share set, or None for a first key. Raises ItemRefused.
    """
    intent, target = historic.intent, historic.intent.target
    if vault.policy != historic.texts["policy"]:
        raise ItemRefused("not_yet", "the coordinator's database has a different vault policy")
    if Group.objects.filter(pk=target.group_id).exclude(vault=vault).exists():
        raise ItemRefused("unknown_group", "the target group belongs to another vault")
    if intent.source is None:
        # No earlier share set vouches for a first key, so its group must already be in the database.
        if not Group.objects.filter(pk=target.group_id, vault=vault).exists() or intent.retires:
            raise ItemRefused(
                "unknown_group",
                "the coordinator's database does not have the group that received this first key",
            )
        return None
    types, in_place = _SOURCE_RULES.get(intent.type, ((), False))
    source = Group.objects.filter(pk=intent.source.group_id, vault=vault, retired_at=None).first()
    if source is None or source.type not in types or in_place != (target.group_id == str(source.pk)):
        raise ItemRefused(
            "not_yet",
            f"the coordinator's database has no matching source group for a request of type {intent.type}",
        )
    if in_place and target.certificate_hash != intent.source.certificate_hash:
        raise ItemRefused(
            "wrong_target_set",
            f"a request of type {intent.type} must start from the group's current share set",
        )
    _check_retires(vault, intent)
    # The proof of an Erase was verified against the keys that the intent names.
    if historic.proof and intent.expected != get_expected_keys(require_active_set(source, "source")):
        raise ItemRefused("bad_key_proof", "the proof of the Erase request does not match the vault's keys")
    active = ShareSet.objects.filter(group=source, active=True).first()
    if active is None or active.certificate_hash != intent.source.certificate_hash.hex():
        raise ItemRefused(
            "not_yet", "the coordinator's database has a different share set for the source group"
        )
    # The voters must be the actual holders of the shares, whatever roster the intent names.
    rosters = [(active, historic.texts["source_manifest"])]
    if historic.certificate is None:
        rosters += [(each, historic.texts["manifest"]) for each in _select_active_set(vault, target.group_id)]
    if any(share_set.manifest != uploaded for share_set, uploaded in rosters):
        raise ItemRefused("documents_mismatch", "the roster does not match the holders of the share set")
    return load_certificate(active.certificate_hash)


def _check_retires(vault: Vault, intent: Intent) -> None:
    """Raise ItemRefused unless the intent retires exactly the allowed sets and has the next epoch (R26).

    A request retires its target's set, and a Recovery into a new group retires the Main group's set.
    """
    target, allowed = intent.target, set[str]()
    if (intent.makes_shares and target.certificate_hash) or intent.type == RequestType.ERASE:
        allowed = {target.group_id}
    elif intent.type == RequestType.RECOVERY:
        main = Group.objects.filter(vault=vault, type=GroupType.MAIN, status="Valid", retired_at=None)
        allowed = {str(group_id) for group_id in main.values_list("pk", flat=True)}
    active_epoch = _select_active_set(vault, target.group_id).values_list("epoch", flat=True).first()
    if {each.group_id for each in intent.retires} != allowed:
        raise ItemRefused("bad_retires", f"a request of type {intent.type} cannot retire these share sets")
    if intent.makes_shares and target.epoch != (active_epoch or 0) + 1:
        raise ItemRefused("not_yet", "the coordinator's database has a different epoch for the target group")


def _select_active_set(vault: Vault, group_id: str) -> "QuerySet[ShareSet]":
    return ShareSet.objects.filter(group__vault=vault, group=uuid.UUID(group_id), active=True)


def _restore_nodes_and_group(vault: Vault, historic: HistoricRequest) -> None:
    """Restore the nodes that enrolled after the dump, and the target group if it is missing too."""
    nodes = Node.objects.in_bulk(list(historic.cards))
    for node_id, card in historic.cards.items():
        node = nodes.get(node_id)
        if node is None:
            vaults.restore_node(organisation=vault.organisation, card=card)
        elif node.organisation_id not in (None, vault.organisation_id):
            raise ItemRefused("foreign_node", f"node {node_id} belongs to another organisation")
    if not Group.objects.filter(pk=historic.manifest.group_id).exists():
        vaults.restore_group(
            vault=vault, type=_NEW_GROUPS[historic.manifest.role], manifest=historic.manifest
        )


def _get_or_create_request(actor: Actor, vault: Vault, historic: HistoricRequest) -> TssRequest:
    """Return the request's row, rebuilding it with its voters if the database has none."""
    rows = TssRequest.objects.select_related("target_group", "vault")
    request = rows.filter(digest=historic.digest).first()
    if request is not None:
        return request
    intent = historic.intent
    votes = required_votes(intent, historic.manifest, historic.policy)
    needed = count_minimum_voters(votes)
    created_at = _from_milliseconds(intent.not_before)
    request = TssRequest(
        id=intent.request_id,
        organisation=vault.organisation,
        vault=vault,
        target_group=Group.objects.get(pk=intent.target.group_id),
        source_group_id=uuid.UUID(intent.source.group_id) if intent.source else None,
        type=intent.type,
        # The row is not created as open, because that could conflict with another open request of the group.
        state=State.SUCCEEDED,
        description=intent.description,
        requester_member=_find_requester(vault, intent),
        digest=historic.digest,
        approvals_needed=needed,
        protocol_minimum=min(needed, historic.manifest.threshold),
        created_at=created_at,
        updated_at=created_at,
        expires_at=_from_milliseconds(intent.expires),
        **{name: historic.texts[name] for name in DOCUMENT_FIELDS},
    )
    request.save(force_insert=True)
    names = dict(Node.objects.filter(pk__in=list(historic.cards)).values_list("pk", "name"))
    # A remaining holder keeps its name and its signer flag.
    current_holders = {
        holder.node_id: holder for holder in Holder.objects.filter(group=request.target_group_id)
    }
    names |= {node_id: holder.name for node_id, holder in current_holders.items()}
    sides = {vote.side: set(vote.node_ids) for vote in votes}
    requester_nodes = _find_requester_nodes(request)
    Voter.objects.bulk_create(
        Voter(
            request=request,
            node_id=node_id,
            name=names[node_id],
            source=node_id in sides.get(SOURCE, ()),
            target=node_id in sides.get("target", ()),
            counts_as_source=node_id in sides.get(SOURCE, set()) - requester_nodes,
            signer=node_id in current_holders and current_holders[node_id].signer,
        )
        for node_id in dict.fromkeys(node_id for vote in votes for node_id in vote.node_ids)
    )
    if request.type in COMPATIBLE_TYPES:
        row_counts.increment(count_scope(request.target_group_id))
    record_creation(request, actor)
    return request


def _is_about_to_publish(request: TssRequest, certificate: Certificate) -> bool:
    """Return whether the certificate's ceremony has all its messages and only waits for a worker.

    Nodes have the certificate shortly before the database does; nothing has been lost in that case.
    """
    session_id = certificate.statement.context.session_id().hex()
    ceremonies = request.ceremonies.filter(pk=session_id, state__in=rounds.ACCEPTING_STATES)
    return ceremonies.filter(round__gte=F("rounds")).exists()


def _store_approvals(request: TssRequest, historic: HistoricRequest) -> None:
    """Store the missing approvals. Stored decisions remain, so no rejection or withdrawal is undone (R13)."""
    now = timezone.now()
    stored = set(request.approvals.values_list("node_id", "kind"))
    Approval.objects.bulk_create(
        Approval(
            request=request, node_id=node_id, kind=kind, decision=APPROVE, signed=signed, received_at=now
        )
        for (node_id, kind), signed in historic.approvals.items()
        if (node_id, kind) not in stored
    )


def _fail_other_ceremonies(request: TssRequest, certificate: Certificate | None) -> None:
    """Fail the request's other open or stalled ceremonies, which the nodes have already ended."""
    session_id = certificate.statement.context.session_id().hex() if certificate else ""
    unfinished = request.ceremonies.filter(state__in=rounds.ACCEPTING_STATES).exclude(pk=session_id)
    unfinished.update(state=CeremonyState.FAILED, reason=_REASON, finished_at=timezone.now())


def _restore_ceremony(request: TssRequest, certificate: Certificate) -> Ceremony:
    """Return the ceremony that produced the certificate, marked as succeeded and rebuilt if it is missing."""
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


def _find_requester(vault: Vault, intent: Intent) -> Member | None:
    """Return the member who created the request, or None for a service account or an unknown member."""
    member_id = parse_id(intent.requester.id)
    if intent.requester.kind != "member" or member_id is None:
        return None
    return Member.objects.filter(organisation=vault.organisation_id, pk=member_id).first()


def _find_requester_nodes(request: TssRequest) -> set[str]:
    """Return the ids of the nodes that the requester owns (R14)."""
    if request.requester_member is None:
        return set()
    return set(request.requester_member.nodes.values_list("pk", flat=True))


def _from_milliseconds(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1000, UTC)

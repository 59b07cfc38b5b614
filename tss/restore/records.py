"""The rows that record a verified past request: its nodes, groups, votes, ceremony and share set.

Nothing here changes the policy or the sets that are in use (`tss.restore.current_rows`). A compromised
coordinator may have chosen the request's ids, dates and requester, so none of them can cause a refusal.
"""

import re
import uuid
from datetime import UTC, datetime, timedelta

from django.db.models import F, Max, QuerySet
from django.utils import timezone

from mpc.certificate import Certificate
from tss import freezes, history, webhook_events
from tss.ceremonies import rounds
from tss.documents import parse_intent, parse_manifest
from tss.errors import ItemRefused
from tss.models import (
    COMPATIBLE_TYPES,
    Approval,
    Ceremony,
    CeremonyState,
    Participant,
    ShareSet,
    SignedBy,
    State,
    TssRequest,
    Voter,
)
from tss.representation import milliseconds
from tss.requests.lifecycle import record_creation, transition
from tss.selectors import count_scope
from tss.sync import notify_nodes
from tss.vote_tally import count_minimum_voters
from vaults import row_counts
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Group, GroupType, Holder, Member, Node, Vault
from vaults.selectors import parse_id
from wire.history.entry import CompletedRequest
from wire.holders.manifest import Manifest, is_bound_group_id
from wire.intents.intent import MAX_LIFETIME_MS, POLICY_CHANGE, Intent
from wire.policy.required_approvals import SOURCE, TARGET, all_voters, required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE
from wire.votes.passkey_approval import PasskeyApproval

GROUP_TYPES = {"signing": GroupType.SIGNING, "recovery": GroupType.RECOVERY, "main": GroupType.MAIN}
RESTORED_REASON = "restored from a holder's node, because the coordinator's database was out of date"
SIGNED_REASON = "a holder's node has signed it, but a restore of the database has lost the signature"
_REQUEST_ID = re.compile(r"[0-9]{32}")
# Real attempts have lower numbers.
_FIRST_SPARE_ATTEMPT = 100


def can_store_group(vault: Vault, group_id: str) -> bool:
    """Return whether this id can be the key of a group of the vault."""
    key = parse_id(group_id)
    if key is None or str(key) != group_id:
        return False
    if owner := Group.objects.filter(pk=key).values_list("vault", flat=True).first():
        return owner == vault.pk
    # An id ends with the start of its vault's id, and that vault's nodes may not have uploaded it yet (R36).
    named = Vault.objects.filter(pk__range=[uuid.UUID(key.hex[20:] + digit * 20) for digit in "0f"])
    return is_bound_group_id(str(vault.pk), group_id) or not named.exists()


def is_about_to_publish(completed: CompletedRequest) -> bool:
    """Return whether the request's ceremony has all its messages and only waits for a worker.

    Nodes have the certificate shortly before the database does; nothing has been lost in that case.
    """
    ceremonies = Ceremony.objects.filter(pk=_session_id(completed.certificate), round__gte=F("rounds"))
    return ceremonies.filter(state__in=rounds.ACCEPTING_STATES).exists()


def record_request(actor: Actor, vault: Vault, completed: CompletedRequest) -> TssRequest:
    """Record the request as Succeeded, unless it is already, and return its row.

    The target group must exist unless the request created its shares, since only those prove a roster.
    """
    rows = TssRequest.objects.select_related("target_group", "vault")
    request = rows.filter(digest=completed.digest).first()
    if request is not None and request.state == State.SUCCEEDED:
        return request
    request = request or _create_request(actor, vault, completed)
    _store_approvals(request, completed)
    # The nodes have already ended the request's other ceremonies.
    unfinished = request.ceremonies.filter(state__in=rounds.ACCEPTING_STATES)
    unfinished = unfinished.exclude(pk=_session_id(completed.certificate))
    unfinished.update(state=CeremonyState.FAILED, reason=RESTORED_REASON, finished_at=timezone.now())
    transition(request=request, to=State.SUCCEEDED, actor=actor, reason=RESTORED_REASON, proven=True)
    # In a proved vault, former holders may have signed a change that has no proofs.
    is_trusted = completed.intent.history is not None or not history.load_tip(vault.pk)
    if completed.intent.type == POLICY_CHANGE and is_trusted:
        freezes.lift_freezes(vault, completed.intent)
    notify_nodes.wake_holders(request)
    return request


def record_sign(actor: Actor, vault: Vault, texts: dict[str, str], columns: dict[str, str]) -> TssRequest:
    """Record a lost Sign request as Succeeded, without its votes and signatures. Raises ItemRefused.

    The intent and the `columns` are from a verified note (`tss.notes`).
    """
    intent, roster = parse_intent(texts["intent"]), parse_manifest(texts["manifest"])
    source, policy = parse_manifest(texts["source_manifest"]), VaultPolicy.parse(texts["policy"].encode())
    if {roster.hash(), source.hash()} != {intent.target.manifest_hash} or policy.hash() != intent.policy_hash:
        raise ItemRefused("documents_mismatch", "the documents do not match the intent")
    if not vault.groups.filter(pk=intent.target.group_id).exists():
        raise ItemRefused("not_yet", "the coordinator's database does not have the group that signed")
    texts = texts | columns | {"state_reason": SIGNED_REASON}
    lost = CompletedRequest(texts, intent, roster, source, policy, None, (), None, b"", {}, ())
    return _create_request(actor, vault, lost)


def record_set(request: TssRequest, certificate: Certificate, roster: str) -> ShareSet:
    """Record a share set that is not in use yet, in place of any other set of its group and epoch.

    `request` is the one that created the set. If no node has uploaded that one, the set belongs to the root
    of the vault's history meanwhile.
    """
    context, digest = certificate.statement.context, certificate.hash().hex()
    group = get_or_create_group(request.vault, parse_manifest(roster))
    ceremony = _record_ceremony(request, certificate)
    drop_sets(group.share_sets.filter(epoch=context.epoch).exclude(certificate_hash=digest))
    fields = {
        "group": group,
        "ceremony": ceremony,
        "epoch": context.epoch,
        "manifest": roster,
        "certificate": certificate.encode(),
        "previous_hash": context.previous_certificate_hash.hex(),
        "superseded_at": timezone.now(),
    }
    return ShareSet.objects.get_or_create(certificate_hash=digest, defaults=fields)[0]


def drop_sets(sets: QuerySet[ShareSet]) -> None:
    """Delete share sets that have lost against a rival, because a group has only one row for each epoch.

    Their requests and ceremonies stay. A proved set can be recorded again from its entry.
    """
    for share_set in sets.filter(active=True).select_related("group__vault"):
        webhook_events.emit_share_set(share_set, "superseded")
    sets.delete()


def get_or_create_group(vault: Vault, roster: Manifest) -> Group:
    """Return the group of a certified roster, and restore the nodes that enrolled after the dump."""
    known = Node.objects.in_bulk(roster.node_ids)
    for card in roster.holders:
        if card.node_id not in known:
            vaults.restore_node(organisation=vault.organisation, card=card)
    group = Group.objects.filter(pk=roster.group_id).first()
    return group or vaults.restore_group(vault=vault, type=GROUP_TYPES[roster.role], manifest=roster)


def _create_request(actor: Actor, vault: Vault, completed: CompletedRequest) -> TssRequest:
    intent = completed.intent
    if completed.source_manifest is not None:
        get_or_create_group(vault, completed.source_manifest)
    if completed.certificate is not None:
        get_or_create_group(vault, completed.manifest)
    needed = count_minimum_voters(required_votes(intent, completed.manifest, completed.policy))
    created_at = datetime.fromtimestamp(min(intent.not_before, milliseconds(timezone.now())) / 1000, UTC)
    lifetime = min(max(intent.expires - intent.not_before, 0), MAX_LIFETIME_MS)
    request = TssRequest(
        id=_choose_request_id(intent, created_at),
        organisation=vault.organisation,
        vault=vault,
        target_group=Group.objects.get(pk=intent.target.group_id, vault=vault),
        source_group_id=uuid.UUID(intent.source.group_id) if intent.source else None,
        type=intent.type,
        # The row is not created as open, because that could conflict with another open request of the group.
        state=State.SUCCEEDED,
        description=intent.description,
        requester_member=_find_requester(vault, intent),
        digest=completed.digest,
        approvals_needed=needed,
        protocol_minimum=min(needed, completed.manifest.threshold),
        created_at=created_at,
        updated_at=created_at,
        expires_at=created_at + timedelta(milliseconds=lifetime),
        **completed.texts,
    )
    request.save(force_insert=True)
    _create_voters(request, completed)
    if request.type in COMPATIBLE_TYPES:
        row_counts.increment(count_scope(request.target_group_id))
    record_creation(request, actor)
    return request


def _choose_request_id(intent: Intent, created_at: datetime) -> str:
    """Return the intent's id, or one of the usual form if that id is taken or would not fit into a URL."""
    request_id, number = intent.request_id, int.from_bytes(intent.digest())
    while not _REQUEST_ID.fullmatch(request_id) or TssRequest.objects.filter(pk=request_id).exists():
        request_id, number = f"{created_at:%Y%m%d%H%M%S%f}"[:17] + f"{number % 10**15:015}", number + 1
    return request_id


def _find_requester(vault: Vault, intent: Intent) -> Member | None:
    """Return the member who created the request, or None for a service account or an unknown member."""
    member_id = parse_id(intent.requester.id)
    if intent.requester.kind != "member" or member_id is None:
        return None
    return Member.objects.filter(organisation=vault.organisation_id, pk=member_id).first()


def _create_voters(request: TssRequest, completed: CompletedRequest) -> None:
    votes = required_votes(completed.intent, completed.manifest, completed.policy)
    sides = {vote.side: vote.node_ids for vote in votes}
    names = dict(Node.objects.filter(pk__in=all_voters(votes)).values_list("pk", "name"))
    # A remaining holder keeps its name and its signer flag.
    holders = {each.node_id: each for each in Holder.objects.filter(group=request.target_group_id)}
    Voter.objects.bulk_create(
        Voter(
            request=request,
            node_id=node_id,
            name=holders[node_id].name if node_id in holders else names[node_id],
            source=node_id in sides.get(SOURCE, ()),
            target=node_id in sides.get(TARGET, ()),
            # Nodes cannot know who owns a node, so they have counted the requester's vote too (R14).
            counts_as_source=node_id in sides.get(SOURCE, ()),
            signer=node_id in holders and holders[node_id].signer,
        )
        for node_id in all_voters(votes)
        if node_id in names
    )


def _store_approvals(request: TssRequest, completed: CompletedRequest) -> None:
    """Store the missing approvals. A rejection or withdrawal remains if the proof can do without it (R13)."""
    voters = set(request.voters.values_list("node", flat=True))
    earliest, latest = (
        milliseconds(request.created_at),
        min(completed.intent.expires, milliseconds(timezone.now())),
    )
    rows = [
        Approval(
            request=request,
            node_id=each.node_id,
            kind=SignedBy.PASSKEY if isinstance(each, PasskeyApproval) else SignedBy.NODE,
            decision=APPROVE,
            signed=each.to_json(),
            # The time of arrival is lost, and the signed time counts as far as it is possible.
            received_at=datetime.fromtimestamp(min(max(each.time, earliest), latest) / 1000, UTC),
        )
        for each in completed.approvals
        if each.node_id in voters
    ]
    stored = set(request.approvals.values_list("node", "kind"))
    Approval.objects.bulk_create(row for row in rows if (row.node_id, row.kind) not in stored)


def _record_ceremony(request: TssRequest, certificate: Certificate) -> Ceremony:
    """Return the ceremony that produced the certificate, marked as succeeded and rebuilt if it is missing."""
    context, now, session_id = certificate.statement.context, timezone.now(), _session_id(certificate)
    is_own = context.digest.hex() == request.digest
    others = request.ceremonies.exclude(pk=session_id)
    spare = max(_FIRST_SPARE_ATTEMPT, 1 + (others.aggregate(last=Max("attempt"))["last"] or 0))
    if is_own:
        # The same attempt may have been started again with other dealers.
        others.filter(attempt=context.attempt).update(attempt=spare)
    ids = {each.index: each.node_id for each in context.participants}
    deliveries = rounds.DELIVERIES[context.protocol]
    ended = {
        "request": request,
        "attempt": context.attempt if is_own else spare,
        # Only a ceremony that changes shares has its context derived from its request.
        "changes_shares": is_own,
        "state": CeremonyState.SUCCEEDED,
        "reason": "",
        "blamed_node_ids": [],
        "finished_at": now,
    }
    if (known := Ceremony.objects.filter(pk=session_id)).exists():
        known.update(**ended if is_own else {"state": CeremonyState.SUCCEEDED, "finished_at": now})
        return known.get()
    ceremony = Ceremony.objects.create(
        session_id=session_id,
        vault_id=request.vault_id,
        protocol=context.protocol,
        dealers=[ids[dealer.index] for dealer in context.dealers if context.previous_certificate_hash],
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
        if node_id in names
    )
    return ceremony


def _session_id(certificate: Certificate | None) -> str:
    return certificate.statement.context.session_id().hex() if certificate else ""

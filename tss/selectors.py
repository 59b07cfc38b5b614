"""Read queries for requests. Each is scoped to an organisation, so other tenants' requests are not found."""

import uuid
from typing import Any

from django.db import connection
from django.db.models import BooleanField, Exists, F, Func, OuterRef, Q, QuerySet, Value
from django.db.models.functions import StrIndex, Upper
from django.utils import timezone

from foundation.db import Batched, CompiledQuery, run_batched
from tss import approval_cache
from tss.models import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    Approval,
    Decision,
    Objection,
    ShareSet,
    SignedBy,
    SigningResult,
    State,
    TssRequest,
    Voter,
)
from vaults import row_counts
from vaults.errors import not_found
from vaults.models import Group, Holder, HolderStatus, Member, Node, Organisation, Vault
from vaults.selectors import parse_id
from wire.intents.intent import KEY_CREATION_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent

# These requests give a group its first shares.
NEW_GROUP_TYPES = (*KEY_CREATION_TYPES, KEY_GEN_FROM_KEY_GROUP)
_REQUESTS = CompiledQuery(
    lambda organisation, requests: TssRequest.objects.select_related("vault").filter(
        organisation=organisation, pk__in=requests
    )
)
_OBJECTIONS = CompiledQuery(lambda request: Objection.objects.filter(request=request).order_by("pk"))
_SIGNATURES = CompiledQuery(
    lambda request: SigningResult.objects.filter(request=request).values_list("signatures", flat=True)
)


def count_scope(group_id: uuid.UUID | str) -> str:
    """Return the name of the counter (`vaults.row_counts`) for a target group's Cobo-compatible requests."""
    return f"tss_requests:{group_id}"


def select_requests(organisation: Organisation) -> QuerySet[TssRequest]:
    """Select the organisation's requests, prefetching what `tss.representation.serialize_request` reads."""
    rows = TssRequest.objects.filter(organisation=organisation)
    return rows.prefetch_related("approvals", "voters", "vault", "requester_member")


def get_request(*, organisation: Organisation, request_id: str) -> TssRequest:
    """Return a request of any type, with its approvals cached. Raises ServiceError 2028."""
    return run_batched(read_request(organisation, request_id))


def read_request(organisation: Organisation, request_id: str) -> Batched[TssRequest]:
    """Read a request of any type, with its approvals. Raises ServiceError 2028."""
    # The voters are loaded later, because they matter only if a member created the request (R14).
    found = yield from approval_cache.read_with_approvals(
        _REQUESTS, [request_id], organisation=organisation.pk
    )
    if not found:
        raise not_found("TSS request")
    return found[0]


def read_signatures(request_id: str) -> Batched[list[dict[str, Any]]]:
    """Read the stored signatures of a request, or []. The caller must check access to the request."""
    [found] = yield [_SIGNATURES.bind(request=request_id)]
    return found[0] if found else []


def read_objections(request_id: str) -> Batched[list[Objection]]:
    """Read the objections to a request, oldest first. The caller must check access to the request."""
    [rows] = yield [_OBJECTIONS.bind(request=request_id)]
    return rows


def get_compatible_request(*, vault: Vault, request_id: str) -> TssRequest:
    """Return a request of the vault whose type exists in Cobo's API. Raises ServiceError 2028."""
    request = get_request(organisation=vault.organisation, request_id=request_id)
    if request.vault_id != vault.pk or request.type not in COMPATIBLE_TYPES:
        raise not_found("TSS request")
    return request


def select_compatible_requests(*, vault: Vault, group_id: uuid.UUID) -> QuerySet[TssRequest]:
    """Select the requests that target the group and whose type exists in Cobo's API."""
    return select_requests(vault.organisation).filter(
        vault=vault, target_group=group_id, type__in=COMPATIBLE_TYPES
    )


def count_compatible_requests(group_id: uuid.UUID | str) -> int:
    """Return the number of the group's Cobo-compatible requests, from a stored counter."""
    return row_counts.get_total(count_scope(group_id))


def find_first_share_set(node: Node, vault_id: str) -> ShareSet | None:
    """Return the vault's first share set, if it is in the node's organisation or a request names the node."""
    sets = ShareSet.objects.filter(group__vault=parse_id(vault_id), previous_hash="")
    first = sets.select_related("ceremony__request").first()
    if first is None or first.ceremony.request.organisation_id == node.organisation_id:
        return first
    # A service signer belongs to no organisation, and needs the first intent to join an unproved vault (R40).
    asked = Voter.objects.filter(node=node, request__vault=first.ceremony.vault_id)
    return first if asked.exists() else None


def find_last_request(group: Group) -> TssRequest | None:
    """Return the newest request that has the group as its target."""
    return group.tss_requests.order_by("-created_at", "-id").first()


def list_replaced_nodes(organisation_id: uuid.UUID | None) -> set[str]:
    """Return the ids of an organisation's nodes that are or will be replaced. None means any organisation."""
    vaults = Vault.objects.filter(organisation=organisation_id) if organisation_id else Vault.objects.all()
    marked = Holder.objects.filter(group__vault__in=vaults, status=HolderStatus.CHANGED)
    requests = TssRequest.objects.filter(
        organisation__in=vaults.values("organisation"), type__in=(RECOVERY, RESHARE), state=State.SUCCEEDED
    )
    intents = (Intent.parse(request.intent.encode()) for request in requests)
    return {*marked.values_list("node", flat=True), *(each.old for one in intents for each in one.replaces)}


def filter_by_description(rows: QuerySet[TssRequest], text: str) -> QuerySet[TssRequest]:
    """Filter requests by a case-insensitive search for `text` in their description.

    SQLite has no trigram index, so it matches only the start of the description. Migration 0002 creates the
    indexes.
    """
    if connection.vendor != "postgresql":
        return rows.filter(description__istartswith=text)
    if numbers := _extract_digit_runs(text):
        # LIKE is avoided, because the planner would then read the trigram index as well.
        rows = rows.alias(place=StrIndex(Upper("description"), Upper(Value(text))))
        return rows.filter(_ContainsDigitRuns("description", Value(numbers)), place__gt=0)
    return rows.filter(description__icontains=text)


class _ContainsDigitRuns(Func):
    """An SQL condition that is true if a text contains all the given runs of five digits."""

    template = "five_digits(%(expressions)s::integer[]"
    arg_joiner = ") @> "
    output_field = BooleanField()


def _extract_digit_runs(text: str) -> list[int]:
    """Return every run of five digits in the text, as the SQL function `five_digits` does."""
    runs = (text[at : at + 5] for at in range(len(text) - 4))
    return [int(run) for run in runs if run.isascii() and run.isdecimal()]


def select_open_requests() -> QuerySet[TssRequest]:
    """Select the open requests of all organisations, without reading those that have ended."""
    # The index of the states starts with the organisation.
    return TssRequest.objects.filter(organisation__in=Organisation.objects.all(), state__in=OPEN_STATES)


def select_awaiting() -> QuerySet[TssRequest]:
    """Select the requests of all organisations that can still be approved."""
    return TssRequest.objects.filter(state=State.AWAITING_APPROVAL, expires_at__gt=timezone.now())


def open_votes() -> QuerySet[Voter]:
    """Return the voters whose vote is needed and who have not decided yet.

    The requester's own source holders are excluded (R14). If a holder's card requires a passkey's signature
    as well as the node's, an approval is complete only with both (R7). Signers wait for the outside
    approvals of a payment (R42).
    """
    signed = Approval.objects.filter(request=OuterRef("request"), node=OuterRef("node"))
    by_node, by_passkey = (signed.filter(kind=kind) for kind in (SignedBy.NODE, SignedBy.PASSKEY))
    node_alone = Q(node__holder_card__card__method="node")
    decided = Exists(by_node) & (node_alone | Exists(by_passkey))
    refused = Exists(signed.exclude(decision=Decision.APPROVE))
    excluded = Q(request__excluded_nodes__contains=F("node_id"))
    inside = Q(Q(target=True) | Q(counts_as_source=True), request__awaited_outside="")
    outside = Q(outside=True, request__awaited_outside__contains=F("node_id"))
    return Voter.objects.filter(inside | outside).exclude(refused | decided | excluded)


def list_open_approvers(requests: QuerySet[TssRequest]) -> set[tuple[str, uuid.UUID]]:
    """Return each request's id with the id of each listed approver for whom it waits (R42)."""
    rows = requests.exclude(awaited_outside="").values_list("pk", "awaited_outside")
    return {(pk, member) for pk, awaited in rows for each in awaited.split() if (member := parse_id(each))}


def select_vaults_awaiting(member: Member) -> QuerySet[TssRequest, uuid.UUID]:
    """Select the ids of the vaults with an open request that has asked the member, or a node of theirs."""
    voters = Voter.objects.filter(request=OuterRef("pk"), node__owner=member)
    rows = TssRequest.objects.filter(
        Exists(voters) | Q(outside_voters__contains=str(member.pk)),
        organisation=member.organisation_id,
        state__in=OPEN_STATES,
    )
    return rows.values_list("vault", flat=True)

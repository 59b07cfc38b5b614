"""Reads of requests. Everything is seen through an organisation: another tenant's request does not exist."""

import uuid

from django.db import connection
from django.db.models import BooleanField, Func, QuerySet, Value
from django.db.models.functions import StrIndex, Upper

from quorate.db import BoundQuery, CompiledQuery, preload
from tss.models import COMPATIBLE_TYPES, ShareSet, TssRequest
from tss.requests import approvals
from vaults import counts
from vaults.errors import not_found
from vaults.models import Node, Organisation, Vault

_ONE = CompiledQuery(
    lambda organisation, request: TssRequest.objects.filter(organisation=organisation, pk=request)
)


def count_scope(group_id: uuid.UUID | str) -> str:
    """The counter (vaults.counts) of the compatible requests of one target group."""
    return f"tss_requests:{group_id}"


def requests(organisation: Organisation) -> "QuerySet[TssRequest]":
    """All requests with what tss.representation.serialize_request reads."""
    rows = TssRequest.objects.filter(organisation=organisation)
    return rows.prefetch_related("approvals", "voters")


def queries(organisation: Organisation, request_id: str) -> list[BoundQuery]:
    """Return the queries that `get_request` runs, for `preload`."""
    return [_ONE.bind(organisation=organisation.pk, request=request_id), approvals.query([request_id])]


def get_request(*, organisation: Organisation, request_id: str) -> TssRequest:
    """One request of any type. Raises ServiceError 2028."""
    asked = queries(organisation, request_id)
    with preload(*asked):
        found, decided = (each() for each in asked)
    if not found:
        raise not_found("TSS request")
    request: TssRequest = found[0]
    # The voters are read where they matter: where a member asked for it (R14).
    approvals.know_approvals(request, decided)
    return request


def get_compatible_request(*, vault: Vault, request_id: str) -> TssRequest:
    """One request of a vault that the compatible API knows. Raises ServiceError 2028."""
    found = get_request(organisation=vault.organisation, request_id=request_id)
    if found.vault_id != vault.pk or found.type not in COMPATIBLE_TYPES:
        raise not_found("TSS request")
    return found


def compatible_requests(*, vault: Vault, group_id: uuid.UUID) -> "QuerySet[TssRequest]":
    """The requests whose target is the group, as far as the compatible API knows them."""
    return requests(vault.organisation).filter(vault=vault, target_group=group_id, type__in=COMPATIBLE_TYPES)


def number_of_group(group_id: uuid.UUID | str) -> int:
    """How many of them there are, without counting."""
    return counts.total(count_scope(group_id))


def first_set(node: Node, vault_id: str) -> ShareSet | None:
    """The shares with which a vault's key began, if the node may be in a group of it."""
    sets = ShareSet.objects.filter(group__vault__organisation=node.organisation_id, previous_hash="")
    try:
        return sets.filter(group__vault=uuid.UUID(vault_id)).select_related("ceremony__request").first()
    except ValueError:
        return None


def described(rows: "QuerySet[TssRequest]", text: str) -> "QuerySet[TssRequest]":
    """Those whose description contains `text` in any case; begins with it on SQLite, which has no trigrams.

    Migration 0002 makes the indexes that answer it.
    """
    if connection.vendor != "postgresql":
        return rows.filter(description__istartswith=text)
    if numbers := _five_digits(text):
        # Not LIKE, for which the planner would read the trigrams as well.
        rows = rows.alias(place=StrIndex(Upper("description"), Upper(Value(text))))
        return rows.filter(_HoldsNumbers("description", Value(numbers)), place__gt=0)
    return rows.filter(description__icontains=text)


class _HoldsNumbers(Func):
    """Whether a text has all of these runs of five digits."""

    template = "five_digits(%(expressions)s::integer[]"
    arg_joiner = ") @> "
    output_field = BooleanField()


def _five_digits(text: str) -> list[int]:
    """Each run of five digits, as the database's function of that name finds them."""
    runs = (text[at : at + 5] for at in range(len(text) - 4))
    return [int(run) for run in runs if run.isascii() and run.isdecimal()]

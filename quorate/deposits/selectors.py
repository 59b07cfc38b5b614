"""Queries for the deposits of any network."""

from typing import Any

from django.db.models import Exists, OuterRef, Q, QuerySet

_MAX_ADDRESS_IDS = 200


def received_by(addresses: QuerySet[Any]) -> Q:
    """Return the condition that one of these addresses has received a deposit.

    With ids instead of a join, the planner can tell a customer's address from one with most of the deposits.
    """
    ids = list(addresses.values_list("pk", flat=True)[: _MAX_ADDRESS_IDS + 1])
    if len(ids) <= _MAX_ADDRESS_IDS:
        return Q(address__in=ids)
    # Beside other conditions, IN would read all these addresses, however few deposits those leave.
    return Q(Exists(addresses.filter(pk=OuterRef("address"))))

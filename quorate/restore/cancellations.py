"""Requests that were cancelled after the backup. A transfer's request is held instead (`rebuild`)."""

from contextlib import suppress

from django.db import transaction
from django.db.models import QuerySet

from quorate.payments.drivers import list_drivers
from tss.models import RequestType, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Vault

_ACTOR = Actor.system("restore")
_UNKNOWN = "the database was restored, and the request may have been cancelled or signed since the backup"


def select_cancellable() -> QuerySet[TssRequest]:
    rows = TssRequest.objects.filter(state__in=CANCELLABLE_STATES)
    for driver in list_drivers():
        own = driver.attempts.filter(request__state__in=CANCELLABLE_STATES).values("request")
        rows = rows.exclude(pk__in=own).exclude(replaces__in=driver.attempts.values("request"))
    return rows.order_by("pk")


def cancel_again(request_id: str, _: str) -> TssRequest | None:
    """Apply a cancellation that a restore of the database has lost (`vaults.revocations`)."""
    request = select_cancellable().filter(pk=request_id).first()
    return request and _cancel(request, "cancelled again after a restore of the database")


def cancel_open_requests(vaults: QuerySet[Vault]) -> None:
    """Cancel the Sign requests, because nothing says which were cancelled, and rules may approve them."""
    for request in select_cancellable().filter(vault__in=vaults, type=RequestType.SIGN):
        _cancel(request, _UNKNOWN)


def _cancel(request: TssRequest, reason: str) -> TssRequest | None:
    with suppress(ServiceError), transaction.atomic():
        return cancel_request(actor=_ACTOR, request=request, reason=reason)
    return None

"""The requests that a restore ends. A transfer's request is held instead (`rebuild`)."""

from contextlib import suppress

from django.db import transaction
from django.db.models import F, QuerySet

from quorate.payments.drivers import list_drivers
from quorate.payments.models import VaultRestore
from tss.ceremonies.supervisor import fail_ceremony
from tss.models import Ceremony, CeremonyState, RequestType, State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ServiceError

_ACTOR = Actor.system("restore")
_UNKNOWN = "the database was restored, and the request may have been stopped or signed since the backup"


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


def end_sign_requests(restore: VaultRestore) -> None:
    """End the vault's Sign requests from before a restore, so that none is signed on its old approvals.

    No record has the rejections and withdrawals since the backup, and an approver has no node to keep them.
    """
    rows = TssRequest.objects.filter(
        vault=restore.vault_id, type=RequestType.SIGN, created_at__lte=restore.entered_at
    )
    for driver in list_drivers():
        rows = rows.exclude(pk__in=driver.attempts.filter(transfer__vault=restore.vault_id).values("request"))
    for request in rows.filter(state__in=CANCELLABLE_STATES).order_by("pk"):
        _cancel(request, _UNKNOWN)
    rows.filter(state=State.FAILED, retryable=True).update(retryable=False)
    running = Ceremony.objects.filter(state=CeremonyState.OPEN, round__lt=F("rounds"), request__in=rows)
    for ceremony in running.order_by("pk"):
        fail_ceremony(ceremony, actor=_ACTOR, reason=_UNKNOWN, blamed=[], final=True)


def _cancel(request: TssRequest, reason: str) -> TssRequest | None:
    with suppress(ServiceError), transaction.atomic():
        return cancel_request(actor=_ACTOR, request=request, reason=reason)
    return None

"""The statuses and error codes that Cobo documents, for organisations that have opted in to them.

Programs may rely on the other values of release 0.5.0, so those stay the default.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from uuid import UUID

from django.db import transaction
from django.db.models import Q

from quorate.cobo.errors import cobo_errors
from quorate.cobo.models import Entry, OptIn
from quorate.cobo.statuses import AWAITING_CALLBACK, CANCELLED, Status
from quorate.payments.errors import MissingGas
from quorate.payments.models import TransferState
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError

# Workers find an order that waits for its callback by the stored status, so this name is only shown.
_AUTHORIZING = "PendingAuthorization"
_INVALID_FIELDS = {
    "destination.account_output.address": ErrorCode.INVALID_RECIPIENT,
    "destination.address": ErrorCode.INVALID_RECIPIENT,
    "destination.account_output.amount": ErrorCode.INVALID_AMOUNT,
    "destination.value": ErrorCode.INVALID_AMOUNT,
}
_REFUSED_ACTIONS = {
    "cancel": ErrorCode.CANNOT_CANCEL,
    "drop": ErrorCode.CANNOT_DROP,
    "speedup": ErrorCode.CANNOT_SPEED_UP,
}


class _BadRequest(ServiceError):
    """An error whose code has another HTTP status in the native API."""

    status = 400


def is_enabled(organisation_id: UUID) -> bool:
    return OptIn.objects.filter(pk=organisation_id).exists()


@transaction.atomic
def set_enabled(actor: Actor, organisation_id: UUID, *, enabled: bool) -> None:
    """Choose the values of later transactions and errors."""
    if enabled:
        OptIn.objects.get_or_create(pk=organisation_id)
    else:
        OptIn.objects.filter(pk=organisation_id).delete()
    subject, detail = f"organisation:{organisation_id}", {"enabled": enabled}
    actor.record_audit_event("organisation.cobo_values_set", subject, detail, organisation_id)


def translate_status(entry: Entry, status: Status) -> Status:
    """Return the status to store in an entry."""
    if not entry.has_cobo_values:
        return status
    if status.sub_status == CANCELLED.sub_status:
        return status._replace(name="Rejected")
    if status.name == "Confirming" and entry.transfer and entry.transfer.outcome == TransferState.REVERTED:
        return status._replace(sub_status="Reverting")
    return status


def show_status(entry: Entry) -> str:
    return _AUTHORIZING if entry.has_cobo_values and entry.status == AWAITING_CALLBACK.name else entry.status


def select_statuses(names: Sequence[str]) -> Q:
    """Return the condition that `show_status` gives one of these names."""
    stored, renamed = Q(status__in=names), Q(status=AWAITING_CALLBACK.name, has_cobo_values=True)
    return stored | renamed if _AUTHORIZING in names else stored & ~renamed


@contextmanager
def translate_errors(organisation_id: UUID, action: str = "") -> Iterator[None]:
    """Translate like `cobo_errors`, and then to the organisation's codes. `action` is the end of the path."""
    try:
        with cobo_errors():
            yield
    except ServiceError as error:
        if not is_enabled(organisation_id):
            raise
        if error.code == ErrorCode.IDEMPOTENCY_MISMATCH:
            raise _BadRequest(error.code, error.message, error.field) from None
        if isinstance(error, MissingGas):
            error.code = ErrorCode.INSUFFICIENT_GAS
        elif error.code == ErrorCode.INVALID:
            error.code = _INVALID_FIELDS.get(
                re.sub(r"utxo_outputs\[\d+\]", "account_output", error.field), error.code
            )
        elif error.code == ErrorCode.WRONG_STATE:
            error.code = _REFUSED_ACTIONS.get(action, error.code)
        raise

"""The checks that keep a payout file from being paid twice, on any kind of network."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils import timezone

from quorate.payments import external_ids
from quorate.payments.models import UNPAID_STATES
from tss.models import TssRequest
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Vault

# This covers a fortnightly payroll, and stays well below a monthly one.
REPEAT_DAYS = 15
# This returns the payments among the transfers that match a condition, each with its transfer's id.
ListPayments = Callable[[Q], Iterable[tuple[UUID, Hashable]]]


@dataclass(frozen=True)
class Repeat:
    """An earlier request that has the payments of these rows of a file."""

    request: TssRequest
    rows: tuple[int, ...]

    @property
    def name(self) -> str:
        """Return the request's external id, unless the console has made it up."""
        return "" if self.request.external_id.startswith("console-") else self.request.external_id


def check_file_id(vault: Vault, file_id: str) -> None:
    """Raise ServiceError 2040 if a request or a payment of the vault has the id."""
    if request := vault.tss_requests.filter(external_id=file_id).order_by("created_at").first():
        message = f"This id already belongs to request {request.pk}, which pays something else."
        raise ServiceError(ErrorCode.DUPLICATE, message, "external_id")
    if owners := external_ids.list_owners(vault, [file_id]):
        raise external_ids.pays_something_else(owners[0])


def find_repeats(
    vault: Vault,
    rows: Mapping[int, Hashable],
    list_payments: ListPayments,
    attempts: QuerySet[Any],
    earlier_times: Iterable[datetime],
) -> list[Repeat]:
    """Return the recent requests that have paid, or may still pay, some of the rows. The oldest is first.

    `earlier_times` says when rows were first submitted. They may have been paid under other ids since then.
    """
    numbers = defaultdict[Hashable, list[int]](list)
    for number, payment in rows.items():
        numbers[payment].append(number)
    recent = Q(
        vault=vault, created_at__gte=min([timezone.now() - timedelta(days=REPEAT_DAYS), *earlier_times])
    )
    by_transfer = defaultdict[UUID, list[int]](list)
    for transfer_id, payment in list_payments(recent & ~Q(state__in=UNPAID_STATES)):
        if payment in numbers:
            by_transfer[transfer_id] += numbers[payment]
    # A transfer's first attempt has the request that created it. Later ones speed it up or cancel it.
    newest_first = attempts.filter(transfer__in=list(by_transfer)).order_by("-id")
    by_request = defaultdict[str, set[int]](set)
    for transfer_id, request_id in dict(newest_first.values_list("transfer", "request")).items():
        by_request[request_id].update(by_transfer[transfer_id])
    requests = TssRequest.objects.filter(pk__in=list(by_request)).only("created_at", "external_id")
    return [
        Repeat(each, tuple(sorted(by_request[each.pk]))) for each in requests.order_by("created_at", "pk")
    ]

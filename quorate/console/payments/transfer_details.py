"""Transfers as pages show them: amounts, names, fees, and what they wait for in their account's queue."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from quorate.console.payments.payment_status import Status, signed_attempt_status, transfer_status
from quorate.networks.descriptions import TransferDescription
from quorate.networks.reader import get_reader, list_readers
from quorate.payments.attempts import find_newest
from quorate.payments.models import AttemptState, BaseTransfer
from tss.documents import parse_policy
from tss.models import State, TssRequest
from wire.policy.address_book import AddressBook


@dataclass(frozen=True, kw_only=True)
class TransferLine(TransferDescription):
    status: Status


@dataclass(frozen=True)
class RequestTransfers:
    """The transfers that a Sign request signs, and their place in the account's queue.

    `ahead` counts the unmined transfers with lower nonces, of which `unsigned_ahead` are not signed yet.
    `behind` counts the transfers that cannot be mined until this request is decided. `is_moving` is true
    while the coordinator can still change the state of one of the transfers.
    """

    lines: list[TransferLine]
    ahead: int
    unsigned_ahead: int
    behind: int
    is_moving: bool

    @property
    def warnings(self) -> list[str]:
        return list(dict.fromkeys(warning for line in self.lines for warning in line.warnings))


def describe_transfers(transfers: Iterable[BaseTransfer], book: AddressBook) -> list[TransferLine]:
    """Describe transfers. Load `account` with them, and prefetch `attempts`."""
    return [_describe(transfer, transfer_status(transfer), book) for transfer in transfers]


def load_request_transfers(request: TssRequest) -> RequestTransfers | None:
    """Return the transfers of a request, or None if it has none. Raises like `parse_policy`."""
    default, *others = list_readers()
    reader = next((each for each in others if each.driver.may_sign(request)), default)
    rows = reader.driver.attempts.filter(request=request)
    rows = rows.select_related("transfer__account").prefetch_related("transfer__attempts")
    attempts = sorted(rows, key=lambda each: each.position)
    if not attempts:
        return None
    book, is_signed = parse_policy(request.policy).book, request.state == State.SUCCEEDED
    lines = [
        _describe(
            each.transfer,
            signed_attempt_status(each) if is_signed else transfer_status(each.transfer),
            book,
            each,
        )
        for each in attempts
    ]
    is_live = any(is_moving(each.transfer) for each in attempts)
    return RequestTransfers(lines, *reader.count_queue(request, attempts), is_live)


def is_unmined(transfer: BaseTransfer) -> bool:
    return transfer.is_open and not transfer.outcome


def is_moving(transfer: BaseTransfer) -> bool:
    """Return whether a page should keep polling the transfer. Prefetch `attempts`."""
    return transfer.is_open and any(
        each.state == AttemptState.PENDING or not each.withheld for each in transfer.attempts.all()
    )


def _describe(transfer: BaseTransfer, status: Status, book: AddressBook, attempt: Any = None) -> TransferLine:
    """Describe a transfer. The maximum fee is that of `attempt`, or else of its newest transaction."""
    attempt = attempt or find_newest(list(transfer.attempts.all()))
    return TransferLine(
        **vars(get_reader(transfer).describe_transfer(transfer, attempt, book)), status=status
    )


def find_own_addresses(addresses: Collection[str]) -> dict[tuple[UUID, str], str]:
    """Return the names of the watched ones among these addresses, by their vault and in lower case."""
    return {key: name for x in list_readers() for key, name in x.find_own_addresses(addresses).items()}

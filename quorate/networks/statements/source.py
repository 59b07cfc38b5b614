"""What a statement needs from a network's records. Each kind of network implements `Source`."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import date, datetime
from enum import StrEnum
from typing import NamedTuple, Protocol

from quorate.payments.models import BaseTransfer


class Kind(StrEnum):
    """The kinds of movement, in the order of a statement's lines."""

    RECEIPT = "receipt"
    PAYMENT = "payment"
    FEE = "fee"
    INTERNAL_IN = "internal_in"
    INTERNAL_OUT = "internal_out"
    ADJUSTMENT = "adjustment"
    UNEXPLAINED = "unexplained"


# These are signed sums in base units, by token and kind.
Sums = Counter[tuple[str, Kind]]


class Asset(NamedTuple):
    """An asset on one network. `token` is "" for its coin, and `symbol` is "" if the coin has no name."""

    token: str
    symbol: str
    decimals: int


@dataclass
class Entry:
    """One signed change of one address's balance, in base units."""

    time: datetime
    block_number: int
    token: str
    kind: Kind
    amount: int
    address: str
    counterparty: str = ""
    transaction_hash: str = ""
    external_id: str = ""
    note: str = ""


class Coverage(NamedTuple):
    """The times between which the records are complete, and why a period's figures may still change."""

    complete_from: datetime
    scanned_at: datetime | None
    warnings: list[str]


class Source(Protocol):
    """One vault's records on one network. Periods include `start` and exclude `end`."""

    # `network` is "chain 1" for an EVM chain, and "btc" for Bitcoin.
    network: str
    name: str

    @property
    def chain_id(self) -> int | None: ...

    def find_obstacle(self) -> str:
        """Return why the records cannot give a statement yet, or ""."""

    def load_coverage(self, end: datetime) -> Coverage: ...

    def get_asset(self, token: str) -> Asset: ...

    def sum_before(self, end: datetime) -> Sums:
        """Return the sums of all earlier movements. The cost must not grow with the history."""

    def sum_days(self, start: datetime) -> dict[date, Sums]:
        """Return `sum_before` for the end of each UTC day that has a movement from `start` on."""

    def list_entries(self, start: datetime, end: datetime) -> Iterator[Entry]:
        """Yield the movements by time, always in the same order."""


def get_balance(sums: Sums, token: str) -> int:
    return sum(sums[token, kind] for kind in Kind)


def name_transfers(entries: Iterable[Entry], transfers: Iterable[BaseTransfer]) -> None:
    """Give each entry the id and the note of its transaction's transfer."""
    by_hash = {each.included_hash: each for each in transfers}
    for entry in entries:
        if transfer := by_hash.get(entry.transaction_hash):
            entry.external_id, entry.note = transfer.external_id, entry.note or transfer.description

"""An account's queue of transfers: which nonces are taken, and how much money they have reserved.

A result that decides a write is valid only while the account is locked (`accounts.lock_account`).
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import count
from typing import NamedTuple

from django.db.models import Prefetch, Q, QuerySet

from quorate.payments.models import OPEN_STATES, Account, Attempt, AttemptState, Transfer, TransferState
from tss.models import STOPPED_STATES, State

COIN = ""
_LIVE = (AttemptState.PENDING, AttemptState.SIGNED)
HOLDS_NONCE = Q(state__in=_LIVE) | Q(transfer__held=True)
# These are the columns of a `_QueueRow`.
_COLUMNS = (
    *(f"transfer__{name}" for name in ("nonce", "state", "outcome", "held", "fills_gap", "token", "amount")),
    *("state", "withheld", "max_cost", "request__state"),
)


def open_transfers(account: Account) -> QuerySet[Transfer]:
    """Select the account's transfers that are not final, in the order of their nonces."""
    return account.transfers.filter(state__in=OPEN_STATES).order_by("nonce", "created_at")


def unmined_transfers(account: Account) -> QuerySet[Transfer]:
    """Select the open transfers whose nonce is in no block yet, with their attempts."""
    return with_attempts(open_transfers(account).filter(outcome=""))


def with_attempts(transfers: QuerySet[Transfer]) -> QuerySet[Transfer]:
    return transfers.prefetch_related(Prefetch("attempts", Attempt.objects.order_by("id")))


def first_unused_nonce(account: Account, chain_count: int) -> int:
    """Return the lowest nonce that is in no block, according to the provider's count and our own records.

    The records matter because a provider may lag behind another provider, or behind its own earlier response.
    """
    mined = account.transfers.filter(nonce__gte=chain_count).exclude(outcome="")
    highest = mined.order_by("-nonce").values_list("nonce", flat=True).first()
    return chain_count if highest is None else highest + 1


def live_attempts(account: Account, first_nonce: int) -> QuerySet[Attempt]:
    """Select the open transfers' attempts that are or will be broadcast, from this nonce on."""
    return Attempt.objects.filter(
        HOLDS_NONCE,
        transfer__account=account,
        transfer__state__in=OPEN_STATES,
        transfer__nonce__gte=first_nonce,
        withheld=False,
    )


class _QueueRow(NamedTuple):
    """An attempt, with the columns of its transfer and its request that the queue depends on."""

    nonce: int
    transfer_state: str
    outcome: str
    held: bool
    fills_gap: bool
    token: str
    amount: int
    state: str
    withheld: bool
    max_cost: int
    request_state: str

    @property
    def is_live(self) -> bool:
        # The request's own state counts too, because a worker may not have recorded its end yet.
        is_wanted = self.held or (self.state in _LIVE and self.request_state not in STOPPED_STATES)
        return is_wanted and not self.withheld

    @property
    def gives_way(self) -> bool:
        """Return whether this is a gap filler that awaits approval, whose nonce a new transfer may take."""
        return self.fills_gap and self.is_live and self.request_state == State.AWAITING_APPROVAL


class QueueSnapshot:
    """An account's transfers from the nonce `first_nonce` on, which is a count that the provider reported.

    They are read in one query, because workers change transfers without the account's lock, and because
    requests read them while others wait for that lock.
    """

    def __init__(self, account: Account | None, first_nonce: int) -> None:
        attempts = Attempt.objects.filter(transfer__account=account, transfer__nonce__gte=first_nonce)
        self._rows = (
            [_QueueRow(*row) for row in attempts.order_by().values_list(*_COLUMNS)] if account else []
        )

    def free_nonces(self, pending_count: int) -> Iterator[int]:
        """Yield the nonces that new transfers may take, lowest first, so that gaps are closed first."""
        first = max([pending_count, *(row.nonce + 1 for row in self._rows if row.outcome)])
        taken = {row.nonce for row in self._rows if row.is_live and not row.gives_way}
        return (nonce for nonce in count(first) if nonce not in taken)

    def has_unapproved_filler(self) -> bool:
        return any(row.gives_way for row in self._rows)

    def reserved_funds(self, *, except_nonce: int | None = None) -> Counter[str]:
        """Return the most that the transfers can spend, by token contract or `COIN`.

        Transfers that were mined since the provider reported its count are included, because the balance from
        the same block does not show them yet. Of several transactions for one nonce, only one is executed.
        """
        return _sum_reserved(row for row in self._rows if row.nonce != except_nonce)


def load_reserved_funds(first_nonces: Mapping[int, int]) -> dict[int, Counter[str]]:
    """Return `QueueSnapshot.reserved_funds` for several accounts in one query. The keys are account ids."""
    conditions = Q(pk__in=[])
    for account_id, nonce in first_nonces.items():
        conditions |= Q(transfer__account=account_id, transfer__nonce__gte=nonce)
    rows: dict[int, list[_QueueRow]] = {account_id: [] for account_id in first_nonces}
    for account_id, *row in (
        Attempt.objects.filter(conditions).order_by().values_list("transfer__account", *_COLUMNS)
    ):
        rows[account_id].append(_QueueRow(*row))
    return {account_id: _sum_reserved(each) for account_id, each in rows.items()}


def load_unmined_funds(accounts: QuerySet[Account]) -> dict[int, Counter[str]]:
    """Return the most that these accounts' unmined transfers can spend in all. The keys are chain ids."""
    attempts = Attempt.objects.filter(
        transfer__account__in=accounts, transfer__state__in=OPEN_STATES, transfer__outcome=""
    )
    rows = defaultdict(list)
    for chain_id, account_id, *row in attempts.values_list(
        "transfer__account__chain_id", "transfer__account", *_COLUMNS
    ):
        rows[chain_id, account_id].append(_QueueRow(*row))
    totals: dict[int, Counter[str]] = defaultdict(Counter)
    for (chain_id, _), own in rows.items():
        totals[chain_id] += _sum_reserved(own)
    return totals


def _sum_reserved(rows: Iterable[_QueueRow]) -> Counter[str]:
    largest: dict[tuple[int, str], int] = {}
    for row in rows:
        if row.is_live and row.transfer_state != TransferState.REPLACED:
            for asset, spent in ((COIN, row.max_cost), *([(row.token, row.amount)] if row.token else ())):
                largest[row.nonce, asset] = max(spent, largest.get((row.nonce, asset), 0))
    totals = Counter[str]()
    for (_, asset), spent in largest.items():
        totals[asset] += spent
    return totals


def next_free_nonce(account: Account | None, pending_count: int) -> int:
    """Return the nonce that the account's next transfer would take."""
    return next(QueueSnapshot(account, pending_count).free_nonces(pending_count))

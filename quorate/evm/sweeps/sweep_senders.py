"""The choice of a sweep's senders by their recorded balances."""

from collections.abc import Iterable
from functools import partial

from django.db.models import Func, QuerySet, TextField, Value
from django.db.models.functions import Length
from django.db.models.lookups import GreaterThanOrEqual

from quorate.deposits.models import AddressBalance
from quorate.evm.accounts import Sender, as_sender
from quorate.evm.scanning.selectors import followed_chains
from quorate.payments.models import WatchedAddress
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX
from wire.signing.sweep_request import MAX_SENDERS, SweepRequest


def select_holdings(vault: Vault, chain_id: int, token: str, minimum: int = 1) -> QuerySet[AddressBalance]:
    """Select the balances of one asset from `minimum` base units on, the highest first.

    Equal balances have no order, because the database would read all of them to sort them.
    """
    rows = AddressBalance.objects.filter(vault=vault, chain_id=chain_id, token=token)
    # The amounts are text, so a longer one is higher. Compared as pairs, they are a range of the index.
    pair, least = partial(Func, function="", output_field=TextField()), str(minimum)
    is_enough = GreaterThanOrEqual(pair(Length("balance"), "balance"), pair(len(least), Value(least)))
    rows = rows.filter(is_enough).exclude(balance__startswith="-")
    return rows.order_by(Length("balance").desc(), "-balance")


def sort_holdings(rows: Iterable[AddressBalance]) -> list[AddressBalance]:
    """Return the rows with their addresses, the highest balances first, and equal balances by index."""
    rows = list(rows)
    # For a join, Postgres may read every address. `prefetch_related` fails for this many rows on SQLite.
    addresses = WatchedAddress.objects.in_bulk([row.address_id for row in rows])
    for row in rows:
        row.address = addresses[row.address_id]
    return sorted(rows, key=lambda row: (-row.balance, row.address.index))


def load_holdings(
    addresses: Iterable[int], chain_id: int, token: str, minimum: int = 1
) -> list[AddressBalance]:
    """Return the sorted balances from `minimum` on of the watched addresses with these ids."""
    rows = AddressBalance.objects.filter(address__in=list(addresses), chain_id=chain_id, token=token)
    return sort_holdings(row for row in rows if row.balance >= minimum)


def find_senders(vault: Vault, order: SweepRequest) -> list[Sender]:
    """Return the customers' addresses with the minimum, up to one more than a sweep takes. Raises 2029."""
    if order.chain_id not in followed_chains():
        raise wrong_state(
            f"Chain {order.chain_id} is not scanned for deposits, so name the senders.", "senders"
        )
    rows = select_holdings(vault, order.chain_id, order.asset.contract, max(1, order.min_amount))
    highest = sort_holdings(rows[: FIRST_CUSTOMER_INDEX + MAX_SENDERS + 1])
    customers = [row.address for row in highest if row.address.index >= FIRST_CUSTOMER_INDEX]
    return [as_sender(address) for address in customers[: MAX_SENDERS + 1]]

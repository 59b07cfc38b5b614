"""The choice of a sweep's senders by their recorded balances."""

from django.db.models import Q, QuerySet
from django.db.models.functions import Length

from quorate.deposits.models import AddressBalance
from quorate.deposits.selectors import followed_chains
from quorate.payments.accounts import Sender, as_sender
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX
from wire.signing.sweep_request import MAX_SENDERS, SweepRequest


def select_holdings(vault: Vault, chain_id: int, token: str, minimum: int = 1) -> "QuerySet[AddressBalance]":
    """Select the balances of one asset from `minimum` base units on, the highest first."""
    rows = AddressBalance.objects.filter(vault=vault, chain_id=chain_id, token=token)
    # The amounts are text, so a longer one is higher.
    rows, digits = rows.exclude(balance__startswith="-").alias(digits=Length("balance")), len(str(minimum))
    rows = rows.filter(Q(digits__gt=digits) | Q(digits=digits, balance__gte=minimum))
    return rows.select_related("address").order_by("-digits", "-balance", "pk")


def find_senders(vault: Vault, order: SweepRequest) -> list[Sender]:
    """Return the customers' addresses with the minimum, up to one more than a sweep takes. Raises 2029."""
    if order.chain_id not in followed_chains():
        raise wrong_state(
            f"Chain {order.chain_id} is not scanned for deposits, so name the senders.", "senders"
        )
    rows = select_holdings(vault, order.chain_id, order.asset.contract, max(1, order.min_amount))
    rows = rows.filter(address__index__gte=FIRST_CUSTOMER_INDEX)[: MAX_SENDERS + 1]
    return [as_sender(row.address) for row in rows]

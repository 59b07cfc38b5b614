"""The daily requests of the scan for deposits, for a vault's "Receive" tab."""

from django.utils import timezone

from chains.evm_networks import evm_chain
from quorate.deposits.evm.selectors import followed_chains
from quorate.deposits.evm.usage import count_daily_requests
from quorate.deposits.models import ChainCursor
from wire.typed_input import chain_name

_DELEGATED = ", which is read in full because a watched address delegates to a contract (EIP-7702)"


def describe_usage() -> str:
    """Return the total of each chain, or "" if none is scanned."""
    return "; ".join(
        f"{count_daily_requests(each, timezone.now()):,} on {chain_name(evm_chain(each.chain_id))}"
        + (_DELEGATED if each.full_until and each.full_until > timezone.now() else "")
        for each in ChainCursor.objects.filter(chain_id__in=followed_chains()).order_by("pk")
    )

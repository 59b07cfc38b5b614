"""The order of an address's nonces, by which each of its signed transactions counts as an outflow once."""

from datetime import datetime

from django.db.models import QuerySet, Subquery

from quorate.deposits.models import ChainCursor, Outflow
from quorate.payments.models import Account, WatchedAddress
from vaults.models import Vault

# A column holds no higher number, and no account reaches it.
_NONCE_LIMIT = 2**63


def find_block(account: Account, nonce: int) -> tuple[int, str] | None:
    """Return the number and the hash of the scanned block with this nonce."""
    rows = Outflow.objects.filter(address__address=account.address.lower(), chain_id=account.chain_id)
    rows = rows.filter(first_nonce__lte=nonce, last_nonce__gte=nonce).order_by("-block_number")
    return rows.values_list("block_number", "block_hash").first()


def select_senders(vault: Vault, chain_id: int, since: datetime) -> QuerySet[WatchedAddress]:
    """Select the addresses that have sent a transaction since this time."""
    rows = Outflow.objects.filter(chain_id=chain_id, vault_id=vault.pk, mined_at__gte=since)
    return WatchedAddress.objects.filter(pk__in=rows.exclude(first_nonce=None).values("address"))


class UnusedNonces:
    """The nonces that the outflows before and after the blocks from `first` to `last` leave to them."""

    def __init__(self, chain_id: int, first: int, last: int) -> None:
        rows = Outflow.objects.filter(chain_id=chain_id, first_nonce__isnull=False)
        final = Subquery(ChainCursor.objects.filter(chain_id=chain_id).values("final_number"))
        self._earlier = rows.filter(block_number__lt=first).order_by("-block_number")
        # A later block that is not final may have been replaced by these blocks.
        self._later = rows.filter(block_number__gt=last, block_number__lte=final).order_by("block_number")
        self._unused: dict[WatchedAddress, range] = {}

    def take(self, address: WatchedAddress, nonce: int) -> bool:
        """Use up the nonce and all lower nonces. Return False instead if it is not available."""
        if address not in self._unused:
            low = self._earlier.filter(address=address).values_list("last_nonce", flat=True).first()
            high = self._later.filter(address=address).values_list("first_nonce", flat=True).first()
            self._unused[address] = range(
                0 if low is None else low + 1, _NONCE_LIMIT if high is None else high
            )
        if nonce not in self._unused[address]:
            return False
        self._unused[address] = range(nonce + 1, self._unused[address].stop)
        return True

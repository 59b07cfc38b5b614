"""A vault's recorded balances on all kinds of network, as pages show them."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from uuid import UUID

from django.http import Http404

from quorate.console.overview.prices import Prices
from quorate.networks.descriptions import Balances, Total
from quorate.networks.reader import list_readers, list_vault_readers
from vaults.models import Vault


def has_balances(vault: Vault, *, cached: bool = False) -> bool:
    """Return whether the vault has addresses on a connected network. Prefetch `root_keys`."""
    return any(x.list_connected() and (x.caches_balances or not cached) for x in list_vault_readers(vault))


def load_balances(vault: Vault, address: str, max_age: timedelta) -> Balances | None:
    """Return the balances, and wake a worker if cached ones are older than `max_age`. Prefetch `root_keys`.

    Returns None if the vault has no chain with an RPC provider. `address` is "" for all addresses. Raises
    Http404 for an address whose balances are not recorded.
    """
    if not has_balances(vault):
        return None
    parts = [each.load_balances(vault, address, max_age) for each in list_vault_readers(vault)]
    if address and not (address := next((each.address for each in parts if each.address), "")):
        raise Http404("address")
    prices, sums = Prices([vault]), Counter[str]()
    for part in parts:
        sums.update(part.sums)
    lines = (line for each in parts for line in each.lines)
    return Balances(
        [replace(line, worth=prices.appraise(line.sums)) if line.sums else line for line in lines],
        sums,
        address,
        any(each.is_crowded for each in parts),
        [source for each in parts for source in each.sources],
        [scan for each in parts for scan in each.scans],
        None if address else prices.appraise(sums),
    )


def load_totals(vaults: Sequence[Vault]) -> dict[UUID, Total]:
    """Return the totals of the vaults whose balances have been read, by vault id."""
    parts = defaultdict[UUID, list[Total]](list)
    for reader in list_readers():
        for vault_id, total in reader.load_totals(vaults):
            parts[vault_id].append(total)
        if reader.caches_balances and reader.list_connected():
            # A total without the cached part would look complete.
            vaults = [x for x in vaults if x.pk in parts or not has_balances(x, cached=True)]
    return {vault_id: _add_up(each) for vault_id, each in parts.items()}


def _add_up(parts: Sequence[Total]) -> Total:
    read_at = min((each.read_at for each in parts if each.read_at), default=None)
    failed = any(each.failed for each in parts)
    is_partial = any(each.is_partial for each in parts) or not (read_at or failed)
    return Total(sum((each.sums for each in parts), Counter()), read_at, failed, is_partial)

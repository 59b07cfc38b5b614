"""The detection of senders that imitate a known address, so that somebody copies them from the history."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import batched

from quorate.deposits.models import Deposit
from quorate.evm.accounts import address_ends
from quorate.evm.scanning.matching import QUERY_SIZE
from quorate.payments.models import WatchedAddress
from vaults import policies
from vaults.models import Vault

# Attackers imitate a recipient soon after it was paid.
RECENT_TRANSFERS = 1000


def mark_lookalikes(deposits: Sequence[Deposit]) -> None:
    """Set `resembles` to the address book's entry, own address or recent recipient that a sender imitates."""
    by_vault = defaultdict(list)
    for deposit in deposits:
        if not deposit.internal:
            by_vault[deposit.vault].append(deposit)
    for vault, own in by_vault.items():
        book = policies.current_policy(vault).book
        known = _load_known(vault, list({address_ends(each.sender) for each in own}))
        for deposit in own:
            entry, similar = book.find_lookalike(deposit.sender), known.get(address_ends(deposit.sender), "")
            deposit.resembles = entry.address[:42] if entry else "" if similar == deposit.sender else similar


def _load_known(vault: Vault, ends: list[str]) -> dict[str, str]:
    """Map ends to addresses. Of two recipients the earlier counts, because the later may be the imitation."""
    recipients = vault.transfers.order_by("-created_at").values_list("recipient", flat=True)
    known = {address_ends(each): each for each in recipients[:RECENT_TRANSFERS]}
    for chunk in batched(ends, QUERY_SIZE, strict=False):
        rows = WatchedAddress.objects.filter(ends__in=chunk)
        known |= {row.ends: row.checksummed for row in rows if row.vault_id == vault.pk}
    return known

"""The comparison of the nodes' reports with the nonces that a restored vault has used.

It takes at least 200 requests for each vault and chain, and waits while a chain's provider is unavailable. An
address without transfers may have used nonces long ago. Those need no transfer if the deposit scan has seen
the last of them, or if the provider still has the chain's state at the time of the backup.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from datetime import timedelta
from functools import cached_property

from django.db.models import Max, Min, Q

from mpc.xpub import HARDENED
from quorate.evm import accounts, addresses
from quorate.evm.provider import RpcProvider, configured_chains, parse_quantity
from quorate.evm.scanning.nonces import find_block, select_senders
from quorate.networks.providers.pacing import Pacer
from quorate.payments.models import Account, VaultRestore
from quorate.restore.rebuild import select_reported
from tss.documents import parse_intent
from tss.models import State
from vaults.models import Curve
from wire.address_list import MAX_COUNT
from wire.signing.conflict_keys import evm_payments

# A block's time may be earlier than the coordinator's time at which its transactions were signed.
_CLOCK_MARGIN = timedelta(minutes=10)


def explain_unknown_nonces(restore: VaultRestore) -> str:
    """Name the nonces that were used since the backup without a known transfer. Raises ProviderUnavailable.

    This catches a node that lies or has lost its records unnoticed.
    """
    vault, chains = restore.vault, configured_chains()
    if not chains or not vault.root_keys.filter(curve=Curve.SECP256K1).exists():
        return ""
    # Each address costs a request, and a vault may have 100,000. So these are only the vault's own addresses,
    # and those that were allocated shortly before or after the backup.
    free = addresses.read_state(vault).lowest_free
    firsts = sorted({0, free - MAX_COUNT, min(free, HARDENED - MAX_COUNT)})
    senders = [each for first in firsts for each in accounts.list_senders(vault, MAX_COUNT, first)]
    return " ".join(each for chain_id in chains for each in _ChainCheck(restore, chain_id).explain(senders))


class _ChainCheck:
    """The comparison on one chain. Creating it, and every method, raises ProviderUnavailable."""

    def __init__(self, restore: VaultRestore, chain_id: int) -> None:
        self._restore, self._vault, self._chain_id = restore, restore.vault, chain_id
        self._since = restore.complete_until - _CLOCK_MARGIN
        self._provider = RpcProvider(chain_id, "restores", Pacer(0))
        self._head = self._provider.latest_block().number

    def explain(self, senders: list[accounts.Sender]) -> Iterator[str]:
        """Yield a sentence for each address with unknown nonces, in a block or in the provider's mempool."""
        reported = defaultdict(set)
        for request in select_reported(self._vault):
            for each in evm_payments(parse_intent(request.intent)):
                reported[each.transaction.chain_id, each.item.path].add(each.transaction.nonce)
        paying = self._vault.transfers.filter(sweep_id=None, fills_gap=False).values("account")
        rows = self._vault.evm_accounts.filter(chain_id=self._chain_id, pk__in=paying).order_by("pk")
        payers = list(map(accounts.sender_of, rows))
        scanned = map(accounts.as_sender, select_senders(self._vault, self._chain_id, self._since))
        for sender in dict.fromkeys([*payers, *senders, *scanned]):
            if not (end := self._provider.transaction_count(sender.address, "pending")):
                continue
            account = accounts.find_account(self._vault, self._chain_id, sender)
            start, signed = self._read_transfers(account) if account else (0, set())
            account = account or Account(chain_id=self._chain_id, address=sender.address)
            known = signed | reported[self._chain_id, sender.path]
            last = next((each for each in reversed(range(start, end)) if each not in known), None)
            if last is not None and sender not in payers:
                start = max(start, self._count_before_backup(account, last))
            used = range(start, end)
            if count := len(used) - sum(each in used for each in known):
                first = next(each for each in used if each not in known)
                more = f" and {count - 1} more" if count > 1 else ""
                yield f"{account} has used nonce {first}{more}, for which no node has reported a transfer."

    def _read_transfers(self, account: Account) -> tuple[int, set[int]]:
        """Return the first nonce that the backup does not show as mined, and the signed nonces from it on."""
        was_mined = Q(updated_at__lte=self._restore.complete_until) & ~Q(outcome="")
        bounds = account.transfers.aggregate(first=Min("nonce"), mined=Max("nonce", filter=was_mined))
        start = (bounds["first"] or 0) if bounds["mined"] is None else bounds["mined"] + 1
        signed = account.transfers.filter(nonce__gte=start, attempts__request__state=State.SUCCEEDED)
        return start, set(signed.values_list("nonce", flat=True))

    def _count_before_backup(self, account: Account, nonce: int) -> int:
        """Return how many nonces are known to be older than the backup. `nonce` is the last unknown one.

        An imported key or a plain Sign request may have used them. Few providers keep old state, so the
        deposit scan is asked first.
        """
        if self._backup_block < 0:
            return 0
        if (block := find_block(account, nonce)) and block[0] <= self._backup_block:
            return nonce + 1
        parameters = account.address, hex(self._backup_block)
        return self._provider.read_optional(parse_quantity, "eth_getTransactionCount", *parameters) or 0

    @cached_property
    def _backup_block(self) -> int:
        """Return the number of the last block before the backup, or -1."""

        def may_be_later(number: int) -> bool:
            return (block := self._provider.block(number)) is None or block.time >= self._since

        return bisect_left(range(self._head + 1), True, key=may_be_later) - 1

"""The selective reading's choice of the receipts and the final blocks that concern a watched address."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from django.db.models import Q

from quorate.deposits.models import BalanceReading, Deposit, DepositState, Outflow, VaultScan
from quorate.evm.balances import list_balance_assets
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.matching import Matcher, find_watched
from quorate.evm.scanning.reading.blocks import BlockContents
from quorate.evm.scanning.reading.log_ranges import read_transfers
from quorate.evm.scanning.reading.logs import LogReader, suggests_transfer
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.scanning.reading.traces import add_internal_calls
from quorate.evm.transfers.queue import COIN
from vaults import policies

# All receipts of a block cost about as much as this many single ones (benchmarks/README.md has the prices).
_MAX_SINGLE_RECEIPTS = 12
# Blocks that are at most this far apart are read in one step, which saves round trips on a fast chain.
_MAX_DISTANCE = 8


def list_tokens(chain: LeasedChain) -> set[str]:
    """Return the contracts whose events count, and note since when each vault's assets are scanned."""
    tokens = {get_rules(chain.chain_id).coin_contract}
    for scan in VaultScan.objects.filter(chain_id=chain.chain_id).select_related("vault"):
        assets = list_balance_assets(policies.current_policy(scan.vault).book, chain.chain_id)
        compared = {each.contract: scan.compared.get(each.contract, chain.cursor.tip[0]) for each in assets}
        if compared != scan.compared:
            VaultScan.objects.filter(pk=scan.pk).update(compared=compared)
        tokens.update(map(str.lower, compared))
    return tokens - {COIN}


class Selection:
    """What the logs and the records say about a range of blocks. Raises `ProviderUnavailable`."""

    def __init__(self, chain: LeasedChain, tokens: set[str], numbers: range) -> None:
        self._chain, self._tokens = chain, tokens
        self._within = Q(chain_id=chain.chain_id, block_number__range=(numbers[0], numbers[-1]))
        self._logs = chain.run(lambda: read_transfers(chain.provider, tokens, numbers))
        self._logged = {each.block_number for each in self._logs or ()}
        self._mined = list(Deposit.objects.filter(self._within, state=DepositState.MINED))

    @cached_property
    def _transactions(self) -> dict[int, set[str]]:
        """Map block numbers to the transactions that concern a watched address."""
        # Anybody can log a transfer of nothing from any address.
        logs = [each for each in self._logs or () if each.event.amount]
        parties = {address for each in logs for address in (each.event.sender, each.event.recipient)}
        watched, found = {each.address for each in find_watched(parties)}, defaultdict(set)
        for number, transaction_hash, event in logs:
            if event.sender in watched or event.recipient in watched:
                found[number].add(transaction_hash)
        for deposit in self._mined:
            found[deposit.block_number].add(deposit.transaction_hash)
        return found

    def list_runs(self, max_length: int) -> Iterator[tuple[int, int]]:
        """Yield the first and the last of consecutive blocks that need a final reading, in their order."""
        numbers = set(self._transactions)
        for rows in (Outflow.objects.all(), BalanceReading.objects.filter(is_final=False)):
            numbers.update(rows.filter(self._within).values_list("block_number", flat=True))
        left = sorted(numbers, reverse=True)
        while left:
            first = last = left.pop()
            while left and left[-1] <= min(last + _MAX_DISTANCE, first + max_length - 1):
                last = left.pop()
            yield first, last

    def add_details(self, blocks: Sequence[BlockContents]) -> list[BlockContents]:
        """Add the receipts that concern a watched address, and the traces that earlier deposits came from.

        Return at least the first block, and as many more as the provider gives these details for.
        """
        wanted = {each.header.number: set(self._transactions.get(each.header.number, ())) for each in blocks}
        for block, transaction_hash in Matcher(self._chain.chain_id, blocks, None).list_missing_receipts():
            wanted[block.header.number].add(transaction_hash)
        return self._chain.map_prefix(
            lambda each: self._add_to_block(each, wanted[each.header.number]), blocks
        )

    def _add_to_block(self, block: BlockContents, hashes: set[str]) -> BlockContents:
        reader, number = LogReader(self._chain.provider, block), block.header.number
        lacks_logs = self._logs is None or (
            number not in self._logged and suggests_transfer(block, self._tokens)
        )
        # A transaction that the block lacks is of another fork, or is Polygon's state sync.
        if lacks_logs or len(hashes) > _MAX_SINGLE_RECEIPTS or hashes - block.fields.keys():
            reader.add_events()
        else:
            reader.add_events_of(each for each in block.fields if each in hashes)
        if any(each.block_number == number and each.token == COIN and each.position for each in self._mined):
            add_internal_calls(self._chain.provider, block)
        return block

"""The rule for a chain that lacks a final block: when the scan follows it, and when the network halts."""

from bisect import bisect_left

from foundation.runtime.leases import Lease
from quorate.bitcoin.blocks import Header
from quorate.bitcoin.models import BitcoinDeposit, MinedTransaction, NetworkCursor, ScannedBlock
from quorate.bitcoin.provider import BitcoinProvider
from quorate.deposits.models import DepositState
from quorate.payments.errors import ProviderUnavailable

# A reorg may replace at most this many blocks, so spent coins keep their parents so long.
MAX_FINAL_REORG = 1000


class FinalBlockRemoved(ProviderUnavailable):
    """A provider's chain lacks a final block, and the scan may not follow it by itself."""

    def __init__(self, cursor: NetworkCursor, problem: str, common: int | None = None) -> None:
        super().__init__(cursor.network, problem)
        self.message = (
            f"The network {cursor.network} has stopped, because a reorganisation has removed the final block"
            f" {cursor.final_number}, and {problem}. The operator must replace the RPC provider if it is"
            f" wrong, or else run `quorate manage bitcoin accept-reorg --network {cursor.network} --block"
            f" {'LAST_COMMON_BLOCK' if common is None else common}`."
        )


class ReorgUnverified(ProviderUnavailable):
    """A provider's chain lacks a final block, and an outage has interrupted its verification."""

    def __init__(self, network: str) -> None:
        super().__init__(network, "a reorganisation of final blocks is not verified yet")


def find_harmless_fork(lease: Lease[NetworkCursor], provider: BitcoinProvider, head: int) -> int:
    """Return the last common block if the scan may follow the provider.

    Raises `FinalBlockRemoved` or `ReorgUnverified`.
    """
    cursor = lease.row
    lowest = max(0, cursor.tip_number - MAX_FINAL_REORG)
    rows = ScannedBlock.objects.filter(network=cursor.network, number__gte=lowest)
    own = {each.number: Header(bytes.fromhex(each.header)) for each in rows.order_by("number")}
    common = None
    try:
        # A young scan knows few blocks. Nodes keep the headers of a chain that they have left.
        while (first := min(own)) > lowest and own[first].hash != provider.block_hash(first):
            own[first - 1] = store_parent(lease, provider, first, own[first])
        numbers = sorted(each for each in own if each < cursor.final_number)
        shared = bisect_left(numbers, True, key=lambda each: own[each].hash != provider.block_hash(each))
        if not shared:
            problem = f"the chains have no common block among the last {len(own):,} that the scan knows"
        elif _has_records_after(cursor.network, common := numbers[shared - 1]):
            problem = "the replaced blocks have recorded transactions"
        elif not _has_more_work(provider, own, common, head):
            problem = "the other chain has not shown more work"
        else:
            # Headers do not show that the provider has the chain's blocks.
            provider.block(common + 1, own[common])
            return common
    except ProviderUnavailable as error:
        if error.is_outage:
            raise ReorgUnverified(cursor.network) from error
        problem = "the other chain could not be verified"
    raise FinalBlockRemoved(cursor, problem, common)


def store_parent(
    lease: Lease[NetworkCursor], provider: BitcoinProvider, number: int, child: Header
) -> Header:
    """Store the header before the oldest known block. The link proves it, so nobody can invent it."""
    header = provider.header(child.parent_hash)
    lease.renew()
    ScannedBlock.objects.create(
        network=provider.network, number=number - 1, header=header.raw.hex(), scanned_at=None
    )
    return header


def _has_records_after(network: str, number: int) -> bool:
    # A deposit outlives its transaction's row if a rescan is cancelled.
    deposits = BitcoinDeposit.objects.filter(
        network=network, state__in=(DepositState.MINED, DepositState.CONFIRMED), block_number__gt=number
    )
    transactions = MinedTransaction.objects.filter(account__network=network, block_number__gt=number)
    return transactions.exists() or deposits.exists()


def _has_more_work(provider: BitcoinProvider, own: dict[int, Header], common: int, head: int) -> bool:
    """Compare the work after the common block. A height or a `chainwork` that is only claimed is free."""
    lacking, header = sum(each.work for number, each in own.items() if number > common), own[common]
    for number in range(common + 1, head + 1)[: 2 * MAX_FINAL_REORG]:
        header = provider.next_header(number, header)
        if (lacking := lacking - header.work) < 0:
            return True
    return False

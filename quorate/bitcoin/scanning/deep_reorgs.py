"""The rule for a chain that lacks a final block: when the scan follows it, and when the network halts."""

from bisect import bisect_left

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


def find_harmless_fork(cursor: NetworkCursor, provider: BitcoinProvider, head: int) -> int:
    """Return the last common block if the scan may follow the provider.

    Raises `FinalBlockRemoved` or `ReorgUnverified`.
    """
    rows = ScannedBlock.objects.filter(
        network=cursor.network, number__gte=cursor.tip_number - MAX_FINAL_REORG
    )
    own = {each.number: Header(bytes.fromhex(each.header)) for each in rows.order_by("number")}
    numbers, common = [each for each in own if each < cursor.final_number], None
    try:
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

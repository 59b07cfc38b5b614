"""The chain's state that confirms deposits: the balances around their blocks, and their tokens' decimals."""

from collections.abc import Sequence
from itertools import batched

from django.db.models import Max, Min, Q

from chains.evm_networks import COIN_DECIMALS, evm_chain
from quorate.deposits.models import Adjustment, BalanceReading, Deposit, DepositState, HoldReason
from quorate.evm.provider import Block, RpcProvider
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.leased_chain import LeasedChain, SlowTokens
from quorate.evm.scanning.matching import QUERY_SIZE
from quorate.evm.scanning.reading.balances import read_pinned_balance
from quorate.evm.token_decimals import read_decimals
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable, RateLimited
from wire.policy.address_book import NamedToken


def read_balances_around(
    chain: LeasedChain, headers: Sequence[Block], deposits: Sequence[Deposit]
) -> list[BalanceReading]:
    """Return unsaved readings before and after each deposit's block, if the provider has that state."""
    hashes = map_block_hashes(headers)
    wanted = {(Holding.of(each), each.block_number - n): each.address for each in deposits for n in (1, 0)}
    ids, stored = list({each.address_id for each in deposits}), list[BalanceReading]()
    for chunk in batched(ids, QUERY_SIZE, strict=False):
        own = Q(chain_id=chain.chain_id, address__in=chunk)
        stored += BalanceReading.objects.filter(own, block_number__gte=min(hashes))
    valid = [each for each in stored if hashes.get(each.block_number, each.block_hash) == each.block_hash]
    known = {(Holding.of(each), each.block_number) for each in valid}
    judged = dict(sorted((Holding.of(each), each.block_number) for each in valid if each.is_final))
    # The time of the first block's parent is unknown, so that reading gets the first block's time.
    times = {each.number: each.time for each in headers}
    readings = [
        BalanceReading(
            address=address,
            chain_id=chain.chain_id,
            token=holding.token,
            block_number=number,
            block_hash=hashes[number],
            mined_at=times.get(number, headers[0].time),
        )
        for (holding, number), address in wanted.items()
        if (holding, number) not in known
        and (number > judged.get(holding, -1) or _can_split(holding, number))
    ]
    slow = SlowTokens()

    def read(row: BalanceReading) -> BalanceReading | None:
        asked = chain.provider, row.address.address, row.token, row.block_hash
        balance = slow.read(row.token, lambda: read_pinned_balance(*asked))
        if balance is None:
            return None
        row.balance = balance
        return row

    return list(filter(None, chain.map(read, readings)))


def _can_split(holding: Holding, number: int) -> bool:
    """Return whether nothing was credited in the interval around a block.

    Otherwise a surplus in one part may have confirmed a deposit in the other, and would be used again.
    """
    final = BalanceReading.objects.filter(holding.select(), is_final=True)
    first = final.filter(block_number__lt=number).aggregate(n=Max("block_number", default=-1))["n"] + 1
    last = final.filter(block_number__gte=number).aggregate(n=Min("block_number", default=number))["n"]
    within = holding.select() & Q(block_number__range=(first, last))
    credited = Deposit.objects.filter(within, state=DepositState.CONFIRMED), Adjustment.objects.filter(within)
    return not any(each.exists() for each in credited)


def map_block_hashes(headers: Sequence[Block]) -> dict[int, str]:
    """Return the hashes of consecutive blocks and of their parent, by number."""
    parent = {headers[0].number - 1: headers[0].parent_hash} if headers[0].parent_hash else {}
    return parent | {each.number: each.hash for each in headers}


def check_decimals(chain: LeasedChain, deposits: Sequence[Deposit]) -> None:
    """Set `doubt` in the deposits whose decimals are wrong or unknown. Raises `ProviderUnavailable`."""
    samples = {(each.token, each.decimals): each for each in deposits}
    found = chain.map(lambda each: _find_doubt(chain.provider, each), samples.values())
    doubts = dict(zip(samples, found, strict=True))
    for deposit in deposits:
        deposit.doubt = doubts[deposit.token, deposit.decimals]


def _find_doubt(provider: RpcProvider, deposit: Deposit) -> str:
    token = NamedToken(evm_chain(deposit.chain_id), deposit.token, deposit.asset, deposit.decimals)
    try:
        actual = COIN_DECIMALS if deposit.token == COIN else read_decimals(provider, token)
    except RateLimited:
        raise
    except ProviderUnavailable:
        # A broken token must not stop the scan. In a real outage, this request fails too.
        provider.latest_block()
        return HoldReason.UNREADABLE
    return "" if actual in (None, deposit.decimals) else HoldReason.WRONG_DECIMALS

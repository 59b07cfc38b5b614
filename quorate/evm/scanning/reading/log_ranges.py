"""Transfer events over a range of blocks. They only say where to look, because a list may be incomplete."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any, NamedTuple

from quorate.evm.provider import RpcProvider, parse_hash, parse_quantity
from quorate.evm.transfers.receipts import TRANSFER_TOPIC, TransferEvent, parse_event
from quorate.payments.errors import ProviderUnavailable, RateLimited

# geth takes no more contracts in one filter.
_MAX_CONTRACTS = 1000
# New blocks wait for a search, which may cover weeks while the provider allows ten blocks in a request.
_RANGES_PER_ATTEMPT = 64


class LoggedTransfer(NamedTuple):
    """A Transfer event, and where the provider says that it is."""

    block_number: int
    transaction_hash: str
    event: TransferEvent


def read_transfers(
    provider: RpcProvider, tokens: Collection[str], blocks: range
) -> list[LoggedTransfer] | None:
    """Return the tokens' events, or None if the provider refuses even one block. Raises `RateLimited`.

    A range that fails is halved, because providers state their limits on ranges and results in many ways.
    """
    found, contracts, span = [], sorted(tokens), len(blocks)
    for start in range(0, len(contracts), _MAX_CONTRACTS):
        query, left = _build_query(contracts[start : start + _MAX_CONTRACTS]), blocks
        while part := left[:span]:
            if (events := _try_range(provider, query, part)) is not None:
                found += events
                left = left[span:]
            elif len(part) == 1:
                return None
            else:
                span = (len(part) + 1) // 2
    return found


def search_transfers(
    provider: RpcProvider, token: str, blocks: range, parties: Sequence[str | None], attempt: int
) -> list[LoggedTransfer]:
    """Return the events between a sender and a recipient that one attempt finds. Raises `RateLimited`.

    If the blocks need too many requests, each attempt continues where the previous attempt has stopped.
    """
    query, span = _build_query([token], parties), len(blocks)
    while (found := _try_range(provider, query, blocks[:span])) is None:
        if span == 1:
            return []
        span = (span + 1) // 2
    starts = range(span, len(blocks), span)
    for step in range(min(len(starts), _RANGES_PER_ATTEMPT)):
        start = starts[(attempt * _RANGES_PER_ATTEMPT + step) % len(starts)]
        if (events := _try_range(provider, query, blocks[start : start + span])) is None:
            break
        found += events
    return found


def _build_query(contracts: list[str], parties: Sequence[str | None] = ()) -> dict[str, Any]:
    topics = [f"0x{TRANSFER_TOPIC.hex()}", *(each and f"0x{each[2:]:0>64}" for each in parties)]
    return {"address": contracts, "topics": topics}


def _try_range(provider: RpcProvider, query: dict[str, Any], blocks: range) -> list[LoggedTransfer] | None:
    query = query | {"fromBlock": hex(blocks[0]), "toBlock": hex(blocks[-1])}
    try:
        return provider.read_if_offered(partial(_parse_logs, blocks), "eth_getLogs", query)
    except RateLimited:
        raise
    except ProviderUnavailable:
        return None


def _parse_logs(blocks: range, logs: Any) -> list[LoggedTransfer]:
    return [
        LoggedTransfer(number, parse_hash(log["transactionHash"]), event)
        for log in logs
        if (number := parse_quantity(log["blockNumber"])) in blocks and (event := parse_event(log))
    ]

"""Many balances at the newest scanned block, in batches where the provider allows that."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import partial

from quorate.evm.balances import try_read_balance
from quorate.evm.provider import Block
from quorate.evm.scanning.leased_chain import LeasedChain, SlowTokens
from quorate.evm.scanning.reading.balances import read_batch, read_pinned_balance
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable

# This is an address and a token.
_Key = tuple[str, str]
# A token's balance may take this many times the gas of the coin's.
_TOKEN_WEIGHT = 4
# More balances than this are not read singly after a failure that would repeat in every pass.
_MAX_SINGLES = 64


def read_tip_balances(chain: LeasedChain, wanted: Iterable[_Key]) -> tuple[Block, dict[_Key, int]]:
    """Return the block, and all balances but those of tokens that fail. Raises `ProviderUnavailable`."""
    (number, block_hash), provider, keys = chain.cursor.tip, chain.provider, list(dict.fromkeys(wanted))

    # A provider without EIP-1898 gets the block's number, whose hash is checked afterwards.
    def read_many(batch: list[_Key]) -> Iterable[tuple[_Key, int | None]]:
        asked = provider, [address for address, _ in batch], batch[0][1]
        found = (read_batch(*asked, block_hash) if block_hash else None) or read_batch(*asked, number)
        if not found and batch[0][1] == COIN and len(batch) > _MAX_SINGLES:
            raise ProviderUnavailable(chain.chain_id, f"it does not give the balances at block {number}")
        # Single balances cannot show that a known delegation has ended.
        if batch[0][1] == COIN and (found.has_code if found else chain.cursor.full_until):
            chain.saw_code = True
        return zip(batch, found.balances, strict=True) if found else ()

    def read_one(key: _Key) -> int | None:
        pinned = read_pinned_balance(provider, *key, block_hash) if block_hash else None
        found = try_read_balance(provider, *key, number) if pinned is None else pinned
        return found if isinstance(found, int) else None

    batches = chain.map(read_many, _list_batches(keys, chain.batch_size))
    balances = {key: each for batch in batches for key, each in batch if each is not None}
    left = [key for key in keys if key not in balances]
    for token, count in Counter(token for _, token in left).items():
        first = next(key for key in left if key[1] == token)
        if count > _MAX_SINGLES and chain.run(partial(read_one, first)) is None:
            left = [key for key in left if key[1] != token]
    slow = SlowTokens()
    singles = chain.map(lambda key: slow.read(key[1], partial(read_one, key)), left)
    balances |= {key: n for key, n in zip(left, singles, strict=True) if n is not None}
    block = provider.block(number)
    if block is None or block_hash not in ("", block.hash):
        raise ProviderUnavailable(chain.chain_id, f"block {number} changed while balances were read")
    return block, balances


def _list_batches(keys: list[_Key], coin_size: int) -> Iterator[list[_Key]]:
    by_token = defaultdict(list)
    for key in keys:
        by_token[key[1]].append(key)
    for token, own in by_token.items():
        size = coin_size if token == COIN else coin_size // _TOKEN_WEIGHT
        if size and len(own) > 1:
            yield from (own[start : start + size] for start in range(0, len(own), size))

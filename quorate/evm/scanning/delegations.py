"""The authorizations (EIP-7702) of watched addresses in scanned blocks.

Anybody can put an old authorization into a new transaction. The chain skips it because of its nonce, so it
must not turn on the full reading.
"""

from collections import defaultdict
from collections.abc import Sequence

from quorate.evm.provider import RpcProvider, parse_quantity
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.matching import find_watched
from quorate.evm.scanning.reading.blocks import BlockContents
from quorate.evm.scanning.reading.signatures import list_authorities
from quorate.payments.errors import ProviderUnavailable, RateLimited


def may_change_delegation(chain: LeasedChain, blocks: Sequence[BlockContents]) -> bool:
    """Return whether consecutive blocks may apply a watched address's authorization. Raises `RateLimited`."""
    nonces = defaultdict[str, set[int]](set)
    for fields in (each for block in blocks for each in block.fields.values()):
        for address, nonce in list_authorities(fields, chain.chain_id):
            nonces[address].add(nonce)

    def may_apply(address: str) -> bool:
        before = _read_nonce(chain.provider, address, blocks[0].header.parent_hash) or 0
        after = _read_nonce(chain.provider, address, blocks[-1].header.hash)
        return any(before <= each and (after is None or each < after) for each in nonces[address])

    watched = {row.address for row in find_watched(nonces)}
    return bool(watched) and any(list(chain.map(may_apply, watched)))


def _read_nonce(provider: RpcProvider, address: str, block_hash: str | None) -> int | None:
    """Return an address's next nonce after a block, or None if the provider does not give that state."""
    if not block_hash:
        return None
    block = {"blockHash": block_hash}
    try:
        return provider.read_optional(parse_quantity, "eth_getTransactionCount", address, block)
    except RateLimited:
        raise
    except ProviderUnavailable:
        return None

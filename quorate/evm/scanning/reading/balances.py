"""Balances at a given block, singly or many in one request."""

import time
from collections.abc import Sequence
from functools import partial
from typing import Any

from quorate.evm.provider import RpcProvider, parse_quantity
from quorate.evm.scanning.reading.balance_program import MAX_ADDRESSES, Batch, build_call, parse_balances
from quorate.evm.transfers.preparation import build_balance_call
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable, RateLimited

_TRIES = 3
# A provider may limit a call's gas or size. The largest batch takes about 12 million gas.
_BATCH_SIZES = (MAX_ADDRESSES, 500, 100)
# A smaller size is checked again sooner, because a brief failure may have caused it.
_FULL_SIZE_VALID_S, _SMALLER_SIZE_VALID_S = 600.0, 60.0
# This maps a chain id to its batch size, and to the monotonic time at which that is checked again.
_known_sizes: dict[int, tuple[int, float]] = {}


def find_batch_size(provider: RpcProvider) -> int:
    """Return how many balances of the coin one call can read, or 0 if none. Raises `ProviderUnavailable`."""
    size, valid_until = _known_sizes.get(provider.chain_id, (0, 0.0))
    if valid_until > time.monotonic():
        return size
    addresses = [f"0x{number:f>40}" for number in range(MAX_ADDRESSES)]
    try:
        size = next((n for n in _BATCH_SIZES if read_batch(provider, addresses[:n], COIN, "latest")), 0)
    except RateLimited:
        # A rate limit must neither select the costlier reading, nor stop the other methods.
        return size if valid_until else MAX_ADDRESSES
    if not size:
        # An outage says nothing about the program, and fails here too.
        provider.latest_block()
    seconds = _FULL_SIZE_VALID_S if size == MAX_ADDRESSES else _SMALLER_SIZE_VALID_S
    _known_sizes[provider.chain_id] = size, time.monotonic() + seconds
    return size


def read_batch(provider: RpcProvider, addresses: Sequence[str], token: str, block: str | int) -> Batch | None:
    """Return the result of `parse_balances`, or None if the call fails. Raises `RateLimited`."""
    parse, call = partial(parse_balances, len(addresses)), build_call(addresses, token)
    try:
        return provider.read_optional(parse, "eth_call", call, _name_block(block))
    except RateLimited:
        raise
    except ProviderUnavailable:
        return None


def read_pinned_balance(provider: RpcProvider, address: str, token: str, block: str | int) -> int | None:
    """Return a balance after the block with this hash (EIP-1898) or number, or None if no URL has it.

    Raises `ProviderUnavailable` in an outage, because the state may still be there afterwards.
    """
    request = (
        ("eth_getBalance", address) if token == COIN else ("eth_call", build_balance_call(address, token))
    )
    for _ in range(_TRIES):
        try:
            return provider.read_optional(_parse_balance, *request, _name_block(block))
        except RateLimited:
            raise
        except ProviderUnavailable:
            continue
    # Old state or a broken token may always time out, and must not stop the scan. An outage fails here too.
    provider.quantity("eth_getBalance", address, "latest")
    return None


def _name_block(block: str | int) -> str | dict[str, str]:
    return hex(block) if isinstance(block, int) else block if block == "latest" else {"blockHash": block}


def _parse_balance(result: Any) -> int | None:
    return None if result in (None, "0x") else parse_quantity(result[:66])

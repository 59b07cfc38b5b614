"""Balances at a given block."""

from typing import Any

from quorate.payments.errors import ProviderUnavailable, RateLimited
from quorate.payments.preparation import build_balance_call
from quorate.payments.provider import RpcProvider, parse_quantity
from quorate.payments.queue import COIN

_TRIES = 3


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
    return hex(block) if isinstance(block, int) else {"blockHash": block}


def _parse_balance(result: Any) -> int | None:
    return None if result in (None, "0x") else parse_quantity(result[:66])

"""One consistent view of the chain for all steps that prepare an account's transfers."""

from collections.abc import Callable
from functools import partial
from typing import Any, cast

from quorate.evm import accounts
from quorate.evm.provider import Block, RpcProvider
from quorate.evm.transfers import queue
from quorate.payments.errors import ProviderUnavailable
from vaults.models import Vault


class _Snapshot(RpcProvider):
    """A client that repeats its first result for an equal request. Callers must parse such requests alike."""

    def __init__(self, chain_id: int) -> None:
        super().__init__(chain_id)
        self._results: dict[str, Any] = {}

    def latest_block(self) -> Block:
        return self._once("head", super().latest_block)

    def read[T](self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        return self._once(f"{method}{parameters}", partial(super().read, parse, method, *parameters))

    def simulate[T](self, parse: Callable[[Any], T], method: str, call: dict[str, Any], *block: str) -> T:
        return self._once(f"{method}{call}{block}", partial(super().simulate, parse, method, call, *block))

    def _once[T](self, key: str, request: Callable[[], T]) -> T:
        if key not in self._results:
            self._results[key] = request()
        return cast(T, self._results[key])


def take_snapshot(vault: Vault, chain_id: int, sender: accounts.Sender) -> RpcProvider:
    """Return a client that stays at the newest block. Raises `ProviderUnavailable` if the nonce lags.

    A mined transfer would then count as both paid and reserved, and the sweep would leave money behind.
    """
    account = accounts.find_account(vault, chain_id, sender)
    recorded, provider = queue.first_unused_nonce(account, 0) if account else 0, _Snapshot(chain_id)
    if provider.transaction_count(sender.address, provider.latest_block().number) < recorded:
        raise ProviderUnavailable(chain_id, f"it does not have the last transfer of {sender.address} yet")
    return provider

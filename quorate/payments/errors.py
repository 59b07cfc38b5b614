"""The errors of RPC providers, and the service errors of the payment pipeline."""

from typing import Any

from vaults.errors import ErrorCode, ServiceError


class ProviderUnavailable(ServiceError):
    """No RPC provider gave a usable response, so the outcome of the request is unknown."""

    # Every URL was unreachable or overloaded, so none has given a wrong answer.
    is_outage = False

    def __init__(self, chain_id: int | str, problem: str, *, is_permanent: bool = False) -> None:
        advice = "Ask the operator to correct this." if is_permanent else "Try again later."
        message = f"The RPC provider of chain {chain_id} is unavailable ({problem}). {advice}"
        super().__init__(ErrorCode.PROVIDER_UNAVAILABLE, message)


class RateLimited(ProviderUnavailable):
    """A provider refused a request because of its rate limit, so another method would not help."""


class VaultRestored(ProviderUnavailable):
    """The vault is in the state Restored. Like an outage, this passes, and no caller may take it for a
    refusal.
    """

    _MESSAGE = (
        "The database was restored, and the vault waits until its nodes have said what they signed. A"
        " transfer may have been paid even if it is missing. Try again later, with the same id."
    )

    def __init__(self) -> None:
        ServiceError.__init__(self, ErrorCode.PROVIDER_UNAVAILABLE, self._MESSAGE)


class DatabaseRestarted(VaultRestored):
    """The vault waits for evidence that a restart of the database was no restore."""

    _MESSAGE = (
        "The database has restarted or failed over, and the vault waits until a holder's node has confirmed"
        " that nothing was lost. Try again later, with the same id."
    )


class NoProvider(ServiceError):
    """The operator has configured no RPC provider for the chain."""

    def __init__(self, chain_id: int) -> None:
        message = f"Chain {chain_id} has no RPC provider. Ask the operator to add one to ETHEREUM_NODES."
        super().__init__(ErrorCode.WRONG_STATE, message, "chain_id")


class ProviderRefusal(ServiceError):
    """The RPC provider's verdict on a simulation or a broadcast, with the JSON-RPC error `rpc_code`."""

    def __init__(self, rpc_code: int, message: str, data: Any = None) -> None:
        super().__init__(ErrorCode.WRONG_STATE, message)
        self.rpc_code, self.data = rpc_code, data

    @property
    def is_revert(self) -> bool:
        """Return whether a contract reverted: code 3 (EIP-1474), or the word in the message or the data."""
        texts = self.message, self.data if isinstance(self.data, str) else ""
        return self.rpc_code == 3 or any("revert" in text.lower() for text in texts)


class RowError(ServiceError):
    """An error in one of several transfers that were submitted together. `position` counts from 0."""

    def __init__(self, position: int, cause: ServiceError) -> None:
        super().__init__(cause.code, cause.message, cause.field)
        self.position = position


class EmptyBalance(ServiceError):
    """An address whose whole balance was to be sent has none that is not queued already."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorCode.WRONG_STATE, message, "amount")


class MissingGas(ServiceError):
    """An address has the amount of a transfer, but lacks `wei` for its maximum fee."""

    def __init__(self, message: str, wei: int) -> None:
        super().__init__(ErrorCode.WRONG_STATE, message, "amount")
        self.wei = wei

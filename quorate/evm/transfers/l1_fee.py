"""The fees that chains of the OP Stack charge in addition to gas: the L1 data fee and the operator fee.

A transaction has no maximum for them, but providers refuse it unless the balance covers them. The contract
GasPriceOracle quotes both (gas-price-oracle.md in github.com/ethereum-optimism/specs).
"""

from collections.abc import Sequence

from chains.decoders.ethereum import EvmTransaction
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers.contract_calls import call_for_number, has_code
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable

_ORACLE = "0x420000000000000000000000000000000000000F"
# The L1 fee follows Ethereum's prices, which may rise while a transfer waits for approval.
_L1_FEE_MULTIPLIER = 2
_WORD = 32


def read_l1_reserve(provider: RpcProvider, transactions: Sequence[EvmTransaction]) -> int:
    """Return the wei to reserve for each of these transactions, which is 0 on other chains.

    The quote for the largest transaction serves a whole batch. Raises `ProviderUnavailable`.
    """
    unsigned = max((each.encode() for each in transactions), key=len)
    padding = bytes(-len(unsigned) % _WORD)
    argument = _WORD.to_bytes(_WORD) + len(unsigned).to_bytes(_WORD) + unsigned + padding
    l1_fee = _quote(provider, "getL1Fee(bytes)", argument)
    if l1_fee is None:
        return 0
    gas = max(each.gas for each in transactions)
    # Oracles from before the Isthmus upgrade lack this function.
    operator_fee = _quote(provider, "getOperatorFee(uint256)", gas.to_bytes(_WORD)) or 0
    return _L1_FEE_MULTIPLIER * l1_fee + operator_fee


def _quote(provider: RpcProvider, function: str, argument: bytes) -> int | None:
    """Return the oracle's result, or None if the chain has no oracle with this function."""
    try:
        return call_for_number(provider, _ORACLE, function, argument)
    except ProviderRefusal as refusal:
        # A chain may refuse every call of an address without code.
        if refusal.is_revert or not has_code(provider, _ORACLE):
            return None
        problem = f"JSON-RPC error {refusal.rpc_code} for the L1 fee"
        raise ProviderUnavailable(provider.chain_id, problem) from None

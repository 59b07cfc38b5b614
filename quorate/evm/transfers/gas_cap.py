"""The highest gas limit that a chain accepts in one transaction.

No RPC method reports the cap of EIP-7825, and simulations ignore a gas limit above it. The functions here
simulate small contract creations instead, which only unusually large transactions need.
"""

from quorate.evm.provider import Block, RpcProvider, parse_hash, parse_quantity
from quorate.payments.errors import ProviderRefusal

EIP_7825_CAP = 2**24
# These chains adopt the cap together with the other changes of Osaka: Ethereum, OP Mainnet, Base, BNB Smart
# Chain, their test networks, and local chains. Polygon and Arbitrum run Osaka with higher caps.
_CAPPED_BY_OSAKA = frozenset({1, 11155111, 560048, 10, 11155420, 8453, 84532, 56, 97, 31337})
# This code creates a contract with the instruction CLZ, which Osaka added (EIP-7939), and returns its
# address, or 0 if that fails: MSTORE(0, "PUSH1 0, CLZ"), MSTORE(0, CREATE(0, 29, 3)), RETURN(0, 32).
_TRY_CLZ = "0x6260001e600052" + "6003601d6000f0600052" + "60206000f3"
# This code reverts unless it has more gas than the cap: JUMPI(14, GAS > 2^24), REVERT(0, 0), JUMPDEST.
_NEED_MORE_THAN_CAP = "0x63010000005a11600e57" + "600080fd" + "5b"
# EIP-8037 charges this much for a new account, and it lifts the cap on a transaction's gas limit.
_NEW_ACCOUNT_GAS = 183_600


def limit_gas(provider: RpcProvider, head: Block, sender: str, gas: int) -> int:
    """Return `gas`, or the chain's highest gas limit if that is lower. Raises `ProviderUnavailable`."""
    gas = min(gas, head.gas_limit or gas)
    return EIP_7825_CAP if gas > EIP_7825_CAP and _has_cap(provider, sender) else gas


def describe_limit(limit: int) -> str:
    """Describe a value to which `limit_gas` has lowered a gas limit."""
    reason = "cap for one transaction (EIP-7825)" if limit == EIP_7825_CAP else "gas limit of a block"
    return f"{limit}, the {reason}"


def _has_cap(provider: RpcProvider, sender: str) -> bool:
    def estimate(code: str) -> int:
        return provider.simulate(parse_quantity, "eth_estimateGas", {"from": sender, "data": code})

    is_listed = provider.chain_id in _CAPPED_BY_OSAKA
    try:
        created = provider.simulate(parse_hash, "eth_call", {"from": sender, "data": _TRY_CLZ}, "latest")
        if not int(created, 16) or estimate("0x00") > _NEW_ACCOUNT_GAS:
            return False
    except ProviderRefusal:
        # The provider simulates no contract creation for this account, so the fork is unknown.
        return is_listed
    if is_listed:
        return True
    # The estimates of geth stay within the cap of its chain. Those of anvil do not.
    try:
        estimate(_NEED_MORE_THAN_CAP)
    except ProviderRefusal:
        return True
    return False

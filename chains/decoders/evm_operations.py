"""Decoder for calls of wrapped coins (WETH9) and of tokenized vaults (ERC-4626).

Any contract can have functions with these selectors, so every effect names its contract, which the address
book must list (`wire.policy.operations`).
"""

from dataclasses import replace

from chains.decoders.abi_types import SELECTOR_SIZE, AbiFunction
from chains.decoders.effects import Asset, DecodeError, OperationEffect, Party
from chains.decoders.solidity_abi import decode_parameters
from chains.evm_networks import NETWORKS

FUNCTIONS = {
    function.selector: function
    for function in map(
        AbiFunction.parse,
        (
            "deposit()",
            "withdraw(uint256 shares)",
            "deposit(uint256 assets,address receiver)",
            "mint(uint256 shares,address receiver)",
            "withdraw(uint256 assets,address receiver,address owner)",
            "redeem(uint256 shares,address receiver,address owner)",
        ),
    )
}


def decode_operation(
    coin: Asset, contract: str, account: str, value: int, data: bytes
) -> tuple[OperationEffect, bytes] | None:
    """Return the operation of a call and the bytes after its arguments, or None for any other call.

    `coin` is the chain's native coin, of which `account` sends `value`. The operation includes that value.
    """
    function = FUNCTIONS.get(data[:SELECTOR_SIZE])
    if function is None:
        return None
    try:
        arguments, suffix = decode_parameters(function.parameters, data[SELECTOR_SIZE:])
    except DecodeError:
        return None
    # Only `deposit()` takes coins. Without coins, some contracts take the caller's whole token balance.
    if bool(value) == bool(arguments):
        return None
    parties = tuple(
        Party(role, str(arguments[role]), own=arguments[role] == account, receives=role == "receiver")
        for role in ("receiver", "owner")
        if role in arguments
    )
    operation = OperationEffect(
        coin.chain,
        function.name,
        # The call does not name the token in which `assets` are counted.
        Asset(coin.chain, contract) if "shares" in arguments else None if arguments else coin,
        next(iter(arguments.values()), value),
        parties,
        outgoing=function.name in ("deposit", "mint"),
        contract=contract,
        account=account,
        data=data,
        value=value,
    )
    # Many other contracts have the same functions as the wrapped coin.
    if not parties and coin.chain in NETWORKS and NETWORKS[coin.chain].wrapped_coin == contract:
        operation = replace(operation, action="wrap" if value else "unwrap", asset=coin)
    return operation, suffix

"""Decoder for calls of wrapped coins (WETH9) and of tokenized vaults (ERC-4626).

Any contract can have functions with these selectors, so every effect names its contract, which the address
book must list (`wire.policy.operations`).
"""

from dataclasses import replace

from chains.decoders.abi_types import SELECTOR_SIZE, AbiFunction
from chains.decoders.effects import Asset, DecodeError, OperationEffect, Party
from chains.decoders.solidity_abi import decode_parameters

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
# Only these contracts are known to exchange a chain's coin one for one. Many others have the same functions.
_WRAPPED_COINS = {
    "chain 1": "0xC02aaA39b223FE8D0A0e5C4F27eAD9083C756Cc2",
    "chain 10": "0x4200000000000000000000000000000000000006",
    "chain 56": "0xbb4CdB9CBd36B01bD1cBaEBF2De08d9173bc095c",
    "chain 100": "0xe91D153E0b41518A2Ce8Dd3D7944Fa863463a97d",
    "chain 137": "0x0d500B1d8E8eF31E21C99d1Db9A6444d3ADf1270",
    "chain 8453": "0x4200000000000000000000000000000000000006",
    "chain 42161": "0x82aF49447D8a07e3bd95BD0d56f35241523fBab1",
    "chain 43114": "0xB31f66AA3C1e785363F0875A1B74E27b85FD66c7",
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
    if not parties and _WRAPPED_COINS.get(coin.chain) == contract:
        operation = replace(operation, action="wrap" if value else "unwrap", asset=coin)
    return operation, suffix

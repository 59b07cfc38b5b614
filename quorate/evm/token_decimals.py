"""The comparison of a token's decimals in the address book with what its contract reports.

With a wrong number, every amount that people enter, approve or limit is wrong by a power of ten.
"""

import re
from collections.abc import Mapping
from typing import Any

from chains.evm_networks import COIN_DECIMALS, evm_chain_id
from quorate.evm.provider import RpcProvider, has_provider
from quorate.evm.transfers.contract_calls import call_for_number, has_code
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable
from vaults.errors import invalid, wrong_state
from wire.policy.address_book import NamedToken
from wire.typed_input import chain_name

# Contracts from before the REVERT instruction (EIP-140) revert with an invalid instruction or jump.
_OLD_REVERT = re.compile(r"(invalid|bad)[ _]?(fe)?(opcode|instruction|operation|jump)", re.IGNORECASE)
_COIN_RULE = f"transactions count the coin of an EVM chain with {COIN_DECIMALS} decimals"


class NoContract(ProviderUnavailable):
    """The provider has no code at a token's address. It may lag behind the token's deployment."""

    def __init__(self, chain_id: int, token: NamedToken) -> None:
        super().__init__(chain_id, "")
        self.message = (
            f"The RPC provider has no contract at {token.contract}, so the decimals of {_name(token)} cannot"
            " be checked. Check the address and the network. If the token is new, try again later."
        )


def check_proposed_tokens(tokens: Mapping[str, NamedToken], **_: Any) -> list[str]:
    """Receive `tss.signals.tokens_proposed`, and return warnings about tokens that cannot be compared.

    Raises ServiceError 2006 for wrong decimals, and `ProviderUnavailable`.
    """
    warnings = []
    for field, token in tokens.items():
        if not (chain_id := evm_chain_id(token.chain)):
            continue
        if not token.contract:
            if token.decimals != COIN_DECIMALS:
                raise invalid(
                    f"{field}.decimals",
                    f"must be {COIN_DECIMALS} for {_name(token)}, not {token.decimals}, because {_COIN_RULE}",
                )
        elif not has_provider(chain_id):
            warnings.append(_warn_unchecked(token, "The chain has no RPC provider"))
        elif (actual := read_decimals(RpcProvider(chain_id), token)) is None:
            warnings.append(_warn_unchecked(token))
        elif actual != token.decimals:
            raise invalid(
                f"{field}.decimals",
                f"must be {actual} for {_name(token)}, not {token.decimals}, because its contract"
                f" {token.contract} reports {actual} decimals",
            )
    return warnings


def check_paid_coin(coin: NamedToken) -> None:
    """Raise ServiceError 2029 if the address book lists a chain's own coin with wrong decimals."""
    if coin.decimals != COIN_DECIMALS:
        raise wrong_state(
            f"The address book lists {_name(coin)} with {coin.decimals} decimals, but {_COIN_RULE}, so the"
            " amount would be wrong. Correct the coin's decimals in the address book.",
            "asset",
        )


def check_paid_token(provider: RpcProvider, token: NamedToken) -> list[str]:
    """Return a warning if the token's contract has no decimals().

    Raises ServiceError 2029 if it reports other decimals than the address book, and `ProviderUnavailable`.
    """
    actual = read_decimals(provider, token)
    if actual is None:
        return [_warn_unchecked(token)]
    if actual != token.decimals:
        raise wrong_state(
            f"The address book lists {_name(token)} with {token.decimals} decimals, but its contract"
            f" {token.contract} reports {actual}, so the amount would be wrong. Correct the token's decimals"
            " in the address book.",
            "asset",
        )
    return []


def read_decimals(provider: RpcProvider, token: NamedToken) -> int | None:
    """Return the contract's decimals, or None if it lacks that function. Raises `ProviderUnavailable`."""
    if (decimals := _call_decimals(provider, token, "latest")) is not None:
        return decimals
    # Behind a load balancer, a node that lacks the contract may answer the call, and another the question
    # for the code. Both questions therefore name one block.
    block = hex(provider.latest_block().number)
    if not has_code(provider, token.contract, block):
        raise NoContract(provider.chain_id, token)
    return _call_decimals(provider, token, block)


def _call_decimals(provider: RpcProvider, token: NamedToken, block: str) -> int | None:
    """Return the result of decimals(), or None if the call reverts or returns nothing."""
    try:
        return call_for_number(provider, token.contract, "decimals()", block=block)
    except ProviderRefusal as refusal:
        if refusal.is_revert or _OLD_REVERT.search(refusal.message):
            return None
        problem = f"JSON-RPC error {refusal.rpc_code} for the decimals of {token.symbol}"
        raise ProviderUnavailable(provider.chain_id, problem) from None


def _warn_unchecked(token: NamedToken, reason: str = "The contract has no decimals() function") -> str:
    return (
        f"The {token.decimals} decimals of {_name(token)} are not checked. {reason}. Compare the number with"
        " the issuer's documentation."
    )


def _name(token: NamedToken) -> str:
    return f"{token.symbol} on {chain_name(token.chain)}"

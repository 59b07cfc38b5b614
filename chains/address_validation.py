"""Validation of Bitcoin, Solana and Tron addresses."""

from collections.abc import Callable, Mapping

from chains.addresses import MAINNET, REGTEST, TESTNET, BitcoinNetwork
from mpc.base58 import b58decode, b58decode_check
from mpc.bech32 import is_segwit_address
from mpc.errors import EncodingError


def _is_solana(address: str) -> bool:
    try:
        return len(b58decode(address)) == 32
    except EncodingError:
        return False


def _is_tron(address: str) -> bool:
    try:
        payload = b58decode_check(address)
    except EncodingError:
        return False
    return len(payload) == 21 and payload.startswith(b"\x41")


def _bitcoin_validator(*networks: BitcoinNetwork) -> Callable[[str], bool]:
    versions = {version for network in networks for version in (network.key_hash, network.script_hash)}

    def check(address: str) -> bool:
        try:
            payload = b58decode_check(address)
        except EncodingError:
            return any(is_segwit_address(address, network.segwit) for network in networks)
        return len(payload) == 21 and payload[:1] in versions

    return check


# The validator of each chain that is neither an EVM chain nor a Cosmos chain, by its name in effects.
ADDRESS_VALIDATORS: Mapping[str, Callable[[str], bool]] = {
    "Bitcoin": _bitcoin_validator(MAINNET),
    "Bitcoin's test networks": _bitcoin_validator(TESTNET, REGTEST),
    "Solana": _is_solana,
    "Tron": _is_tron,
}

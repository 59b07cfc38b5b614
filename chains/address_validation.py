"""Validation of Bitcoin, Solana and Tron addresses."""

from collections.abc import Callable, Mapping

from chains.addresses import MAINNET, REGTEST, TESTNET, BitcoinNetwork, bitcoin_script_address
from chains.bitcoin.script import P2PKH_FRAME, P2SH_FRAME
from mpc.base58 import b58decode, b58decode_check
from mpc.bech32 import is_segwit_address, read_witness_program
from mpc.errors import EncodingError

_MAX_BITCOIN_ADDRESS = 90  # BIP 173


def bitcoin_script(address: str, network: BitcoinNetwork) -> bytes:
    """Return the output script of an address, or b"" if it is not a payable address of this network."""
    if len(address) > _MAX_BITCOIN_ADDRESS or not address.isascii():
        return b""
    # QR codes have Bech32 in upper case.
    if is_segwit_address(text := address.lower() if address.isupper() else address, network.segwit):
        version, program = read_witness_program(text)
        script = bytes([version and 0x50 + version, len(program)]) + program
    else:
        try:
            text, payload = address, b58decode_check(address)
        except EncodingError:
            return b""
        script = payload[1:].join(P2PKH_FRAME if payload[:1] == network.key_hash else P2SH_FRAME)
    # The way back also refuses another network, a wrong size or padding, and an undefined witness version.
    return script if bitcoin_script_address(script, network) == text else b""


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

"""Conversion of public keys to addresses on each chain. A secp256k1 key is passed compressed, as 33 bytes."""

from dataclasses import dataclass, replace

from coincurve import PublicKey

from chains.bitcoin import script
from mpc.base58 import b58encode_check
from mpc.bech32 import bech32, segwit_address
from mpc.hash160 import hash160
from mpc.message_hash import hash_message
from mpc.xpub import VERSION

_HASH160_SIZE = 20


@dataclass(frozen=True)
class BitcoinNetwork:
    """The address parameters of one Bitcoin network.

    `coin` is the SLIP-0044 coin type, and `segwit` is the human-readable part of BIP 173. `key_hash`,
    `script_hash` and `xpub` are Base58Check version bytes.
    """

    coin: int
    segwit: str
    key_hash: bytes
    script_hash: bytes
    xpub: bytes


MAINNET = BitcoinNetwork(0, "bc", b"\x00", b"\x05", VERSION)
TESTNET = BitcoinNetwork(1, "tb", b"\x6f", b"\xc4", bytes.fromhex("043587cf"))
REGTEST = replace(TESTNET, segwit="bcrt")


def p2pkh(key: bytes, network: BitcoinNetwork = MAINNET) -> str:
    return bitcoin_script_address(script.p2pkh(key), network)


def p2sh_p2wpkh(key: bytes, network: BitcoinNetwork = MAINNET) -> str:
    return bitcoin_script_address(script.p2sh_p2wpkh(key), network)


def p2wpkh(key: bytes, network: BitcoinNetwork = MAINNET) -> str:
    return bitcoin_script_address(script.p2wpkh(key), network)


def p2tr(key: bytes, network: BitcoinNetwork = MAINNET) -> str:
    """Return the Taproot address of a key that has no script tree (BIP 86)."""
    return bitcoin_script_address(script.p2tr(key), network)


def bitcoin_script_address(output: bytes, network: BitcoinNetwork) -> str:
    """Return the address of an output script, or "" if the script has no address."""
    for version, frame in (
        (network.key_hash, script.P2PKH_FRAME),
        (network.script_hash, script.P2SH_FRAME),
    ):
        hash = output.removeprefix(frame[0]).removesuffix(frame[1])
        if len(hash) == _HASH160_SIZE and hash.join(frame) == output:
            return b58encode_check(version + hash)
    # Outputs with a later witness version or another size get no address: anyone can spend them until Bitcoin
    # defines their meaning.
    if output[:2] in (b"\0\x14", b"\0\x20", b"\x51\x20") and len(output) == 2 + output[1]:
        return segwit_address(network.segwit, output[0] and 1, output[2:])
    return ""


def ethereum_address(key: bytes) -> str:
    return evm_checksum_address(evm_account(key))


def evm_checksum_address(account: bytes) -> str:
    """Format a 20-byte account as an address with the mixed-case checksum of EIP-55."""
    text = account.hex()
    digits = hash_message("keccak256", text.encode()).hex()
    return "0x" + "".join(
        character.upper() if int(digit, 16) > 7 else character
        for character, digit in zip(text, digits, strict=False)
    )


def tron_address(key: bytes) -> str:
    return b58encode_check(b"\x41" + evm_account(key))


def cosmos_address(key: bytes, prefix: str) -> str:
    return bech32(prefix, hash160(key))


def evm_account(key: bytes) -> bytes:
    """Return a key's EVM account: the last 20 bytes of Keccak(x || y) (Yellow Paper, appendix F)."""
    return hash_message("keccak256", PublicKey(key).format(compressed=False)[1:])[-20:]

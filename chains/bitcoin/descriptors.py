"""Output descriptors, with which Bitcoin software watches a wallet (BIP 380, BIP 389)."""

from mpc.base58 import b58decode_check, b58encode_check
from mpc.xpub import VERSION, ExtendedPublicKey

# A character's position encodes its group and its number within the group (0 to 31).
_INPUT_CHARSET = (
    "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~ijklmnopqrstuvwxyzABCDEFGH`#\"\\ "
)
_CHECKSUM_CHARSET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
# The version bytes of extended keys for each address type: for mainnet, then for test networks.
_SLIP132_VERSIONS = {
    "p2wpkh": (bytes.fromhex("04b24746"), bytes.fromhex("045f1cf6")),
    "p2sh-p2wpkh": (bytes.fromhex("049d7cb2"), bytes.fromhex("044a5262")),
    "p2pkh": (VERSION, bytes.fromhex("043587cf")),
}
_GENERATOR = (0xF5DEE51989, 0xA9FDCA3312, 0x1BAB10E32D, 0x3706B1677A, 0x644D626FFD)


def build_descriptors(
    script: str, root: ExtendedPublicKey, account: ExtendedPublicKey, path: tuple[int, ...], version: bytes
) -> list[str]:
    """Return an account's descriptors: one for both branches, one for receiving and one for change.

    Older wallets need the separate descriptors. `script` is a template with {} in place of the key, `path`
    leads from `root` to `account`, and `version` is the network's version of extended keys.
    """
    origin = "/".join((root.fingerprint().hex(), *map(str, path)))
    key = f"[{origin}]{account.serialize(version, account.key)}"
    return [with_checksum(script.format(f"{key}/{branch}/*")) for branch in ("<0;1>", "0", "1")]


def electrum_xpub(descriptor: str, type: str) -> str:
    """Return a descriptor's extended key with the SLIP-0132 version of the address type.

    Electrum accepts only this format. Return "" for an address type that Electrum does not support.
    """
    key = b58decode_check(descriptor.partition("]")[2].partition("/")[0])
    versions = _SLIP132_VERSIONS.get(type)
    return b58encode_check(versions[key[:4] != VERSION] + key[4:]) if versions else ""


def with_checksum(descriptor: str) -> str:
    """Return the descriptor followed by # and its 8-character checksum (BIP 380)."""
    positions = [_INPUT_CHARSET.index(character) for character in descriptor]
    symbols: list[int] = []
    for start in range(0, len(positions), 3):
        triple = positions[start : start + 3]
        groups = 0
        for position in triple:
            symbols.append(position & 31)
            groups = groups * 3 + (position >> 5)
        symbols.append(groups)
    checksum = 1
    for symbol in (*symbols, *(0,) * 8):
        top = checksum >> 35
        checksum = (checksum & 0x7FFFFFFFF) << 5 ^ symbol
        for bit, generator in enumerate(_GENERATOR):
            checksum ^= generator if top >> bit & 1 else 0
    checksum ^= 1
    characters = "".join(_CHECKSUM_CHARSET[checksum >> 5 * index & 31] for index in reversed(range(8)))
    return f"{descriptor}#{characters}"

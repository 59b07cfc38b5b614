"""Bech32 encoding and segregated witness (SegWit) addresses (BIP 173, BIP 350)."""

from collections.abc import Iterable

ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
_BECH32, _BECH32M = 1, 0x2BC830A3


def segwit_address(prefix: str, version: int, program: bytes) -> str:
    """Return the address of a witness program. `prefix` is "bc", or "tb" on test networks."""
    # BIP 350 keeps the checksum of BIP 173 for witness version 0.
    return _encode(prefix, (version, *_to_5_bit_words(program)), _BECH32 if version == 0 else _BECH32M)


def is_segwit_address(text: str, prefix: str) -> bool:
    """Return whether `text` has this prefix and the checksum that `segwit_address` would give it."""
    data = text.removeprefix(f"{prefix}1")
    if data == text or len(data) < 8 or not set(data) <= set(ALPHABET):
        return False
    words = tuple(map(ALPHABET.index, data))
    return _polymod((*_expand_prefix(prefix), *words)) == (_BECH32 if words[0] == 0 else _BECH32M)


def read_witness_program(address: str) -> tuple[int, bytes]:
    """Return the witness version and the program of an address that `is_segwit_address` accepts."""
    version, *words = map(ALPHABET.index, address.rpartition("1")[2][:-6])
    number = sum(word << 5 * position for position, word in enumerate(reversed(words)))
    size, padding = divmod(5 * len(words), 8)
    return version, (number >> padding).to_bytes(size)


def is_bech32(text: str) -> bool:
    """Return whether `text` is lower-case Bech32 with a valid BIP 173 checksum."""
    prefix, _, data = text.rpartition("1")
    if not prefix or len(data) < 6 or not set(data) <= set(ALPHABET):
        return False
    return _polymod((*_expand_prefix(prefix), *map(ALPHABET.index, data))) == _BECH32


def bech32(prefix: str, data: bytes) -> str:
    """Encode arbitrary bytes in Bech32 (BIP 173). `prefix` must be lower-case ASCII."""
    return _encode(prefix, _to_5_bit_words(data), _BECH32)


def _encode(prefix: str, words: tuple[int, ...], constant: int) -> str:
    checksum = _polymod((*_expand_prefix(prefix), *words, *(0,) * 6)) ^ constant
    check = (checksum >> 5 * (5 - position) & 31 for position in range(6))
    return f"{prefix}1{''.join(ALPHABET[word] for word in (*words, *check))}"


def _expand_prefix(prefix: str) -> tuple[int, ...]:
    """Expand the human-readable prefix into values for the checksum (BIP 173)."""
    return (*(ord(character) >> 5 for character in prefix), 0, *(ord(each) & 31 for each in prefix))


def _to_5_bit_words(data: bytes) -> tuple[int, ...]:
    """Split `data` into groups of 5 bits, padding the last group with zeros."""
    count = -(-len(data) * 8 // 5)
    number = int.from_bytes(data, "big") << (count * 5 - len(data) * 8)
    return tuple(number >> 5 * (count - 1 - position) & 31 for position in range(count))


def _polymod(values: Iterable[int]) -> int:
    """Compute the BCH checksum polynomial of BIP 173 over 5-bit values."""
    checksum = 1
    for value in values:
        top = checksum >> 25
        checksum = (checksum & 0x1FFFFFF) << 5 ^ value
        for position, generator in enumerate(_GENERATOR):
            checksum ^= generator if top >> position & 1 else 0
    return checksum

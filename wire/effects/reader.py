"""From a message, its scheme and its hash to all that a signature would do (R34)."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from wire.chains import EVM_TEXT
from wire.effects import amino, cosmos, tron
from wire.effects.effect import Effect, Text, Unknown, Unreadable
from wire.effects.ethereum import Transaction
from wire.effects.solana import Message
from wire.opaque import opaque
from wire.scripts import visible_text

_Read = Transaction | Message | tron.Transaction | cosmos.Transaction
# No message is one of two.
_TRANSACTIONS: Mapping[tuple[str, str], Sequence[Callable[[bytes], _Read]]] = {
    ("ecdsa", "keccak256"): (Transaction.parse,),
    ("ecdsa", "sha256"): (tron.Transaction.parse, cosmos.Transaction.parse),
    ("ed25519", "none"): (Message.parse,),
    ("ed25519-cobo", "none"): (Message.parse,),
}


def effects(scheme: str, hash: str, message: bytes, *, legacy: bool = False) -> tuple[Effect, ...]:
    """At least one. scheme, hash: as a Sign request has them (wire.batch)."""
    text = visible_text(_content(message) if hash == "keccak256" else message)
    said = () if text is None else (Text(text),)
    if hidden := opaque(message, hash):
        return Unknown(hidden), *said
    if parsed := transaction(scheme, hash, message):
        return tuple(parsed.effects(legacy=legacy))
    if text is not None and amino.is_transaction(text) and not legacy:
        return amino.effects(text)
    return said or (Unknown(f"{len(message)} bytes that are no text, and no transaction that is known here"),)


def transaction(scheme: str, hash: str, message: bytes) -> _Read | None:
    """None for a message that is none, or none that is known here."""
    for parse in _TRANSACTIONS.get((scheme, hash), ()):
        with suppress(Unreadable):
            return parse(message)
    return None


def _content(message: bytes) -> bytes:
    """Of a text that people sign (EIP-191): what stands behind its length. Other messages as they are."""
    if message.startswith(EVM_TEXT):
        rest = message.removeprefix(EVM_TEXT)
        for digits in range(1, len(str(len(rest))) + 1):
            if rest[:digits] == str(len(rest) - digits).encode():
                return rest[digits:]
    return message

"""The registry of transaction decoders, which picks a decoder by signature scheme and hash function (R34)."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from chains.confusables import visible_text
from chains.decoders import cosmos, cosmos_amino, tron
from chains.decoders.blind_signing import opaque
from chains.decoders.effects import Effect, Text, Unknown, Unreadable
from chains.decoders.ethereum import Transaction
from chains.decoders.solana import Message
from chains.wallet_chains import EVM_TEXT

_Read = Transaction | Message | tron.Transaction | cosmos.Transaction
# The parsers to try for each scheme and hash. No message is valid for two of them, so their order does not
# matter.
_TRANSACTIONS: Mapping[tuple[str, str], Sequence[Callable[[bytes], _Read]]] = {
    ("ecdsa", "keccak256"): (Transaction.parse,),
    ("ecdsa", "sha256"): (tron.Transaction.parse, cosmos.Transaction.parse),
    ("ed25519", "none"): (Message.parse,),
    ("ed25519-cobo", "none"): (Message.parse,),
}


def effects(scheme: str, hash: str, message: bytes, *, legacy: bool = False) -> tuple[Effect, ...]:
    """Return everything that signing `message` would do, as at least one effect.

    `scheme` and `hash` are those of the Sign request (`wire.sign_batch`).
    """
    text = visible_text(_content(message) if hash == "keccak256" else message)
    text_effects = () if text is None else (Text(text),)
    if blind_reason := opaque(message, hash):
        return Unknown(blind_reason), *text_effects
    if parsed := transaction(scheme, hash, message):
        return tuple(parsed.effects(legacy=legacy))
    if text is not None and cosmos_amino.is_transaction(text) and not legacy:
        return cosmos_amino.effects(text)
    return text_effects or (
        Unknown(f"{len(message)} bytes that are no text, and no transaction that is known here"),
    )


def transaction(scheme: str, hash: str, message: bytes) -> _Read | None:
    """Parse `message` as a transaction of a supported chain, or return None if it is not one."""
    for parse in _TRANSACTIONS.get((scheme, hash), ()):
        with suppress(Unreadable):
            return parse(message)
    return None


def _content(message: bytes) -> bytes:
    """Return the text of an EIP-191 personal message. Other messages are returned unchanged."""
    if message.startswith(EVM_TEXT):
        rest = message.removeprefix(EVM_TEXT)
        for digits in range(1, len(str(len(rest))) + 1):
            if rest[:digits] == str(len(rest) - digits).encode():
                return rest[digits:]
    return message

"""The registry of transaction decoders, which picks a decoder by signature scheme and hash function (R34)."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from chains.confusables import visible_text
from chains.decoders import cosmos, cosmos_amino, tron
from chains.decoders.blind_signing import blind_signing_reason
from chains.decoders.effects import DecodeError, Effect, TextEffect, UnknownEffect
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.sign_in import parse_login
from chains.decoders.solana import SolanaMessage
from chains.wallet_chains import EIP191_PREFIX

_ParsedTransaction = EvmTransaction | SolanaMessage | tron.TronTransaction | cosmos.CosmosTransaction
# The parsers to try for each scheme and hash. No message is valid for two of them, so their order does not
# matter.
_PARSERS: Mapping[tuple[str, str], Sequence[Callable[[bytes], _ParsedTransaction]]] = {
    ("ecdsa", "keccak256"): (EvmTransaction.parse,),
    ("ecdsa", "sha256"): (tron.TronTransaction.parse, cosmos.CosmosTransaction.parse),
    ("ed25519", "none"): (SolanaMessage.parse,),
    ("ed25519-cobo", "none"): (SolanaMessage.parse,),
}


def decode_effects(scheme: str, hash: str, message: bytes) -> tuple[Effect, ...]:
    """Return everything that signing `message` would do, as at least one effect.

    `scheme` and `hash` are those of the Sign request (`wire.intents.sign_batch`).
    """
    content = _strip_eip191_prefix(message) if hash == "keccak256" else message
    text = visible_text(content)
    login = parse_login(text) if text and scheme == "ecdsa" and len(content) < len(message) else None
    text_effects = () if text is None else (TextEffect(text, login=login),)
    if blind_reason := blind_signing_reason(message, hash):
        return UnknownEffect(blind_reason), *text_effects
    if parsed := parse_transaction(scheme, hash, message):
        return tuple(parsed.effects())
    if text is not None and cosmos_amino.is_transaction(text):
        return cosmos_amino.decode_effects(text)
    return text_effects or (
        UnknownEffect(f"{len(message)} bytes that are neither text nor a transaction in a supported format"),
    )


def parse_transaction(scheme: str, hash: str, message: bytes) -> _ParsedTransaction | None:
    """Parse `message` as a transaction of a supported chain, or return None if it is not one."""
    for parse in _PARSERS.get((scheme, hash), ()):
        with suppress(DecodeError):
            return parse(message)
    return None


def _strip_eip191_prefix(message: bytes) -> bytes:
    """Return the text of an EIP-191 personal message. Other messages are returned unchanged."""
    if message.startswith(EIP191_PREFIX):
        rest = message.removeprefix(EIP191_PREFIX)
        for digits in range(1, len(str(len(rest))) + 1):
            if rest[:digits] == str(len(rest) - digits).encode():
                return rest[digits:]
    return message

"""The sentences that describe the effects of a message."""

from chains.decoders.registry import decode_effects
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.summaries.effects import describe_effect


def effect_sentences(message, scheme="ecdsa", hash="keccak256", book=EMPTY_ADDRESS_BOOK) -> list[str]:
    return [describe_effect(each, book) for each in decode_effects(scheme, hash, message)]

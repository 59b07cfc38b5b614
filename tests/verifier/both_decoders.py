"""Helpers that decode with the node's and the verifier's decoders, and assert that they agree."""

import json
from functools import partial
from typing import Any

import pytest

from chains.decoders import eip712_effects
from chains.decoders.effects import DecodeError
from chains.decoders.eip712 import TypedData
from chains.decoders.registry import decode_effects
from mpc.message_hash import hash_message
from tests.chains.bitcoin.psbt_samples import ROOT
from tests.chains.eip712_builders import OWNER_TEXT
from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.wire.builders import policy
from verifier import quorate_read as reader
from verifier import quorate_verify
from verifier.quorate_verify import ExtendedKey
from wire.intents.payloads import DecodedPsbt
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.policy.vault_policy import SpendingTier
from wire.summaries.effects import describe_effect

RULES = policy(book=BOOK, spending=(SpendingTier({"USDC": 12_500 * 10**36, "ETH": 10**36}, 3),))
NAMES = reader.Book.of(RULES.to_json())
ETHEREUM, SOLANA = ("ecdsa", "keccak256"), ("ed25519", "none")


def decode_with_both(message: bytes, scheme: str, hash: str) -> list[str]:
    """Decode the message with both decoders, assert that they agree, and return the sentences."""
    found = [reader.say(each) for each in reader.decode_message(scheme, hash, message)]
    assert found == [
        describe_effect(each, EMPTY_ADDRESS_BOOK) for each in decode_effects(scheme, hash, message)
    ], message.hex()
    named = [reader.say(each, NAMES) for each in reader.decode_message(scheme, hash, message)]
    assert named == [describe_effect(each, RULES.book) for each in decode_effects(scheme, hash, message)], (
        message.hex()
    )
    return found


def decode_typed_data_with_both(document: Any) -> bool:
    """Assert that both decoders agree on the document, and return whether they can decode it."""
    given = json.dumps(document).encode()
    try:
        expected: TypedData | None = TypedData.parse(given)
    except DecodeError:
        expected = None
    try:
        found: reader.TypedData | None = reader.parse_typed_data(given)
    except reader.DecodeError:
        found = None
    assert (found is None) == (expected is None), document
    if found and expected:
        assert found.signed == expected.signed
        assert (found.kind, found.message, found.domain) == (expected.type, expected.message, expected.domain)
        assert tuple(found.lines) == expected.lines
        for signer in (OWNER_TEXT, PAYEE_TEXT):
            said = [reader.say(each) for each in reader.decode_typed_data(found, signer)]
            assert said == [
                describe_effect(each, EMPTY_ADDRESS_BOOK)
                for each in eip712_effects.decode_effects(expected, signer)
            ]
    return found is not None


def decode_psbt_with_both(data: bytes, scheme: str) -> bool:
    """Assert that both decoders agree on the PSBT, and return whether they can decode it."""
    try:
        expected: DecodedPsbt | None = DecodedPsbt.decode(data, ROOT, scheme)
    except DecodeError:
        expected = None
    try:
        found: reader.Spend | None = reader.Spend.read(data, ExtendedKey(ROOT.key, ROOT.chain_code), scheme)
    except reader.DecodeError:
        found = None
    assert (found is None) == (expected is None), (data.hex(), scheme)
    if found and expected:
        assert [reader.say(each) for each in found.without_deposits().effects()] == [
            describe_effect(each, EMPTY_ADDRESS_BOOK) for each in expected.effects
        ]
        assert "\n".join(found.lines()) == expected.text
        assert found.items() == [item.to_json() for item in expected.items]
    return found is not None


@pytest.fixture(autouse=True)
def _fast_hash(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the verifier's Keccak, which would take nearly all the time. test_arithmetic.py tests it."""
    monkeypatch.setattr(quorate_verify, "keccak256", partial(hash_message, "keccak256"))

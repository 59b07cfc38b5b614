"""Tests of how a policy encodes its address book: inline, or as an attachment that it names by hash (R8)."""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.wire.builders import many_recipients, policy
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import WireError
from wire.policy.address_book import MAX_RECIPIENTS, AddressBook, NamedRecipient
from wire.policy.attachments import (
    MAX_ATTACHMENT_BYTES,
    AttachmentLoader,
    MissingAttachmentError,
    attachment_hash,
)
from wire.policy.recipient_names import MAX_NAME_LENGTH
from wire.policy.vault_policy import SpendingTier, VaultPolicy

LARGE = AddressBook(many_recipients(101))


def naming(text, **changes):
    """Return a parsed policy whose attachment has this text."""
    document = policy(**changes).to_json() | {"book": {"hash": attachment_hash(text).hex()}}
    return VaultPolicy.from_json(document).with_attachments(AttachmentLoader(lambda _: text))


def test_an_address_book_is_inline_exactly_if_older_nodes_can_parse_it():
    assert policy(book=BOOK).to_json()["book"] == BOOK.to_json()
    for book in (LARGE, AddressBook((NamedRecipient("Acme, Inc.", "chain 1", PAYEE_TEXT),))):
        encoded = policy(book=book).encode()
        assert policy(book=book).to_json()["book"] == {"hash": book.hash.hex()}
        assert VaultPolicy.parse(encoded).encode() == encoded
        with pytest.raises(WireError, match="must be an attachment"):
            VaultPolicy.parse(canonical_bytes(policy(book=book).to_full_json()))
    for book in (BOOK, AddressBook()):
        with pytest.raises(WireError, match="must be inline"):
            naming(book.encode().decode()).check_attachments()


@pytest.mark.parametrize("stored", [None, BOOK.encode().decode()], ids=["missing", "swapped"])
def test_an_unavailable_address_book_raises_instead_of_appearing_empty(stored):
    parsed = VaultPolicy.parse(policy(book=LARGE).encode())
    for book in (parsed.book, parsed.with_attachments(AttachmentLoader(lambda _: stored)).book):
        assert book
        for read in (lambda b: b.payees, lambda b: b.symbols, lambda b: b.find_lookalike(PAYEE_TEXT)):
            with pytest.raises(MissingAttachmentError):
                read(book)


def test_an_attachment_with_the_right_hash_is_still_validated():
    text = LARGE.encode().decode()
    assert naming(text).book.payees == LARGE.payees
    for invalid, problem in (
        (text + " ", "canonical"),
        (text.replace("supplier 1", "supplier 2"), "twice"),
        (text + " " * MAX_ATTACHMENT_BYTES, "not available"),
    ):
        with pytest.raises(WireError, match=problem):
            naming(invalid).check_attachments()
    with pytest.raises(WireError, match=r"above\.USDC: is neither"):
        naming(text, spending=(SpendingTier({"ETH": 1, "USDC": 1}, 3),)).check_attachments()


def test_the_largest_address_book_fits_into_an_attachment():
    longest = NamedRecipient("\U00020000" * MAX_NAME_LENGTH, "c" * 64, "a" * 100)
    book = replace(BOOK, payees=(longest,) * MAX_RECIPIENTS, tokens=BOOK.tokens[:1] * 200)
    assert len(book.encode()) <= MAX_ATTACHMENT_BYTES

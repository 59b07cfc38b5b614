"""The translation of a search text, as people type and paste it, into conditions on the search index."""

import re
from collections.abc import Iterator
from contextlib import suppress

from django.db import connection
from django.db.models import Q

from chains.address_validation import ADDRESS_VALIDATORS
from chains.amounts import MAX_DECIMALS
from chains.evm_networks import KNOWN_CHAINS, TEST_NETWORKS, evm_chain
from quorate.dashboard.search.terms import amount_term, identifier_term, word_terms
from wire import typed_input
from wire.user_input import UserInputError

# A shorter word is often the start of an address or a hash by chance.
_MIN_IDENTIFIER_LENGTH = 6
_EXPLORER_LINK = re.compile(r"https?://[^?]*/(\w{25,})/?(?:[?#].*)?")
_SHORTENED_IDENTIFIER = re.compile(r"(\w{4,})(?:…|\.\.\.)(\w{3,})")
_AROUND_WORD = "$€£\"'“”()[];"


def term_conditions(text: str) -> list[Q]:
    """Return a condition on `SearchTerm` for each word. A request matches if it has a term for every one."""
    # An address that was wrapped in an e-mail, and an amount such as "1 250,50", contain spaces.
    if address := _parse_address(text):
        return [Q(term=identifier_term(address))]
    words = [text] if typed_input.amount_readings(text) else text.split()
    return [condition for word in words for condition in _word_conditions(word.strip(_AROUND_WORD))]


def parse_identifier(text: str) -> str:
    """Return the address or hash in a pasted address, payment link or explorer link, or else the text."""
    link = _EXPLORER_LINK.fullmatch(text)
    return link[1] if link else _parse_address(text) or text


def _word_conditions(word: str) -> Iterator[Q]:
    if amounts := list(_amount_terms(word)):
        # A number can also be the number of an invoice, or the start of a hash.
        yield Q(term__in=[*amounts, word]) | _identifier_start(word)
    elif address := _parse_address(word):
        yield Q(term=identifier_term(address))
    elif link := _EXPLORER_LINK.fullmatch(word):
        yield Q(term=identifier_term(link[1]))
    elif ends := _SHORTENED_IDENTIFIER.fullmatch(word):
        yield _starts_with(identifier_term(ends[1])) & Q(term__endswith=ends[2].casefold())
    else:
        yield from (_starts_with(term) | _identifier_start(term) for term in word_terms(word))


def _amount_terms(word: str) -> Iterator[str]:
    """Yield every amount that the word can mean. "1,250" is ambiguous, so both meanings are searched."""
    for number in typed_input.amount_readings(word).values():
        with suppress(UserInputError):
            yield amount_term(typed_input.parse_amount(number, MAX_DECIMALS), MAX_DECIMALS)


def _parse_address(text: str) -> str:
    """Return the address in a pasted address or payment link of any chain, or "" if the text is neither."""
    named = (evm_chain(chain_id) for chain_id in re.findall(r"@([1-9][0-9]{0,18})", text))
    for chain in (*named, *KNOWN_CHAINS, *TEST_NETWORKS, *ADDRESS_VALIDATORS):
        with suppress(UserInputError):
            return typed_input.parse_payment_link(text, chain).address
    return ""


def _identifier_start(word: str) -> Q:
    return _starts_with(identifier_term(word)) if len(word) >= _MIN_IDENTIFIER_LENGTH else Q()


def _starts_with(prefix: str) -> Q:
    # SQLite uses an index only for a range. In Postgres, a range would depend on the database's collation.
    if connection.vendor == "sqlite":
        return Q(term__gte=prefix, term__lt=f"{prefix}\U0010ffff")
    return Q(term__startswith=prefix)

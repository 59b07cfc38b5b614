"""The translation of a search text, as people type and paste it, into conditions on the search index."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from django.db import connection
from django.db.models import Q, QuerySet

from chains.address_validation import ADDRESS_VALIDATORS
from chains.amounts import MAX_DECIMALS
from chains.evm_networks import KNOWN_CHAINS, TEST_NETWORKS, evm_chain
from quorate.dashboard.models import SearchTerm
from quorate.networks.matching import MIN_IDENTIFIER_LENGTH, SHORTENED_IDENTIFIER
from quorate.search.terms import amount_term, identifier_term, word_terms
from tss import selectors
from tss.models import TssRequest
from wire import typed_input
from wire.policy.address_book import AddressBook
from wire.user_input import UserInputError

_EXPLORER_LINK = re.compile(r"https?://[^?]*/(\w{25,})/?(?:[?#].*)?")
_AROUND_WORD = "$€£\"'“”()[];"
# Matches the start of a request id or digest.
_ID_PREFIX = re.compile(r"[0-9a-f]{6,64}")
_ID_LENGTH = 32
# The index of the notes' substrings needs three characters.
_MIN_SUBSTRING_LENGTH = 3
# Each word is a subquery. A longer text is searched only as a part of a note, or as a digest.
_MAX_WORDS = 12


@dataclass(frozen=True)
class TermPattern:
    """The terms that one word stands for: those in `exact`, and those with one of `starts` and with `end`."""

    exact: tuple[str, ...] = ()
    starts: tuple[str, ...] = ()
    end: str = ""

    def matches(self, term: str) -> bool:
        return term in self.exact or (term.startswith(self.starts) and term.endswith(self.end))

    def request_condition(self) -> Q:
        """Return the condition that the index has such a term for a request."""
        terms = Q(term__in=self.exact)
        for start in self.starts:
            terms |= _starts_with(start) & (Q(term__endswith=self.end) if self.end else Q())
        return Q(pk__in=SearchTerm.objects.filter(terms).values("request"))


def normalize_query(text: str) -> str:
    """Return a search text without invisible characters and repeated spaces."""
    return typed_input.normalize_text(" ".join(typed_input.remove_invisible(text).split()))


def match_requests(rows: QuerySet[TssRequest], text: str) -> Iterator[QuerySet[TssRequest]]:
    """Yield the requests that match the text by their terms, by a part of their note, and by id or digest."""
    if 0 < len(patterns := parse_query(text)) <= _MAX_WORDS:
        yield rows.filter(*(pattern.request_condition() for pattern in patterns))
    # An external id can look like an amount or an address, but the index has it as words. A plain word
    # needs no second query, because the first has found every term that starts with it.
    if (words := word_terms(text)) and not any(text.casefold() in each.starts for each in patterns):
        yield rows.filter(TermPattern((max(words, key=len),)).request_condition(), external_id__iexact=text)
    if len(text) >= _MIN_SUBSTRING_LENGTH:
        # On SQLite, the API's filter matches only the start of a note.
        is_sqlite = connection.vendor == "sqlite"
        yield (
            rows.filter(description__icontains=text)
            if is_sqlite
            else selectors.filter_by_description(rows, text)
        )
    # Pages and nodes show a digest in groups, so a pasted digest contains spaces.
    if _ID_PREFIX.fullmatch(prefix := "".join(text.lower().split())):
        matches = Q(digest__startswith=prefix)
        if prefix.isdecimal():
            # Ids are digits, so the primary key finds this range in any collation, without an index for LIKE.
            ids = prefix.ljust(_ID_LENGTH, "0"), prefix.ljust(_ID_LENGTH, "9")
            matches |= Q(pk__range=ids, pk__startswith=prefix)
        yield rows.filter(matches)


def parse_query(text: str) -> list[TermPattern]:
    """Return a pattern for each word. A request or a payment matches if it has a term for every pattern."""
    # An address that was wrapped in an e-mail, and an amount such as "1 250,50", contain spaces.
    if address := _parse_address(text):
        return [TermPattern((identifier_term(address),))]
    words = [text] if typed_input.amount_readings(text) else text.split()
    return [pattern for word in words for pattern in _word_patterns(word.strip(_AROUND_WORD))]


def find_named_addresses(book: AddressBook, text: str) -> set[str]:
    """Return the addresses of the recipients whose names contain the text."""
    return {each.address for each in book.payees if text.casefold() in each.name.casefold()}


def split_words(text: str) -> list[str]:
    """Return the words of a text that has several, and not too many."""
    words = [word for each in normalize_query(text).split() if (word := each.strip(_AROUND_WORD))]
    return words if 1 < len(words) <= _MAX_WORDS else []


def parse_identifier(text: str) -> str:
    """Return the address or hash in a pasted address, payment link or explorer link, or else the text."""
    link = _EXPLORER_LINK.fullmatch(text)
    return link[1] if link else _parse_address(text) or text


def _word_patterns(word: str) -> Iterator[TermPattern]:
    if amounts := list(_amount_terms(word)):
        # A number can also be the number of an invoice, or the start of a hash.
        yield TermPattern((*amounts, word), _identifier_start(word))
    elif address := _parse_address(word):
        yield TermPattern((identifier_term(address),))
    elif link := _EXPLORER_LINK.fullmatch(word):
        yield TermPattern((identifier_term(link[1]),))
    elif ends := SHORTENED_IDENTIFIER.fullmatch(word):
        yield TermPattern(starts=(identifier_term(ends[1]),), end=ends[2].casefold())
    else:
        yield from (TermPattern(starts=(term, *_identifier_start(term))) for term in word_terms(word))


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


def _identifier_start(word: str) -> tuple[str, ...]:
    return (identifier_term(word),) if len(word) >= MIN_IDENTIFIER_LENGTH else ()


def _starts_with(prefix: str) -> Q:
    # SQLite uses an index only for a range. In Postgres, a range would depend on the database's collation.
    if connection.vendor == "sqlite":
        return Q(term__gte=prefix, term__lt=f"{prefix}\U0010ffff")
    return Q(term__startswith=prefix)

"""The conditions by which a search finds deposits and addresses, which the search index does not have."""

import re
from collections.abc import Callable, Iterable, Iterator

from django.db.models import Q

from quorate.networks.descriptions import Search

# A shorter word is often the start of an address or a hash by chance.
MIN_IDENTIFIER_LENGTH = 6
SHORTENED_IDENTIFIER = re.compile(r"(\w{4,})(?:…|\.\.\.)(\w{3,})")


def match_words(search: Search, match: Callable[[Search], Iterable[Q]]) -> Iterator[Q]:
    """Yield each way to match the whole text, and the condition that a row matches every word."""
    yield from match(search) if search.text else [Q()]
    if search.words:
        yield Q(*(Q(*match(word), _connector=Q.OR) for word in search.words))


def parse_ends(word: str) -> tuple[str, str]:
    """Return the start and the end of a partly typed or shortened address or hash, in lower case."""
    if ends := SHORTENED_IDENTIFIER.fullmatch(word := word.lower()):
        return ends[1], ends[2]
    return word.rstrip("….") if len(word) >= MIN_IDENTIFIER_LENGTH else "", ""


def match_hex(column: str, start: str, end: str = "", prefix: str = "") -> Q:
    """Return the condition that an indexed column of lower-case hex has these ends after its `prefix`."""
    if not re.fullmatch("[0-9a-f]{2,}", start := start.removeprefix("0x")):
        return Q(pk__in=[])
    # Every collation sorts hex digits in this order, and LIKE alone would need another index.
    lookups = {"range": (prefix + start, f"{prefix}{start}g"), "startswith": prefix + start, "endswith": end}
    return Q(**{f"{column}__{name}": value for name, value in lookups.items() if value})

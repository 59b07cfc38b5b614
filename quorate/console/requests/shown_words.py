"""The search for the words that a list shows for a request, such as those of its title and its status."""

from collections.abc import Callable, Iterator, Mapping

from django.db.models import Q, QuerySet

from quorate.console.payments.payment_status import match_request_status
from quorate.console.permissions import Viewer
from quorate.search.query import parse_query
from tss.models import TssRequest
from tss.reports.labels import STATE_LABELS, TYPE_LABELS
from vaults.models import Vault

# A full title and a payment's status are computed, so no index has them, and only this many are compared.
NEWEST = 500
# Each word is a subquery. This is enough for a whole row of a list.
_MAX_WORDS = 20


def split_words(text: str) -> list[str]:
    """Return the words of a text in lower case, without the punctuation around them."""
    return [word for each in text.casefold().split() if (word := each.strip(',.:;·"“”()'))]


def read_newest(rows: QuerySet[TssRequest], describe: Callable[[TssRequest], str]) -> dict[str, list[str]]:
    """Return the words that `describe` gives for each of the newest requests, by id."""
    return {row.pk: split_words(describe(row)) for row in rows.order_by("-created_at", "-id")[:NEWEST]}


def match_newest(newest: Mapping[str, list[str]], word: str) -> Q:
    return Q(pk__in=[pk for pk, words in newest.items() if word.casefold() in words])


def match_type(word: str) -> Q:
    """Match the requests whose type has the word in its label. The result is falsy if no type has."""
    return _match_label("type", TYPE_LABELS, word)


def match_state(word: str) -> Q:
    return _match_label("state", STATE_LABELS, word)


def match_index(word: str) -> Q:
    """Match the requests that have the word in the search index."""
    return Q(*(pattern.request_condition() for pattern in parse_query(word)))


def match_shown(
    viewer: Viewer, rows: QuerySet[TssRequest], text: str, newest: dict[str, list[str]]
) -> Iterator[QuerySet[TssRequest]]:
    """Yield the rows in which each word is shown in the table, or is in the search index."""
    if len(split_words(text)) > _MAX_WORDS:
        return
    vaults = viewer.filter_visible(Vault.objects.all(), "organisation").values_list("pk", "name")
    shown = {}
    for word in split_words(text):
        named = [pk for pk, name in vaults if word in split_words(name)]
        of_vault = Q(vault__in=named) if named else Q()
        shown[word] = match_type(word) | match_state(word) | match_request_status(word) | of_vault
    anywhere = {word: match | match_index(word) for word, match in shown.items()}
    if any(shown.values()):
        yield rows.filter(*anywhere.values())
    if anywhere:
        recent = (match | match_newest(newest, word) for word, match in anywhere.items())
        yield rows.filter(*recent, pk__in=newest)


def _match_label(column: str, labels: Mapping[str, str], word: str) -> Q:
    values = [value for value, label in labels.items() if word.casefold() in split_words(label)]
    return Q(**{f"{column}__in": values}) if values else Q()

"""Subscriptions to events: an event type, or a pattern such as `quorate.deposit.*`.

Patterns are stored as they were given, so they also match the types that later releases add.
"""

from collections.abc import Collection

from foundation.events.catalogue import EVENT_TYPES


def _list_matching(type: str) -> frozenset[str]:
    parts = type.split(".")
    return frozenset((type, *(".".join((*parts[:length], "*")) for length in range(len(parts)))))


# For each event type, these are the subscriptions that receive it.
MATCHING = {type: _list_matching(type) for type in EVENT_TYPES}
PATTERNS = tuple(sorted({name for names in MATCHING.values() for name in names if name not in EVENT_TYPES}))
SUBSCRIPTIONS = (*EVENT_TYPES, *PATTERNS)


def is_subscribed(type: str, subscriptions: Collection[str]) -> bool:
    return not MATCHING[type].isdisjoint(subscriptions)


def expand(subscriptions: Collection[str]) -> list[str]:
    """Return the event types that these subscriptions receive, in the order of the catalogue."""
    return [type for type in EVENT_TYPES if is_subscribed(type, subscriptions)]

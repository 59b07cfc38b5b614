"""Display names for the actor and subject labels of the audit log, such as `member:<id>`."""

import re
from collections import defaultdict
from collections.abc import Iterable

from django.core.exceptions import ValidationError
from django.db.models import Model

# Maps a label's prefix to its model, whose `str()` is the display name. Each app registers its own models.
MODELS: dict[str, type[Model]] = {}
_ACTOR = re.compile(
    r"(?:(?<=[Cc]ancelled by )|(?<=[Rr]etried by ))(?:(member|api_key|rpc_key):[0-9a-f-]{36}|system:\w+)"
)
_PHRASES = {"member": "{}", "api_key": "the API key “{}”", "rpc_key": "the RPC key “{}”"}


def name_actors(reason: str) -> str:
    """Return a reason such as "cancelled by member:<id>" with a name. Older releases stored the label."""

    def name(match: re.Match[str]) -> str:
        if not match[1]:
            return "the coordinator"
        known = resolve_labels([match[0]]).get(match[0])
        return _PHRASES[match[1]].format(known) if known else match[0]

    return _ACTOR.sub(name, reason)


def resolve_labels(labels: Iterable[str]) -> dict[str, str]:
    """Return the display name of each label whose row still exists, with one query per model."""
    ids: dict[str, set[str]] = defaultdict(set)
    for label in labels:
        kind, _, key = label.partition(":")
        if kind in MODELS and key:
            ids[kind].add(key)
    result: dict[str, str] = {}
    for kind, keys in ids.items():
        try:
            rows = MODELS[kind]._base_manager.in_bulk(list(keys))
        except ValidationError, ValueError:
            continue  # An invalid id means that the log was edited, which `audit verify` reports.
        result |= {f"{kind}:{key}": str(row) for key, row in rows.items()}
    return result

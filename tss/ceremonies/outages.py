"""Times in which no node could reach the coordinator. They are no participant's fault."""

from datetime import timedelta

from django.db.models import Max

from foundation.runtime import db_clock
from vaults.models import Node, NodeKind
from wire.node_api.node_api_limits import MAX_WAIT_MS

# A running node calls again when its long poll ends.
SILENCE = timedelta(milliseconds=MAX_WAIT_MS, seconds=10)


def is_unreachable() -> bool:
    """Return whether all nodes have fallen silent. A service signer needs no network, and is left out."""
    seen = Node.objects.exclude(kind=NodeKind.SERVICE).aggregate(newest=Max("last_seen_at"))["newest"]
    return seen is not None and db_clock.now() - seen > SILENCE

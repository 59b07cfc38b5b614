"""Wake-ups that tell signer nodes that the database has an update for them."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

from foundation.runtime import pubsub
from tss.approval_cache import get_voters
from tss.models import Ceremony, TssRequest


def wake_holders(request: TssRequest) -> None:
    """Wake the nodes of all holders that vote on the request or are notified of it, after the commit."""
    wake_nodes(get_voters(request))


def wake_participants(ceremony: Ceremony) -> None:
    """Wake the participants of a ceremony after the commit."""
    wake_nodes(ceremony.members.values_list("node", flat=True))


def wake_nodes(nodes: Iterable[str], events: Mapping[str, str] = MappingProxyType({})) -> None:
    """Wake the nodes with these ids after the commit.

    `events` maps node ids to pushed events (`tss.sync.push_events`). A node without an event is told to sync.
    """
    pubsub.publish({node_id: events.get(node_id, "") for node_id in nodes})

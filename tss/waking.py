"""Calling nodes: there is something for them in the database."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

from runtime import wakeups
from tss.models import Ceremony, TssRequest
from tss.requests.approvals import voters_of


def wake_holders(request: TssRequest) -> None:
    """Wake everybody that the request is shown to, after the commit."""
    wake(voters_of(request))


def wake_participants(ceremony: Ceremony) -> None:
    """Wake the participants of a ceremony after the commit."""
    wake(ceremony.members.values_list("node", flat=True))


def wake(nodes: Iterable[str], letters: Mapping[str, str] = MappingProxyType({})) -> None:
    """Wake the nodes with these ids after the commit. letters: see tss.nodes.letters."""
    wakeups.send({node_id: letters.get(node_id, "") for node_id in nodes})

"""Calling nodes: there is something for them in the database."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

from runtime import wakeups
from runtime.prepared import Prepared, Question
from tss.models import Ceremony, Participant, TssRequest, Voter

_HOLDERS = Prepared(lambda request: Voter.objects.filter(request=request).values_list("node", "node__kind"))
_PARTICIPANTS = Prepared(
    lambda ceremony: Participant.objects.filter(ceremony=ceremony).values_list("node", "node__kind", "index")
)


def wake_holders(request: TssRequest) -> None:
    """Wake everybody that the request is shown to, after the commit."""
    wake(holders(request.pk)())


def holders(request_id: str) -> Question:
    """Everybody that the request is shown to, as `wake` takes them."""
    return _HOLDERS.on(request=request_id)


def participants(ceremony: Ceremony) -> Question:
    """Node id, kind and index of each."""
    return _PARTICIPANTS.on(ceremony=ceremony.pk)


def wake_participants(ceremony: Ceremony) -> None:
    """Wake the participants of a ceremony after the commit."""
    wake((node_id, kind) for node_id, kind, _ in participants(ceremony)())


def wake(nodes: Iterable[tuple[str, str]], letters: Mapping[str, str] = MappingProxyType({})) -> None:
    """Wake these after the commit: id and kind of each. letters: see tss.nodes.letters."""
    wakeups.send({node_id: letters.get(node_id, "") for node_id, _ in nodes})

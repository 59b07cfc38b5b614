"""What a restored vault still lacks: the answers of nodes, and transfers for what it has spent."""

from dataclasses import dataclass

from django.db.models import Q, QuerySet
from django.utils import timezone

from quorate.payments.drivers import list_drivers
from quorate.payments.models import NodeAnswer, RestartWait, VaultRestore
from tss.documents import parse_manifest
from tss.models import ShareSet
from tss.representation import milliseconds
from tss.sync.notify_nodes import wake_nodes
from tss.vault_snapshot import select_epochs_ahead
from vaults.models import GroupType, Node
from vaults.representation import is_outdated
from wire.holders.manifest import Manifest

_NO_WITNESS = "It is a service signer, whose answer never counts. Do not wait for it."


@dataclass(frozen=True)
class Quorum:
    """The holders of a share set. `unanswered` says by node id why an answer is missing or incomplete."""

    role: str
    threshold: int
    nodes: list[Node]
    unanswered: dict[str, str]
    service_signers: list[str]

    @property
    def problems(self) -> dict[str, str]:
        """Return by node id why a node counts as silent.

        A service signer's store may have gone back with the database, which it cannot notice. A group has
        fewer than t service signers (R1), so the answers of its people are always enough.
        """
        return self.unanswered | dict.fromkeys(self.service_signers, _NO_WITNESS)

    @property
    def missing_answers(self) -> int:
        """Return how many more nodes must answer, so that the silent ones cannot have signed alone."""
        return max(0, len(self.problems) - self.threshold + 1)

    @property
    def rows(self) -> list[tuple[Node, str]]:
        return [(node, self.problems.get(node.pk, "")) for node in self.nodes]


def ask_nodes(nodes: QuerySet[Node]) -> None:
    """Ask the nodes what they have signed."""
    ids = list(nodes.values_list("pk", flat=True))
    nodes.update(restore_question=milliseconds(timezone.now()))
    wake_nodes(ids)


def list_quorums(restore: VaultRestore | RestartWait) -> list[Quorum]:
    """Return the rosters that may have signed since the backup.

    The Main group always counts, because it may have created a Signing group that the database lacks.
    """
    groups = restore.vault.groups.exclude(type=GroupType.RECOVERY)
    was_in_use = Q(active=True) | Q(superseded_at__gt=restore.complete_until)
    texts = ShareSet.objects.filter(was_in_use, group__in=groups).order_by("pk").values_list("manifest")
    # A vault without a key may have received it after the backup.
    rosters = (
        parse_manifest(text) for (text,) in texts or groups.filter(retired_at=None).values_list("manifest")
    )
    distinct = {(each.group_id, each.threshold, each.node_ids): each for each in rosters}
    return [_load_quorum(restore, each) for each in distinct.values()]


def _load_quorum(restore: VaultRestore | RestartWait, roster: Manifest) -> Quorum:
    nodes, answers = Node.objects.in_bulk(roster.node_ids), NodeAnswer.objects.in_bulk(roster.node_ids)
    problems = {}
    for node_id in roster.node_ids:
        node, answer = nodes.get(node_id), answers.get(node_id)
        if answer is None or answer.question < milliseconds(restore.entered_at):
            is_old = node and is_outdated(node)
            problems[node_id] = "Its software is too old to answer." if is_old else "It has not answered."
        elif answer.complete_since >= milliseconds(restore.complete_until):
            problems[node_id] = "It cannot show all that it has signed since the backup."
    # The roster decides, because a restored database may not know the node's kind.
    services = [card.node_id for card in roster.holders if card.kind == "service"]
    return Quorum(roster.role, roster.threshold, sorted(nodes.values(), key=str), problems, services)


def explain_silence(restore: VaultRestore | RestartWait, quorums: list[Quorum]) -> str:
    """Return why the nodes' answers may lack a signature, or "" if they cover every signing quorum."""
    if any(each.missing_answers for each in quorums):
        return "Too few nodes have said what they signed."
    if select_epochs_ahead(restore.vault_id).exists():
        return "A node has newer key shares than the database knows."
    return ""


def explain_unknown(restore: VaultRestore) -> str:
    """Name what the vault has spent since the backup without a known transfer. Raises ProviderUnavailable."""
    return " ".join(filter(None, (each.explain_unknown(restore) for each in list_drivers())))

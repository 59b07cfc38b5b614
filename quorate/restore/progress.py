"""What a restored vault still lacks: the answers of nodes, and transfers for what it has spent."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet
from django.utils import timezone

from quorate.payments.drivers import list_drivers
from quorate.payments.models import NodeAnswer, RestartWait, VaultRestore
from tss.documents import parse_manifest
from tss.models import ShareSet
from tss.representation import milliseconds
from tss.sync.notify_nodes import wake_nodes
from tss.vault_snapshot import select_epochs_ahead
from vaults.models import Group, GroupType, Node, Vault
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


@dataclass(frozen=True)
class Answers:
    """The rosters that may have signed since a vault's backup. `is_behind` is as in `GroupReadiness`."""

    quorums: list[Quorum]
    is_behind: bool

    @property
    def silence(self) -> str:
        """Return why the nodes' answers may lack a signature, or "" if they cover every signing quorum."""
        if any(each.missing_answers for each in self.quorums):
            return "Too few nodes have said what they signed."
        return "A node has newer key shares than the database knows." if self.is_behind else ""


def load_answers(restores: Sequence[VaultRestore | RestartWait]) -> list[Answers]:
    """Return the answers for each of the restores, in five queries.

    The Main group always counts, because it may have created a Signing group that the database lacks.
    """
    vaults = [each.vault_id for each in restores]
    groups = Group.objects.filter(vault__in=vaults).exclude(type=GroupType.RECOVERY)
    since = min((each.complete_until for each in restores), default=timezone.now())
    sets = ShareSet.objects.filter(Q(active=True) | Q(superseded_at__gt=since), group__in=groups)
    used, planned = defaultdict[UUID, list[Any]](list), defaultdict(list)
    for vault, *row in sets.order_by("pk").values_list("group__vault", "manifest", "active", "superseded_at"):
        used[vault].append(row)
    for vault, text in groups.filter(retired_at=None).values_list("vault", "manifest"):
        planned[vault].append(text)

    def list_rosters(restore: VaultRestore | RestartWait) -> list[Manifest]:
        texts = [
            text for text, active, end in used[restore.vault_id] if active or end > restore.complete_until
        ]
        # A vault without a key may have received it after the backup.
        parsed = map(parse_manifest, texts or planned[restore.vault_id])
        return list({(each.group_id, each.threshold, each.node_ids): each for each in parsed}.values())

    rosters = list(map(list_rosters, restores))
    ids = {node_id for each in chain(*rosters) for node_id in each.node_ids}
    nodes, answers = Node.objects.in_bulk(ids), NodeAnswer.objects.in_bulk(ids)
    ahead = Vault.objects.filter(Exists(select_epochs_ahead(OuterRef("pk"))), pk__in=vaults)
    behind = set(ahead.values_list("pk", flat=True))
    return [
        Answers([_build_quorum(restore, each, nodes, answers) for each in own], restore.vault_id in behind)
        for restore, own in zip(restores, rosters, strict=True)
    ]


def _build_quorum(
    restore: VaultRestore | RestartWait,
    roster: Manifest,
    nodes: dict[str, Node],
    answers: dict[str, NodeAnswer],
) -> Quorum:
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
    known = sorted((nodes[each] for each in roster.node_ids if each in nodes), key=str)
    return Quorum(roster.role, roster.threshold, known, problems, services)


def explain_unknown(restore: VaultRestore) -> str:
    """Name what the vault has spent since the backup without a known transfer. Raises ProviderUnavailable."""
    return " ".join(filter(None, (each.explain_unknown(restore) for each in list_drivers())))

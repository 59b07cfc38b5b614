"""A database that is older than the share sets of the nodes: it was restored from an old dump.

The holders' stores are the truth about share sets. Whoever holds a later certified set than these rows know
of says so with every call; until the rows have it (tss.restoring), nothing that changes shares of the vault
starts, so that no epoch is made twice. A holder can lie about it; who said it is shown, and the word of one
that is being replaced no longer counts: a holder to be got rid of must not be able to forbid just that.
"""

import uuid
from collections.abc import Mapping
from typing import Any

from django.db.models import Exists, F, Max, OuterRef, Q, QuerySet
from django.db.models.functions import Coalesce

from audit import rationing
from quorate.db import BoundQuery, CompiledQuery
from tss.models import Ceremony, CeremonyState, ReportedSet
from tss.nodes import proved
from vaults.actors import Actor
from vaults.models import Group, Holder, HolderStatus, Node
from vaults.selectors import parse_id
from wire.limits import MAX_EPOCHS


def query(vault_id: uuid.UUID) -> BoundQuery:
    """Return the query that `problem` runs, for `preload`."""
    return _BEYOND.bind(vault=vault_id)


def problem(vault_id: uuid.UUID) -> str:
    """Why nothing that changes shares of the vault may start, or ""."""
    for epoch, known, _ in query(vault_id)():
        return (
            f"nodes hold a later share set (epoch {epoch}) than this database (epoch {known}), "
            "which takes it back from them"
        )
    return ""


def witnesses(vault_id: uuid.UUID) -> list[str]:
    """The node ids of the holders who say so."""
    return sorted({node_id for _, _, node_id in query(vault_id)()})


def compare(node: Node, epochs: Mapping[str, int]) -> None:
    """Note the groups of which the node, one of their holders, has another newest set than these rows.

    epochs: group id -> epoch of the newest certified set in the node's store; of a group that it leaves out
    it has none, unless it names as many as it may.
    """
    claimed = {key: epoch for text, epoch in epochs.items() if (key := parse_id(text)) is not None}
    # While a ceremony can end well the nodes may have its certificate before it arrives here.
    # Not by a list of states: each has an index of its own, without which all that was ever signed is read.
    either = Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED)
    listening = Ceremony.objects.filter(either, vault=OuterRef("vault"))
    groups = Group.objects.filter(~Exists(listening), holders__node=node, retired_at=None)
    if len(epochs) >= MAX_EPOCHS:
        groups = groups.filter(pk__in=list(claimed))
    same, proven = [], proved.epochs(node)
    for group in groups.select_related("vault").annotate(known=Coalesce(Max("share_sets__epoch"), 0)):
        epoch = claimed.get(group.pk, 0)
        if epoch < proven.get(group.pk, 0) and not _said_before(node, group, epoch):
            proved.forget(node, group.vault_id)  # it was restored from a backup just now
        if epoch == group.known:
            same.append(group.pk)
        else:
            _note(node, group, epoch, group.known)
    ReportedSet.objects.filter(node=node, group__in=same).delete()


def _said_before(node: Node, group: Group, epoch: int) -> bool:
    return ReportedSet.objects.filter(group=group, node=node, epoch=epoch).exists()


def _note(node: Node, group: Group, epoch: int, known: int) -> None:
    ReportedSet.objects.update_or_create(group=group, node=node, defaults={"epoch": epoch})
    if epoch > known and rationing.due(("later_set", node.pk, group.pk)):
        Actor.of_node(node).did(
            "share_set.missing",
            f"group:{group.pk}",
            {"epoch": epoch, "known": known},
            group.vault.organisation_id,
        )


def _reported(vault: Any) -> "QuerySet[ReportedSet, tuple[int, int, str]]":
    """Epoch as the node says, epoch of the rows, node id; the highest first."""
    known = Coalesce(Max("group__share_sets__epoch"), 0)
    holds = Holder.objects.filter(group=OuterRef("group"), node=OuterRef("node"), status=HolderStatus.VALID)
    rows = ReportedSet.objects.filter(Exists(holds), group__vault=vault, group__retired_at=None)
    rows = rows.annotate(known=known).filter(epoch__gt=F("known"))
    return rows.order_by("-epoch").values_list("epoch", "known", "node")


_BEYOND = CompiledQuery(_reported)

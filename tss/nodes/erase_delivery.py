"""Delivery of completed Erase requests to the nodes that still report shares of the erased group (R16).

A node stops reporting a group once it has verified the Erase. A node that was offline, upgraded late or
restored from an older backup therefore receives the Erase with its next sync request.
"""

import uuid
from collections.abc import Iterable, Mapping
from typing import Any

from django.db.models import Exists, OuterRef, QuerySet, Subquery
from django.utils import timezone

from foundation.audit import throttle
from tss import history, proofs
from tss.documents import parse_intent
from tss.models import Erasure, NodeEpoch, SetStatement, ShareSet
from vaults.models import Node, Vault
from wire.ceremonies.share_set_statement import ERASED
from wire.node_api.node_api_limits import MAX_EPOCHS

# Each Erase comes with the vault's whole chain of certificates.
_MAX_PER_RESPONSE = 2


def find_pending_erasures(node: Node) -> list[tuple[Erasure, int | None]]:
    """Return the current Erase requests that the node may lack, oldest first, each with the node's epoch.

    The epoch is None if the node has not been asked yet. The Erase does not wait for the answer, because the
    node would refuse it once it has learned of a later policy or Main share set.
    """
    copies = NodeEpoch.objects.filter(node=node, group=OuterRef("group")).exclude(epoch=0)
    rows = Erasure.objects.filter(Exists(copies), valid_until__gt=timezone.now()).select_related("group")
    return [(row, row.epoch) for row in rows.annotate(epoch=Subquery(copies.values("epoch"))).order_by("pk")]


def list_erasures_for_node(
    node: Node, epochs: Mapping[str, int], current: Iterable[tuple[uuid.UUID, int]], *, partial: bool = False
) -> list[dict[str, Any]]:
    """Return the newest Erase of each group whose shares the node still uses, each at most once a minute.

    `current` has the group id and the id of each current Erase, oldest first. The node may also hold the
    groups that `epochs` omits, if the report is `partial` or has the maximum number of groups.
    """
    erasures: list[dict[str, Any]] = []
    for group_id, erasure_id in dict(current).items():
        may_hold = str(group_id) in epochs or partial or len(epochs) >= MAX_EPOCHS
        if not may_hold or len(erasures) == _MAX_PER_RESPONSE:
            continue
        if not throttle.should_record((node.pk, "erasure", erasure_id)):
            continue
        # A node may name any group, but it learns only about groups in which it took part.
        sets = ShareSet.objects.filter(group=group_id, ceremony__members__node=node)
        erased = SetStatement.objects.filter(node=node, state=ERASED, ceremony__share_set__group=group_id)
        if sets.exists() and (str(group_id) in epochs or erased.count() < sets.count()):
            erasures += _serialize_erasures(Erasure.objects.filter(pk=erasure_id))
    return erasures


def list_vault_erasures(node: Node, vault: Vault) -> list[dict[str, Any]]:
    """Return the vault's current Erase requests of groups in which the node took part.

    A node that learned of a later policy first would refuse them, so they accompany every policy change.
    """
    groups = ShareSet.objects.filter(group__vault=vault, ceremony__members__node=node).values("group")
    current = Erasure.objects.filter(group__in=groups, valid_until__gt=timezone.now())
    return _serialize_erasures(current)


def _serialize_erasures(erasures: QuerySet[Erasure]) -> list[dict[str, Any]]:
    return [_serialize_erasure(each) for each in erasures.select_related("request").order_by("pk")]


def _serialize_erasure(erasure: Erasure) -> dict[str, Any]:
    request = erasure.request
    documents, intent = proofs.build_historic_documents(request), parse_intent(request.intent)
    if intent.history and intent.source:
        # This entry shows what all Main holders know, and a node that was offline has not downloaded it yet.
        dealings = history.load_dealings(request.vault_id, [intent.source.certificate_hash.hex()])
        documents["decrees"] += [each for each in dealings if each not in documents["decrees"]]
    return {"documents": documents, "proof": proofs.to_base64(bytes(erasure.proof))}

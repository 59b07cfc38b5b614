"""Catch-up for nodes that are behind: they receive the certificate of their group's active set (R25, R30).

A node that was offline catches up with it. A node restored from an old backup learns that it is outdated, and
a former holder learns which set retired its share (R26).
"""

from collections.abc import Iterator, Mapping

from django.db.models import Q

from tss.documents import parse_intent, parse_manifest
from tss.models import RequestType, ShareSet, State
from tss.proofs import load_certificate_chain
from tss.sync.proof_cache import MAX_CERTIFICATES
from vaults.models import Node
from vaults.selectors import parse_id
from wire.node_api_limits import MAX_EPOCHS

# This limits the missing sets in one response, because each set comes with its certificate chain.
_MAX_SETS = 16


def find_missing_certificates(node: Node, epochs: Mapping[str, int]) -> tuple[bytes, ...]:
    """Return the certificates that the node lacks according to `epochs`, with the chains that lead to them.

    `epochs` maps group ids to the epoch of the newest certified set in the node's store. The chain is needed
    because a node that missed several sets cannot verify the newest alone.
    """
    missing_sets = {
        each.pk: each for each in (*_find_newer_sets(node, epochs), *_find_successor_sets(node, epochs))
    }
    newest = sorted(missing_sets.values(), key=lambda share_set: share_set.pk, reverse=True)[:_MAX_SETS]
    held = Q(pk=None)
    for group_id, epoch in epochs.items() if newest else ():
        held |= Q(group=parse_id(group_id), epoch=epoch)
    held_hashes = ShareSet.objects.filter(held).values_list("certificate_hash", flat=True)
    # A node that is further behind verifies the rest with the next request that it receives.
    return load_certificate_chain([each.certificate_hash for each in newest], held_hashes)[:MAX_CERTIFICATES]


def _find_newer_sets(node: Node, epochs: Mapping[str, int]) -> Iterator[ShareSet]:
    """Yield the active share sets of the node's groups that are newer than the epochs it reported."""
    active = ShareSet.objects.filter(active=True, group__share_sets__ceremony__members__node=node)
    for share_set in active.select_related("group").distinct():
        reported_epoch = epochs.get(str(share_set.group_id))
        if reported_epoch is None:
            # A node that only dealt, or has erased its last share, needs no certificate.
            holds = node.tss_node_id in parse_manifest(share_set.manifest).node_ids
            # A node that reports the maximum number of groups may hold sets that it did not report.
            reported_epoch = 0 if holds and len(epochs) < MAX_EPOCHS else share_set.epoch
        if reported_epoch < share_set.epoch:
            yield share_set


def _find_successor_sets(node: Node, epochs: Mapping[str, int]) -> Iterator[ShareSet]:
    """Yield the Recovery sets by which a new group replaced a group whose shares the node still holds."""
    group_ids = [key for text in epochs if (key := parse_id(text)) is not None]
    # A node can report any group, even of another organisation, but learns only about groups in which it took
    # part.
    replaced = ShareSet.objects.filter(
        group__in=group_ids, group__retired_at__isnull=False, ceremony__members__node=node
    )
    successors = ShareSet.objects.filter(
        group__vault__in=replaced.values("group__vault"),
        ceremony__request__type=RequestType.RECOVERY,
        ceremony__request__state=State.SUCCEEDED,
    )
    for share_set in successors.exclude(group__in=group_ids).select_related("group", "ceremony__request"):
        retired = {each.group_id for each in parse_intent(share_set.ceremony.request.intent).retires}
        if retired & set(epochs):
            yield share_set

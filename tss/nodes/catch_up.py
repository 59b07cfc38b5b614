"""Catch-up for nodes that are behind: they receive the certificate of their group's active set (R25, R30).

A node that was offline catches up with it. A node restored from an old backup learns that it is outdated, and
a former holder learns which set retired its share (R26).
"""

from collections.abc import Iterator, Mapping, Sequence

from django.db.models import Q, QuerySet

from tss.documents import parse_intent, parse_manifest
from tss.models import RequestType, ShareSet, State
from tss.proofs import load_certificate_chain
from tss.sync.proof_cache import MAX_CERTIFICATES
from vaults.models import Node
from vaults.selectors import parse_id
from wire.node_api.node_api_limits import MAX_EPOCHS

# This limits the missing sets in one response, because each set comes with its certificate chain.
_MAX_SETS = 16


def find_missing_sets(node: Node, epochs: Mapping[str, int], *, partial: bool = False) -> list[ShareSet]:
    """Return the share sets that the node lacks according to `epochs`, newest first.

    `epochs` maps group ids to the epoch of the newest certified set in the node's store, or to 0. An omitted
    group counts as 0, unless the report is `partial` or has the maximum number of groups.
    """
    held = {group_id: epoch for group_id, epoch in epochs.items() if epoch}
    active = ShareSet.objects.filter(active=True, group__share_sets__ceremony__members__node=node)
    if partial or len(epochs) >= MAX_EPOCHS:
        active = active.filter(group__in=[key for text in epochs if (key := parse_id(text)) is not None])
    missing = {*_find_newer_sets(node, held, active), *_find_successor_sets(node, held)}
    return sorted(missing, key=lambda share_set: share_set.pk, reverse=True)


def load_missing_certificates(missing: Sequence[ShareSet], epochs: Mapping[str, int]) -> tuple[bytes, ...]:
    """Return the certificates of the first `missing` sets, with the chains from the node's own `epochs`.

    The chain is needed because a node that missed several sets cannot verify the newest alone.
    """
    newest = missing[:_MAX_SETS]
    held = Q(pk=None)
    for group_id, epoch in epochs.items() if newest else ():
        held |= Q(group=parse_id(group_id), epoch=epoch)
    held_hashes = ShareSet.objects.filter(held).values_list("certificate_hash", flat=True)
    # A node that is further behind verifies the rest with the next request that it receives.
    tips = [_find_page_end(each, epochs.get(str(each.group_id), 0)).certificate_hash for each in newest]
    return load_certificate_chain(tips, held_hashes)[:MAX_CERTIFICATES]


def _find_page_end(newest: ShareSet, held_epoch: int) -> ShareSet:
    """Return the group's last set that can fit into a response, so that no sync reads the whole chain."""
    if newest.epoch <= (last := held_epoch + MAX_CERTIFICATES):
        return newest
    return ShareSet.objects.filter(group=newest.group_id, epoch=last).first() or newest


def _find_newer_sets(node: Node, epochs: Mapping[str, int], active: QuerySet[ShareSet]) -> Iterator[ShareSet]:
    """Yield those of the `active` share sets that are newer than the epochs that the node reported."""
    for share_set in active.select_related("group").distinct():
        reported_epoch = epochs.get(str(share_set.group_id))
        if reported_epoch is None:
            # A node that only dealt, or has erased its last share, needs no certificate.
            holds = node.tss_node_id in parse_manifest(share_set.manifest).node_ids
            reported_epoch = 0 if holds else share_set.epoch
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

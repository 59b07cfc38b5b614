"""The updates that follow from a node's epochs: the certificates and the Erase requests that it lacks."""

import uuid
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from foundation.audit import throttle
from tss.nodes import catch_up, erase_delivery
from tss.sync import epoch_copies, reported_epochs
from vaults.models import Node
from wire.node_api.node_api_limits import MAX_EPOCHS


@dataclass(frozen=True)
class ShareUpdates:
    """The part of a sync response that concerns share sets. `epochs_wanted` has the groups to ask about."""

    certificates: tuple[bytes, ...] = ()
    erasures: list[dict[str, Any]] = field(default_factory=list)
    epochs_wanted: list[str] = field(default_factory=list)


def find_for_full_report(
    node: Node,
    epochs: Mapping[str, int],
    current: Iterable[tuple[uuid.UUID, int]],
    *,
    with_certificates: bool,
) -> ShareUpdates:
    """Return the updates for a node that has listed its epochs. `current` has its groups' Erase requests."""
    certificates: tuple[bytes, ...] = ()
    # The certificates are looked up when the node's epochs change, and occasionally otherwise. A node that
    # cannot use them must not get an immediate response to every poll.
    if with_certificates and throttle.should_record((node.pk, "certificates"), frozenset(epochs.items())):
        certificates = catch_up.load_missing_certificates(catch_up.find_missing_sets(node, epochs), epochs)
    return ShareUpdates(certificates, erase_delivery.list_erasures_for_node(node, epochs, current))


def find_for_due_groups(
    node: Node, due: Sequence[tuple[uuid.UUID, int | None]], *, with_certificates: bool
) -> ShareUpdates:
    """Check the `due` rows of the coordinator's copy of a node's epochs, and return the updates."""
    if not due:
        return ShareUpdates()
    wanted = [str(group_id) for group_id, epoch in due if epoch is None][:MAX_EPOCHS]
    known = [group_id for group_id, epoch in due if epoch is not None]
    # A node with fewer groups lists them all after a restart or a failure, so it does not hold the others.
    partial = len(due) >= MAX_EPOCHS
    if not (known and with_certificates):
        # The groups stay due. Only the Erase requests cannot wait for a later response.
        return ShareUpdates(erasures=_find_erasures(node, partial=partial)[0], epochs_wanted=wanted)
    check = epoch_copies.start_check(node, known)
    held = {group_id: epoch for group_id, epoch in check.epochs.items() if epoch}
    erasures, unsettled = _find_erasures(node, partial=partial)
    unsettled |= reported_epochs.compare_epochs(node, check.epochs, partial=True)
    missing = catch_up.find_missing_sets(node, check.epochs, partial=True)
    unsettled |= {row.group.vault_id for row in missing}
    # A response holds only a few Erase requests, and the others must not wait for a minute.
    check.finish(unsettled, repeat_at_once=bool(erasures))
    return ShareUpdates(catch_up.load_missing_certificates(missing, held), erasures, wanted)


def _find_erasures(node: Node, *, partial: bool) -> tuple[list[dict[str, Any]], set[uuid.UUID]]:
    """Return the Erase requests to send now, and the ids of the vaults in which the node may lack one.

    With `partial`, the node may hold the groups whose epoch is unknown.
    """
    pending = erase_delivery.find_pending_erasures(node)
    held = {str(row.group_id): epoch for row, epoch in pending if epoch}
    current = [(row.group_id, row.pk) for row, _ in pending]
    erasures = erase_delivery.list_erasures_for_node(node, held, current, partial=partial)
    return erasures, {row.group.vault_id for row, _ in pending}

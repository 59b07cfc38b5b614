"""Safety checks on a new roster: the operators needed to use the key, quorum overlap and approvers (R29)."""

from collections import Counter
from collections.abc import Sequence

from tss.builders.context import CreationContext
from tss.documents import parse_manifest
from vaults.errors import invalid
from vaults.models import Node, NodeKind
from vaults.recovery_overlap import overlap_warning
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.policy.required_approvals import check_enough_holders

_SERVICE = "service"


def count_operators_needed(manifest: Manifest, context: CreationContext) -> int:
    """Return the smallest number of operators that could use the key once the new share set exists.

    The minimum is taken over all usable share sets. A set that was superseded, or whose group was deleted,
    stays usable until n - t + 1 holders have erased their shares (R28).
    """
    rosters = [
        roster
        for text, erased in context.unerased_sets
        if (roster := parse_manifest(text)).participants - erased >= roster.threshold
    ]
    rosters.append(manifest)
    node_ids = {node_id for roster in rosters for node_id in roster.node_ids}
    operators = {node.pk: _get_operator(node) for node in context.get_nodes(node_ids).values()}
    return min(
        _count_fewest_operators([operators[node_id] for node_id in r.node_ids], r.threshold) for r in rosters
    )


def check_overlap(manifest: Manifest, context: CreationContext) -> None:
    """Raise ServiceError 2006 if the roster overlaps too much with the Main group, unless that is accepted.

    The check made at the group's creation is repeated, because the holders or the Main group may have
    changed.
    """
    if context.main is None or context.params.accept_overlap:
        return
    if problem := overlap_warning(manifest, parse_manifest(context.main.manifest)):
        raise invalid(
            context.names.target, f"{problem}. Choose other holders for it, or send accept_overlap: true"
        )


def check_enough_approvers(manifest: Manifest, context: CreationContext) -> None:
    """Raise ServiceError 2006 if the roster has fewer holders than the policy requires approvals.

    Such a Main or Recovery group could never approve a request (R12).
    """
    try:
        check_enough_holders(context.policy, manifest.participants)
    except WireError as error:
        raise invalid(context.names.target, error.message) from None


def _get_operator(node: Node) -> str:
    """Return an id for the node's operator: its owner, or the node itself if it has no owner.

    All service signers count as one operator (R1).
    """
    if node.kind == NodeKind.SERVICE:
        return _SERVICE
    return node.pk if node.owner_id is None else str(node.owner_id)


def _count_fewest_operators(operators: Sequence[str], threshold: int) -> int:
    """Return the fewest operators that together hold `threshold` shares. Pass one operator per share."""
    shares = 0
    for number, (_, count) in enumerate(Counter(operators).most_common(), start=1):
        shares += count
        if shares >= threshold:
            return number
    raise ValueError("there are fewer shares than the threshold")

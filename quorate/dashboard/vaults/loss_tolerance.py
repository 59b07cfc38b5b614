"""Loss tolerance of a vault: whether it can still sign or be recovered if some of its holders are lost."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from math import comb

from vaults.models import Group, GroupType, Node, NodeKind
from wire.holders.quorum_overlap import overlap_warning

# With more states than this, computing the exact table would take too long for a page.
_MAX_STATES = 50_000


@dataclass(frozen=True)
class RemainingGroup:
    """A group after some nodes are lost. `left` holds the ids of its remaining nodes."""

    group: Group
    left: tuple[str, ...]

    @property
    def able(self) -> bool:
        """Return whether enough holders remain to reach the threshold."""
        return len(self.left) >= self.group.threshold

    @property
    def spare(self) -> int:
        """Return how many more holders the group can lose."""
        return len(self.left) - self.group.threshold


@dataclass(frozen=True)
class LossOutlook:
    """What a vault can still do after some nodes are lost.

    `can_sign` is true if the Main group or a Signing group reaches its threshold. `can_recover` is true if
    the Main group (by a Reshare) or a Recovery group can give shares to new holders. If both are false, the
    key is lost unless holders return.
    """

    groups: tuple[RemainingGroup, ...]
    can_sign: bool
    can_recover: bool

    @property
    def verdict(self) -> str:
        """Return "safe", "stuck" (can only sign), "recoverable" (can only recover) or "lost"."""
        return verdict(self.can_sign, self.can_recover)


def verdict(can_sign: bool, can_recover: bool) -> str:
    """Return "safe", "stuck" (can only sign), "recoverable" (can only recover) or "lost"."""
    if can_sign:
        return "safe" if can_recover else "stuck"
    return "recoverable" if can_recover else "lost"


def simulate_loss(groups: Sequence[Group], gone: Collection[str]) -> LossOutlook:
    """Return what the vault's groups can still do if the nodes in `gone` are lost. Prefetch `holders`."""
    left = tuple(
        RemainingGroup(
            group, tuple(holder.node_id for holder in group.holders.all() if holder.node_id not in gone)
        )
        for group in groups
    )
    able = {remaining.group.type for remaining in left if remaining.able}
    return LossOutlook(left, *_capabilities(able))


def spending_limit_factors(groups: Sequence[Group]) -> list[tuple[Group, str, int]]:
    """Return, for each signing group, how many times a per-node spending limit the group can spend in total.

    The first factor applies while all nodes are honest, and the second if t - 1 nodes are compromised. Only
    factors can be given, because nodes do not disclose their limits. The Main group is used if there is no
    Signing group.
    """
    signing = [group for group in groups if group.type == GroupType.SIGNING]
    return [
        (group, f"{group.participants / group.threshold:.3g}", group.participants - group.threshold + 1)
        for group in signing or [group for group in groups if group.type == GroupType.MAIN]
    ]


def overlap_warnings(groups: Sequence[Group]) -> list[tuple[Group, str]]:
    """Return the signing groups in which two quorums may share no honest node. Prefetch `holders`."""
    node_ids_by_group = {
        group: {holder.node_id for holder in group.holders.all()}
        for group in groups
        if group.type != GroupType.RECOVERY
    }
    nodes = Node.objects.filter(pk__in={node_id for ids in node_ids_by_group.values() for node_id in ids})
    service_signer_ids = set(nodes.filter(kind=NodeKind.SERVICE).values_list("pk", flat=True))
    return [
        (group, warning)
        for group, ids in node_ids_by_group.items()
        if (warning := overlap_warning(group.threshold, group.participants, len(ids & service_signer_ids)))
    ]


@dataclass(frozen=True)
class LossTableRow:
    """The outcomes when `lost` holders are lost.

    `ways` is the number of ways to choose these holders. The other fields count the choices that lead to each
    verdict, and `gone` counts those that lose the key.
    """

    lost: int
    ways: int
    safe: int
    recoverable: int
    stuck: int
    gone: int

    def percent(self, ways: int) -> int:
        """Return `ways` as a rounded percentage that is 0 only for none and 100 only for all."""
        if ways in (0, self.ways):
            return 100 * (ways == self.ways)
        return min(99, max(1, round(100 * ways / self.ways)))

    @property
    def cells(self) -> tuple[tuple[str, int, int], ...]:
        """Return (verdict, percentage, percentage in tenths) for each verdict. Tenths set the colour."""
        counts = {"safe": self.safe, "recoverable": self.recoverable, "stuck": self.stuck, "lost": self.gone}
        percents = {name: self.percent(ways) for name, ways in counts.items()}
        return tuple((name, percent, -(-percent // 10)) for name, percent in percents.items())


def loss_table(groups: Sequence[Group]) -> list[LossTableRow] | None:
    """Return a row of outcomes for each number of lost holders, up to the number that always loses the key.

    The result is exact. Every choice of nodes is counted once, and choices that cause the same losses in
    every group are counted together. Return None if there are too many combinations. Prefetch `holders`.
    """
    fatal_losses = [group.participants - group.threshold + 1 for group in groups]
    members = [{holder.node_id for holder in group.holders.all()} for group in groups]
    nodes = sorted(set().union(*members)) if members else []
    # Maps (number of lost nodes, losses per group) to the number of choices. A group's losses are capped at
    # the number that puts it below its threshold.
    states: dict[tuple[int, tuple[int, ...]], int] = {(0, (0,) * len(groups)): 1}
    for node in nodes:
        is_in_group = [node in group for group in members]
        next_states = dict(states)
        for (lost, losses), ways in states.items():
            after = tuple(
                min(n + h, cap) for n, h, cap in zip(losses, is_in_group, fatal_losses, strict=True)
            )
            key = (lost + 1, after)
            next_states[key] = next_states.get(key, 0) + ways
        states = next_states
        if len(states) > _MAX_STATES:
            return None
    rows = [_table_row(lost, len(nodes), states, groups, fatal_losses) for lost in range(len(nodes) + 1)]
    last = next((row.lost for row in rows if row.gone == row.ways), len(nodes))
    return rows[: last + 1]


def _table_row(
    lost: int,
    nodes: int,
    states: dict[tuple[int, tuple[int, ...]], int],
    groups: Sequence[Group],
    fatal: Sequence[int],
) -> LossTableRow:
    """Add up the states with `lost` lost nodes into one row of the table."""
    counts = dict.fromkeys(("safe", "recoverable", "stuck", "lost"), 0)
    for (number, losses), ways in states.items():
        if number == lost:
            able = {g.type for g, n, cap in zip(groups, losses, fatal, strict=True) if n < cap}
            counts[verdict(*_capabilities(able))] += ways
    return LossTableRow(lost, comb(nodes, lost), *counts.values())


def _capabilities(types: Collection[str]) -> tuple[bool, bool]:
    """Return (can sign, can recover), given the types of the groups that still reach their threshold."""
    main = GroupType.MAIN in types
    return main or GroupType.SIGNING in types, main or GroupType.RECOVERY in types

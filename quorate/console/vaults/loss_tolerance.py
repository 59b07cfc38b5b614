"""Loss tolerance of a vault: whether it can still sign or be recovered if some of its holders are lost."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from math import comb

from tss.abilities import cap_approvals
from tss.documents import parse_manifest, parse_policy
from vaults.models import Group, GroupType, Node, NodeKind
from vaults.selectors import signing_groups, signing_type
from wire.holders.quorum_overlap import overlap_warning
from wire.intents.intent import RECOVERY, SIGN
from wire.policy.required_approvals import source_approvals_needed

# With more states than this, computing the exact table would take too long for a page.
_MAX_STATES = 50_000


@dataclass(frozen=True)
class RemainingGroup:
    """A group after some nodes are lost. `left` holds the ids of its remaining nodes."""

    group: Group
    left: tuple[str, ...]

    @property
    def needed(self) -> int:
        """Return the approvals that the group needs to pay or to replace holders."""
        group, vault = self.group, self.group.vault
        type = RECOVERY if group.type == GroupType.RECOVERY else SIGN
        needed = source_approvals_needed(
            type, group.threshold, group.participants, parse_policy(vault.policy), ()
        )
        return cap_approvals(
            needed,
            type,
            parse_manifest(group.manifest),
            group.holders.all(),
            is_proved=bool(vault.history_tip),
        )

    @property
    def able(self) -> bool:
        """Return whether enough holders remain to approve a request."""
        return len(self.left) >= self.needed

    @property
    def spare(self) -> int:
        """Return how many more holders the group can lose."""
        return len(self.left) - self.needed


@dataclass(frozen=True)
class LossOutlook:
    """What a vault can still do after some nodes are lost.

    `can_sign` is true if a group that signs has enough holders. `can_recover` is true if the Main group (by a
    Reshare) or a Recovery group can give shares to new holders.
    """

    groups: tuple[RemainingGroup, ...]
    can_sign: bool
    can_recover: bool

    @property
    def has_main(self) -> bool:
        return any(each.able and each.group.type == GroupType.MAIN for each in self.groups)

    @property
    def has_enough_shares(self) -> bool:
        """Return whether an offline recovery is possible, to which the policy does not apply."""
        return any(len(each.left) >= each.group.threshold for each in self.groups)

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
            group,
            tuple(
                holder.node_id
                for holder in group.holders.all()
                if holder.can_approve and holder.node_id not in gone
            ),
        )
        for group in groups
    )
    able = {remaining.group.type for remaining in left if remaining.able}
    return LossOutlook(left, *_capabilities(able, groups))


def spending_limit_factors(groups: Sequence[Group]) -> list[tuple[Group, str, int]]:
    """Return, for each signing group, how many times a per-node spending limit the group can spend in total.

    The first factor applies while all nodes are honest, and the second if t - 1 nodes are compromised. Only
    factors can be given, because nodes do not disclose their limits. The Main group is used if there is no
    Signing group.
    """
    return [
        (group, f"{group.participants / group.threshold:.3g}", group.participants - group.threshold + 1)
        for group in signing_groups(groups)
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
    remaining = simulate_loss(groups, ()).groups
    fatal_losses = [max(0, each.spare + 1) for each in remaining]
    members = [set(each.left) for each in remaining]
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
            counts[verdict(*_capabilities(able, groups))] += ways
    return LossTableRow(lost, comb(nodes, lost), *counts.values())


def _capabilities(able: Collection[str], groups: Sequence[Group]) -> tuple[bool, bool]:
    """Return (can sign, can recover), given the types of the groups that still have enough holders."""
    can_sign = signing_type({group.type for group in groups}) in able
    return can_sign, GroupType.MAIN in able or GroupType.RECOVERY in able

"""The test of whether a vault policy is in force, so that no signing quorum can avoid it (R12).

Any t of the n holders of a share set can sign, so n - t + 1 of them must state that they enforce the policy.
The same holds for the former holders of a group, until they know that their set was replaced. Statements of
service signers do not count, because the coordinator controls these nodes (R1).

A new share set is dealt by t holders of an earlier set, so one of those n - t + 1 nodes took part. Its
statement either lists the new set, or says that a ceremony is still open and then does not count.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from wire.holders.manifest import Manifest
from wire.policy.policy_statement import SignedPolicyStatement
from wire.summaries.documents import short_id


class KnownSet(NamedTuple):
    """A certified share set that can sign. `group_id` is "" if this node has never seen the set's roster."""

    group_id: str
    epoch: int
    threshold: int
    node_ids: frozenset[str]


def find_enforcement_gaps(
    own: SignedPolicyStatement,
    known: Iterable[KnownSet],
    rosters: Sequence[Manifest],
    offered: Iterable[SignedPolicyStatement],
) -> list[str]:
    """Return the reasons why the policy in the statement `own` is not in force yet. The list is empty if it
    is.

    `known` holds every share set for which this node has a certificate. `rosters` holds the certified rosters
    that the coordinator shows, one for each run of epochs with the same holders. `offered` holds the other
    nodes' statements, which are verified here.
    """
    cards = {card.node_id: card for roster in rosters for card in roster.holders if card.kind != "service"}
    statements = {
        statement.node_id: statement
        for statement in (*offered, own)
        if statement.vault_id == own.vault_id
        and statement.node_id in cards
        and statement.verify(cards[statement.node_id].signing_key)
    }
    newest = {group.group_id: group.epoch for group in own.groups}
    hidden = {
        share_set.group_id for share_set in known if not any(_covers(roster, share_set) for roster in rosters)
    }
    hidden |= {
        group.group_id
        for statement in statements.values()
        for group in statement.groups
        if group.epoch > newest.get(group.group_id, 0)
    }
    names = (f"group {short_id(group_id)}" if group_id else "an earlier group" for group_id in sorted(hidden))
    reasons = [f"the coordinator has not shown all holders of {name}" for name in names]
    for roster in rosters:
        needed = roster.participants - roster.threshold + 1
        count = sum(
            _cannot_bypass_policy(statements.get(node_id), own, roster) for node_id in roster.node_ids
        )
        if count < needed:
            former = f" in its former epoch {roster.epoch}" * (roster.epoch < newest.get(roster.group_id, 0))
            group = f"group {short_id(roster.group_id)}{former}"
            reasons.append(f"{count} of the {needed} required nodes of {group} have confirmed the policy")
    return reasons


def _covers(roster: Manifest, known: KnownSet) -> bool:
    """Return whether statements that stop the roster's set from signing also stop the known set."""
    same_holders = (roster.threshold, frozenset(roster.node_ids)) == (known.threshold, known.node_ids)
    return same_holders and roster.epoch >= known.epoch and known.group_id in ("", roster.group_id)


def _cannot_bypass_policy(
    statement: SignedPolicyStatement | None, own: SignedPolicyStatement, roster: Manifest
) -> bool:
    """Return whether the statement's node enforces the same state, or no longer uses the roster's set."""
    if statement is None or statement.open_ceremony:
        return False
    groups = (group for group in statement.groups if group.group_id == roster.group_id)
    return statement.governance == own.governance or any(
        group.epoch > roster.epoch or (group.retired and group.epoch == roster.epoch) for group in groups
    )

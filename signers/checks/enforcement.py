"""Counts policy statements: can any signing quorum still avoid the policy that this node enforces? (R12)

Any t of a group's n holders can sign, so n - t + 1 of them must enforce the policy. Statements of service
signers do not count, because the coordinator controls these nodes (R1).
"""

from collections.abc import Iterable, Mapping

from wire.manifest import Manifest
from wire.meaning import short
from wire.policy_statement import PolicyStatement


def gaps(
    own: PolicyStatement, manifests: Mapping[str, Manifest], offered: Iterable[PolicyStatement]
) -> list[str]:
    """Return why the policy is not in force yet, in words; nothing if it is.

    manifests: by group id, the certified rosters of the sets that `own` lists; offered: not verified yet.
    """
    cards = {
        card.node_id: card for each in manifests.values() for card in each.holders if card.kind != "service"
    }
    statements = {
        each.node_id: each
        for each in (*offered, own)
        if each.vault_id == own.vault_id
        and each.node_id in cards
        and each.verify(cards[each.node_id].signing_key)
    }
    known = {each.group_id: each.epoch for each in own.groups}
    hidden = {
        group.group_id
        for statement in statements.values()
        for group in statement.groups
        if group.epoch > known.get(group.group_id, 0)
    }
    found = []
    for group_id in sorted({*known, *hidden}):
        manifest = manifests.get(group_id)
        if manifest is None or group_id in hidden:
            found.append(f"the coordinator has not shown the current holders of group {short(group_id)}")
            continue
        needed = manifest.participants - manifest.threshold + 1
        count = sum(_binds(statements.get(node_id), own, group_id) for node_id in manifest.node_ids)
        if count < needed:
            found.append(
                f"{count} of the {needed} required nodes of group {short(group_id)} have confirmed it"
            )
    return found


def _binds(statement: PolicyStatement | None, own: PolicyStatement, group_id: str) -> bool:
    """Return whether the statement's node enforces the same state, or signs nothing in this group."""
    if statement is None:
        return False
    has_retired = any(each.group_id == group_id and each.retired for each in statement.groups)
    return has_retired or statement.governance == own.governance

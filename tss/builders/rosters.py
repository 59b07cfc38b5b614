"""Construction of the roster that a request would create, and the vault's restrictions on rosters.

Rule R1 is not checked here, because the nodes enforce it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, HolderInfo
from tss.documents import parse_manifest
from vaults.errors import ErrorCode, ServiceError, invalid, missing
from vaults.models import Group, GroupStatus, GroupType, Holder, HolderStatus, Node, NodeKind
from vaults.services import HolderChoice
from vaults.services.groups import is_usable
from vaults.services.holder_names import unique_holder_names
from vaults.services.vaults import check_threshold
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import MAX_PARTICIPANTS, Manifest
from wire.intents.intent import NodeReplacement


def get_holder_info(holders: Sequence[Holder]) -> dict[str, HolderInfo]:
    """Return the name and signer flag of each holder, by node id."""
    return {holder.node_id: HolderInfo(holder.name, holder.signer) for holder in holders}


def build_first_roster(group: Group, context: CreationContext) -> Manifest:
    """Return the roster of a New group, with the holders' latest cards."""
    return _with_newest_cards(parse_manifest(group.manifest), context)


def build_next_roster(active_set: ActiveShareSet, context: CreationContext) -> Manifest:
    """Return the group's roster for the next epoch, with the latest cards and its current role (R16)."""
    role = GroupType(active_set.group.type).removesuffix("Group").lower()
    return replace(
        _with_newest_cards(active_set.manifest, context), role=role, epoch=active_set.manifest.epoch + 1
    )


def build_roster_with_replacements(
    active_set: ActiveShareSet, context: CreationContext
) -> tuple[Manifest, dict[str, HolderInfo], tuple[NodeReplacement, ...]]:
    """Return the next epoch's roster in which every Changed holder is swapped for its replacement.

    The result also has the holder information by node id, and the list of replacements.
    """
    cards, target_holders, replaces, roster = [], {}, [], build_next_roster(active_set, context)
    holders = active_set.holders
    # A remaining holder keeps its name. A replacement gets the name of its own node, because under the old
    # name it would pass for the lost holder.
    ranked = sorted(holders, key=lambda holder: holder.replacement is not None)
    defaults = [("", (holder.replacement or holder).name) for holder in ranked]
    names = dict(zip(ranked, unique_holder_names(defaults, "holders"), strict=True))
    for holder in holders:
        node_id = holder.node_id
        card = roster.card_of(node_id)
        if holder.replacement is not None:
            replaces.append(NodeReplacement(old=node_id, new=holder.replacement.pk))
            card, node_id = HolderCard.from_json(holder.replacement.holder_card), holder.replacement.pk
        cards.append(card)
        target_holders[node_id] = HolderInfo(names[holder], holder.signer)
    return replace(roster, holders=tuple(cards)), target_holders, tuple(replaces)


def build_reshare_roster(
    active_set: ActiveShareSet, context: CreationContext
) -> tuple[Manifest, dict[str, HolderInfo], tuple[NodeReplacement, ...]]:
    """Return the next epoch's roster with the holders and threshold that a Reshare names, in the given order.

    The result also has the holder information by node id, and the list of replacements. Raises ServiceError
    2003 or 2006.
    """
    if not context.params.holders:
        raise missing("holders")
    if context.params.threshold is None:
        raise missing("threshold")
    if not 2 <= len(context.params.holders) <= MAX_PARTICIPANTS:
        raise invalid("holders", f"must have between 2 and {MAX_PARTICIPANTS} entries")
    check_threshold(len(context.params.holders), context.params.threshold)
    current_holders = {holder.node_id: holder for holder in active_set.holders}
    replaced = {holder.replacement_id: holder for holder in current_holders.values() if holder.replacement_id}
    nodes = context.get_nodes([choice.tss_node_id for choice in context.params.holders])
    cards, name_choices = [], dict[str, tuple[str, str]]()
    for position, choice in enumerate(context.params.holders):
        field = f"holders[{position}]"
        node = _require_node(choice, nodes, context, field)
        if node.pk in name_choices:
            raise invalid(f"{field}.tss_node_id", "is listed twice")
        old = current_holders.get(node.pk)
        if old is not None and old.status == HolderStatus.CHANGED:
            raise invalid(
                f"{field}.tss_node_id", "is a node that is being replaced; list its replacement instead"
            )
        cards.append(HolderCard.from_json(node.holder_card))
        # A remaining holder keeps its name, and a new holder gets the name of its node.
        name_choices[node.pk] = choice.name, old.name if old else node.name
    names = unique_holder_names([*name_choices.values()], "holders")
    target_holders = {
        node_id: HolderInfo(name, choice.signer)
        for node_id, name, choice in zip(name_choices, names, context.params.holders, strict=True)
    }
    if (
        set(target_holders) == set(current_holders)
        and context.params.threshold == active_set.manifest.threshold
    ):
        raise invalid(
            "holders",
            "the holders and the threshold are unchanged; to rotate the key shares, create a Refresh request",
        )
    manifest = replace(
        build_next_roster(active_set, context), threshold=context.params.threshold, holders=tuple(cards)
    )
    replaces = tuple(
        NodeReplacement(holder.node_id, new) for new, holder in replaced.items() if new in target_holders
    )
    return manifest, target_holders, replaces


def check_service_signer(manifest: Manifest, context: CreationContext) -> None:
    """Raise ServiceError 2025 if the roster has a service signer and the organisation has not enabled it."""
    if context.vault.organisation.service_signer_enabled:
        return
    if any(node.kind == NodeKind.SERVICE for node in context.get_nodes(manifest.node_ids).values()):
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            "The service signer is not enabled for this organisation.",
            context.names.target,
        )


def check_shared_nodes(manifest: Manifest, leaving: Sequence[Group], context: CreationContext) -> None:
    """Raise ServiceError 2006 if a node would hold shares in two groups and the policy forbids that (R29).

    Groups in `leaving` are ignored, because the request retires their shares.
    """
    if context.policy.shared_nodes:
        return
    others = {
        group.pk for group in context.groups if group.status == GroupStatus.VALID and group not in leaving
    }
    holders = (
        each
        for each in context.holders
        if each.group_id in others and str(each.group_id) != manifest.group_id
    )
    shared = next((each.node_id for each in holders if each.node_id in manifest.node_ids), None)
    if shared is not None:
        raise invalid(
            context.names.target,
            f"node {shared} already holds a key share in another group of this vault, which the vault "
            "policy does not allow",
        )


def _with_newest_cards(manifest: Manifest, context: CreationContext) -> Manifest:
    """Return the manifest with each holder card replaced by its latest version (R7)."""
    nodes = context.get_nodes(manifest.node_ids)
    return replace(
        manifest,
        holders=tuple(
            HolderCard.from_json(nodes[card.node_id].holder_card)
            if nodes[card.node_id].card_version > card.version
            else card
            for card in manifest.holders
        ),
    )


def _require_node(
    choice: HolderChoice, nodes: Mapping[str, Node], context: CreationContext, field: str
) -> Node:
    """Return the chosen node. Raises ServiceError 2003 or 2006 unless the vault may use it."""
    if not choice.tss_node_id:
        raise missing(f"{field}.tss_node_id")
    node = nodes.get(choice.tss_node_id)
    if node is None or not is_usable(node, context.vault):
        raise invalid(f"{field}.tss_node_id", "is not the id of a node that this vault can use")
    return node

"""The source of a request: a group's active share set, and the holders that may vote and deal (R21)."""

import uuid
from collections.abc import Sequence

from quorate.db import BoundQuery, CompiledQuery
from tss.builders.draft import HeldSet, Source
from tss.builders.node_versions import SINCE, decoding_for
from tss.builders.params import Wish
from tss.documents import certificate_in, manifest_of
from tss.models import ShareSet
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Group, GroupStatus, Holder, HolderStatus, Node, NodeKind
from vaults.representation import online
from wire.intent import ExpectedKey
from wire.payloads import Reading
from wire.required_approvals import of_source

_ACTIVE = CompiledQuery(lambda group: ShareSet.objects.filter(group=group, active=True))
_MEMBERS = CompiledQuery(
    lambda group: Holder.objects.filter(group=group).select_related("node", "replacement").order_by("index")
)


def queries(group_id: uuid.UUID) -> tuple[BoundQuery, BoundQuery]:
    """Return the queries that `held_by` and `members` run, for `preload`."""
    return _ACTIVE.bind(group=group_id), _MEMBERS.bind(group=group_id)


def held_by(group: Group, field: str) -> HeldSet:
    """Return the active share set of a Valid group. Raises ServiceError 2029 for `field` if there is none."""
    share_set = next(iter(_ACTIVE(group=group.pk)), None)
    if group.status != GroupStatus.VALID or share_set is None:
        raise wrong_state(f"the group is {group.status} and has no shares to go by", field)
    return HeldSet(group, share_set, manifest_of(group.manifest))


def expected_keys(held: HeldSet) -> tuple[ExpectedKey, ...]:
    """Return the root keys and chain codes in the set's certificate, which a request must preserve."""
    statement = certificate_in(bytes(held.share_set.certificate)).statement
    return tuple(ExpectedKey(key.curve, key.root_key, key.chain_code) for key in statement.curves)


def members(group: Group) -> list[Holder]:
    """Return the group's holders in index order, with their nodes loaded."""
    return _MEMBERS(group=group.pk)


def everyone(held: HeldSet) -> Source:
    """Return all holders in order of preference: the service signer, then routine signers, then by index."""
    order = members(held.group)
    order.sort(key=lambda h: (h.node.kind != NodeKind.SERVICE, not h.signer, h.index))
    return Source(held, order)


def electors(held: HeldSet, wish: Wish) -> Source:
    """Return all holders of the set as the source, for a request on which every holder may vote.

    Raises ServiceError 2006 if the caller named source holders, and 2025 or 2029 if the vote could never be
    won.
    """
    if wish.source_node_ids is not None:
        raise invalid(wish.names.source_nodes, f"every holder may vote on a {wish.type}")
    source = everyone(held)
    _check_enough(_able(source), wish)
    return source


def chosen(held: HeldSet, wish: Wish, signed: Sequence[Reading] = ()) -> Source:
    """Return the source holders: those that the caller named, else those online, or all if too few are
    online.

    Holders that are being replaced are never chosen. `signed` has the decoded payloads of a Sign request.
    Raises ServiceError 2006 for an invalid entry, and 2025 or 2029 if the vote could never be won.
    """
    if wish.source_node_ids is not None:
        named = Source(held, _named(held, wish, wish.source_node_ids))
        _check_enough(named, wish, signed)
        return named
    source = _able(everyone(held))
    _check_enough(source, wish, signed)
    online_holders = [holder for holder in source.eligible if online(holder.node)]
    return (
        Source(held, online_holders)
        if len(_counting(online_holders, wish)) >= _needed(held, wish, signed)
        else source
    )


def needed_decoding(held: HeldSet, wish: Wish, signed: Sequence[Reading]) -> str:
    """Return the feature in `SINCE` that decoding a Sign request requires of this group's nodes, or ""."""
    if not signed or not wish.vault_policy.spending:
        return ""
    nodes = (holder.node for holder in members(held.group))
    return decoding_for(wish.vault_policy, signed, held.manifest.threshold, nodes)


def own(node: Node, actor: Actor) -> bool:
    """Return whether the node belongs to the member who makes the request (R14)."""
    return actor.member is not None and node.owner_id == actor.member.pk


def _able(source: Source) -> Source:
    valid = [holder for holder in source.eligible if holder.status == HolderStatus.VALID]
    return Source(source.held, valid)


def _named(held: HeldSet, params: Wish, node_ids: Sequence[str]) -> list[Holder]:
    """Return the holders with these node ids. Raises ServiceError 2006 unless they are exactly t valid
    holders.
    """
    field, threshold = params.names.source_nodes, held.manifest.threshold
    by_id = {holder.node_id: holder for holder in members(held.group)}
    for position, node_id in enumerate(node_ids):
        holder = by_id.get(node_id)
        if holder is None:
            raise invalid(f"{field}[{position}]", "is no holder of the source group")
        if node_id in node_ids[:position]:
            raise invalid(f"{field}[{position}]", "is named twice")
        if holder.status != HolderStatus.VALID:
            raise invalid(f"{field}[{position}]", "is being replaced")
    if len(node_ids) != threshold:
        raise invalid(field, f"must name exactly {threshold} holders, the threshold of the source group")
    return [by_id[node_id] for node_id in node_ids]


def _needed(held: HeldSet, params: Wish, signed: Sequence[Reading]) -> int:
    roster = held.manifest
    software = SINCE[needed_decoding(held, params, signed)]
    return of_source(
        params.type, roster.threshold, roster.participants, params.vault_policy, signed, software
    )


def _counting(holders: Sequence[Holder], params: Wish) -> list[Holder]:
    return [holder for holder in holders if not own(holder.node, params.actor)]


def _check_enough(source: Source, params: Wish, signed: Sequence[Reading] = ()) -> None:
    """Raise ServiceError if too few holders could approve, not counting the requester's own nodes."""
    needed, available = _needed(source.held, params, signed), len(source.eligible)
    message = f"{needed} source holders must approve"
    if available < needed and params.source_node_ids is not None:
        raise invalid(
            params.names.source_nodes, f"{message} by the vault's policy, and only {available} are named"
        )
    if available < needed:
        raise wrong_state(f"{message}, and the group has only {available} that could", params.names.source)
    others = len(_counting(source.eligible, params))
    if others < needed:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"{message}, the requester's own nodes not counted (R14): only {others} others could",
            params.names.source_nodes,
        )

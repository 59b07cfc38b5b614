"""Who holds each vault's key, according to the certificates that this node has verified. For display only."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of


@dataclass(frozen=True)
class KnownGroup:
    """The newest share set of a group that is in use. `role` is the group's present role."""

    role: str
    threshold: int
    epoch: int
    holders: tuple[str, ...]


def list_groups(store: NodeStore, vault_id: str) -> dict[str, KnownGroup]:
    """Return the vault's groups by their ids, with Main first."""
    anchor, groups = store.anchors.unauthenticated(vault_id), {}
    for group_id in store.anchors.groups(vault_id):
        certificate = store.anchors.newest_certificate(group_id)
        if anchor and certificate and not store.anchors.is_out_of_use(vault_id, group_id):
            context = certificate.statement.context
            # A certificate names the role that the group had then, and a RoleChange may have followed.
            role = "Recovery" if context.role == "recovery" else "Signing"
            role = "Main" if group_id == anchor.main_group_id else role
            groups[group_id] = KnownGroup(role, context.threshold, context.epoch, (*holders_of(certificate),))
    return dict(sorted(groups.items(), key=lambda each: each[1].role))


def is_removed(store: NodeStore, vault_id: str) -> bool:
    """Return whether this node has held a share of the vault, and is in none of its groups any more."""
    status = store.history.status(vault_id)
    return (
        not (store.shares.active(vault_id) or (status and status.conflict))
        and any(share.certificate for share in store.shares.of_vault(vault_id))
        and all(store.card().node_id not in each.holders for each in list_groups(store, vault_id).values())
    )


def describe_removal(store: NodeStore) -> str:
    """Return what a holder who was removed from a vault must do. A kit has the shares of all vaults."""
    if store.shares.active():
        return (
            "You no longer hold a share. Keep your recovery kits, which have your shares of other vaults too."
        )
    return "You no longer hold a share. Keep your recovery kits until the other holders have saved theirs."


def name_nodes(store: NodeStore, node_ids: tuple[str, ...] | frozenset[str]) -> list[str]:
    """Return the holder's own names for these nodes."""
    labels = store.pins.labels() | {store.card().node_id: "you"}
    return [labels.get(each) or f"the unpinned node {each}" for each in node_ids]


def describe_holders(store: NodeStore, vault_id: str) -> list[str]:
    """Return a sentence about each group of the vault, about its replaced nodes, and about a removal."""
    groups, replaced = list_groups(store, vault_id), store.anchors.revoked(vault_id)
    lines = [describe_removal(store)] if is_removed(store, vault_id) else []
    for group in groups.values():
        names = []
        for node_id, name in zip(group.holders, name_nodes(store, group.holders), strict=True):
            is_service = (card := store.cards.newest(node_id)) is not None and card.kind == "service"
            names.append(name + " (service signer)" * is_service + " (REPLACED)" * (node_id in replaced))
        lines.append(f"{group.role} group, any {group.threshold} of {len(names)}: {', '.join(names)}.")
    if replaced:
        lines.append(f"Replaced: {', '.join(sorted(name_nodes(store, replaced)))}.")
    return lines if groups else [*lines, "Your node has not verified any group of this vault yet."]


def describe_roles(store: NodeStore) -> defaultdict[str, str]:
    """Return, by node id, a sentence that says in which groups the node is, and where it was replaced."""
    places = defaultdict[str, list[str]](list)
    for vault_id in store.anchors.vault_ids():
        vault, replaced = f"vault {store.vault_names.label(vault_id)}", store.anchors.revoked(vault_id)
        for node_id in replaced:
            places[node_id].insert(0, f"REPLACED in {vault}.")
        for group in list_groups(store, vault_id).values():
            for node_id in group.holders:
                places[node_id].append(f"In the {group.role} group of {vault}.")
    roles = {node_id: " ".join(texts) for node_id, texts in places.items()}
    return defaultdict(lambda: "In no group that your node knows.", roles)


def list_missed_shares(store: NodeStore) -> Iterator[str]:
    """Yield a phrase for each share of this node of which it knows that a later one exists (R30)."""
    quarantines, own_id = store.shares.quarantines(), store.card().node_id
    newest_sets = store.anchors.newest_of_all()
    for share in store.shares.active():
        own = [each for each in quarantines if (each.vault_id, each.role) == (share.vault_id, share.role)]
        epochs = [each.epoch for each in own]
        newest = newest_sets.get(share.group_id)
        if newest and newest.epoch > share.epoch:
            epochs += [newest.epoch] * (own_id in store.anchors.list_set_holders(newest.certificate_hash))
        if (epoch := max(epochs, default=0)) > share.epoch:
            sign = f"whose group has reached epoch {epoch}"
        elif any(each.code == "behind_peers" and each.epoch >= share.epoch for each in own):
            sign = "where another holder reports newer shares that your node has not verified"
        else:
            continue
        yield f"epoch {share.epoch} of vault {store.vault_names.label(share.vault_id)}, {sign}"

"""Checks for vault freezes: whose freeze is accepted, and which requests it stops."""

from collections.abc import Sequence

from signers.checks.governance.acceptances import is_waived
from signers.checks.history.proved_history import ProvedHistory
from signers.checks.request_warnings import is_restored
from signers.checks.rules.local_policy import LocalPolicy
from signers.errors import RefusalError, format_utc, sanitize
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.vault_kinds import UNPROVED
from wire.codec.fields import WireError
from wire.intents.intent import KEY_GEN_FROM_KEY_GROUP, Intent
from wire.trust_anchor import TrustAnchor
from wire.votes.freeze import FROZEN_TYPES, MAX_AHEAD_MS, SignedFreeze


def verify_and_store_freeze(store: NodeStore, data_key: DataKey, freeze: SignedFreeze) -> bool:
    """Verify a holder's signed freeze and store it. Return whether it is newer than this holder's last
    freeze.

    Raises RefusalError: bad_freeze, no_anchor, not_a_holder, revoked_node.
    """
    try:
        freeze.verify()
    except WireError as error:
        raise RefusalError("bad_freeze", str(error)) from None
    if freeze.time > store.latest_time() + MAX_AHEAD_MS:
        raise RefusalError(
            "bad_freeze", f"the freeze is dated {format_utc(freeze.time)}, which is in the future"
        )
    record = store.anchors.get(freeze.vault_id, data_key)
    if record is None:
        raise RefusalError("no_anchor", f"this node has no trust anchor for vault {freeze.vault_id}")
    node_id = freeze.card.node_id
    if node_id in store.anchors.revoked(freeze.vault_id):
        raise RefusalError(
            "revoked_node", f"node {node_id} was replaced in this vault, so it cannot freeze the vault"
        )
    if node_id not in _list_holders(store, data_key, record.anchor):
        raise RefusalError("not_a_holder", f"node {node_id} holds no share of vault {freeze.vault_id}")
    try:
        store.cards.check(freeze.card)
    except RefusalError as error:
        raise RefusalError("bad_freeze", error.message) from None
    store.freezes.forget_lifts(freeze.vault_id, after=store.latest_time() + MAX_AHEAD_MS)
    return store.freezes.add(freeze)


def _list_holders(store: NodeStore, data_key: DataKey, anchor: TrustAnchor) -> set[str]:
    """Return the vault's current holders, including those of every side of a conflict.

    The holders of a set that a switch names can freeze too, although the node may keep another set (R40).
    """
    holders, status = store.anchors.holders(anchor.vault_id, data_key), store.history.status(anchor.vault_id)
    has_conflict = bool(status and status.conflict)
    is_disputed = has_conflict or store.vault_kinds.get(anchor.vault_id) == UNPROVED
    state = ProvedHistory(store, data_key).compute(anchor) if is_disputed else None
    for side in state.sides if state else ():
        # Only a conflict puts this node's own share in doubt.
        groups = (
            x for x in side.sets.keys() - side.retired if has_conflict or not store.shares.final_of_group(x)
        )
        live = (side.sets[group_id].certificate_hash for group_id in groups)
        holders.update(*map(store.anchors.list_set_holders, (*live, *side.rivals)))
    return holders


def list_binding_freezes(store: NodeStore, intent: Intent) -> list[SignedFreeze]:
    """Return the vault's freezes, except those despite which the holder has accepted a new group.

    A group with an undecided set cannot be reshared, so a new group must be able to take its place.
    """
    freezes, digest = store.freezes.active(intent.vault_id), intent.digest().hex()
    if intent.type != KEY_GEN_FROM_KEY_GROUP:
        return freezes
    names = [(each, f"{each.card.node_id} {each.time}") for each in freezes]
    return [
        each
        for each, name in names
        if not is_waived(store, intent, f"{describe_freeze(each, store)} ({name})", f"freeze {digest} {name}")
    ]


def check_not_frozen(intent: Intent, freezes: Sequence[SignedFreeze]) -> None:
    """Refuse a request of a type that a freeze stops, if there are `freezes`. Raises RefusalError frozen."""
    if intent.type in FROZEN_TYPES and freezes:
        raise RefusalError(
            "frozen",
            f"{describe_freeze(freezes[0])} To lift the freeze, the Main group must approve a policy change.",
        )


def can_state_not_frozen(store: NodeStore, data_key: DataKey, vault_id: str) -> bool:
    """Return whether this node's holder could freeze the vault, and no freeze is known or forgotten (R13)."""
    card, holders = store.card(), store.anchors.holders(vault_id, data_key) - store.anchors.revoked(vault_id)
    may_be_behind = is_restored(store, store.now()) or store.shares.quarantine(vault_id) is not None
    is_person = card.node_id in holders and card.kind != "service"
    return is_person and not may_be_behind and not store.freezes.active(vault_id)


def load_not_frozen_times(store: NodeStore, intent: Intent, rules: LocalPolicy) -> dict[str, int]:
    """Return the time of the latest statement of each node that a rule names and that is still trusted."""
    if named := {node_id for rule in rules.rules for node_id in rule.not_frozen_by or ()}:
        named -= store.anchors.revoked(intent.vault_id) | store.pins.removed()
    return {node_id: store.freezes.not_frozen_at(intent.vault_id, node_id) for node_id in named}


def describe_freeze(freeze: SignedFreeze, store: NodeStore | None = None) -> str:
    """Return a sentence that says who froze which vault, when and why.

    With a `store`, it has the holder's own names, which the coordinator should not learn, instead of ids.
    """
    who, vault = f"Node {freeze.card.node_id}", freeze.vault_id
    if store:
        names = store.pins.labels() | {store.card().node_id: "You"}
        who, vault = names.get(freeze.card.node_id, who), store.vault_names.label(vault)
    reason = f": {sanitize(freeze.reason)}" if freeze.reason else ""
    return f"{who} froze vault {vault} at {format_utc(freeze.time)}{reason}."

"""The checks of a pairing proposal against what this node already trusts (R37)."""

from signers.errors import NodeError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from wire.holders.pairing import PairingProposal


def check_proposal(store: NodeStore, data_key: DataKey, proposal: PairingProposal) -> None:
    """Refuse a proposal that the holder must not confirm, whatever is said on the call. Raises NodeError."""
    own = store.card()
    if own.kind == "service" or own.node_id not in {entry.node_id for entry in proposal.people}:
        raise NodeError("pairing_refused", "the list does not have this node as a holder's own node")
    if len(proposal.people) < 2:
        raise NodeError("pairing_refused", "the list has no other person: compare fingerprints instead")
    if len(proposal.entries) - len(proposal.people) >= proposal.threshold:  # R1
        raise NodeError("service_has_threshold", "the service signers in the list could use the key alone")
    barred = set(store.pins.removed())
    for vault in proposal.vaults:
        record = store.anchors.get(vault.vault_id, data_key)
        if record is not None and record.anchor.vault_fingerprint_hash() != vault.vault_fingerprint:
            raise NodeError(
                "anchor_known", "the coordinator shows another key for a vault that this node knows"
            )
        barred |= store.anchors.revoked(vault.vault_id)
    for entry in proposal.entries:
        pin = store.pins.get(entry.node_id, data_key)
        # A node that was replaced in another vault keeps the pin that it has, but never gets a new one.
        is_new = pin is None and entry.node_id != own.node_id
        if entry.node_id in barred or (is_new and entry.node_id in store.pins.replaced()):
            raise NodeError("revoked_node", f"the node listed as {entry.name} was replaced or unpinned")
        if pin is not None and pin.kind != entry.kind:
            raise NodeError("pin_mismatch", f"the list and your pin disagree about who runs {pin.label}")


def can_vouch(store: NodeStore, proposal: PairingProposal) -> bool:
    """Return whether this node vouches for all trust anchors of a proposal that passed `check_proposal`.

    A node that has only pinned the anchor does not vouch, because it knows the anchor from hearsay.
    """
    return all(store.shares.active(vault.vault_id) for vault in proposal.vaults)

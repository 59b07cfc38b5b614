"""An existing vault's trust anchor, built from the coordinator's data for the operator to compare (R6)."""

from mpc.certificate import Certificate
from mpc.errors import MPCError
from signers.coordinator.responses import VaultOrigin
from signers.errors import NodeError
from signers.store.store import NodeStore
from signers.store.tables.anchors import first_anchor
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.trust_anchor import TrustAnchor


def anchor_from_origin(store: NodeStore, vault_id: str, origin: VaultOrigin) -> TrustAnchor:
    """Return the trust anchor that all holders had when the vault got its key, from the coordinator's
    response.

    Only a holder can confirm that it is the right anchor. The node verifies all later changes from it. Raises
    NodeError bad_anchor.
    """
    try:
        intent, certificate = (
            Intent.parse(origin.intent.encode()),
            Certificate.parse(origin.certificate),
        )
        certificate.verify()
    except (CanonicalError, WireError, MPCError) as error:
        raise NodeError("bad_anchor", f"the coordinator's response cannot be verified: {error}") from None
    context = certificate.statement.context
    if (intent.vault_id, intent.source) != (vault_id, None) or context.digest != intent.digest():
        raise NodeError(
            "bad_anchor", "the coordinator's response does not describe the creation of this vault's key"
        )
    store.vault_kinds.record_first_key(certificate.hash(), is_proved=intent.history is not None)
    return first_anchor(intent, certificate)

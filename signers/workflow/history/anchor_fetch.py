"""An existing vault's trust anchor, built from the coordinator's data for the operator to compare (R6)."""

from contextlib import suppress

from mpc.certificate import Certificate
from mpc.errors import MPCError
from signers.checks.history.proved_history import UNPROVED_REQUEST
from signers.coordinator.responses import VaultOrigin
from signers.coordinator.transport import CoordinatorTransport
from signers.errors import NodeError
from signers.store.store import NodeStore
from signers.store.tables.anchors import first_anchor
from signers.store.tables.vault_kinds import UNKNOWN
from signers.workflow.shares.share_lifecycle import ShareLifecycle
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


class OriginFetcher:
    """The download of the first intents and certificates that a running node turns out to need."""

    def __init__(self, store: NodeStore, lifecycle: ShareLifecycle) -> None:
        self._store, self._lifecycle = store, lifecycle
        # A backup from the last round of a KeyGen has the share, but no trust anchor.
        self._restored = [each for each in store.shares.restored_undecided() if not each.base]

    def fetch_missing(self, transport: CoordinatorTransport) -> None:
        store = self._store
        refused = {vault_id for _, vault_id in store.requests.refused_as(UNPROVED_REQUEST)}
        unknown = {each for each in refused if store.vault_kinds.get(each) == UNKNOWN}
        for vault_id in unknown | {each.vault_id for each in self._restored}:
            with suppress(NodeError):
                anchor_from_origin(store, vault_id, origin := transport.fetch_vault_origin(vault_id))
                for held in [each for each in self._restored if each.vault_id == vault_id]:
                    self._lifecycle.adopt_restored(held, origin.intent, origin.certificate)
                    self._restored.remove(held)

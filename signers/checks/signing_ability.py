"""Whether this node can sign with a share. Its verdict, its page and its report all ask here."""

from mpc.session import PairSetup
from mpc.signing import SCHEMES
from signers.checks.history.main_set import MainSet
from signers.checks.history.proved_history import MISSING_ENTRIES
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.held_keys import find_certified_share
from signers.store.tables.shares import ShareRecord
from wire.intents.intent import Intent

_REFRESH_NEEDED = (
    "this node cannot sign Ethereum or most Bitcoin payments, because it was restored from a backup: ask your"
    ' administrator to press "Rotate key shares" (a Refresh request) for the group that signs'
)


def find_signing_obstacle(store: NodeStore, intent: Intent) -> RefusalError | None:
    """Return the refusal with which the ceremony of a Sign request would end on this node, if any (R30)."""
    if intent.sign is None or intent.source is None:
        return None
    if quarantine := store.shares.quarantine(intent.vault_id):
        return RefusalError("quarantined", quarantine.message)
    share = find_certified_share(store.shares, intent.source.group_id, intent.source.certificate_hash)
    # A node that has no record of any share of the vault is quarantined once it sees its own certificate.
    if share is None and store.shares.of_vault(intent.vault_id):
        return RefusalError("no_share", "this node has no share of the share set that would sign")
    if share and SCHEMES[intent.sign.protocol].paired and _list_restored(store, share.session_id):
        return RefusalError("refresh_needed", _REFRESH_NEEDED)
    return None


def find_proving_obstacle(store: NodeStore, main: MainSet | None) -> RefusalError | None:
    """Return why no signer would count the share proof of this node's outside approval, if so (R42)."""
    if main is None or not main.is_current:
        return RefusalError(
            MISSING_ENTRIES, "this node does not know the Main group's current key shares: see `changes list`"
        )
    if find_certified_share(store.shares, main.roster.group_id, main.certificate.hash()) is None:
        return RefusalError(
            "no_share",
            "an outside approval must prove a current key share of the Main group, and this node has none:"
            ' ask your administrator to press "Rotate key shares" (a Refresh request) for that group',
        )
    return None


def list_groups_to_refresh(store: NodeStore) -> list[str]:
    """Return the ids of the groups in which this node cannot sign every payment."""
    restored = {
        each.group_id for each in _list_restored(store) if not each.erase_at and each.role != "recovery"
    }
    return sorted(restored.union(*(store.anchors.groups(x.vault_id) for x in store.shares.quarantines())))


def _list_restored(store: NodeStore, session_id: str = "") -> list[ShareRecord]:
    """Return the shares that have lost their pairwise secrets. Those of a large group never had any."""
    return [
        share
        for share in store.shares.without_pairs(session_id)
        if parse_certificate(share.certificate).statement.context.pair_setup != PairSetup.NONE
    ]

"""The warnings about who would hold the key after a request, and the receivers that they are about."""

from collections.abc import Iterable, Iterator

from signers.checks.governance.approvals import list_replaced_voters
from signers.checks.history.removed_holders import list_removed_receivers
from signers.errors import sanitize
from signers.store.store import NodeStore
from wire.holders.manifest import Manifest
from wire.intents.intent import RECOVERY, Intent


def list_roster_warnings(store: NodeStore, intent: Intent, roster: Manifest) -> Iterator[str]:
    """Yield the warnings about a proved request."""
    if intent.history is None:
        return
    if intent.history.repairs and intent.is_switch:
        yield (
            f"HOLDER WITHOUT A SHARE: the approval of {_name(store, intent.history.repairs)} would count"
            " without a proof of a key share. That is normal only after a restore of that node."
        )
    elif intent.history.repairs:
        yield (
            f"HOLDER WITHOUT A SHARE: {_name(store, intent.history.repairs)} would get a key share without"
            " having a current one, and their approval would count. That is normal after a restore, but your"
            " node may also have missed a removal or a Recovery. Approve only if the other holders, including"
            " those of the Recovery group, confirm this roster."
        )
    if removed := list_removed_receivers(store, intent, roster):
        yield (
            f"FORMER HOLDER: {_name(store, removed)} would get a key share after having left a group of this"
            " vault. Approve only if the other holders confirm that this is still wanted."
        )
    if replaced := list_replaced_voters(store, intent):
        yield (
            f"REPLACED NODE: the vote of {_name(store, replaced)} does not count, because of a replacement in"
            " another group. If too few other holders are left, and that node was not stolen, every"
            f" participant must run `changes accept {intent.digest().hex()}` before approving."
        )
    if intent.type == RECOVERY and not intent.target.certificate_hash:
        yield (
            "CHECK THE NEW HOLDERS: they prove no earlier share, and your node may have missed that one of"
            " them was removed from the vault. Compare the whole roster with the last Main holders."
        )


def list_returning_nodes(store: NodeStore, intent: Intent, roster: Manifest) -> dict[str, str]:
    """Return the name, by node id, of each receiver that is or could be a former holder (R38)."""
    if intent.history is None or intent.is_switch:
        return {}
    returning = {*intent.history.repairs, *list_removed_receivers(store, intent, roster)}
    if intent.type == RECOVERY and intent.source and not intent.target.certificate_hash:
        # A Recovery group is often offline, so it can have missed a removal from any other group.
        list_holders, sets = store.anchors.list_set_holders, store.anchors.certified_sets(intent.vault_id)
        holders = {node_id for set_hash, _ in sets for node_id in list_holders(set_hash)}
        returning |= holders - {*list_holders(intent.source.certificate_hash)}
    return {each: _name(store, [each]) for each in roster.node_ids if each in returning}


def _name(store: NodeStore, node_ids: Iterable[str]) -> str:
    labels = store.pins.labels() | {store.card().node_id: "your node"}
    return ", ".join(sanitize(labels.get(each) or each) for each in node_ids)

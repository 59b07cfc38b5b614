"""The switch of an unproved vault to a proved history (R38)."""

import uuid

from tss.models import ShareSet
from vaults import selectors
from vaults.errors import wrong_state
from vaults.models import Vault
from vaults.representation import list_nodes_to_upgrade
from wire.intents.intent import MAX_NAMED_SETS, PROVED_HISTORY_SINCE, HistoryLink, NamedSet


def build_switch(vault: Vault) -> HistoryLink:
    """Return the link of the PolicyChange that switches the vault to a proved history."""
    if old := list_nodes_to_upgrade(selectors.groups_with_nodes(vault)):
        names = ", ".join(f"{each['name']} ({each['software'] or 'unknown'})" for each in old)
        raise wrong_state(
            f"software_too_old: A proved history needs version {PROVED_HISTORY_SINCE} or newer on the nodes "
            f"of the Main and Signing groups. Upgrade the nodes of these holders: {names}.",
            "prove_history",
        )
    sets = load_live_sets(vault.pk)
    if len(sets) > MAX_NAMED_SETS:
        raise wrong_state(
            f"The vault has more than {MAX_NAMED_SETS} groups with key shares. Delete the unused groups.",
            "prove_history",
        )
    return HistoryLink(sets=sets)


def load_live_sets(vault_id: uuid.UUID) -> tuple[NamedSet, ...]:
    """Return the active share set of each group in use, as the switch to a proved history names them."""
    sets = ShareSet.objects.filter(group__vault=vault_id, group__retired_at=None, active=True)
    rows = sets.order_by("pk").values_list("group", "epoch", "certificate_hash")
    return tuple(NamedSet(str(group), epoch, bytes.fromhex(digest)) for group, epoch, digest in rows)

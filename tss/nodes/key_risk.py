"""The rule that a vault takes no money while one lost disk would cost its key (docs/api/deposits.md).

A key is at risk if, without some one node, no group has t shares or saved backups of them. Holders whose
owner is disabled do not count. Every entrance calls `release_addresses` before it shows a deposit address.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db.models import Count, F

from tss.nodes import backup_status
from vaults.errors import wrong_state
from vaults.models import Holder, HolderStatus, RootKey, Vault
from vaults.selectors import groups_in_use


@dataclass(frozen=True)
class KeyRisk:
    """The names of the holders whose backups are missing. There are none if backups would not be enough."""

    names: Sequence[str]

    @property
    def sentence(self) -> str:
        if not self.names:
            return "Too many holders are being replaced, or have a disabled owner. Replace these holders."
        names = ", ".join(self.names)
        return f"One lost disk would cost the key, because these holders have no saved backup: {names}."


def judge(holders: Iterable[Any]) -> KeyRisk | None:
    """Return the risk of one vault, given its rows of `select_holders_with_backups` with their groups."""
    spare: dict[UUID, int] = {}
    unsaved: defaultdict[UUID, dict[str, str]] = defaultdict(dict)
    for holder in holders:
        # A holder who is being replaced has usually lost the node, so only a saved backup of it counts.
        counts = holder.is_counted and (holder.status == HolderStatus.VALID or bool(holder.backed_up_at))
        spare[holder.group_id] = spare.get(holder.group_id, -holder.group.threshold) + counts
        if counts and not holder.backed_up_at:
            unsaved[holder.group_id][holder.node_id] = holder.name
    if any(count > 0 for count in spare.values()):
        return None
    # Each of these groups has exactly t shares, so a loss is fatal if it takes an unsaved share from all.
    complete = [unsaved[group_id] for group_id, count in spare.items() if count == 0]
    if not complete:
        return KeyRisk(())
    names = [name for node_id, name in complete[0].items() if all(node_id in each for each in complete)]
    return KeyRisk(sorted(names)) if names else None


def find_risks(vaults: Any) -> dict[UUID, KeyRisk]:
    """Return the risks by vault id, in one query. `vaults` is a list or a query set."""
    counted = Holder.objects.filter(Holder.IS_COUNTED, group__in=groups_in_use().filter(vault__in=vaults))
    counted = counted.filter(status=HolderStatus.VALID)
    # Most vaults have a group with a spare share, and their rows are not loaded.
    roomy = counted.values("group").annotate(count=Count("pk")).filter(count__gt=F("group__threshold"))
    rows = backup_status.select_holders_with_backups().filter(group__vault__in=vaults)
    rows = rows.exclude(group__vault__in=groups_in_use().filter(pk__in=roomy.values("group")).values("vault"))
    holders = defaultdict(list)
    for holder in rows.select_related("group").defer("group__manifest").order_by("pk"):
        holders[holder.group.vault_id].append(holder)
    return {vault_id: risk for vault_id, each in holders.items() if (risk := judge(each))}


def is_unused(vault: Vault) -> bool:
    """Return whether the coordinator has given out no address of the vault's keys. Reads `root_keys`."""
    return any(key.is_unused for key in vault.root_keys.all())


def try_release_addresses(vault: Vault) -> str:
    """Record that the vault's addresses are given out from now on, or return why they are withheld."""
    if not is_unused(vault):
        return ""
    if risk := find_risks([vault]).get(vault.pk):
        return f"The vault has no deposit address yet. {risk.sentence}"
    RootKey.objects.filter(vault=vault).update(is_unused=False)
    for key in vault.root_keys.all():
        key.is_unused = False
    return ""


def release_addresses(vault: Vault) -> None:
    """Record that the vault's addresses are given out from now on. Raises ServiceError 2029 instead."""
    if reason := try_release_addresses(vault):
        raise wrong_state(reason)

"""A vault's health in one line, and the backups of its holders."""

import uuid
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from quorate.dashboard.selectors import groups_able_to_sign
from tss.models import Freeze
from tss.nodes import backup_status
from vaults.models import Holder, Vault
from vaults.policies import find_vaults_without_book
from vaults.representation import exported_at


@dataclass(frozen=True)
class Health:
    """The most urgent fact about a vault.

    `level` is "good", "warn" or "bad". `label` is short enough for a list. `url_name` names the tab with the
    details, and `link` is the text of the link to it. Both are "" if the overview has the details.
    """

    level: str
    label: str
    sentence: str
    url_name: str = ""
    link: str = ""

    @property
    def is_conflict(self) -> bool:
        return self == CONFLICT


_HOLDERS_TAB, _RECOVERY_TAB = (
    ("admin:vault_holders", "See key holders"),
    ("admin:vault_recovery", "See backups"),
)
NO_KEY = Health(
    "warn", "No key yet", "The vault can neither receive nor pay until it has a key.", *_HOLDERS_TAB
)
EXPORTED = Health("bad", "Key exported", "Whoever has the private key can pay without any approval.")
FROZEN = Health("bad", "Frozen", "Nothing can be signed until the Main group lifts the freeze.")
CONFLICT = Health(
    "bad",
    "Conflict",
    "The holders must settle a conflict. If the sides have different policies, nothing can be signed.",
)
NO_BOOK = Health(
    "bad",
    "Address book missing",
    "Nothing can be signed until a node uploads the address book, or the holders approve a new one.",
    "admin:vault_policy",
    "See the policy",
)
OFFLINE = Health("bad", "Cannot sign now", "Too few key holders are online to sign a payment.", *_HOLDERS_TAB)
REPLACING = Health("warn", "Holder being replaced", "The vault can sign in the meantime.", *_HOLDERS_TAB)
NO_BACKUPS = Health(
    "warn", "Backups missing", "The vault can sign, but too few holders have a backup.", *_RECOVERY_TAB
)
UNTESTED = Health(
    "warn",
    "Backups untested",
    "The vault can sign, but too few backups were tested recently.",
    *_RECOVERY_TAB,
)
READY = Health("good", "Ready", "Enough key holders are online to sign, and their backups are tested.")


@dataclass(frozen=True)
class HolderBackup:
    """A node's backup of its shares of one vault. `backed_up_at` is None unless it covers all of them."""

    holder: Holder
    backed_up_at: datetime | None
    tested_at: datetime | None

    @property
    def is_overdue(self) -> bool:
        return backup_status.is_restore_test_overdue(self.tested_at)


def assess(vaults: Sequence[Vault]) -> dict[uuid.UUID, Health]:
    """Return the health of each vault by its id, in at most four queries. Prefetch `root_keys`."""
    frozen = set(Freeze.objects.filter(vault__in=vaults, lifted_at=None).values_list("vault", flat=True))
    without_book = find_vaults_without_book(vaults)
    signing = set(groups_able_to_sign().filter(vault__in=vaults).values_list("vault", flat=True))
    groups: defaultdict[uuid.UUID, defaultdict[uuid.UUID, list[Any]]] = defaultdict(lambda: defaultdict(list))
    holders = backup_status.select_holders_with_backups().filter(group__vault__in=vaults)
    for holder in holders.select_related("group").defer("group__manifest"):
        groups[holder.group.vault_id][holder.group_id].append(holder)

    def assess_one(vault: Vault) -> Health:
        if vault.pk in frozen:
            return FROZEN
        if vault.history_conflict:
            return CONFLICT
        if vault.pk in without_book:
            return NO_BOOK
        if not vault.root_keys.all():
            return NO_KEY
        if exported_at(vault):
            return EXPORTED
        return _assess_protection(list(groups[vault.pk].values())) if vault.pk in signing else OFFLINE

    return {vault.pk: assess_one(vault) for vault in vaults}


def _assess_protection(groups: Sequence[Sequence[Any]]) -> Health:
    """Return the health of a vault that can sign. Each group is a list of its holders with their backups."""
    if any(holder.replacement_id for holders in groups for holder in holders):
        return REPLACING
    health = NO_BACKUPS
    for holders in groups:
        saved, threshold = [each for each in holders if each.backed_up_at], holders[0].group.threshold
        if sum(not backup_status.is_restore_test_overdue(each.drilled_at) for each in saved) >= threshold:
            return READY
        if len(saved) >= threshold:
            health = UNTESTED
    return health


def list_holder_backups(vault: Vault) -> list[HolderBackup]:
    """Return one entry for each node that holds a share of the vault."""
    rows = backup_status.select_holders_with_backups().filter(group__vault=vault)
    backups: dict[str, HolderBackup] = {}
    for holder in rows.select_related("node").order_by("group__created_at", "index"):
        entry = backups.get(holder.node_id, HolderBackup(holder, holder.backed_up_at, holder.drilled_at))
        backups[holder.node_id] = entry if holder.backed_up_at else replace(entry, backed_up_at=None)
    return list(backups.values())

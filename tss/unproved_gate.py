"""The only entrance to `tss.unproved`. A vault that is proved from its first key never passes it (R40)."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import Exists
from django.utils.module_loading import import_string

from tss.models import HistoryEntry, TssRequest
from tss.upload import Upload
from vaults.models import RootKey, Vault
from wire.intents.intent import KEY_CREATION_TYPES, Intent

# The package builds on most layers of `tss`, so it is above its callers, and is loaded by name.
_IMPLEMENTATION = "tss.unproved.past.StoredPast"


@dataclass(frozen=True)
class UnprovedPast(ABC):
    """The additional rules for a vault whose first key was unproved. They still apply after its switch."""

    vault: Vault

    @abstractmethod
    def list_changes(
        self, since: datetime | None = None, until: TssRequest | None = None
    ) -> list[TssRequest]:
        """Return the unproved changes of the policy or Main group, oldest first, until a request ended."""

    @abstractmethod
    def serialize_changes(self, changes: list[TssRequest], *, confirm: bool) -> Iterator[dict[str, Any]]:
        """Yield the changes for a node. `confirm` adds the proof that newer holders act under them."""

    @abstractmethod
    def list_digests(self) -> list[str]:
        """Return the digests of the unproved requests that gave or took away shares, oldest first."""

    @abstractmethod
    def serialize_request(self, digest: str) -> dict[str, Any]:
        """Return a request of `list_digests`, with its certificates back to the trust anchor."""

    @abstractmethod
    def can_name_freezes(self) -> bool:
        """Return whether all coordinators and the nodes of all groups in use can read named freezes."""

    @abstractmethod
    def has_named_freezes(self) -> bool:
        """Return whether a policy change of the vault names freezes, which nodes before 0.4.0 cannot read."""

    @abstractmethod
    def find_problem(self, intent: Intent) -> str:
        """Return a reason if nodes would refuse an unproved request or a switch as outdated, else ""."""

    @abstractmethod
    def restore(self, upload: Upload) -> None:
        """Record and apply a verified unproved request under the vault's lock. Raises ItemRefused."""

    @abstractmethod
    def check_deciders_not_erased(self, upload: Upload) -> None:
        """Require a confirmation if an unproved Erase ended an entry's deciders, which no conflict shows."""

    @abstractmethod
    def is_late_dealing(self, share_set_id: int, predecessors: set[bytes]) -> bool:
        """Return whether a stored set is an unproved successor of a set with one of these hashes (R26)."""


def open_unproved_past(vault: Vault, intent: Intent | None = None) -> UnprovedPast | None:
    """Return the rules for a vault whose first key is unproved, or else None.

    Pass the current `intent`, if any. It saves a query, and decides for a vault that has no key yet.
    """
    if intent is None or intent.history is not None or vault.history_tip:
        entries = HistoryEntry.objects.filter(vault=vault, extends_chain=True)
        proved_key = TssRequest.objects.filter(
            digest__in=entries.values("digest"), type__in=KEY_CREATION_TYPES
        )
        if not RootKey.objects.filter(~Exists(proved_key), vault=vault).exists():
            return None
    return _enter(vault)


def _enter(vault: Vault) -> UnprovedPast:
    implementation: type[UnprovedPast] = import_string(_IMPLEMENTATION)
    return implementation(vault)

"""The implementation of `tss.unproved_gate.UnprovedPast`, which documents the methods."""

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from tss import proofs
from tss.documents import parse_intent
from tss.models import Freeze, TssRequest
from tss.unproved import restore
from tss.unproved.changes import (
    add_confirmation,
    list_digests,
    load_governance_changes,
    serialize_governance_change,
    succeeded_at,
)
from tss.unproved_gate import UnprovedPast
from tss.upload import Upload
from tss.vault_snapshot import MAIN_CHANGING_TYPES, load_live_sets, load_main_since
from vaults import selectors, upgrades
from vaults.models import HolderStatus
from wire.intents.intent import NAMED_FREEZES_SINCE, Intent
from wire.software_version import parse_version


class StoredPast(UnprovedPast):
    def list_changes(
        self, since: datetime | None = None, until: TssRequest | None = None
    ) -> list[TssRequest]:
        changes = load_governance_changes(self.vault.pk, since or proofs.NOTHING_VERIFIED.changes_until)
        end = succeeded_at(until) if until else None
        return [each for each in changes if end is None or succeeded_at(each) <= end]

    def serialize_changes(self, changes: list[TssRequest], *, confirm: bool) -> Iterator[dict[str, Any]]:
        return map(serialize_governance_change, add_confirmation(changes) if confirm else changes)

    def list_digests(self) -> list[str]:
        return list_digests(self.vault.pk)

    def serialize_request(self, digest: str) -> dict[str, Any]:
        request = TssRequest.objects.get(digest=digest)
        chain = proofs.load_certificates_for([parse_intent(request.intent)])
        return {**serialize_governance_change(request), "named": list(map(proofs.to_base64, chain))}

    def can_name_freezes(self) -> bool:
        holders = selectors.holders(vault=self.vault).filter(status=HolderStatus.VALID)
        return upgrades.is_finished(NAMED_FREEZES_SINCE) and all(
            parse_version(each.node.software) >= parse_version(NAMED_FREEZES_SINCE) for each in holders
        )

    def has_named_freezes(self) -> bool:
        was_frozen = Freeze.objects.filter(vault=self.vault).exists()
        return was_frozen and any(parse_intent(each.intent).lifts for each in self.list_changes())

    def find_problem(self, intent: Intent) -> str:
        if intent.history and set(intent.history.sets) != set(load_live_sets(self.vault.pk)):
            return "the key shares of one of the vault's groups have changed since the request was created"
        if intent.type in MAIN_CHANGING_TYPES and intent.not_before <= load_main_since(self.vault.pk):
            return "the vault's Main group has changed since the request was created"
        return ""

    def restore(self, upload: Upload) -> None:
        restore.restore_unproved(self.vault, upload)

    def check_deciders_not_erased(self, upload: Upload) -> None:
        restore.check_deciders_not_erased(self.vault, upload)

    def is_late_dealing(self, share_set_id: int, predecessors: set[bytes]) -> bool:
        return restore.is_late_dealing(self.vault, share_set_id, predecessors)

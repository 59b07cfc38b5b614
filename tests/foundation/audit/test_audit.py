"""The audit log: an event is committed together with its change, and any later edit is detected."""

from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import transaction

from foundation.audit import services as audit
from foundation.audit.hash_chain import entry_hash
from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from tests.vaults.conftest import Tenant
from vaults.models import SignedRequest, Vault

# The database decides these races and refusals: both databases have to.
pytestmark = pytest.mark.embedded


def test_creating_a_vault_and_a_group_records_audit_events_with_the_actor(tenant: Tenant) -> None:
    before = current_rows().count()
    vault_id = tenant.vault()
    tenant.group(vault_id)
    rows = list(current_rows().order_by("sequence"))[before:]
    assert [row.act for row in rows] == ["vault.created", "group.created"]
    assert rows[0].subject == f"vault:{vault_id}"
    assert {row.actor for row in rows} == {f"api_key:{tenant.api_key.id}"}
    assert {row.organisation_id for row in rows} == {str(tenant.organisation.id)}
    assert audit.verify() is None
    assert audit.head()[0] == before + 2


@pytest.mark.parametrize(
    "change",
    [
        {"detail": "{}"},
        {"actor": "api_key:somebody-else"},
        {"time": 1},
        {"organisation_id": ""},
        {"hash": "00" * 32},
        {"previous_hash": "00" * 32},
    ],
)
def test_verify_detects_an_altered_row(tenant: Tenant, change: dict[str, Any]) -> None:
    tenant.vault()
    current_rows().filter(sequence=3).update(**change)
    assert audit.verify() == 3
    with pytest.raises(CommandError, match="row 3"):
        call_command("audit", "verify")


def test_verify_detects_a_deleted_or_rehashed_row(tenant: Tenant) -> None:
    tenant.vault()
    row = current_rows().get(sequence=2)
    row.detail = "{}"
    row.hash = entry_hash(row)
    row.save()
    assert audit.verify() == 3
    row.delete()
    assert audit.verify() == 2


def test_an_action_is_rolled_back_if_its_audit_event_cannot_be_written(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(**_: Any) -> None:
        raise OSError("disk full")

    monkeypatch.setattr(audit, "record", broken)
    reply = tenant.client.post("/wallets/mpc/vaults", {"name": "v", "vault_type": "Org-Controlled"})
    assert reply.error == (500, 2000, "")
    assert not Vault.objects.exists()
    assert not OutboxEvent.objects.filter(type="mpc_vaults.created").exists()
    # An internal error stores no answer: the same call may be sent again.
    assert not SignedRequest.objects.exists()


def test_a_rolled_back_action_leaves_no_audit_event(tenant: Tenant) -> None:
    rows = current_rows().count()
    with transaction.atomic():
        audit.record(actor="a", act="b", subject="c", detail={"n": 1})
        transaction.set_rollback(True)
    assert current_rows().count() == rows
    assert audit.verify() is None

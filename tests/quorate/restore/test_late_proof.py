"""Proof of a loss stops allocation until the first free index is stated, whenever the proof arrives."""

from contextlib import suppress

import pytest
from django.core.management import CommandError
from django.utils import timezone

from quorate.evm import addresses
from quorate.payments.models import RestoreCause, VaultRestore
from quorate.restore import access, guard, state
from quorate.status import vault_health
from quorate.status.readiness import Survey
from tests.quorate.restore.dumps import lose_redis, manage
from tests.tss.simulation import SYSTEM
from vaults.errors import ServiceError

pytestmark = [pytest.mark.paired, pytest.mark.security]


def move(site, monkeypatch):
    """Put the backup onto a new server, without any command."""
    site.restore(command=False)
    lose_redis(monkeypatch)
    monkeypatch.setattr(guard, "database_identity", lambda: "another/1/5/7")
    state.notice_evidence()
    assert VaultRestore.objects.get().cause == RestoreCause.MOVED
    assert access.is_gate_closed()


def allocate(site, customer):
    return addresses.allocate_address(actor=SYSTEM, vault=site.vault, external_id=customer).index


def check_allocation_waits(site):
    with suppress(CommandError):
        assert manage("address_allocation", "resume")["needs_first_free_index"] == [str(site.vault.pk)]
    with pytest.raises(ServiceError, match="first free index"):
        allocate(site, "second")


def test_a_transfer_that_nodes_hand_back_outlasts_the_state(site, monkeypatch):
    site.back_up()
    first = allocate(site, "first")
    site.pay("lost")
    move(site, monkeypatch)
    site.answer()
    assert not site.is_restored
    check_allocation_waits(site)
    assert vault_health.assess(Survey([site.vault]))[site.vault.pk] == vault_health.NO_ALLOCATION
    addresses.state_first_free_index(actor=SYSTEM, vault=site.vault, index=first + 1)
    assert allocate(site, "second") == first + 1


def test_a_signature_of_an_open_transfer_outlasts_the_state(site, monkeypatch):
    site.pipeline.create(external_id="open")
    site.back_up()
    site.sign()
    move(site, monkeypatch)
    site.answer()
    assert not site.is_restored
    check_allocation_waits(site)


@pytest.mark.parametrize("was_resumed", [False, True])
def test_proof_after_the_end_of_the_state_stops_allocation_once(site, monkeypatch, was_resumed):
    site.back_up()
    lost_at = timezone.now()
    move(site, monkeypatch)
    site.answer()
    if was_resumed:
        assert manage("address_allocation", "resume")["resumed"] == 1
    state.notice_lost_commit(lost_at)
    check_allocation_waits(site)
    addresses.state_first_free_index(actor=SYSTEM, vault=site.vault, index=200)
    state.notice_lost_commit(lost_at)
    assert allocate(site, "second") == 200

"""After a restore, no Sign request that was waiting is signed on its old approvals (R13, R42)."""

from uuid import uuid4

import pytest
from django.utils import timezone

from quorate.payments.models import RestoreCause, VaultRestore
from quorate.restore import cancellations, detection, state
from tests.quorate.payments.conftest import connect_pipeline
from tests.quorate.restore.conftest import Site
from tests.tss.paying_servers import SERVERS, company, pay, settle, sync, touch
from tests.tss.restore.helpers import SIGN
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.models import Ceremony, TssRequest
from vaults.models import Vault
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

__all__ = ["company"]
pytestmark = [pytest.mark.security, pytest.mark.paired]


def test_a_withdrawal_that_no_node_has_heard_of_is_not_undone(transactional_db, company, monkeypatch):
    key = generate_api_key(actor=SYSTEM, organisation=company.organisation, name="pay", scopes=ALL_SCOPES)
    site, request = Site(connect_pipeline(company, key.secret, monkeypatch)), pay(company, 50)
    for name in ("Olga", "Omar"):
        touch(name, request)
    site.back_up()
    touch("Olga", request, "withdraw")
    detection.count_on_commit()  # The record of withdrawn access is complete.
    site.restore()
    site.answer()
    assert settle(company, reload_request(request)) == "Cancelled"


def enter(cause):
    state.enter(
        SYSTEM, cause, Vault.objects.all(), detection.load_counter().counted_at, is_record_complete=True
    )


def test_a_move_ends_its_requests_only_when_it_turns_out_to_have_lost_commits(company):
    before = pay(company, 50)
    enter(RestoreCause.MOVED)
    after = pay(company, 51)
    assert reload_request(before).state == "AwaitingApproval"
    state.apply_cause(state.select_open(), RestoreCause.LOST_COMMITS)
    assert [reload_request(each).state for each in (before, after)] == ["Cancelled", "AwaitingApproval"]


def test_a_request_that_was_running_or_had_failed_is_not_tried_again(company):
    failed, running = pay(company, 50), pay(company, 51)
    TssRequest.objects.filter(pk=failed.pk).update(state="Failed", retryable=True)
    for name in ("Olga", "Omar"):
        touch(name, running)
    sync(company, SERVERS[0])
    sync(company, SERVERS[1])
    assert reload_request(running).state == "Running"
    enter(RestoreCause.COMMAND)
    assert [(x.state, x.retryable) for x in map(reload_request, (failed, running))] == [("Failed", False)] * 2


def test_a_restore_spares_other_vaults_other_types_and_signatures_that_are_complete(db):
    coordinator = SimulatedCoordinator.with_key()
    running, complete = (coordinator.started(type="Sign", batch=SIGN) for _ in range(2))
    Ceremony.objects.filter(pk=complete.pk).update(round=complete.rounds)
    requests = running.request, complete.request, coordinator.request(type="Refresh")

    def restore(vault_id):
        cancellations.end_sign_requests(VaultRestore(vault_id=vault_id, entered_at=timezone.now()))
        return [reload_request(each).state for each in requests]

    assert restore(uuid4()) == ["Running", "Running", "AwaitingApproval"]
    assert restore(coordinator.vault.pk) == ["Failed", "Running", "AwaitingApproval"]

"""Single conditions under which a restore holds, releases or recognises a transfer."""

from datetime import timedelta
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError

from quorate.evm.scanning import lost_transfers
from quorate.evm.transfers.receipts import Receipt
from quorate.evm.transfers.tracking.evidence import Verdict, judge
from quorate.payments.models import ReportedRequest, RestoreCause, RestoreFinding, Transfer, VaultRestore
from quorate.restore import ending, held, progress, rebuild, state
from tests.due_jobs import run_due
from tests.tss.simulation import SYSTEM
from tss.errors import StaleRowError
from vaults.errors import ServiceError
from vaults.models import Node, Vault

pytestmark = pytest.mark.paired


def end_by_hand():
    ending.end_by_hand(actor=SYSTEM, restore=VaultRestore.objects.get(), reason="Checked")


def test_a_restore_wakes_all_nodes_and_a_worker_goes_on_after_each_due_vault(pipeline, monkeypatch):
    monkeypatch.setattr(progress, "wake_nodes", wake := Mock())
    monkeypatch.setattr(ending, "_PAUSE", timedelta(days=1))
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    assert set(wake.call_args.args[0]) == {each.pk for each in Node.objects.all()}
    assert [run_due(ending.JOB) for _ in range(2)] == [1, 0]


@pytest.mark.parametrize(
    ("silence", "finding"), [("", RestoreFinding.UNREPORTED), ("A is silent.", RestoreFinding.UNKNOWN)]
)
def test_an_end_by_hand_records_whether_the_nodes_had_answered(pipeline, monkeypatch, silence, finding):
    transfer = pipeline.create()
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    monkeypatch.setattr(progress.Answers, "silence", silence)
    assert not held.can_be_released(transfer)
    end_by_hand()
    transfer.refresh_from_db()
    assert (transfer.attempts.get().finding, held.can_be_released(transfer)) == (finding, True)
    assert transfer.state_reason == rebuild._HELD_SIGNED


def test_the_state_stays_if_a_transfer_changes_while_it_ends(pipeline, monkeypatch):
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    monkeypatch.setattr(rebuild, "apply_reports", Mock(side_effect=StaleRowError))
    with pytest.raises(ServiceError, match="Try again"):
        end_by_hand()
    assert state.select_open().exists()


def test_the_end_of_one_vaults_state_keeps_the_reports_about_another_vault(pipeline):
    ReportedRequest.objects.create(request=pipeline.newest_request(pipeline.create()))
    rebuild.apply_reports(Vault(pk=uuid4()))
    assert ReportedRequest.objects.exists()


def test_a_transfer_whose_nonce_is_used_in_a_block_does_not_move_to_another_nonce(pipeline, monkeypatch):
    monkeypatch.setattr(rebuild, "_is_repetition_safe", Mock(return_value=False))
    transfer = pipeline.create()
    transfer.outcome = "Replaced"
    assert not rebuild.undo_repetition(transfer, transfer.nonce + 1)


def test_an_equal_transaction_is_doubtful_only_if_the_nodes_were_silent(pipeline):
    transfer, provider = pipeline.create(), Mock(**{"read_each.return_value": []})
    receipt = Receipt("0xaa", 1, "0xbb", succeeded=True, fee=1, events=())
    assert judge(provider, transfer, receipt) == Verdict("Confirmed")
    transfer.attempts.update(finding=RestoreFinding.UNKNOWN)
    assert judge(provider, transfer, receipt) == Verdict("Mined", may_be_other=True)


def test_a_failure_to_wake_held_deposits_does_not_fail_the_committed_transfer(
    db, monkeypatch, django_capture_on_commit_callbacks
):
    monkeypatch.setattr(lost_transfers.db_clock, "now_for_write", clock := Mock(side_effect=OperationalError))
    with django_capture_on_commit_callbacks(execute=True):
        lost_transfers.judge_again_soon([Transfer(state="Mined", included_hash=f"0x{'ab' * 32}")])
    clock.assert_called_once()

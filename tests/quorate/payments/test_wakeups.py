"""Wake-ups of the workers that track accounts."""

from quorate.evm.transfers import wakeups
from quorate.evm.transfers.tracking import worker
from quorate.payments.models import Account


def test_a_rejected_request_schedules_its_account_for_tracking(pipeline):
    transfer = pipeline.create()
    Account.objects.update(look_at=None)
    pipeline.reject(transfer)
    assert Account.objects.get().look_at is not None


def test_a_wake_up_during_a_pass_causes_another_pass_without_a_task(pipeline, monkeypatch):
    pipeline.create()
    tasks = []
    monkeypatch.setattr(wakeups.task_queue, "enqueue_on_commit", lambda *task: tasks.append(task))
    monkeypatch.setattr(worker, "_track", wakeups.wake_account)
    assert worker.JOB.run_next(1)
    assert (worker.JOB.select_due().count(), tasks) == (1, [])
    wakeups.wake_account(Account.objects.get())
    assert tasks == [(wakeups.TRACK, 1)]

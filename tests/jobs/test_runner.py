"""What the job runner does in the same way for all kinds, shown on one kind."""

import subprocess
import sys
import threading
from contextlib import ExitStack
from datetime import timedelta

import pytest
from django.conf import settings
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from config.celery import app
from foundation.audit.models import AuditRow
from foundation.runtime import db_clock, jobs, polling
from foundation.runtime.keyed_pool import KeyedPool
from foundation.runtime.lease_renewer import renewing
from foundation.runtime.leases import Lease
from quorate.bitcoin import worker
from quorate.bitcoin.models import NetworkCursor
from quorate.dashboard.models import SearchProgress
from tests.foundation.db.query_plans import MANY, analyse, copy_row, count_queries_and_scans
from tests.jobs.waiting import PATIENCE_S, wait_until
from tests.quorate.bitcoin.conftest import BTC, NETWORK, bitcoin, pipeline
from tss.models import TssRequest

__all__ = ["bitcoin", "pipeline"]


def lease_cursor(network):
    """Return a lease that is renewed at once, and then lasts an hour."""
    NetworkCursor.objects.create(pk=network)
    return Lease.claim(NetworkCursor.objects.filter(pk=network), seconds=0)


def is_renewed(network):
    return NetworkCursor.objects.get(pk=network).leased_until > db_clock.now() + timedelta(minutes=1)


@pytest.mark.core
@pytest.mark.paired
def test_a_second_worker_leaves_a_slow_block_to_the_first(bitcoin, monkeypatch):
    downloads, claim = [], worker.JOB.claim

    def download(*parameters):
        downloads.append(parameters)
        leases[0].seconds, first_end = 3600, db_clock.now() + timedelta(seconds=1)
        wait_until(lambda: is_renewed(NETWORK) and db_clock.now() > first_end)
        assert claim(NETWORK) is None
        return bitcoin.node._getblock(*parameters)

    bitcoin.node.pay({bitcoin.address(): BTC})
    bitcoin.node.mine()
    bitcoin.node.overrides, leases = {"getblock": download}, []
    monkeypatch.setitem(settings.QUORATE, "JOB_LEASE_S", 1)
    monkeypatch.setattr(worker.JOB, "claim", lambda lane: leases.append(claim(lane)) or leases[-1])
    bitcoin.follow()
    assert (bitcoin.total("balance", "error"), len(downloads)) == (("1", None), 1)


def test_neither_a_locked_row_nor_an_empty_pool_stops_the_renewal_of_other_leases(transactional_db):
    locked, other = lease_cursor("locked"), lease_cursor("other")
    with ExitStack() as stack, transaction.atomic():
        for _ in range(connection.pool.max_size - 1):
            stack.enter_context(connection.pool.connection())
        locked.renew()
        with renewing(locked, pytest.fail), renewing(other, pytest.fail):
            other.seconds = 3600
            wait_until(lambda: is_renewed("other"))


def test_an_abandoned_lane_gets_another_thread():
    runs, resumed = [], threading.Event()
    pool = KeyedPool("test", lambda key: runs.append(key) or not resumed.wait(PATIENCE_S), lambda: 2)
    try:
        pool.dispatch(1)
        wait_until(lambda: runs)
        pool.abandon(1)
        pool.dispatch(1)
        wait_until(lambda: len(runs) == 2)
    finally:
        resumed.set()
        pool._threads.shutdown()
    assert (pool._dispatched, pool._runs) == ({}, {})


_STOPPING_WORKER = """
import threading
from foundation.runtime import keyed_pool

def run(key):
    print(key)
    started.set()
    # The executor refuses new work once the interpreter has begun to shut down.
    while not threading.Event().wait(0.01):
        try:
            pool._threads.submit(int)
        except RuntimeError:
            return True

keyed_pool.release_connection, started = int, threading.Event()
pool = keyed_pool.KeyedPool("test", run, lambda: 1)
pool.dispatch("running")
pool.dispatch("queued")
started.wait()
"""


def test_a_process_that_stops_finishes_its_running_step_and_begins_no_other():
    command = [sys.executable, "-c", _STOPPING_WORKER]
    result = subprocess.run(command, cwd=settings.BASE_DIR, capture_output=True, text=True, check=True)
    assert (result.stdout, result.stderr) == ("running\n", "")


@pytest.mark.embedded
def test_a_poll_calls_only_the_functions_with_rows_even_if_one_fails(db):
    NetworkCursor.objects.create(pk="100%")
    rows, called = NetworkCursor.objects, []
    with pytest.raises(ZeroDivisionError):
        polling.poll(
            {
                lambda: 1 / 0: [rows.all()],
                lambda: called.append("found"): [rows.none(), rows.filter(pk="100%"), rows.all()],
                lambda: called.append("missing"): [rows.filter(pk="other")],
            }
        )
    assert called == ["found"]


@pytest.mark.paired
def test_the_periodic_tasks_of_an_idle_installation_make_few_queries(pipeline, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    jobs.list_kinds()
    names = {each["task"] for each in app.conf.beat_schedule.values() if each["schedule"] <= 2}
    for _ in range(3):
        with CaptureQueriesContext(connection) as queries:
            for name in sorted(names):
                app.tasks[name]()
    assert len(queries) <= 9


@pytest.mark.paired
def test_the_periodic_tasks_of_an_idle_installation_scan_no_long_history(pipeline, monkeypatch):
    def poll_all():
        for name in sorted(names):
            app.tasks[name]()

    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    jobs.list_kinds()
    names = {each["task"] for each in app.conf.beat_schedule.values() if each["schedule"] <= 2}
    poll_all()
    like = TssRequest.objects.earliest("pk")
    copy_row("tss_tssrequest", like.pk, id="lpad(n::text, 32, '0')", digest="lpad(n::text, 64, '0')")
    last = AuditRow.objects.latest("sequence")
    rows = [
        AuditRow(last.sequence + 1 + n, last.time, hash=last.hash, previous_hash=last.hash)
        for n in range(MANY)
    ]
    AuditRow.objects.bulk_create(rows)
    SearchProgress.objects.update(
        audit_sequence=rows[-1].sequence, backfilled=True, marked_request_id=like.pk
    )
    analyse()
    assert count_queries_and_scans(poll_all, {"tss_tssrequest", "audit_auditrow"})[1] == set()

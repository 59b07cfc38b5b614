"""A coordinator with three real nodes on its own Postgres database. Nothing runs unless a test steps it."""

import json
import os
import secrets
from collections import Counter
from contextlib import closing, contextmanager
from datetime import timedelta
from io import StringIO
from pathlib import Path
from unittest import mock
from urllib.parse import urlsplit

import pytest
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.utils import timezone

from config.middleware import access_gate
from foundation.audit import throttle
from foundation.events.models import OutboxEvent
from foundation.runtime import task_queue
from foundation.runtime.jobs import Job
from quorate.bitcoin.models import BitcoinAttempt, NetworkCursor
from quorate.bitcoin.tasks import follow_networks
from quorate.cobo.models import Order
from quorate.cobo.tasks import advance_orders
from quorate.deposits.models import BalanceReading, ChainCursor, Deposit, Outflow
from quorate.evm import tasks as evm_tasks  # noqa: F401 (It adds its jobs to `poll_due_chains`.)
from quorate.evm.scanning.reading import balances
from quorate.evm.sweeps import worker as sweep_worker
from quorate.payments.models import Account, AddressCounter, Attempt, Sweep, VaultRestore
from quorate.restore import access, guard
from quorate.restore.tasks import poll_due_chains
from quorate.webhooks.representation import event_fields
from signers.checks.governance import seen_policies
from signers.store.tables.requests import ASK
from tests.due_jobs import run_lane
from tests.provider_notes import forget_providers
from tests.quorate.restore.dumps import load
from tests.services.databases import temporary_database
from tests.services.migrated_database import client_environment, run_client
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.restore.helpers import copy_node_folder
from tests.tss.simulation import SYSTEM
from tss import job_queue
from tss.ceremonies import driver
from tss.models import Ceremony, CeremonyState, State, TssRequest
from tss.nodes import handlers
from vaults.models import Node, Vault
from vaults.policies import current_policy
from vaults.revocations import record
from vaults.services import set_first_policy

OWN_ADDRESSES = 3
SERVICE = "Service"
# No timeout passes by itself, however slow the machine is. The steps below move timestamps back instead.
_TIMEOUT_S = 3600
_SILENT_SYNCS = 4
_PAUSES = (
    *((model, "look_at") for model in (Account, ChainCursor, NetworkCursor, Order, Sweep, VaultRestore)),
    (Attempt, "send_at"),
    (BitcoinAttempt, "send_at"),
    (BalanceReading, "search_at"),
    (Deposit, "reread_at"),
    (Outflow, "prove_at"),
)
_RULE = """
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = {requesters}
per_day = {{ {limits} }}
action = "auto"
"""
_LAST_RULE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "ask"\n'


class Installation:
    """The nodes, workers and database of a 2-of-3 vault. `asleep` has the names of the silent nodes.

    A service signer takes Carol's place, and its store goes back with the database.
    """

    def __init__(self, coordinator, chain, url, patch, has_service_signer):
        self._coordinator, self.names = coordinator, (*NAMES[:2], SERVICE) if has_service_signer else NAMES
        self._nodes, self._url, self._patch = coordinator.nodes, url, patch
        self._folder, self.vault = coordinator.folder, coordinator.vault
        self.asleep, self._delivered, self._syncs_in_round = set(), 0, Counter()
        for name in self.names:
            coordinator.join(name, kind="service" if name == SERVICE else "api")
        set_first_policy(actor=SYSTEM, vault=self.vault, changes={"book": chain.book})
        self.group_id = str(coordinator.succeed("KeyGen", coordinator.group(*self.names)).target_group_id)
        policy = current_policy(Vault.objects.get(pk=self.vault.pk))
        for node in self._nodes.values():
            seen_policies.record_read(node.store, policy, policy.book)
        # Reading the balances of all of the first 100 addresses would take much of the time.
        AddressCounter.objects.update(unwatched=[[0, OWN_ADDRESSES]])
        self.run_workers()

    def write_rules(self, requesters, limits):
        rule = _RULE.format(requesters=requesters or ["*"], limits=limits)
        sweeps = rule + 'collect_to = [0]\ngas_per_address = { ETH = "1" }\n' if "ETH" in limits else ""
        payments = "fill_gaps = true\n" + ("cobo_api = true\n" if requesters else "")
        for name in self.names:
            (self._folder / name / "policy.toml").write_text(
                f"version = 7\n{sweeps}{rule}{payments}{_LAST_RULE}"
            )

    def manage(self, *arguments):
        call_command(*map(str, arguments), stdout=(output := StringIO()))
        return output.getvalue()

    def sync_nodes(self, times=1):
        """Sync the nodes that are awake this often, or until they have nothing to do."""
        all(self._sync_once() for _ in range(times))

    def _sync_once(self):
        """Sync, start or time out the ceremonies that are due, and return whether work is left."""
        progressed = False
        # If the command was forgotten, a node's proof may close the gate at any time.
        if access.is_gate_closed():
            self.manage("restored", "access", "--reviewed")
        long_ago = timezone.now() - timedelta(seconds=2 * _TIMEOUT_S)
        for name, node in self._nodes.items():
            if name in self.asleep:
                Node.objects.filter(tss_node_id=node.identity.node_id).update(last_seen_at=long_ago)
            else:
                node.restore_uploader.upload_if_due(node.transport)
                progressed |= node.sync_once(0)
        running = Ceremony.objects.filter(state=CeremonyState.OPEN)
        for key in running.values_list("pk", "round"):
            self._syncs_in_round[key] += 1
            if self._syncs_in_round[key] > _SILENT_SYNCS:
                running.filter(pk=key[0]).update(progress_at=long_ago, look_at=None)
        TssRequest.objects.filter(state=State.APPROVED).update(look_at=None)
        for job in job_queue.list_due_jobs():
            driver.run_due_step(*job)
        return progressed or running.exists()

    def approve_by_hand(self, request_id):
        """Let the holders who are awake approve a request, if their rules leave it to them."""
        digest = TssRequest.objects.get(pk=request_id).digest
        self.sync_nodes()
        for name, node in self._nodes.items():
            record = node.store.requests.get(digest)
            if name not in self.asleep and record and record.verdict == ASK:
                node.approve(record)

    def ask_callbacks(self):
        advance_orders()

    def run_workers(self):
        """Run the periodic tasks of payments, as if every pause had ended."""
        for model, column in _PAUSES:
            model.objects.exclude(**{column: None}).update(**{column: timezone.now()})
        advance_orders()
        poll_due_chains()
        sweep_worker.JOB.dispatch_due()
        follow_networks()

    def take_events(self):
        """Return the payloads of the webhooks that the database has not delivered yet."""
        rows = list(OutboxEvent.objects.filter(sequence__gt=self._delivered).order_by("sequence"))
        self._delivered = rows[-1].sequence if rows else self._delivered
        return [event_fields(row) for row in rows]

    def dump(self):
        with mock.patch.dict(os.environ, client_environment()):
            file = json.loads(self.manage("backup", "make", self._folder / "backups"))["file"]
        self._backup = Path(file).read_bytes(), self._delivered
        if SERVICE in self.names:
            copy_node_folder(self._coordinator, SERVICE, SERVICE, "snapshot")

    def restore(self, *, loses_redis, runs_command):
        """Restore the dump, and return the result of `restored load`, or None if it is not used."""
        dump, self._delivered = self._backup
        _forget_process_state()
        if loses_redis:
            for module in (guard, record):
                self._patch.setattr(module, "_NAME", secrets.token_hex(8))
        if not runs_command:
            run_client(
                "pg_restore", "--clean", "--if-exists", "--no-owner", "--dbname", self._url, stdin=dump
            )
        elif loses_redis:
            # A new server lacks the previous data too, from which the command would refill Redis.
            run_client("psql", "-c", "DROP SCHEMA public CASCADE; CREATE SCHEMA public", self._url)
        result = load(self._folder / "dump", dump, "--ignore-sessions") if runs_command else None
        if SERVICE in self.names:
            copy_node_folder(self._coordinator, SERVICE, "snapshot", SERVICE)
        self._syncs_in_round.clear()
        for node in self._nodes.values():
            node.restore_uploader.note_connection_failure()
        self._patch.setattr(access_gate, "_open_until", 0)
        return result

    def describe_nodes(self):
        for name, node in self._nodes.items():
            yield from (f"{name}: {entry.message}" for entry in node.store.log_entries())


@contextmanager
def running_installation(folder, chain, scan_mode, has_service_signer):
    # A restore changes the identity of a database, so other tests could not use theirs afterwards.
    shared = urlsplit(os.environ["DATABASE_URL"])._replace(path=connection.settings_dict["NAME"]).geturl()
    with temporary_database() as url, pytest.MonkeyPatch.context() as patch:
        empty = run_client("pg_dump", "--format=custom", shared)
        run_client("pg_restore", "--single-transaction", "--dbname", url, stdin=empty)
        _forget_process_state()
        patch.setitem(connection.settings_dict, "NAME", urlsplit(url).path[1:])
        chain.connect(patch, scan_mode)
        for name in ("NODE_ONLINE_S", "ROUND_TIMEOUT_S", "JOB_LEASE_S"):
            patch.setitem(settings.QUORATE, name, _TIMEOUT_S)
        patch.setattr(Job, "dispatch", run_lane)
        patch.setattr(task_queue, "enqueue", lambda *_: None)
        patch.setattr("quorate.payments.attempts.RETRY_DELAY", timedelta(0))
        for pause in (
            "transfers.tracking.worker._SHORT",
            "transfers.tracking.worker._MEDIUM",
            "sweeps.worker._PAUSE",
        ):
            patch.setattr(f"quorate.evm.{pause}", timedelta(seconds=_TIMEOUT_S))
        try:
            with closing(CoordinatorWithRealNodes(folder)) as coordinator:
                yield Installation(coordinator, chain, url, patch, has_service_signer)
        finally:
            _forget_process_state()


def _forget_process_state():
    """Drop the connections and caches that a restart of the coordinator would lose."""
    connection.close()
    connection.close_pool()
    throttle.reset()
    handlers._NODE_CACHE.clear()
    balances._known_sizes.clear()
    forget_providers()

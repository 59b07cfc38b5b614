"""A restart of both servers is no evidence that nothing was lost, because a snapshot looks the same."""

from datetime import timedelta
from unittest.mock import Mock, patch

import pytest
import redis
from django.urls import reverse
from django.utils import timezone

from config.middleware import access_gate
from foundation.audit import services as audit
from foundation.audit import throttle
from foundation.db import run_batched
from foundation.runtime.jobs import Job
from quorate.payments.models import AccessCheck, AddressCounter, RestartWait, Transfer, VaultRestore
from quorate.restore import access, detection, guard, metrics, restarts, state
from quorate.restore.tasks import poll_due_chains
from signers.workflow.history import restore_upload
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.restore.dumps import lose_redis, manage
from tests.tss.restore.helpers import SIGN, copy_node_folder, only, sync
from tests.tss.simulation import SYSTEM
from tss.ceremonies.startup import read_start_contexts
from vaults import services
from vaults.models import Node
from vaults.revocations import record

pytestmark = [pytest.mark.security, pytest.mark.paired]


@pytest.fixture(autouse=True)
def _running(site, monkeypatch):
    monkeypatch.setattr(access_gate, "_VALID_S", 0)
    monkeypatch.setattr(access_gate, "_open_until", 0)
    sync(site.holders)
    site.back_up()


def restart(monkeypatch, *, postgres=True, redis="f"):
    if postgres:
        AccessCheck.objects.update(instance="before the restart")
    if redis:
        monkeypatch.setattr(type(record._redis()), "info", lambda *_: {"master_replid": redis * 40})
    assert not access.find_obstacle()


def allocate(site, customer="customer"):
    return site.pipeline.api.post(f"{site.pipeline.path}/addresses", {"external_id": customer})


def reopen(site, *names):
    for name in names:
        copy_node_folder(site.holders, name, name, "copy")


@pytest.mark.core
def test_one_node_that_kept_running_ends_the_wait_without_a_trace(site, monkeypatch):
    waiting = site.pipeline.create(external_id="before the reboot")
    restart(monkeypatch)
    for response in (allocate(site), site.pipeline.post(external_id="new")):
        assert response.status == 503
        assert "restarted" in str(response.json)
    assert [each["cause"] for each in manage("restored", "status")["vaults"]] == ["restart"]
    assert {each.name: each.samples[0].value for each in metrics.collect()}["quorate_vaults_restarted"] == 1
    sync(site.holders, "Carol")
    assert allocate(site).status == 201
    site.signers = tuple(site.nodes)
    site.sign()
    site.pipeline.settle()
    assert Transfer.objects.get(pk=waiting.pk).state == "Confirmed"
    assert not VaultRestore.objects.exists()


def test_the_wait_holds_before_any_request_has_noticed_the_restart(site):
    AccessCheck.objects.update(instance="before the restart")
    assert site.is_restored
    with patch.object(Job, "dispatch"):
        poll_due_chains()
    assert not site.is_restored


@pytest.mark.parametrize("server", [{"postgres": False}, {"redis": ""}], ids=["Redis", "Postgres"])
def test_the_restart_of_one_server_needs_no_evidence(site, monkeypatch, server):
    restart(monkeypatch, **server)
    assert allocate(site).status == 201


@pytest.mark.parametrize("redis_is", ["empty", "without INFO", "down"])
def test_a_redis_that_cannot_show_that_it_kept_running_counts_as_restarted(site, monkeypatch, redis_is):
    if redis_is == "empty":
        lose_redis(monkeypatch)
    elif redis_is == "down":
        monkeypatch.setattr(record, "_redis", Mock(side_effect=OSError))
    else:
        refusal = Mock(side_effect=redis.exceptions.NoPermissionError)
        monkeypatch.setattr(type(record._redis()), "info", refusal)
        access.catch_up()
    AccessCheck.objects.update(instance="before the restart")
    manage("restored", "access", "--reviewed")
    assert allocate(site).status == 503


@pytest.mark.parametrize("flaw", ["restarted", "slept", "cut off", "service signer", "another organisation"])
def test_a_node_that_may_have_seen_nothing_is_no_witness(site, monkeypatch, flaw):
    carol = Node.objects.filter(name="Carol")
    if flaw == "restarted":
        reopen(site, "Carol")
    elif flaw == "slept":
        site.nodes["Carol"].restore_uploader._ran_at -= restore_upload._BREAK_MS
    elif flaw == "cut off":
        carol.update(last_seen_at=timezone.now() - timedelta(hours=1))
    elif flaw == "service signer":
        carol.update(holder_card=carol.get().holder_card | {"kind": "service"})
    else:
        carol.update(organisation=services.create_organisation(actor=SYSTEM, name="Other"))
    restart(monkeypatch)
    sync(site.holders, "Carol")
    assert not carol.get().restore_question
    assert allocate(site).status == 503


def test_a_quorum_of_restarted_nodes_ends_the_wait_and_nothing_is_signed_before(site, monkeypatch):
    reopen(site, *site.nodes)
    request = site.holders.ask("Sign", batch=SIGN)
    restart(monkeypatch)
    assert state.must_wait(request)
    assert run_batched(read_start_contexts([request]))[0].is_waiting
    sync(site.holders, "Alice")
    assert allocate(site).status == 503
    sync(site.holders, "Bob")
    assert allocate(site).status == 201
    assert site.holders.run(request).state == "Succeeded"


def test_a_worker_ends_a_wait_whose_last_answer_was_not_judged(site, monkeypatch):
    restart(monkeypatch)
    with patch.object(restarts, "end_answered"), patch.object(restarts, "accept_witness"):
        sync(site.holders)
    assert allocate(site).status == 503
    with patch.object(Job, "dispatch"):
        poll_due_chains()
    assert allocate(site).status == 201


def test_a_recovery_from_a_backup_is_no_failover(site, monkeypatch):
    cluster, _, *rest = guard.database_identity().split("/")
    monkeypatch.setattr(guard, "database_identity", lambda: "/".join([cluster, "00000009", *rest]))
    monkeypatch.setattr(restarts, "read_start", timezone.now)
    restart(monkeypatch)
    assert site.pipeline.post(external_id="new").status == 503


def test_a_call_since_the_start_makes_no_node_a_witness(site, monkeypatch):
    monkeypatch.setattr(restarts, "read_start", Mock(return_value=timezone.now()))
    Node.objects.filter(name="Carol").update(last_seen_at=timezone.now())
    restart(monkeypatch)
    assert set(RestartWait.objects.get().witnesses) == {
        site.nodes[each].identity.node_id for each in ("Alice", "Bob")
    }


@pytest.mark.parametrize("is_proved", [False, True])
def test_a_late_command_goes_back_to_the_time_before_the_restart(site, monkeypatch, is_proved):
    before = detection.load_counter().counted_at
    AccessCheck.objects.update(instance="before the restart")
    detection.count_on_commit()
    restart(monkeypatch)
    sync(site.holders)
    detection.count_on_commit()
    if is_proved:
        state.notice_lost_commit(timezone.now())
    manage("restored", "enter")
    assert VaultRestore.objects.get().complete_until == before < detection.load_counter().counted_at


def test_the_operator_can_state_that_nothing_was_restored(site, monkeypatch):
    restart(monkeypatch)
    services.create_admin(
        actor=SYSTEM, organisation=site.vault.organisation, username="ada", name="Ada", password=None
    )
    page = recently_logged_in("ada").get(reverse("desk:restore", args=[site.vault.pk])).text
    assert "restored resume" in page
    assert "2 more" in page
    assert manage("restored", "resume")["vaults"] == []
    assert allocate(site).status == 201


def test_a_vault_without_a_key_does_not_wait(site, monkeypatch):
    services.create_vault(
        actor=SYSTEM, organisation=site.vault.organisation, name="New", type="Org-Controlled"
    )
    restart(monkeypatch)
    assert RestartWait.objects.get().vault == site.vault


@pytest.mark.parametrize("timeline", ["00000009", "?"], ids=["failover", "unknown timeline"])
def test_after_a_failover_only_allocation_waits_and_goes_on_by_itself(site, monkeypatch, timeline):
    cluster, _, *rest = guard.database_identity().split("/")
    monkeypatch.setattr(guard, "database_identity", lambda: "/".join([cluster, timeline, *rest]))
    # Redis may fail over too. Without a timeline, that cannot be told from a reboot.
    restart(monkeypatch, redis="" if timeline == "?" else "f")
    assert allocate(site).status == 503
    assert site.pipeline.post(external_id="new").status == 201
    sync(site.holders, "Carol")
    assert allocate(site).status == 201


@pytest.mark.core
def test_a_node_shows_that_the_reboot_was_a_snapshot(site, monkeypatch):
    assert allocate(site, "first").status == 201
    audit.checkpoint()
    throttle.reset()
    sync(site.holders)
    site.restore(command=False)
    lose_redis(monkeypatch)
    restart(monkeypatch)
    theft = site.holders.ask("Sign", batch=SIGN)
    with only(site.holders, "Carol"):
        site.holders.step(theft)
    assert (theft.state, access.find_obstacle()) == ("Cancelled", access.UNREVIEWED)
    assert not RestartWait.objects.exists()
    site.answer()
    assert not site.is_restored
    assert not AddressCounter.objects.get().database_identity

"""What begins and ends the state Restored, and what a single node cannot make the coordinator believe."""

import json
from unittest.mock import patch

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from foundation.audit import services as audit
from foundation.audit import throttle
from foundation.audit.models import AuditRow
from foundation.events import event_feed
from foundation.events.models import NodePresence, OutboxEvent
from foundation.events.renumbering import FIRST_RENUMBERED
from quorate.evm import addresses
from quorate.payments.errors import VaultRestored
from quorate.payments.models import VaultRestore
from quorate.restore import detection, guard, state
from quorate.webhooks.tasks import poll_due_deliveries
from signers.store.store import RECORDS_LOST_AT, clock
from signers.store.tables.spending import DAY_MS
from signers.workflow.compaction import compact_batch
from tests.tss.restore.helpers import add_nodes, deal_group, sync
from tests.tss.simulation import SYSTEM
from tss.vault_snapshot import select_active_freezes
from vaults.errors import ServiceError
from vaults.models import Node
from wire.audit_checkpoint import WENT_BACK, WitnessStatement
from wire.votes.freeze import SignedFreeze

pytestmark = pytest.mark.paired


def upload(site, digest, **changes):
    """Return whether the coordinator accepts a request from Carol's store."""
    carol = site.nodes["Carol"]
    record = vars(carol.store.requests.get(digest))
    texts = {name: record[name] for name in ("intent", "manifest", "source_manifest", "policy", "note")}
    return not carol.transport.report_signed({"digests": [digest], "request": texts | changes})


@pytest.mark.core
def test_only_the_coordinators_own_note_is_evidence_and_only_once(site):
    site.back_up()
    first, second = (site.pipeline.newest_request(site.pipeline.create(external_id=id)) for id in "ab")
    sync(site.holders, "Carol")
    assert upload(site, first.digest)
    assert not site.is_restored
    site.restore(command=False, keeps_mark=False)
    other = site.nodes["Carol"].store.requests.get(second.digest)
    for change in ({"note": ""}, {"note": other.note}, {"intent": other.intent}):
        assert not upload(site, first.digest, **change)
    assert not site.is_restored
    assert not upload(site, first.digest, policy=other.policy.replace(str(site.vault.pk), "another"))
    assert upload(site, first.digest)
    assert site.is_restored
    site.answer()
    assert upload(site, second.digest)
    assert not site.is_restored
    assert site.states() == {"a": "held", "b": "held"}, "a false report must not cause a payment"


@pytest.mark.core
def test_a_lost_checkpoint_is_evidence_but_a_false_alarm_is_not(site):
    kept, carol = audit.checkpoint(), site.nodes["Carol"]
    alarm = WitnessStatement(WENT_BACK, kept, kept, carol.identity.node_id, 1).signed_by(carol.identity.sign)
    carol.store.audit_statements.add(alarm)
    sync(site.holders, "Carol")
    assert not site.is_restored
    site.back_up()
    site.pipeline.create()
    audit.checkpoint()
    throttle.reset()
    sync(site.holders, "Alice")
    site.restore(command=False, keeps_mark=False)
    assert not site.is_restored
    sync(site.holders, "Alice")
    assert site.is_restored


def test_the_chain_shows_a_lost_signature_before_any_node_is_awake(site):
    site.pipeline.create(external_id="paid")
    site.back_up()
    site.sign()
    site.restore(command=False, keeps_mark=False)
    site.pipeline.settle()
    assert (site.is_restored, site.states()) == (True, {"paid": "AwaitingApproval"})
    site.answer()
    assert site.states() == {"paid": "Confirmed"}


@pytest.mark.security
def test_later_commits_do_not_hide_lost_ones_and_streams_cross_the_gap(site):
    site.back_up()
    site.cancel(site.pipeline.create())
    seen = event_feed.newest_sequence()
    site.restore(command=False)
    with patch.object(guard, "try_read_mark", return_value=None):
        detection.count_on_commit()
    detection.count_on_commit()
    assert site.is_restored
    site.answer()
    transfer = site.pipeline.create()
    span = {"after": seen, "until": event_feed.newest_sequence(), "limit": 9}
    batch = event_feed.read_events(
        organisation_id=site.vault.organisation_id, types=["quorate.transfer.*"], **span
    )
    assert [each.data["transfer_id"] for each in batch.events] == [str(transfer.pk)]


def test_a_worker_for_deliveries_reuses_no_lost_number_while_the_queue_chains_has_no_worker(site, settings):
    settings.QUORATE = settings.QUORATE | {"SEPARATE_QUEUES": ("chains", "deliveries")}
    site.back_up()
    site.cancel(site.pipeline.create())
    site.restore(command=False)
    assert detection.find_evidence()
    restored = event_feed.newest_sequence()
    NodePresence.objects.all().delete()
    Node.objects.update(last_seen_at=timezone.now())
    poll_due_deliveries()
    assert OutboxEvent.objects.filter(sequence__gt=restored).earliest("sequence").sequence > FIRST_RENUMBERED


@pytest.mark.core
def test_a_failover_is_no_evidence_and_a_move_is_unless_the_mark_agrees(site, monkeypatch):
    def becomes(identity):
        monkeypatch.setattr(guard, "database_identity", lambda: identity)
        state.notice_evidence()
        return site.is_restored

    site.pipeline.create(external_id="open")
    detection.count_on_commit()
    assert not becomes("moved/1/5/7")
    monkeypatch.setattr(guard, "_NAME", "another Redis")
    assert not becomes("moved/2/5/7")
    assert becomes("moved/2/5/8")
    call_command("address_allocation", "resume")
    assert (site.is_restored, site.states()) == (False, {"open": "AwaitingApproval"})
    call_command("restored", "enter")
    assert becomes("moved/2/5/9")
    call_command("address_allocation", "resume")
    assert site.is_restored, "a move must not hide the restore before it"


def test_allocation_needs_the_end_of_the_state_and_the_first_free_index(site):
    def allocate():
        return addresses.allocate_address(actor=SYSTEM, vault=site.vault, external_id="customer").index

    call_command("restored", "enter")
    site.answer()
    with pytest.raises(ServiceError, match="first free index"):
        allocate()
    call_command("address_allocation", "stop")
    addresses.state_first_free_index(actor=SYSTEM, vault=site.vault, index=200)
    with pytest.raises(VaultRestored):
        allocate()
    site.answer("Carol")
    assert site.is_restored, "the answers about the first restore must not count"
    site.answer("Bob")
    assert allocate() == 200


@pytest.mark.parametrize("loss", ["restored", "compacted", "upgraded", "lying"])
def test_a_node_without_its_records_does_not_end_the_state(site, loss):
    if loss == "lying":
        site.pay("earlier", amount="2")
    site.back_up()
    site.pay("lost")
    store = site.nodes["Bob"].store
    if loss == "compacted":
        compact_batch(store, clock() + 99 * DAY_MS, 30)
    else:
        store.database.execute("UPDATE requests SET note = ''" if loss == "upgraded" else "DELETE FROM slots")
    if loss == "restored":
        store.set_setting(RECORDS_LOST_AT, str(clock()))
    site.restore()
    site.answer("Bob", "Carol")
    assert site.is_restored
    assert ("has used nonce 1," if loss == "lying" else "Too few") in VaultRestore.objects.get().waits_for
    site.answer("Alice")
    assert site.states()["lost"] == "Confirmed"


def test_the_holders_of_a_lost_signing_group_must_answer_too(site):
    add_nodes(site.holders, "Dave", "Erin")
    site.back_up()
    deal_group(site.holders, "Dave", "Erin")
    site.holders.run(site.pipeline.newest_request(site.pipeline.create(external_id="lost")))
    site.pipeline.settle()
    site.restore()
    site.answer("Alice", "Bob", "Carol")
    assert site.is_restored
    site.answer("Erin")
    assert site.states() == {"lost": "Confirmed"}


@pytest.mark.core
def test_signing_stops_but_a_freeze_and_a_change_of_shares_work(site):
    request = site.pipeline.newest_request(site.pipeline.create())
    site.holders.step(request)
    site.holders.step(request)
    assert request.state == "Running"
    call_command("restored", "enter")
    site.holders.step(request)
    assert (request.state, request.ceremonies.get().state) == ("Approved", "failed")
    site.holders.succeed("Refresh", request.target_group)
    alice = site.nodes["Alice"]
    freeze = SignedFreeze(str(site.vault.pk), alice.store.card(), clock(), "A laptop was stolen.")
    alice.transport.freeze(freeze.signed_by(alice.identity.sign))
    assert site.is_restored
    assert select_active_freezes(site.vault).exists()


@pytest.mark.core
def test_the_command_names_old_nodes_and_audits_its_reason(site, capsys):
    Node.objects.filter(name="Bob").update(software="0.5.0")
    call_command("restored", "enter")
    site.answer("Alice")
    capsys.readouterr()
    call_command("restored", "status")
    [shown] = json.loads(capsys.readouterr().out)["vaults"]
    assert shown["silent_nodes"] == [
        {"name": "Bob", "problem": "Its software is too old to answer."},
        {"name": "Carol", "problem": "It has not answered."},
    ]
    with pytest.raises(CommandError, match="reason"):
        call_command("restored", "end", "--vault", site.vault.pk, "--reason", " ")
    site.end_by_hand()
    audit.checkpoint()
    assert "The laptops are lost." in str(AuditRow.objects.get(act="vault.restore_ended").detail)
    with pytest.raises(CommandError, match="not in the state"):
        site.end_by_hand()

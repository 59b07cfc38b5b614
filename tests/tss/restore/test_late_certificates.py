"""Former holders complete the failed ceremonies of their time, and the coordinator withholds entries (R39).

A dealer's share proof is in its `prepared` message. The rest of a certificate needs only identity keys.
"""

from base64 import b64encode
from dataclasses import replace

import pytest
from django.db import transaction
from django.utils import timezone

from mpc.certificate import Certificate, activated_message, prepared_message
from mpc.dealing_messages import ROUND_PREPARED
from signers.coordinator.responses import EndedCeremony, HistoryDocuments
from signers.workflow import ceremony_runner
from tests.tss.real_vaults import coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    filter_responses,
    only,
    reshare,
    send,
    settle,
    sync,
    vault_history,
)
from tss import proofs
from tss.documents import load_certificate, parse_intent
from tss.models import Ceremony, CeremonyState, HistoryEntry, State, TssRequest
from tss.nodes import entries

__all__ = ["coordinator"]

pytestmark = pytest.mark.story
OLD, NEW = ("Alice", "Bob", "Carol"), ("Dave", "Erin")


def stop_after_prepared(site, monkeypatch):
    """Start a Refresh that gets no further. Return it, and the entry that its holders could sign later."""
    seen, prove = {}, ceremony_runner.prove_dealing

    def record(share, statement):
        seen[share.index] = statement, prove(share, statement)
        return seen[share.index][1]

    def hide(response, _):
        return replace(response, messages=tuple(x for x in response.messages if x.round < ROUND_PREPARED))

    with monkeypatch.context() as patch:
        patch.setattr(ceremony_runner, "prove_dealing", record)
        filter_responses(patch, hide)
        request = site.ask("Refresh", current_main_group(site))
        for _ in range(7):
            site.step(request)
    statement = next(iter(seen.values()))[0]
    keys = {node.identity.node_id: node.identity.sign for node in site.nodes.values()}
    signers = [keys[each.node_id] for each in statement.context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    source = load_certificate(parse_intent(request.intent).source.certificate_hash.hex())
    content = proofs.serialize_documents(TssRequest.objects.get(pk=request.pk)) | {
        "certificate": b64encode(Certificate(statement, prepared, activated).encode()).decode(),
        "named": [b64encode(source.encode()).decode()],
        "proofs": [b64encode(seen[each.source_index][1]).decode() for each in statement.context.dealers],
    }
    return request, HistoryDocuments.from_json(content, "entry")


def end_sessions(site):
    for node in site.nodes.values():
        for session in node.store.sessions.active():
            node.runner.handle_ended(EndedCeremony(session.session_id, "failed", "", b""))
        node.sync_once(0)


def abandon_refresh(site, monkeypatch):
    before = transaction.savepoint()
    _, entry = stop_after_prepared(site, monkeypatch)
    transaction.savepoint_rollback(before)
    end_sessions(site)
    return entry


def hand_over(site, monkeypatch, withheld=""):
    """Replace all holders. The new ones do not get the entry with the digest `withheld`."""
    load = entries._load_entry
    with monkeypatch.context() as patch:
        patch.setattr(entries, "_load_entry", lambda *where: None if where[1] == withheld else load(*where))
        reshare(site, *NEW)
        sync(site)
    assert not site.nodes["Dave"].store.history.has(withheld)


def test_a_new_holder_joins_although_an_earlier_share_set_is_lost(coordinator, monkeypatch):
    add_nodes(coordinator, *NEW, "Fred")
    dump = transaction.savepoint()
    refresh = coordinator.succeed("Refresh", current_main_group(coordinator))
    hand_over(coordinator, monkeypatch, refresh.digest)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *NEW, "Fred"):
        assert upload_history(coordinator) == []
        reshare(coordinator, *NEW, "Fred")
        assert_vault_works(coordinator)


def test_one_settlement_drops_the_rivals_of_a_lost_set_including_those_that_come_later(
    coordinator, monkeypatch
):
    add_nodes(coordinator, *NEW)
    dump = transaction.savepoint()
    with only(coordinator, *OLD):
        *late, last = (abandon_refresh(coordinator, monkeypatch) for _ in range(3))
        refresh = coordinator.succeed("Refresh", current_main_group(coordinator))
    hand_over(coordinator, monkeypatch, refresh.digest)
    for node in map(coordinator.nodes.get, NEW):
        node.checks.history.add(node.anchor(str(coordinator.vault.id)), late)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *NEW):
        assert upload_history(coordinator) == []
        assert vault_history(coordinator)["conflict"]
        settle(coordinator, 5000)
    assert send(coordinator, "Alice", last) == []
    with only(coordinator, *NEW):
        assert_vault_works(coordinator)


def test_holders_settle_although_the_coordinator_has_another_certificate_of_a_request(
    coordinator, monkeypatch
):
    add_nodes(coordinator, *NEW)
    dump = transaction.savepoint()
    with only(coordinator, *OLD):
        other = abandon_refresh(coordinator, monkeypatch)
        request, first_attempt = stop_after_prepared(coordinator, monkeypatch)
        Ceremony.objects.filter(request=request).update(
            state=CeremonyState.FAILED, finished_at=timezone.now()
        )
        TssRequest.objects.filter(pk=request.pk).update(state=State.APPROVED)
        end_sessions(coordinator)
        request.refresh_from_db()
        assert coordinator.run(request).state == State.SUCCEEDED
    hand_over(coordinator, monkeypatch)
    true_hash = HistoryEntry.objects.get(digest=request.digest).set_hash
    transaction.savepoint_rollback(dump)
    assert send(coordinator, "Alice", first_attempt) + send(coordinator, "Alice", other) == []
    with only(coordinator, *NEW):
        assert upload_history(coordinator) == []
        assert HistoryEntry.objects.get(digest=request.digest).set_hash != true_hash
        settle(coordinator, 5000)
        assert_vault_works(coordinator)

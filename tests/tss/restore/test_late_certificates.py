"""The vault continues although ceremonies are completed late, or entries are withheld (R38, R39)."""

from base64 import b64encode
from dataclasses import replace

import pytest
from django.db import transaction

from mpc.certificate import Certificate, activated_message, prepared_message
from mpc.dealing_messages import ROUND_ACTIVATED, ROUND_PREPARED
from signers.coordinator.responses import EndedCeremony, HistoryDocuments
from signers.errors import RefusalError
from signers.workflow import ceremony_runner
from tests.tss.real_vaults import coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    filter_responses,
    only,
    reshare,
    send,
    sync,
)
from tss import proofs
from tss.documents import load_certificate, parse_intent
from tss.models import Message, ShareSet, TssRequest
from tss.nodes import entries

__all__ = ["coordinator"]

pytestmark = pytest.mark.story
NEW = ("Dave", "Erin")


def stop_after_prepared(site, monkeypatch):
    """Start a Refresh that gets no further. Return the entry that its holders' identity keys can sign."""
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
    return HistoryDocuments.from_json(content, "entry")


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


def test_identity_keys_do_not_complete_a_ceremony_that_failed_after_prepared(coordinator, monkeypatch):
    dump = transaction.savepoint()
    entry = stop_after_prepared(coordinator, monkeypatch)
    transaction.savepoint_rollback(dump)
    assert send(coordinator, "Alice", entry) == ["bad_share_proof"]
    bob = coordinator.nodes["Bob"]
    with pytest.raises(RefusalError, match="has not proved its new share"):
        bob.checks.history.add(bob.anchor(str(coordinator.vault.id)), [entry])


def test_a_holder_that_gets_only_the_certificate_adopts_the_set_with_its_entry(coordinator, monkeypatch):
    add_nodes(coordinator, "Dave")
    dave = coordinator.nodes["Dave"]

    def hide_last_round(response, node_id):
        early = tuple(each for each in response.messages if each.round < ROUND_ACTIVATED)
        return replace(response, messages=early) if node_id == dave.identity.node_id else response

    with monkeypatch.context() as patch:
        filter_responses(patch, hide_last_round)
        with monkeypatch.context() as withholding:
            withholding.setattr(entries, "_load_entry", lambda *_: None)
            request = reshare(coordinator, "Alice", "Dave")
            [session] = dave.store.sessions.active()
            certificate = bytes(ShareSet.objects.get(active=True).certificate)
            dave.runner.handle_ended(EndedCeremony(session.session_id, "succeeded", "", certificate))
            sync(coordinator)
            assert dave.store.shares.active() == []
        # The coordinator has deleted the ceremony's messages, so it reports only the end.
        Message.objects.all().delete()
        sync(coordinator)
        assert (dave.store.history.has(request.digest), len(dave.store.shares.active())) == (True, 1)
    assert_vault_works(coordinator)

"""The vault continues although ceremonies are completed late, or entries are withheld (R38, R39)."""

from base64 import b64encode
from dataclasses import replace
from itertools import product

import pytest
from django.db import transaction

from mpc.certificate import Certificate, activated_message, prepared_message
from mpc.dealing_messages import ROUND_ACTIVATED, ROUND_PREPARED
from signers.coordinator.responses import EndedCeremony, HistoryDocuments
from signers.errors import RefusalError
from signers.workflow.ceremonies import ceremony_runner
from tests.tss.real_vaults import SIGN, coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    change_policy,
    deal_group,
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
from tss.models import Message, ShareSet, TssRequest
from tss.nodes import entries
from vaults.models import Group
from vaults.services import HolderChoice
from wire.history.proofs import prove_dealing, prove_holding

__all__ = ["coordinator"]

NEW = ("Dave", "Erin")


def stall(site, monkeypatch, stopped, type="Refresh", **fields):
    """Run a ceremony in which the `stopped` nodes get no `prepared` message, and forget it in the database.

    Return the entry that the attacker can put together. It has Carol's share, as if hers were the service
    signer. Every other share proof is one that a node has sent.
    """
    dealt, held, dump = {}, {}, transaction.savepoint_create()

    def deal(share, statement):
        dealt[share.index] = statement, prove_dealing(share, statement)
        return dealt[share.index][1]

    def hold(share, statement):
        return held.setdefault(share.index, prove_holding(share, statement))

    def hide(response, node_id):
        early = tuple(each for each in response.messages if each.round < ROUND_PREPARED)
        is_stopped = node_id in (site.nodes[name].identity.node_id for name in stopped)
        return replace(response, messages=early) if is_stopped else response

    with monkeypatch.context() as patch:
        patch.setattr(ceremony_runner, "prove_dealing", deal)
        patch.setattr(ceremony_runner, "prove_holding", hold)
        filter_responses(patch, hide)
        request = site.ask(type, current_main_group(site), **fields)
        for _ in range(8):
            site.step(request)
    statement, carol = next(iter(dealt.values()))[0], site.nodes["Carol"]
    session_id = statement.context.session_id().hex()
    hold(carol.runner.lifecycle.open_pending(carol.store.shares.of_session(session_id)), statement)
    keys = {node.identity.node_id: node.identity.sign for node in site.nodes.values()}
    signers = [keys[each.node_id] for each in statement.context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    source = load_certificate(parse_intent(request.intent).source.certificate_hash.hex())
    given = [dealt[each.source_index][1] for each in statement.context.dealers] + [
        held[x] for x in sorted(held)
    ]
    content = proofs.serialize_documents(TssRequest.objects.get(pk=request.pk)) | {
        "certificate": b64encode(Certificate(statement, prepared, activated).encode()).decode(),
        "named": [b64encode(source.encode()).decode()],
        "proofs": [b64encode(each).decode() for each in given],
    }
    for node in site.nodes.values():
        node.runner.handle_ended(EndedCeremony(session_id, "failed", "", b""))
    transaction.savepoint_rollback(dump)
    return HistoryDocuments.from_json(content, "entry")


def deliver(site, name, entry):
    node = site.nodes[name]
    node.checks.history.add(node.anchor(str(site.vault.id)), [entry])
    node.runner.lifecycle.adopt_known()


@pytest.mark.story
def test_new_holders_alone_can_restore_the_line_of_their_share_set(coordinator):
    add_nodes(coordinator, *NEW, "Fred")
    dump = transaction.savepoint_create()
    coordinator.succeed("Refresh", current_main_group(coordinator))
    reshare(coordinator, *NEW)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *NEW, "Fred"):
        assert upload_history(coordinator) == []
        reshare(coordinator, *NEW, "Fred")
        assert_vault_works(coordinator)


@pytest.mark.story
def test_a_new_holder_joins_although_an_earlier_share_set_of_another_group_is_lost(coordinator, monkeypatch):
    add_nodes(coordinator, *NEW, "Fred")
    dump, load = transaction.savepoint_create(), entries._load_entry
    coordinator.succeed("Refresh", current_main_group(coordinator))
    withheld = current_main_group(coordinator).share_sets.get(active=True).certificate_hash
    with monkeypatch.context() as patch:
        patch.setattr(entries, "_load_entry", lambda *where: None if where[1] == withheld else load(*where))
        group_id = deal_group(coordinator, *NEW).target_group_id
        sync(coordinator)
    assert not coordinator.nodes["Dave"].store.history.has(withheld)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *NEW, "Fred"):
        assert upload_history(coordinator) == []
        holders = [HolderChoice(node.identity.node_id) for node in coordinator.nodes.values()]
        coordinator.succeed("Reshare", Group.objects.get(pk=group_id), holders=holders, threshold=2)
        assert coordinator.succeed("Sign", Group.objects.get(pk=group_id), batch=SIGN).state == "Succeeded"


def test_identity_keys_do_not_complete_a_ceremony_that_failed_after_prepared(coordinator, monkeypatch):
    entry = stall(coordinator, monkeypatch, ("Bob", "Carol"))
    assert send(coordinator, "Alice", entry) == ["bad_share_proof"]
    with pytest.raises(RefusalError, match="has not proved its new share"):
        deliver(coordinator, "Alice", entry)


@pytest.mark.parametrize("type", ["Refresh", "Reshare"])
def test_holders_adopt_a_set_that_a_liar_completes_after_it_has_abandoned_it(coordinator, monkeypatch, type):
    add_nodes(coordinator, *NEW)
    roster = [HolderChoice(coordinator.nodes[name].identity.node_id) for name in (*NEW, "Carol")]
    fields = {"holders": roster, "threshold": 2} if type == "Reshare" else {}
    first, _ = (stall(coordinator, monkeypatch, ["Carol"], type, **fields) for _ in range(2))
    with only(coordinator, "Alice", "Bob", *(NEW if fields else ())):
        for name in coordinator.nodes:
            deliver(coordinator, name, first)
        assert upload_history(coordinator) == []
        assert_vault_works(coordinator)


def test_holders_that_a_liar_has_led_to_two_sets_end_up_with_the_later_one(coordinator, monkeypatch):
    change_policy(coordinator, 0)
    first, second = (stall(coordinator, monkeypatch, ["Carol"]) for _ in range(2))
    # Its shares become erased leftovers, which must not count as a later final set.
    stall(coordinator, monkeypatch, ["Alice", "Bob", "Carol"])
    with only(coordinator, "Alice", "Bob"):
        for name, entry in (("Alice", first), ("Bob", second)):
            deliver(coordinator, name, entry)
            coordinator.nodes[name].runner.lifecycle.erase_due(lambda _: None)
        assert upload_history(coordinator, "Alice", "Bob") == []
        vault_history(coordinator, "--follow", Certificate.parse(second.certificate).hash().hex())
        sync(coordinator)
        settle(coordinator, 5000)
        assert_vault_works(coordinator)
        assert [len(node.store.shares.active()) for node in coordinator.nodes.values()] == [1, 1]


@pytest.mark.parametrize("position", [0, 1], ids=["earlier", "later"])
def test_a_holder_of_two_rivals_keeps_both_and_uses_the_settled_one(coordinator, monkeypatch, position):
    rivals = [stall(coordinator, monkeypatch, ["Carol"]) for _ in range(2)]
    kept = Certificate.parse(rivals[position].certificate).hash()
    with only(coordinator, "Alice", "Bob"):
        for name, entry in product(coordinator.nodes, rivals):
            deliver(coordinator, name, entry)
        assert upload_history(coordinator) == []
        vault_history(coordinator, "--follow", kept.hex())
        sync(coordinator)
        settle(coordinator, 5000)
        for shares in (node.store.shares for node in coordinator.nodes.values()):
            assert [each.epoch for each in shares.all() if each.sealed and not each.erase_at] == [2, 2]
            assert [Certificate.parse(each.certificate).hash() for each in shares.active()] == [kept]


@pytest.mark.parametrize("comes_after_settlement", [False, True])
def test_a_longer_losing_line_does_not_hold_up_the_vault(coordinator, monkeypatch, comes_after_settlement):
    # The liar ignores its own quarantine.
    monkeypatch.setattr(coordinator.nodes["Carol"].runner.lifecycle, "_quarantine", lambda *_: False)
    losing, kept = (stall(coordinator, monkeypatch, ["Carol"]) for _ in range(2))
    for name in coordinator.nodes:
        deliver(coordinator, name, losing)
    assert upload_history(coordinator, "Alice") == []
    sync(coordinator)
    successor = stall(coordinator, monkeypatch, ["Carol"])
    with only(coordinator, "Alice", "Bob"):
        for name, entry in product(
            coordinator.nodes, [kept] if comes_after_settlement else [kept, successor]
        ):
            deliver(coordinator, name, entry)
        assert upload_history(coordinator) == []
        vault_history(coordinator, "--follow", Certificate.parse(kept.certificate).hash().hex())
        sync(coordinator)
        settle(coordinator, 5000)
        assert send(coordinator, "Alice", successor) == []
        sync(coordinator)
        assert coordinator.nodes["Bob"].store.history.has(successor.digest)
        assert_vault_works(coordinator)
        add_nodes(coordinator, "Dave")
        reshare(coordinator, "Alice", "Bob", "Dave")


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

"""After the switch, uploads that have only identity signatures neither block nor take over a vault (R40)."""

import json
from base64 import b64encode
from dataclasses import replace
from unittest.mock import patch

import pytest
from django.db import transaction

from mpc.certificate import Certificate, activated_message, prepared_message
from signers.checks.proved_history import ProvedHistory
from signers.coordinator.responses import HistoryDocuments
from signers.coordinator.transport import FREEZE_PATH, HttpTransport
from tests.signers.world import now_ms
from tests.tss.real_vaults import current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    change_policy,
    deal_group,
    only,
    reshare,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tss import freezes, history
from tss.documents import load_certificate, parse_intent, parse_manifest, parse_policy
from tss.models import HistoryEntry, ShareSet
from tss.nodes.handlers import handle_freeze
from vaults.models import Group, Vault
from wire.ceremonies.ceremony_context import session_context
from wire.intents.intent import GroupReference, LiftedFreeze, NamedSet, RetiredSets
from wire.votes.approval import APPROVE, NodeApproval

__all__ = ["unproved_vault"]

pytestmark = pytest.mark.story
SPARE_HOLDERS = ("Dave", "Erin")


@pytest.fixture
def site(unproved_vault):
    add_nodes(unproved_vault, *SPARE_HOLDERS)
    return unproved_vault


def active_set(group):
    return ShareSet.objects.get(group=group, active=True)


def reference_to(share_set, roster=None):
    return GroupReference.of(
        roster or parse_manifest(share_set.manifest), bytes.fromhex(share_set.certificate_hash)
    )


def switch(site):
    with only(site, "Alice", "Bob", "Carol"):
        return succeed_with_consent(site, "PolicyChange", policy={"erase_grace": 2000}, prove_history=True)


def forge(site, names, intent, **texts):
    """Return a completed request that these nodes have approved with their identity keys alone."""
    identities = [site.nodes[name].identity for name in names]
    votes = [
        NodeApproval(intent.digest(), APPROVE, each.node_id, now_ms()).signed_by(each.sign).to_json()
        for each in identities
    ]
    fields = {"intent": intent.encode().decode(), "decisions": votes, "new_policy": "", "certificate": ""}
    return HistoryDocuments.from_json(fields | texts, "entry")


def invent_dealing(site, type, source, target, like):
    """Return a request in which Dave and Erin deal the next set of `target` to themselves."""
    dealers, policy = parse_manifest(source.manifest), Vault.objects.get().policy
    roster = replace(parse_manifest(target.manifest), epoch=target.epoch + 1, holders=dealers.holders)
    intent = replace(
        parse_intent(like.intent),
        type=type,
        request_id="7" * 32,
        eligible=dealers.node_ids,
        policy_hash=parse_policy(policy).hash(),
        source=reference_to(source),
        target=reference_to(target, roster),
        retires=(RetiredSets(roster.group_id, target.epoch, bytes.fromhex(target.certificate_hash)),),
    )
    context = session_context(intent, roster, dealers, 1, list(dealers.node_ids))
    statement = replace(load_certificate(source.certificate_hash).statement, context=context)
    keys = {node.identity.node_id: node.identity.sign for node in site.nodes.values()}
    signers = [keys[each.node_id] for each in context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    return forge(
        site,
        SPARE_HOLDERS,
        intent,
        manifest=roster.encode().decode(),
        source_manifest=source.manifest,
        policy=policy,
        certificate=b64encode(Certificate(statement, prepared, activated).encode()).decode(),
    )


def send(site, name, documents):
    transport = site.nodes[name].transport
    transport.history([], [documents])
    codes = [error["code"] for error in transport.refused]
    transport.refused.clear()
    return codes


@pytest.mark.parametrize("switch_comes_first", [False, True])
def test_a_switch_that_names_an_outdated_set_does_not_hide_the_true_one(site, switch_comes_first):
    spare = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup").target_group_id
    sync(site)
    dump = transaction.savepoint()
    with only(site, *SPARE_HOLDERS):
        for _ in range(2):
            site.succeed("Refresh", Group.objects.get(pk=spare))
        sync(site)
    transaction.savepoint_rollback(dump)
    switched = switch(site)
    if not switch_comes_first:
        transaction.savepoint_rollback(dump)
    assert upload_history(site, "Dave") == []
    assert upload(site, "Alice", switched) == []
    sync(site)
    assert active_set(spare).epoch == 3
    site.succeed("Refresh", Group.objects.get(pk=spare))


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_withheld_switch_does_not_hide_the_later_sets_of_the_main_group(unproved_vault, is_restored):
    site, dump = unproved_vault, transaction.savepoint()
    with patch.object(ProvedHistory, "add"):
        switch(site)
    entry = HistoryDocuments.from_json(json.loads(HistoryEntry.objects.get().content), "entry")
    transaction.savepoint_rollback(dump)
    for _ in range(2):
        site.succeed("Refresh", current_main_group(site))
    sync(site)
    if is_restored:
        transaction.savepoint_rollback(dump)
    assert send(site, "Carol", entry) == []
    assert upload_history(site, "Alice") == []
    assert active_set(current_main_group(site)).epoch == 3
    assert_vault_works(site)


def test_the_operator_chooses_between_a_true_set_and_the_invented_one_that_the_switch_names(site):
    dealt = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup")
    spare, first = dealt.target_group_id, active_set(dealt.target_group_id)
    sync(site)
    invented, dump = invent_dealing(site, "Refresh", first, first, dealt), transaction.savepoint()
    with only(site, *SPARE_HOLDERS):
        refresh = site.succeed("Refresh", Group.objects.get(pk=spare))
        sync(site)
    true_hash = active_set(spare).certificate_hash
    transaction.savepoint_rollback(dump)
    assert send(site, "Dave", invented) == []
    switch(site)
    named = history.load_state(site.vault.pk).sides[0].sets[str(spare)]
    assert named == NamedSet(str(spare), 2, Certificate.parse(invented.certificate).hash())

    assert upload(site, "Erin", refresh) == ["not_yet"]
    vault_history(site, "--accept", refresh.digest)
    assert upload(site, "Erin", refresh) == []
    send(site, "Dave", invented)
    assert active_set(spare).certificate_hash == true_hash


def test_holders_of_a_recovery_group_cannot_invent_a_recovery_that_ended_after_the_switch(site):
    dealt = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup")
    switch(site)
    main = active_set(current_main_group(site))
    invented = invent_dealing(site, "Recovery", active_set(dealt.target_group_id), main, dealt)
    assert send(site, "Dave", invented) == ["not_yet"]
    assert active_set(current_main_group(site)) == main


@pytest.mark.parametrize("is_lost", [False, True], ids=["change is recorded", "change is lost"])
def test_former_holders_cannot_lift_a_freeze_with_a_copy_of_an_old_change(site, monkeypatch, is_lost):
    first, earlier = active_set(current_main_group(site)), change_policy(site, 1000)
    reshare(site, *SPARE_HOLDERS)
    succeed_with_consent(site, "PolicyChange", policy={"erase_grace": 2000}, prove_history=True)
    if is_lost:
        type(earlier).objects.filter(pk=earlier.pk).update(state="Failed")
    node = site.nodes["Dave"]

    def deliver(transport, freeze):
        return handle_freeze(node.transport._call(FREEZE_PATH, {"freeze": freeze.to_json()}))

    monkeypatch.setattr(HttpTransport, "freeze", deliver)
    node.freeze(str(site.vault.id), "a payment that nobody asked for")
    now = now_ms()
    lifts = (LiftedFreeze(node.identity.node_id, now),)
    intent = replace(parse_intent(earlier.intent), min_software="0.4.0", not_before=now, lifts=lifts)
    texts = {"manifest": first.manifest, "source_manifest": first.manifest}
    copy = forge(
        site, ("Alice", "Bob"), intent, policy=earlier.policy, new_policy=earlier.new_policy, **texts
    )
    assert send(site, "Alice", copy) == ([] if is_lost else ["unproved_request"])
    assert freezes.list_active_freezes(site.vault.pk)

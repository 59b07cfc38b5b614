"""After the switch, uploads that have only identity signatures neither block nor take over a vault (R40)."""

import uuid
from dataclasses import replace

import pytest
from django.db import transaction

from mpc.certificate import Certificate
from signers.coordinator.transport import FREEZE_PATH, HttpTransport
from tests.signers.world import now_ms
from tests.tss.real_vaults import current_main_group
from tests.tss.restore.helpers import (
    accept_uploads,
    change_policy,
    deal_group,
    only,
    reshare,
    restore_accepted,
    send,
    stored_entry,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tests.tss.restore.switches import (
    SPARE_HOLDERS,
    active_set,
    forge,
    invent,
    invent_dealing,
    roster_and_certificate,
    site,
    switch,
)
from tss import freezes, history
from tss.documents import parse_intent, parse_manifest
from tss.models import ShareSet, TssRequest
from tss.nodes.handlers import handle_freeze
from tss.restore import records, verification
from vaults import services
from vaults.actors import Actor
from vaults.models import Group, Node, Vault
from wire.intents.intent import LiftedFreeze, NamedSet

__all__ = ["site", "unproved_vault"]


@pytest.mark.parametrize("switch_comes_first", [False, True])
def test_a_switch_that_names_an_outdated_set_does_not_hide_the_true_one(site, switch_comes_first):
    spare = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup").target_group_id
    sync(site)
    dump = transaction.savepoint_create()
    with only(site, *SPARE_HOLDERS):
        for _ in range(2):
            site.succeed("Refresh", Group.objects.get(pk=spare))
        sync(site)
    transaction.savepoint_rollback(dump)
    switched = switch(site)
    if not switch_comes_first:
        transaction.savepoint_rollback(dump)
    accept_uploads(site, "Dave")
    if not switch_comes_first:
        restore_accepted(site, "Alice", stored_entry(site, "Alice", switched))
    sync(site)
    assert active_set(spare).epoch == 3
    site.succeed("Refresh", Group.objects.get(pk=spare))


def test_the_operator_chooses_between_a_true_set_and_the_invented_one_that_the_switch_names(site):
    dealt = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup")
    spare, first = dealt.target_group_id, active_set(dealt.target_group_id)
    sync(site)
    invented, dump = invent_dealing(site, "Refresh", first, first, dealt), transaction.savepoint_create()
    with only(site, *SPARE_HOLDERS):
        refresh = site.succeed("Refresh", Group.objects.get(pk=spare))
        sync(site)
    true_hash = active_set(spare).certificate_hash
    transaction.savepoint_rollback(dump)
    restore_accepted(site, "Dave", invented)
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


def test_a_switch_cannot_carry_an_invented_main_set_under_the_id_of_another_group(site):
    first = active_set(current_main_group(site))
    like = reshare(site, *SPARE_HOLDERS)
    sync(site)
    true, old = active_set(current_main_group(site)), parse_manifest(first.manifest)
    former = tuple(old.card_of(site.nodes[name].identity.node_id) for name in ("Alice", "Bob"))
    spare = replace(old, group_id=str(uuid.uuid4()), role="recovery", holders=former)
    dealing = invent(site, like, "KeyGenFromKeyGroup", roster_and_certificate(first), spare)
    source, roster = (spare, Certificate.parse(dealing.certificate)), replace(old, epoch=3, holders=former)
    recovery = invent(site, like, "Recovery", source, roster, bytes.fromhex(true.certificate_hash))

    dump, vault, alice = (
        transaction.savepoint_create(),
        Vault.objects.get(),
        Node.objects.get(pk=former[0].node_id),
    )
    decoy = replace(spare, group_id=str(uuid.uuid4()), role="signing")
    services.restore_group(vault=vault, type="SigningGroup", manifest=decoy)
    for documents, group in ((dealing, spare), (recovery, decoy)):
        completed = verification.parse_upload(alice, documents.to_json()).completed
        request = records.record_request(Actor.of_node(alice), vault, completed)
        row = records.record_set(request, completed.certificate, completed.texts["manifest"])
        ShareSet.objects.filter(pk=row.pk).update(group=group.group_id, active=True, superseded_at=None)
        TssRequest.objects.filter(pk=request.pk).update(type="Refresh")
    with only(site, *SPARE_HOLDERS):
        switched = succeed_with_consent(site, "PolicyChange", policy={}, prove_history=True)
    transaction.savepoint_rollback(dump)

    restore_accepted(site, "Dave", stored_entry(site, "Dave", switched))
    send(site, "Alice", dealing)
    assert send(site, "Alice", recovery) == ["not_yet"]
    assert active_set(current_main_group(site)) == true

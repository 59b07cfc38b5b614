"""An honest coordinator with an old database continues, whatever its compromised predecessor chose."""

from dataclasses import replace

import pytest
from django.db import transaction

from product import VERSION
from signers.coordinator.responses import EndedCeremony
from tests.tss.real_vaults import SIGN, current_main_group, upload_history
from tests.tss.request_helpers import create_member
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    change_policy,
    deal_group,
    erase_grace,
    filter_responses,
    proved_vault,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tests.tss.simulation import SYSTEM, SimulatedSigner
from tss import services
from tss.builders import intents
from tss.models import ShareSet, TssRequest
from tss.services import creation
from vaults import services as vaults
from vaults.models import Group, Node, NodeKind
from wire.intents.intent import IntentRequester

__all__ = ["proved_vault", "unproved_vault"]

pytestmark = pytest.mark.security


def refresh(coordinator):
    return coordinator.succeed("Refresh", current_main_group(coordinator))


def omit_own_approvals(coordinator, patch):
    def change(response, node_id):
        starts = []
        for start in response.starts:
            others = tuple(each for each in start.documents.decisions if each.get("node_id") != node_id)
            starts.append(replace(start, documents=replace(start.documents, decisions=others)))
        return replace(response, starts=tuple(starts))

    filter_responses(patch, change)
    refresh(coordinator)


def withhold_last_round(coordinator, patch):
    def change(response, node_id):
        early = tuple(each for each in response.messages if each.round < 3)
        return replace(response, messages=early, ended=(), certificates=(), closed=())

    filter_responses(patch, change)
    refresh(coordinator)


def abandon_later_refreshes(coordinator, patch):
    refresh(coordinator)
    for _ in range(3):
        before = transaction.savepoint_create()
        request = coordinator.ask("Refresh", current_main_group(coordinator))
        while not all(node.store.sessions.active() for node in coordinator.nodes.values()):
            coordinator.step(request)
        transaction.savepoint_rollback(before)
        for node in coordinator.nodes.values():
            for session in node.store.sessions.active():
                node.runner.handle_ended(EndedCeremony(session.session_id, "failed", "", b""))
            node.sync_once(0)


@pytest.mark.parametrize("trick", [omit_own_approvals, withhold_last_round, abandon_later_refreshes])
def test_nodes_can_prove_every_refresh_that_they_have_adopted(proved_vault, monkeypatch, trick):
    dump = transaction.savepoint_create()
    with monkeypatch.context() as patch:
        trick(proved_vault, patch)
    transaction.savepoint_rollback(dump)
    assert upload_history(proved_vault) == []
    proved_vault.succeed("Sign", current_main_group(proved_vault), batch=SIGN)
    refresh(proved_vault)
    assert current_main_group(proved_vault).epoch == 3


def test_odd_ids_dates_descriptions_and_requesters_are_restored(proved_vault, monkeypatch):
    member = create_member(proved_vault, "owner")
    Node.objects.update(owner=member)
    dump, real = transaction.savepoint_create(), intents.Intent

    def falsify(**fields):
        changes = {
            "requester": IntentRequester("member", str(member.pk), ""),
            "description": '"nonce":"\u2028#' + "x" * 980,
            "not_before": fields["not_before"] - 3_600_000,
            "expires": fields["not_before"] + 3_600_000,
            "eligible": fields["eligible"][::-1],
        }
        return real(**fields | changes)

    with monkeypatch.context() as patch:
        patch.setattr(intents, "Intent", falsify)
        patch.setattr(creation, "_generate_id", lambda now: "../a?b")
        odd = refresh(proved_vault)
        patch.setattr(creation, "_generate_id", lambda now: "9" * 32)
        colliding = change_policy(proved_vault, 1000)
    sync(proved_vault)
    transaction.savepoint_rollback(dump)
    with monkeypatch.context() as patch:
        patch.setattr(creation, "_generate_id", lambda now: colliding.pk)
        taken = proved_vault.ask("Sign", current_main_group(proved_vault), batch=SIGN)
    services.cancel_request(actor=SYSTEM, request=taken)
    assert upload_history(proved_vault, "Bob") == []
    ids = TssRequest.objects.filter(digest__in=[odd.digest, colliding.digest]).values_list("pk", flat=True)
    assert [len(each) == 32 and each.isdigit() and each != taken.pk for each in ids] == [True, True]
    assert_vault_works(proved_vault)


def test_requests_are_restored_after_their_policy_and_source_set_have_changed(proved_vault):
    dump = transaction.savepoint_create()
    dealt = deal_group(proved_vault, "Alice", "Bob")
    refreshed = refresh(proved_vault)
    changed = change_policy(proved_vault, 1000)
    sync(proved_vault)
    transaction.savepoint_rollback(dump)
    # An unproved policy change waits for the set that decided it.
    assert upload(proved_vault, "Carol", changed) in ([], ["not_yet"])
    assert upload(proved_vault, "Bob", refreshed, changed) == []
    assert upload(proved_vault, "Alice", dealt) == []
    assert (erase_grace(proved_vault), current_main_group(proved_vault).epoch) == (1000, 2)
    assert_vault_works(proved_vault)


def test_a_recovery_into_a_new_group_is_restored(proved_vault):
    add_nodes(proved_vault, "Dave", "Erin")
    old_main, dump = current_main_group(proved_vault), transaction.savepoint_create()
    recovery = deal_group(proved_vault, "Dave", "Erin", type="RecoveryGroup")
    new_main = proved_vault.group("Bob", "Carol")
    succeed_with_consent(proved_vault, "Recovery", new_main, source_group_id=str(recovery.target_group_id))
    transaction.savepoint_rollback(dump)
    assert upload_history(proved_vault, "Bob") == []
    old_main.refresh_from_db()
    assert (current_main_group(proved_vault), old_main.status) == (new_main, "Unavailable")
    assert_vault_works(proved_vault)


@pytest.mark.core
def test_a_service_signer_that_the_dump_lacks_is_offered_to_others_only_once_it_enrols(db):
    organisation = vaults.create_organisation(actor=SYSTEM, name="Acme")
    signer = SimulatedSigner("service")
    card = replace(signer.card, kind="service")
    card = replace(card, signature=signer.sign(card.signed_bytes()))
    assert vaults.restore_node(organisation=organisation, card=card).kind == NodeKind.API
    code = vaults.create_enrolment_code(actor=SYSTEM, organisation=None, name="Service", service=True)
    node = vaults.enrol_node(code=code, holder_card=card.to_json(), software=VERSION)
    assert (node.kind, node.organisation, node.name) == (NodeKind.SERVICE, None, "Service")


def test_an_unproved_request_needs_the_operator_however_many_holders_upload_it(unproved_vault):
    coordinator, dump = unproved_vault, transaction.savepoint_create()
    dealt = deal_group(coordinator, "Alice", "Bob")
    transaction.savepoint_rollback(dump)
    for name in ("Alice", "Bob", "Carol"):
        assert upload(coordinator, name, dealt, stored_on="Alice") == ["not_yet"]
    assert not Group.objects.filter(pk=dealt.target_group_id).exists()
    waiting, *_ = vault_history(coordinator, "--accept", dealt.digest)["unconfirmed"]
    assert (waiting["digest"], waiting["accepted"]) == (dealt.digest, True)
    assert upload(coordinator, "Alice", dealt) == []
    assert ShareSet.objects.filter(group=dealt.target_group_id, active=True).exists()
    assert_vault_works(coordinator)

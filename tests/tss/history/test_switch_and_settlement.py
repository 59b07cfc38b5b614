"""The switch of an older vault to a proved history, and the settlement of a conflict."""

from unittest.mock import patch
from uuid import uuid4

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from tests.tss.history.sides import (
    BATCH,
    allow,
    change_policy,
    fork_policy,
    has_conflict,
    lost_changes,
    recover_into_new_group,
    report_version,
    run_key_proof,
    stored_entries,
    tip_of,
    upload,
)
from tests.tss.request_helpers import (
    active_set_hash,
    apply_change,
    from_main,
    go_offline,
    intent,
    request_error,
)
from tests.tss.simulation import earlier_release, reload_request
from tests.tss.voting.refused_decisions import decision_refusal
from tss import proofs, services
from tss.documents import parse_certificate, parse_intent
from tss.freezes import select_freezing_nodes
from tss.models import Approval
from tss.requests.expiry import recheck_requests
from vaults import representation
from vaults.errors import ServiceError
from vaults.models import Node, Vault
from vaults.services import HolderChoice, replace_holder
from wire.intents import erase_proof
from wire.intents.intent import HistoryLink

SWITCH = {"type": "PolicyChange", "prove_history": True}


def shown_history():
    return representation.vault_with_signing_group(Vault.objects.get())["history"]


def digests_in(request):
    return [
        parse_intent(each["intent"]).digest().hex() for each in proofs.build_documents(request)["decrees"]
    ]


def test_the_switch_names_every_live_set_and_needs_no_recovery_node(
    keyed, recovery_group, signing_group, unproved
):
    report_version("0.3.0", *(each for each in keyed.others if each.name in ("Erin", "Frida")))
    assert shown_history() == {"proved": False, "conflict": False, "nodes_to_upgrade": []}
    with earlier_release():
        waiting = keyed.request(type="Refresh")
    request = apply_change(keyed, **SWITCH)
    live = {active_set_hash(each) for each in (keyed.group, recovery_group, signing_group)}
    assert {each.certificate_hash for each in intent(request).history.sets} == live
    shown = proofs.build_documents(request)["certificates"]
    assert {parse_certificate(proofs.from_base64(each)).hash() for each in shown} == live
    [entry] = stored_entries()
    assert (set(entry.named), tip_of(keyed)) == (live, request.digest)
    assert shown_history()["proved"]
    assert reload_request(waiting).state == "Unsatisfiable"
    assert intent(keyed.succeeded(type="Refresh")).history == HistoryLink(bytes.fromhex(request.digest))


@pytest.mark.security
@pytest.mark.parametrize(
    "type", ["Refresh", "Reshare", "PolicyChange", "Recovery", "RoleChange", "KeyGenFromKeyGroup"]
)
def test_an_unproved_vault_refuses_a_change_and_names_the_switch(keyed, unproved, type):
    error = request_error(keyed, type=type)
    assert (error.code, "`prove_history`" in error.message) == (2029, True)


@pytest.mark.parametrize("name", ["Holder B", "Dora"])
def test_an_outdated_node_is_named_but_does_not_block_the_switch(keyed, signing_group, unproved, name):
    [old] = (each for each in (*keyed.signers, *keyed.others) if each.name == name)
    report_version("0.4.0", old)
    assert keyed.request(**SWITCH).state == "AwaitingApproval"
    assert shown_history()["nodes_to_upgrade"] == [
        {"tss_node_id": old.node_id, "name": name, "software": "0.4.0"}
    ]


def group_of_older_release(coordinator):
    with patch("vaults.services.groups.derive_group_id", return_value=str(uuid4())):
        return coordinator.new_group(signers=coordinator.join("Gina", "Hugo"), type="SigningGroup")


def test_a_waiting_group_of_an_older_release_cannot_join_a_proved_vault(keyed):
    error = request_error(keyed, group=group_of_older_release(keyed), **from_main(keyed))
    assert "create it again" in error.message


@pytest.mark.core
def test_only_a_policy_change_of_an_unproved_vault_can_be_the_switch(keyed):
    errors = [request_error(keyed, **SWITCH | {"type": type}) for type in ("Refresh", "PolicyChange")]
    assert [(each.code, each.field) for each in errors] == [(2006, "prove_history"), (2029, "prove_history")]


def test_a_switch_that_names_an_outdated_set_ends_and_can_be_resubmitted(keyed, signing_group, unproved):
    request = keyed.request(**SWITCH, policy={"erase_grace": 1000})
    keyed.succeeded(signing_group, type="Refresh")
    recheck_requests(keyed.vault)
    assert reload_request(request).state == "Unsatisfiable"
    again = services.resubmit_request(actor=keyed.actor, request=reload_request(request))
    assert active_set_hash(signing_group) in [each.certificate_hash for each in intent(again).history.sets]
    assert again.new_policy == request.new_policy


def test_a_group_from_before_the_switch_needs_a_refresh_to_be_promoted(keyed, signing_group, unproved):
    apply_change(keyed, **SWITCH, policy=allow("RoleChange", "Refresh"))
    promotion = {"type": "RoleChange", "original_main": "retired"}
    with pytest.raises(ServiceError, match="Run a Refresh"):
        keyed.request(signing_group, **promotion)
    keyed.succeeded(signing_group, type="Refresh")
    assert keyed.request(signing_group, **promotion).state == "AwaitingApproval"


def test_a_conflict_stops_all_requests_but_settlements_if_the_policies_differ(keyed, signing_group):
    with lost_changes() as lost:
        change_policy(keyed, erase_grace=1000)
    change_policy(keyed, erase_grace=2000)
    waiting = keyed.request(signing_group, type="Refresh")
    upload(keyed, lost)
    assert shown_history()["conflict"]
    assert "conflict" in reload_request(waiting).state_reason
    error = request_error(keyed, type="Refresh")
    assert (error.code, "To settle it, create a PolicyChange" in error.message) == (2029, True)
    error = request_error(keyed, group=signing_group, type="Sign", batch=BATCH)
    assert (error.code, "refuse to sign" in error.message) == (2029, True)


@pytest.mark.parametrize("disputed", ["MainGroup", "SigningGroup"])
def test_only_a_group_whose_share_set_is_in_dispute_cannot_sign(keyed, signing_group, disputed):
    group = keyed.group if disputed == "MainGroup" else signing_group
    with lost_changes() as lost:
        keyed.succeeded(group, type="Refresh")
    keyed.succeeded(group, type="Refresh")
    upload(keyed, lost)
    assert has_conflict(keyed)
    if group == signing_group:
        assert request_error(keyed, group=signing_group, type="Sign", batch=BATCH).code == 2029
    else:
        keyed.request(signing_group, type="Sign", batch=BATCH)


@pytest.mark.core
def test_a_sign_reads_no_entries_without_a_conflict(keyed):
    with CaptureQueriesContext(connection) as queries:
        keyed.request(type="Sign", batch=BATCH)
    assert not [each for each in queries if "tss_historyentry" in each["sql"]]


@pytest.mark.core
def test_a_settlement_overrules_the_other_tip_and_satisfies_its_policy(keyed):
    root = tip_of(keyed)
    lost, kept = fork_policy(keyed, required_approvals=3)
    request = keyed.request(type="PolicyChange", policy={})
    link = HistoryLink(bytes.fromhex(kept.digest), settles=(lost.intent.digest(),), approvals=3)
    assert (intent(request).history, request.approvals_needed) == (link, 3)
    assert digests_in(request) == [root, kept.digest, lost.digest]
    keyed.start_job(keyed.approve(request))
    assert (tip_of(keyed), has_conflict(keyed)) == (request.digest, False)
    assert digests_in(keyed.request(type="Refresh")) == [root, kept.digest, request.digest]


@pytest.mark.parametrize(("rules", "needed"), [({}, 2), ({"erase_grace": 77}, 3)])
def test_only_a_settlement_that_changes_a_rule_needs_the_highest_number_of_its_policy(keyed, rules, needed):
    change_policy(keyed, **allow("Export", export_approvals=3))
    fork_policy(keyed)
    assert keyed.request(type="PolicyChange", policy=rules).approvals_needed == needed


def test_a_settlement_does_not_wait_for_a_holder_who_is_being_replaced(keyed):
    fork_policy(keyed, required_approvals=3)
    (new,) = keyed.join("Gina")
    replace_holder(actor=keyed.actor, holder=keyed.group.holders.first(), new_tss_node_id=new.node_id)
    request = keyed.request(type="PolicyChange", policy={})
    assert (intent(request).history.approvals, request.approvals_needed) == (2, 2)


def test_a_node_that_is_being_replaced_cannot_reject_a_settlement_but_the_others_can(keyed):
    fork_policy(keyed)
    (new,), (stolen, honest, _) = keyed.join("Gina"), keyed.signers
    holder = keyed.group.holders.get(node=stolen.node_id)
    replace_holder(actor=keyed.actor, holder=holder, new_tss_node_id=new.node_id)
    request = keyed.request(type="PolicyChange", policy={})
    assert decision_refusal(stolen, stolen.decision(request, "reject"), [Approval]) == "no_vote"
    assert (reload_request(request).state, request.objections.count()) == ("AwaitingApproval", 1)
    assert not request.approvals.exists()
    honest.decide(request, "reject")
    assert reload_request(request).state == "Rejected"


def test_a_node_that_is_being_replaced_cannot_freeze_a_proved_vault(keyed):
    (new,), stolen = keyed.join("Gina"), keyed.group.holders.first()
    keyed.new_group(signers=[keyed.signer(stolen.node_id), *keyed.join("Hugo")], type="SigningGroup")
    before = {each.pk for each in select_freezing_nodes(Vault.objects.all())}
    replace_holder(actor=keyed.actor, holder=stolen, new_tss_node_id=new.node_id)
    assert before - {each.pk for each in select_freezing_nodes(Vault.objects.all())} == {stolen.node_id}
    Vault.objects.update(history_tip="")
    assert {each.pk for each in select_freezing_nodes(Vault.objects.all())} == before


def test_all_holders_of_a_recovery_group_are_enough_whatever_the_policy_says(keyed):
    spare = keyed.new_group(signers=keyed.join("Gina", "Hugo"), type="RecoveryGroup")
    keyed.succeeded(spare, **from_main(keyed))
    with patch("tss.builders.governance_changes._check_recovery_stays_possible"):
        change_policy(keyed, required_approvals=3)
    new = keyed.new_group(signers=keyed.join("Ida", "Jo", "Kim"))
    assert keyed.succeeded(new, type="Recovery", source_group_id=str(spare.pk)).state == "Succeeded"


def test_a_mere_settlement_can_keep_a_number_that_exceeds_the_main_group(keyed):
    change_policy(keyed, **allow("Export", "Reshare", export_approvals=3))
    holders = [HolderChoice(each.node_id) for each in keyed.group.holders.all()[:2]]
    keyed.succeeded(type="Reshare", holders=holders, threshold=2)
    Vault.objects.update(history_conflict=True)
    keyed.vault.refresh_from_db()
    assert keyed.request(type="PolicyChange", policy={}).approvals_needed == 2


def test_a_recovery_that_settles_asks_enough_holders_even_if_they_are_offline(keyed, recovery_group):
    fork_policy(keyed, required_approvals=3)
    params = recover_into_new_group(keyed, recovery_group)
    Node.objects.update(last_seen_at=timezone.now())
    go_offline(keyed.signers[2].node_id)
    request = keyed.request(**params)
    assert (len(intent(request).eligible), intent(request).history.approvals) == (3, 3)
    assert keyed.finish(keyed.start(keyed.approve(request))).state == "Succeeded"
    assert not has_conflict(keyed)


def test_a_settlement_keeps_the_database_s_set(keyed):
    with lost_changes() as lost:
        keyed.succeeded(type="Refresh")
    kept = keyed.succeeded(type="Refresh")
    upload(keyed, lost)
    request = keyed.request(type="PolicyChange", policy={})
    link = intent(request).history
    assert (link.settles, link.keeps) == ((link.after,), (intent(request).source.named_set,))
    assert {kept.digest, lost[0].digest} < set(digests_in(request))
    keyed.start_job(keyed.approve(request))
    assert not has_conflict(keyed)


def test_a_settlement_confirms_a_tip_whose_deciders_were_erased_and_lets_the_erase_stand(
    keyed, recovery_group
):
    change_policy(keyed, **allow("Erase", "Recovery"))
    with lost_changes() as lost:
        run_key_proof(keyed, recovery_group, type="Erase")
    params = recover_into_new_group(keyed, recovery_group)
    recovery = keyed.succeeded(**params)
    upload(keyed, lost)
    request = keyed.request(params["group"], type="PolicyChange", policy={})
    assert intent(request).history.settles == (bytes.fromhex(recovery.digest),)
    assert lost[0].digest in digests_in(request)
    keyed.start_job(keyed.approve(request))
    assert not has_conflict(keyed)


def test_a_settlement_overrules_an_erase_of_the_main_group(keyed, signing_group):
    change_policy(keyed, **allow("Erase", "RoleChange"))
    with lost_changes() as lost:
        run_key_proof(keyed, signing_group, type="Erase")
    apply_change(keyed, signing_group, type="RoleChange", original_main="retired")
    upload(keyed, lost)
    request = apply_change(keyed, signing_group, type="PolicyChange", policy={})
    assert (intent(request).history.settles, has_conflict(keyed)) == ((lost[0].intent.digest(),), False)


def test_a_recovery_group_overrules_a_lapsed_erase_of_itself(keyed, recovery_group, monkeypatch):
    change_policy(keyed, **allow("Erase", "Recovery"))
    with lost_changes() as withheld:
        run_key_proof(keyed, recovery_group, type="Erase")
    lost, _ = fork_policy(keyed)
    monkeypatch.setattr(erase_proof, "valid_until", lambda intent: 0)
    upload(keyed, withheld)
    request = keyed.succeeded(**recover_into_new_group(keyed, recovery_group))
    assert set(intent(request).history.settles) == {lost.intent.digest(), withheld[0].intent.digest()}
    assert not has_conflict(keyed)


def test_new_holders_overrule_a_change_that_their_predecessors_withheld(keyed):
    with lost_changes() as lost:
        change_policy(keyed, erase_grace=1000)
    holders = [HolderChoice(each.node_id) for each in (keyed.signers[0], *keyed.join("Dora"))]
    keyed.succeeded(type="Reshare", holders=holders, threshold=2)
    upload(keyed, lost)
    request = apply_change(keyed, type="PolicyChange", policy={})
    assert (intent(request).history.settles, has_conflict(keyed)) == ((lost[0].intent.digest(),), False)

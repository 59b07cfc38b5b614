"""Requests of a proved vault: their links, their share proofs, and the entries that they leave."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from tests.tss.history.sides import (
    BATCH,
    allow,
    change_policy,
    has_conflict,
    recover_into_new_group,
    report_version,
    run_key_proof,
    stall,
    stored_entries,
    tip_of,
)
from tests.tss.key_transfers import export_params, import_params
from tests.tss.request_helpers import (
    active_set_hash,
    apply_change,
    from_main,
    intent,
    overwrite_policy,
    replace_holder,
    request_error,
)
from tests.tss.simulation import SYSTEM, drive_ceremony, earlier_release, reload_request
from tests.tss.voting.refused_decisions import decision_refusal
from tss import freezes, history, services
from tss.models import Approval, HistoryEntry, TssRequest
from tss.requests import stalled
from tss.services.scheduled_refresh import request_due_refreshes
from vaults.models import Group, Vault
from wire.history import proofs
from wire.intents.intent import HistoryLink


def test_a_first_key_is_the_root_of_a_proved_history(coordinator):
    request = coordinator.succeeded()
    assert intent(request).history == HistoryLink()
    assert [each.digest for each in stored_entries()] == [tip_of(coordinator)] == [request.digest]


def test_an_imported_key_is_a_root_too(coordinator):
    overwrite_policy(coordinator, **allow("Import"))
    request = coordinator.succeeded(**import_params(coordinator.signers[0]))
    assert tip_of(coordinator) == request.digest


def test_only_governance_entries_move_the_tip_and_a_sign_has_no_link(keyed):
    root = tip_of(keyed)
    refresh = keyed.succeeded(type="Refresh")
    assert (intent(refresh).history, tip_of(keyed)) == (HistoryLink(bytes.fromhex(root)), root)
    change = change_policy(keyed, erase_grace=1000)
    assert [each.digest for each in stored_entries()] == [root, refresh.digest, change.digest]
    assert (tip_of(keyed), has_conflict(keyed)) == (change.digest, False)
    [side] = history.load_state(keyed.vault.pk).sides
    assert side.sets[str(keyed.group.id)].certificate_hash == active_set_hash(keyed.group)
    sign = intent(keyed.request(type="Sign", batch=BATCH))
    assert sign.history is None


def test_an_erase_and_an_export_leave_entries(keyed, signing_group):
    tip = change_policy(keyed, **allow("Erase", "Export", export_approvals=2)).digest
    for params in ({"group": signing_group, "type": "Erase"}, export_params(keyed)):
        request = run_key_proof(keyed, **params)
        assert (request.state, stored_entries()[-1].digest) == ("Succeeded", request.digest)
    state = history.load_state(keyed.vault.pk)
    assert (state.exported, state.sides[0].retired, tip_of(keyed)) == (True, {str(signing_group.id)}, tip)


def test_an_older_node_cannot_join_a_proved_vault(keyed):
    dora, erin = keyed.join("Dora", "Erin")
    report_version("0.4.0", dora)
    group = keyed.new_group(type="SigningGroup", signers=[dora, erin])
    error = request_error(keyed, group=group, **from_main(keyed))
    assert error.code == 2029
    assert "or newer. Upgrade the nodes of these holders: Dora (0.4.0)." in error.message


def test_a_freeze_that_only_nodes_know_can_be_lifted_in_a_proved_vault(keyed, monkeypatch):
    monkeypatch.setattr(freezes, "is_reported_by_nodes", lambda vault: True)
    change = intent(change_policy(keyed))
    assert change.history.after
    assert not change.names_freezes


def test_a_recovery_ends_the_open_requests_that_name_the_old_tip(keyed, recovery_group, signing_group):
    refresh, sign = (
        keyed.request(signing_group, type="Refresh"),
        keyed.request(signing_group, type="Sign", batch=BATCH),
    )
    replace_holder(keyed, keyed.signers[1], *keyed.join("Dave"))
    recovery = keyed.succeeded(type="Recovery", source_group_id=str(recovery_group.id))
    assert tip_of(keyed) == recovery.digest
    assert [reload_request(each).state for each in (refresh, sign)] == ["Unsatisfiable", "AwaitingApproval"]


@pytest.mark.parametrize("kind", ["none", "another holder's", "another request's"])
def test_an_approval_without_its_share_proof_is_refused(keyed, kind):
    request, (a, b, _) = keyed.request(type="PolicyChange", policy={"erase_grace": 1000}), keyed.signers
    held = active_set_hash(keyed.group)
    proof = {
        "none": b"",
        "another holder's": proofs.prove_vote(b.shares[held], bytes.fromhex(request.digest)),
        "another request's": proofs.prove_vote(a.shares[held], bytes(32)),
    }[kind]
    assert decision_refusal(a, a.decision(request, proof=proof)) == "bad_share_proof"
    assert not request.approvals.exists()
    a.decide(request, "reject")
    assert reload_request(request).state == "Rejected"


def test_repeated_approvals_without_a_share_proof_are_audited_once(keyed):
    request, a = keyed.request(type="PolicyChange", policy={"erase_grace": 1000}), keyed.signers[0]
    for _ in range(2):
        assert decision_refusal(a, a.decision(request, proof=b"")) == "bad_share_proof"
    assert current_rows().filter(act="denied").count() == 1


@pytest.mark.parametrize(
    ("params", "fields"),
    [
        ({"type": "Refresh"}, {"proof": b"x"}),
        ({"type": "Refresh"}, {"target_proof": b"x"}),
        ({"type": "PolicyChange", "policy": {"erase_grace": 1000}}, {"decision": "reject", "proof": b"x"}),
    ],
)
def test_a_decision_with_a_needless_share_proof_is_refused(keyed, params, fields):
    request, a = keyed.request(**params), keyed.signers[0]
    assert decision_refusal(a, a.decision(request, **fields)) == "bad_share_proof"
    assert not request.approvals.exists()


def test_a_holder_of_only_the_promoted_group_proves_only_that_share(keyed, signing_group):
    request = keyed.request(signing_group, type="RoleChange", original_main="retired")
    (dora,) = (each for each in keyed.voters(request) if each.node_id not in intent(request).eligible)
    dora.decide(request)
    assert request.approvals.get().signed.keys() & {"proof", "target_proof"} == {"target_proof"}


def test_an_approval_that_would_not_count_in_the_entry_is_refused(keyed):
    request, a = keyed.request(type="Refresh"), keyed.signers[0]
    assert decision_refusal(a, a.decision(request, time=intent(request).not_before - 1)) == "bad_time"


def test_an_approval_that_goes_into_no_entry_may_come_from_a_slow_clock(keyed, unproved):
    with earlier_release():
        request = keyed.request(type="Refresh")
        keyed.signers[0].decide(request, time=intent(request).not_before - 1)
    assert request.approvals.count() == 1


@pytest.mark.core
def test_a_change_without_a_valid_entry_has_no_effect(keyed):
    request = keyed.approved(type="PolicyChange", policy={"erase_grace": 1000})
    for row in Approval.objects.filter(request=request):
        Approval.objects.filter(pk=row.pk).update(signed=row.signed | {"proof": "00"})
    keyed.start_job(request)
    assert reload_request(request).state == "Unsatisfiable"
    assert "(missing_approval)" in reload_request(request).state_reason
    assert (Vault.objects.get().policy, HistoryEntry.objects.count()) == (request.policy, 1)


@pytest.mark.parametrize("prove", [None, lambda statement: bytes(64)], ids=["missing", "invalid"])
def test_a_dealer_without_a_share_proof_is_blamed_and_left_out(keyed, prove):
    group = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    request = keyed.request(group, **from_main(keyed))
    for signer in keyed.voters(request):
        signer.decide(request)
    ceremony = keyed.start(request)
    keyed.play(ceremony, rounds=1)
    cheat = keyed.signer(ceremony.dealers[0])
    cheat.machine.prove = prove
    for signer in keyed.participants(ceremony):
        signer.receive(ceremony)
    honest = next(each for each in keyed.participants(ceremony) if each is not cheat)
    honest.abort(ceremony, 3, code="bad_share_proof", message="no proof", blamed=cheat.place(ceremony))
    ceremony.refresh_from_db()
    # No honest node has activated its share, so the ceremony has not stalled.
    assert (ceremony.state, ceremony.blamed_node_ids, ceremony.proven) == ("failed", [cheat.node_id], True)
    assert "(bad_share_proof)" in ceremony.reason
    retry = keyed.start(request)
    assert cheat.node_id not in retry.dealers
    assert keyed.finish(retry).state == "Succeeded"


def test_a_set_that_was_activated_without_proofs_is_not_published(keyed):
    ceremony, held = keyed.started(type="Refresh"), active_set_hash(keyed.group)
    keyed.play(ceremony, rounds=0)
    for signer in keyed.signers:
        signer.machine.prove = None
    for signer in keyed.signers * 4:
        signer.receive(ceremony)
    drive_ceremony(ceremony)
    request = reload_request(ceremony.request)
    assert (request.state, active_set_hash(keyed.group)) == ("Failed", held)
    assert "(bad_share_proof)" in request.state_reason


@pytest.mark.parametrize("in_place", [True, False])
def test_a_recovery_that_completes_after_a_policy_change_is_published_with_a_conflict(
    keyed, recovery_group, in_place, monkeypatch
):
    """Release 0.5.0 let the policy change go ahead, and its database may still have the stalled Recovery."""
    monkeypatch.setattr(stalled, "contradicts", lambda *intents: False)
    if in_place:
        replace_holder(keyed, keyed.signers[1], *keyed.join("Dave"))
    params = recover_into_new_group(keyed, recovery_group) | ({"group": keyed.group} if in_place else {})
    ceremony = keyed.started(**params)
    late = stall(keyed, ceremony)
    change = change_policy(keyed, erase_grace=1000)
    late.receive(ceremony)
    drive_ceremony(ceremony)
    assert (reload_request(ceremony.request).state, has_conflict(keyed)) == ("Succeeded", True)
    assert tip_of(keyed) == (change if in_place else ceremony.request).digest
    [side] = (each for each in history.load_state(keyed.vault.pk).sides if each.tip.hex() == tip_of(keyed))
    assert side.chain[-1].policy.encode().decode() == Vault.objects.get().policy
    assert side.governance.main_group_id == str(params["group"].id)
    for signer in keyed.participants(ceremony):
        if signer.certificate is None:
            signer.receive(ceremony)
    assert apply_change(keyed, params["group"], type="PolicyChange", policy={}).state == "Succeeded"
    assert not has_conflict(keyed)


def test_an_unproved_recovery_cannot_move_the_main_group_after_the_switch(keyed, recovery_group, unproved):
    with earlier_release():
        ceremony = keyed.started(**recover_into_new_group(keyed, recovery_group))
    late = stall(keyed, ceremony)
    assert apply_change(keyed, type="PolicyChange", prove_history=True).state == "Succeeded"
    late.receive(ceremony)
    drive_ceremony(ceremony)
    assert Group.objects.get(type="MainGroup", status="Valid") == keyed.group


def test_no_refresh_starves_an_open_recovery(keyed, recovery_group, signing_group):
    recovery = keyed.request(**recover_into_new_group(keyed, recovery_group))
    for group in (keyed.group, recovery_group):
        error = request_error(keyed, group=group, type="Refresh")
        assert (error.code, recovery.id in error.message) == (2029, True)
    due = {"refresh_every": timedelta(days=1), "next_refresh_at": timezone.now()}
    Group.objects.update(**due)
    request_due_refreshes()
    assert TssRequest.objects.get(type="Refresh").target_group == signing_group
    services.cancel_request(actor=SYSTEM, request=recovery)
    Group.objects.update(**due)
    request_due_refreshes()
    assert TssRequest.objects.filter(type="Refresh").count() == 3


def test_a_change_of_main_is_dated_after_the_last_one_whatever_the_clock_says(
    keyed, recovery_group, signing_group
):
    key_gen = TssRequest.objects.get(type="KeyGen")
    ahead = replace(intent(key_gen), not_before=intent(key_gen).not_before + 86_400_000)
    TssRequest.objects.filter(pk=key_gen.pk).update(intent=ahead.encode().decode())
    promotion = {"group": signing_group, "type": "RoleChange", "original_main": "retired"}
    for params in (promotion, recover_into_new_group(keyed, recovery_group)):
        request = keyed.request(**params)
        assert intent(request).not_before == ahead.not_before + 1
        assert (
            intent(request).expires - intent(request).not_before == ahead.expires - intent(key_gen).not_before
        )
        assert round(request.expires_at.timestamp() * 1000) == intent(request).expires

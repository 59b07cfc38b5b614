"""The explanation of a request in every state, as text and codes, and the data for verifying it."""

import base64
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from mpc.certificate import Certificate
from tests.tss.request_helpers import active_set_hash, explanation_of, replace_holder
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony, reload_request
from tests.wire.builders import BATCH
from tss import services
from tss.ceremonies import supervisor
from tss.models import Evidence, EvidenceKind, TssRequest
from tss.reports import verification_documents
from tss.reports.explanation import explain_request
from tss.reports.timeline import build_timeline
from tss.voting import node_decisions
from vaults.models import Group, Node


def waiting_codes(answer: dict[str, Any]) -> list[str]:
    return [reason["code"] for reason in answer["waiting_for"]]


def mark_nodes_online() -> None:
    Node.objects.update(last_seen_at=timezone.now())


def test_missing_approvals_are_listed_by_holder_name_and_group(keyed: SimulatedCoordinator) -> None:
    mark_nodes_online()
    dora, erin = keyed.join("Dora", "Erin")
    mark_nodes_online()
    target = keyed.new_group(type="SigningGroup", signers=[dora, erin])
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    for signer in (keyed.signers[1], dora):
        signer.decide(request)
    answer = explanation_of(request)
    assert "Holder A, Holder C, Erin" in answer["summary"]
    source, to_target = answer["waiting_for"]
    assert (source["code"], source["side"]) == ("approval_missing", "source")
    assert source["message"] == (
        "the source group has 1 of 2 approvals and needs 1 more; "
        "holders who can still approve: Holder A, Holder C"
    )
    assert to_target["node_ids"] == [erin.node_id]


def test_stale_request_with_all_approvals_is_explained_as_about_to_continue(
    coordinator: SimulatedCoordinator,
) -> None:
    """Whoever reads it at that moment has the old state, and the votes of today."""
    request = coordinator.request()
    before = reload_request(request)
    coordinator.approve(request)
    summary = explain_request(before)["summary"]
    assert summary == "The request has all required approvals and will continue shortly."


def test_offline_outdated_and_refusing_nodes_are_each_named(coordinator: SimulatedCoordinator) -> None:
    a, b, c = coordinator.signers
    request = coordinator.request()
    Node.objects.filter(pk=b.node_id).update(last_seen_at=timezone.now(), software="0.0.9")
    Node.objects.filter(pk=c.node_id).update(last_seen_at=timezone.now())
    value = {"digest": request.digest, "code": "unpinned_node", "message": "Holder A is not pinned"}
    node_decisions.accept_refusal(node=c.row, value=value)
    _, offline, old, refusal = explanation_of(request)["waiting_for"]
    assert (offline["code"], offline["node_ids"]) == ("node_offline", [a.node_id])
    assert (old["code"], old["node_ids"]) == ("software_too_old", [b.node_id])
    assert (refusal["code"], refusal["refusal_code"]) == ("node_refused", "unpinned_node")
    assert refusal["message"] == "Holder C's node refused to take part: Holder A is not pinned"


def test_a_node_without_the_trust_anchor_is_told_to_join_and_not_to_approve(
    keyed: SimulatedCoordinator,
) -> None:
    dora, erin = keyed.join("Dora", "Erin")
    target = keyed.new_group(type="SigningGroup", signers=[dora, erin])
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert explanation_of(request)["next"].startswith("Approve")
    node_decisions.accept_refusal(
        node=dora.row, value={"digest": request.digest, "code": "no_anchor", "message": "unknown"}
    )
    advice = explanation_of(request)["next"]
    assert advice.startswith("Dora must join the vault")
    assert f" anchor join {request.vault_id}," in advice
    assert "Approve" not in advice
    dora.decide(request)
    assert explanation_of(request)["next"].startswith("Approve")


def test_summary_states_when_the_request_expires_or_expired(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    assert request.expires_at.strftime("%Y-%m-%d %H:%M:%S UTC") in explanation_of(request)["summary"]
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    assert "The request expired at" in explanation_of(request)["summary"]


def test_approved_request_names_the_ceremony_that_keeps_its_vault_busy(keyed: SimulatedCoordinator) -> None:
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    mark_nodes_online()
    sharing = keyed.approved(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert waiting_codes(explanation_of(sharing)) == ["queued"]
    ceremony = keyed.started(type="Refresh")
    (busy,) = explanation_of(sharing)["waiting_for"]
    assert (busy["code"], busy["request_id"]) == ("vault_busy", ceremony.request_id)


def test_running_request_says_whom_its_round_waits_for(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    mark_nodes_online()
    for signer in coordinator.signers[:2]:
        signer.begin(ceremony)
    answer = explanation_of(ceremony.request)
    assert answer["waiting_for"][0] == {
        "code": "round",
        "message": "round 1 of 4 (attempt 1) is waiting for Holder C",
        "node_ids": [coordinator.signers[2].node_id],
    }
    coordinator.signers[2].begin(ceremony)
    assert "round 2 of 4" in explanation_of(ceremony.request)["summary"]


def test_failed_request_says_whether_a_retry_helps_and_whom_it_leaves_out(
    keyed: SimulatedCoordinator,
) -> None:
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    for signer in (*keyed.others, *keyed.signers):
        signer.decide(request)
    ceremony = keyed.start(reload_request(request))
    supervisor.fail_ceremony(ceremony, actor=keyed.actor, reason="Dora timed out", blamed=[1])
    answer = explanation_of(request)
    assert answer["waiting_for"][0]["node_ids"] == [keyed.others[0].node_id]
    retry = answer["retry"]
    assert (retry["possible"], retry["same_ceremony"], retry["attempts_left"]) == (True, False, 4)
    assert len(retry["dealers"]) == 2
    TssRequest.objects.filter(pk=request.pk).update(retryable=False)
    assert "The request cannot be retried" in explanation_of(request)["next"]


@pytest.mark.parametrize("end", ["reject", "cancel", "expire"])
def test_rejected_cancelled_or_expired_request_shows_its_reason_and_waits_for_nothing(
    coordinator: SimulatedCoordinator, end: str
) -> None:
    request = coordinator.request()
    if end == "reject":
        coordinator.signers[0].decide(request, "reject", reason="no")
    elif end == "cancel":
        services.cancel_request(actor=coordinator.actor, request=request)
    else:
        TssRequest.objects.update(expires_at=timezone.now())
        services.expire_overdue()
    answer = explanation_of(request)
    assert reload_request(request).state_reason in answer["summary"]
    assert answer["waiting_for"] == []


def test_r28_success_says_what_is_left_of_the_old_shares(keyed: SimulatedCoordinator) -> None:
    key_gen = TssRequest.objects.get().ceremonies.get()
    refresh = keyed.succeeded(type="Refresh")
    answer = explanation_of(refresh)
    assert waiting_codes(answer) == ["erasure"]
    assert answer["waiting_for"][0]["message"] == (
        "0 of 3 old key shares (epoch 1) have been erased; the rest become unusable once 2 have been erased"
    )
    for signer in keyed.signers[:2]:
        signer.state(key_gen, "erased")
    answer = explanation_of(refresh)
    assert waiting_codes(answer) == []
    assert answer["erasure"][0]["not_erased"] == [keyed.signers[2].node_id]


def test_r28_recovery_lists_the_other_groups_in_which_the_lost_node_holds_shares(
    keyed: SimulatedCoordinator, signing_group: Group, recovery_group: Group
) -> None:
    lost, (spare,) = keyed.signers[0], keyed.join("Spare")
    replace_holder(keyed, lost, spare)
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    (elsewhere,) = explanation_of(request)["also_holds"]
    assert elsewhere["tss_node_id"] == lost.node_id
    assert elsewhere["key_share_holder_group_id"] == str(signing_group.id)


def test_damaged_documents_are_explained(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    TssRequest.objects.update(intent="{}")
    assert "corrupt" in explanation_of(request)["summary"]


@pytest.mark.released
def test_the_timeline_of_a_signature_of_the_first_release_opens(keyed: SimulatedCoordinator) -> None:
    request = keyed.approved(type="Sign", batch=BATCH)
    ceremony = keyed.start(request)
    keyed.sign(ceremony)
    request.ceremonies.update(protocol="sign-ecdsa/1")
    assert "round_complete" in [entry["kind"] for entry in build_timeline(reload_request(request))["entries"]]


def test_timeline_lists_approvals_transitions_and_rounds_in_time_order(keyed: SimulatedCoordinator) -> None:
    key_gen = TssRequest.objects.get()
    keyed.succeeded(type="Refresh")
    keyed.signers[0].state(key_gen.ceremonies.get(), "erased")
    entries = build_timeline(reload_request(key_gen))["entries"]
    assert [
        entry["kind"] for entry in entries if entry["kind"] not in ("ceremony_began", "ceremony_ended")
    ] == [
        "created",
        *["approved"] * 3,
        "transition",
        "transition",
        *["round_complete"] * 4,
        "transition",
        "set_erased",
    ]
    assert {"ceremony_began", "ceremony_ended"} < {entry["kind"] for entry in entries}
    assert [entry["state"] for entry in entries if entry["kind"] == "transition"] == [
        "Approved",
        "Running",
        "Succeeded",
    ]
    assert entries == sorted(entries, key=lambda entry: entry["time"])
    assert [entry["name"] for entry in entries if entry["kind"] == "approved"] == [
        "Holder A",
        "Holder B",
        "Holder C",
    ]


def test_timeline_shows_a_signing_attempt_after_its_last_approval(keyed: SimulatedCoordinator) -> None:
    ceremony = keyed.started(**sign_params())
    ceremony.started_at -= timedelta(seconds=1)
    ceremony.save()
    entries = build_timeline(reload_request(ceremony.request))["entries"]
    assert [entry.get("state", entry["kind"]) for entry in entries[-3:]] == [
        "Approved",
        "Running",
        "ceremony_began",
    ]


def test_intent_documents_include_the_certificate_chain_from_the_key_gen(keyed: SimulatedCoordinator) -> None:
    key_gen = TssRequest.objects.get()
    first = active_set_hash(keyed.group)
    refresh = keyed.succeeded(type="Refresh")
    answer = verification_documents.build_intent_documents(reload_request(key_gen))
    assert answer["certificates"] == []
    assert _hash(answer["certificate"]) == first
    answer = verification_documents.build_intent_documents(refresh)
    assert [_hash(text) for text in answer["certificates"]] == [first]
    assert _hash(answer["certificate"]) == active_set_hash(keyed.group)
    assert len(answer["approvals"]) == 3
    waiting = verification_documents.build_intent_documents(keyed.request(type="Refresh"))
    assert waiting["certificate"] == ""
    assert [_hash(text) for text in waiting["certificates"]] == [first, active_set_hash(keyed.group)]


def test_r22_evidence_is_shown_on_the_request(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    alice = coordinator.signers[0]
    alice.send(ceremony, 0, b"one")
    with pytest.raises(Exception, match="different message"):
        alice.send(ceremony, 0, b"two")
    assert explanation_of(ceremony.request)["evidence"] == 1
    (pair,) = verification_documents.serialize_evidence(reload_request(ceremony.request))["evidence"]
    row = Evidence.objects.get()
    assert (pair["kind"], pair["sender"], pair["round"]) == (EvidenceKind.EQUIVOCATION, row.sender, 0)
    assert pair["first"] != pair["second"]


def _hash(text: str) -> bytes:
    return Certificate.parse(base64.b64decode(text)).hash()


def test_request_waits_for_its_certificate_after_the_last_round(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    assert waiting_codes(explanation_of(ceremony.request)) == ["certificate"]
    drive_ceremony(ceremony)
    assert explanation_of(ceremony.request)["summary"] == "The request succeeded."


@pytest.mark.parametrize("decision", ["reject", "withdraw", "approve"])
def test_a_payment_under_a_vetoed_id_says_why_it_waits(keyed: SimulatedCoordinator, decision: str) -> None:
    first = keyed.request(**sign_params(external_id="invoice"))
    if decision == "withdraw":
        keyed.signers[0].decide(first)
    keyed.signers[0].decide(first, decision)
    same, other = (keyed.request(**sign_params(external_id=name)) for name in ("invoice", "other"))
    said = ["external_id_vetoed" in waiting_codes(explanation_of(each)) for each in (first, same, other)]
    assert said == [False, decision != "approve", False]

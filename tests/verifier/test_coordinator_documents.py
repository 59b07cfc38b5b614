"""Tests of the coordinator's real request documents, checked by the stand-alone verifier (R3)."""

import json

import pytest

from tests.fixture_cache import cached_setup
from tests.tss import paying_servers
from tests.tss.paying_servers import approve_on_node, company, pay, settle, touch
from tests.tss.real_vaults import current_main_group
from tests.tss.request_helpers import anchor_of
from tests.tss.simulation import SimulatedCoordinator, earlier_release, reload_request
from tss.models import TssRequest
from tss.reports import verification_documents
from tss.services import guarded_group_changes
from vaults.models import Holder, RootKey
from verifier.quorate_verify import verify
from wire.codec.canonical_json import canonical_bytes
from wire.intents.sign_batch import BatchItem, SignBatch

__all__ = ["company"]


def intent_response(request: TssRequest) -> str:
    return json.dumps(verification_documents.build_intent_documents(reload_request(request)))


@pytest.mark.django_db
def test_r3_the_coordinators_documents_verify_for_every_request_in_a_vaults_history() -> None:
    coordinator = SimulatedCoordinator.make()
    key_gen = coordinator.succeeded()
    source = {"source_group_id": str(coordinator.group.id)}
    recovery = coordinator.new_group(
        type="RecoveryGroup", signers=coordinator.join("Vault E", "Vault F", "Vault G")
    )
    from_main = coordinator.succeeded(recovery, type="KeyGenFromKeyGroup", **source)
    (spare,) = coordinator.join("Spare")
    holder = Holder.objects.filter(group=coordinator.group).latest("index")
    guarded_group_changes.replace_holder(
        actor=coordinator.actor, holder=holder, new_tss_node_id=spare.node_id
    )
    requests = [
        key_gen,
        from_main,
        coordinator.succeeded(type="Recovery", source_group_id=str(recovery.id)),
        coordinator.succeeded(type="Refresh"),
    ]
    shown = RootKey.objects.filter(vault=coordinator.vault).values_list("root_extended_public_key", flat=True)
    assert len(shown) == 2
    for request in requests:
        for xpub in shown:
            report, fault = verify(intent_response(request), anchor_of(key_gen), xpub=xpub)
            assert fault is None, fault
            assert report.notes == []
            assert {"share set", "xpub"} <= {thing for thing, _ in report.passed}


@pytest.mark.django_db
def test_r38_an_approval_of_a_policy_change_counts_only_with_its_share_proof() -> None:
    coordinator = SimulatedCoordinator.make()
    anchor = anchor_of(coordinator.succeeded())
    change = coordinator.approved(type="PolicyChange", policy={"erase_grace": 1})
    report, fault = verify(intent_response(change), anchor)
    assert (fault, "share proofs" in dict(report.passed)) == (None, True)
    document = json.loads(intent_response(change))
    first, second = document["approvals"][:2]
    first["proof"] = second["proof"]
    assert "approvals[0].proof" in str(verify(json.dumps(document), anchor)[1])
    del first["proof"]
    assert "approvals[0].proof" in str(verify(json.dumps(document), anchor)[1])


@pytest.mark.django_db
def test_r3_a_request_that_waits_for_approvals_is_only_accepted_as_open() -> None:
    coordinator = SimulatedCoordinator.make()
    answer = intent_response(coordinator.request())
    _, fault = verify(answer, None)
    assert fault is not None
    assert fault.what == "target vote"
    report, fault = verify(answer, None, is_open=True)
    assert fault is None, fault
    assert report.notes[0] == "OPEN: target vote: 0 of 3 holders approved (3 required)"
    assert "UNPROVED KEY" not in str(report.notes)


@pytest.mark.django_db
@pytest.mark.unproved
def test_r38_a_holder_who_verifies_an_open_unproved_key_is_warned() -> None:
    with earlier_release():
        answer = intent_response(SimulatedCoordinator.make().request())
    report, fault = verify(answer, None, is_open=True)
    assert fault is None, fault
    assert "UNPROVED KEY" in str(report.notes)


@pytest.mark.django_db
def test_r12_r16_policy_and_role_changes_and_a_later_refresh_pass_verification() -> None:
    coordinator = SimulatedCoordinator.make()
    key_gen = coordinator.succeeded()
    signing = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server", "Safe"))
    coordinator.succeeded(signing, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    change = coordinator.approved(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    coordinator.start_job(change)
    promotion = coordinator.approved(signing, type="RoleChange", original_main="retired")
    coordinator.start_job(promotion)
    refresh = coordinator.succeeded(signing, type="Refresh")
    # A node's anchor has moved on with the governance changes: it names the current policy and Main group.
    anchor = json.loads(anchor_of(key_gen))
    anchor["policy_hash"] = json.loads(reload_request(change).intent)["new_policy_hash"]
    now = canonical_bytes(anchor | {"main_group_id": str(signing.id)}).decode()
    for request in (change, promotion, refresh):
        assert reload_request(request).state == "Succeeded"
        report, fault = verify(intent_response(request), now)
        assert fault is None, fault
        # The policy was changed while the first group was still Main.
        assert len(report.notes) == (request is change)


@pytest.mark.django_db
def test_r9_r34_a_signature_receipt_verifies_and_shows_the_message_and_its_approver() -> None:
    coordinator = cached_setup(SimulatedCoordinator.with_key)
    alice = coordinator.signers[0]
    message = SignBatch("ed25519", "none", (BatchItem(b"I owe you 5 ETH", (0, 7)),))
    request = coordinator.sign(coordinator.started(type="Sign", batch=message, target_group_id=""))
    answer = json.dumps(verification_documents.build_receipt(request))
    report, fault = verify(answer, anchor_of(TssRequest.objects.get(type="KeyGen")))
    assert (fault, report.notes) == (None, [])
    words = "\n".join(report.receipt)
    assert "  | I owe you 5 ETH\n" in words
    assert f'"{alice.name}" ({alice.node_id})' in words


@pytest.mark.paired
def test_r42_the_documents_of_a_vault_with_outside_approvals_verify(company) -> None:
    refresh = paying_servers.change(company, "Refresh", current_main_group(company))
    anchor = company.nodes["Alice"].anchor(str(company.vault.pk)).encode().decode()
    small, large = pay(company, 1), pay(company, 50)
    approve_on_node(company, "Alice", large)
    report, fault = verify(intent_response(large), anchor, is_open=True)
    assert (fault, "OPEN: outside vote: 1 of" in str(report.notes)) == (None, True)
    touch("Olga", large)
    assert [settle(company, each) for each in (small, large)] == ["Succeeded"] * 2
    # The receipt keeps the roster of its time.
    paying_servers.change(company, "Refresh", current_main_group(company))
    for request in (TssRequest.objects.get(type="PolicyChange"), refresh, small, large):
        assert verify(intent_response(request), anchor)[1] is None
    report, fault = verify(json.dumps(verification_documents.build_receipt(reload_request(large))), anchor)
    assert (fault, "epoch 2, gave outside approvals" in str(report.notes)) == (None, True)
    people = [line.split()[0] for line in report.receipt if line.endswith(("Main holder", "in the policy"))]
    assert people == ['"Alice"', "Olga"]
    assert "1 Main holders have proved" in dict(report.passed)["main proofs"]
    assert "NO SHARE PROOF" not in str(report.notes)
    receipt = verification_documents.build_receipt(reload_request(large))
    (alices,) = (each for each in receipt["approvals"] if "proof" in each)
    proof = alices.pop("proof")
    report, fault = verify(json.dumps(receipt), anchor)
    assert (fault, "NO SHARE PROOF" in str(report.notes)) == (None, True), "a receipt of 0.8.0 has no proof"
    alices["proof"] = proof[:-2] + ("00" if proof[-2:] != "00" else "01")
    assert "is not a proof of the holder's key share" in str(verify(json.dumps(receipt), anchor)[1])
    servers = next(each for each in receipt["approvals"] if each["node_id"] in large.manifest)
    alices["proof"] = servers["proof"] = proof
    assert "is not a proof of the holder's key share" in str(verify(json.dumps(receipt), anchor)[1])

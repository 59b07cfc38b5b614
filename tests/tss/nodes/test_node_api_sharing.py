"""The node API during resharing: documents, certificates, statements, evidence and governance changes."""

import pytest

from tests.tss.node_api_client import base64, non_empty_fields, sync
from tests.tss.simulation import SimulatedCoordinator, reload_request, run_job
from tss import services
from tss.job_queue import JobKind
from tss.models import ShareSet
from tss.services import guarded_group_changes
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT

pytestmark = [pytest.mark.django_db(transaction=True)]


@pytest.mark.usefixtures("keyed")
def test_key_gen_from_key_group_succeeds_through_the_node_api(coordinator: SimulatedCoordinator) -> None:
    """Who deals is told, with the certificates that lead there; what is erased afterwards is taken."""
    side = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server"))
    desk = coordinator.others[0]
    request = coordinator.request(side, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    [offered] = sync(desk)["requests"]
    documents = offered["documents"]
    assert documents["source_manifest"] == coordinator.group.manifest == request.source_manifest
    key_gen = ShareSet.objects.get()
    assert documents["certificates"] == [base64(bytes(key_gen.certificate))]
    ceremony = coordinator.start(coordinator.approve(request))
    dealer = coordinator.signer(ceremony.dealers[0])
    for signer in (desk, dealer):
        [start] = sync(signer, known=[request.digest], epochs={str(coordinator.group.id): 1})["starts"]
        assert (start["session_id"], start["dealers"]) == (ceremony.session_id, ceremony.dealers)
    coordinator.run(ceremony)
    run_job(JobKind.DRIVE_CEREMONY, ceremony.session_id)
    assert reload_request(request).state == "Succeeded"

    coordinator.succeeded(side, type="Refresh")
    ceremony.request.refresh_from_db()
    statement = desk.statement(ceremony, "erased")
    epochs = {str(side.id): 2}
    assert non_empty_fields(sync(desk, epochs=epochs, statements=[statement, {"v": 1}])) == {
        "errors": [{"item": "statements[1]", "code": "malformed", "message": "statement.state: is missing"}]
    }
    assert ceremony.statements.count() == 1


@pytest.mark.usefixtures("keyed")
def test_node_that_is_behind_is_answered_at_once_with_its_certificate(
    coordinator: SimulatedCoordinator,
) -> None:
    coordinator.succeeded(type="Refresh")
    alice, group_id = coordinator.signers[0], str(coordinator.group.id)
    current = ShareSet.objects.get(active=True)
    answer = sync(alice, epochs={group_id: 1}, wait_ms=20_000)
    # The first one it has proved: it approved the Refresh of that set.
    assert answer["certificates"] == [base64(bytes(current.certificate))]
    assert non_empty_fields(sync(alice, epochs={group_id: 2})) == {}


def test_evidence_comes_before_the_messages_of_the_same_call(coordinator: SimulatedCoordinator) -> None:
    """Whoever leaves because of it hands both in at once."""
    ceremony = coordinator.started()
    alice, bob, _ = coordinator.signers
    first, second = (base64(bob.envelope(ceremony, 1, text)) for text in (b"one", b"two"))
    proof = {"session_id": ceremony.session_id, "kind": "equivocation", "first": first, "second": second}
    body = Abort(code="equivocation", message="two messages", blamed=2).encode()
    leaving = base64(alice.envelope(ceremony, 1, body, type=ABORT))
    answer = sync(alice, known=[ceremony.request.digest], messages=[leaving], evidence=[proof])
    assert answer["errors"] == []
    assert ceremony.evidence.get().reporter_id == alice.node_id
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id])
    [evidence] = ceremony.request.events.filter(kind="evidence")
    assert evidence.version < stored.version


@pytest.mark.usefixtures("keyed")
def test_holder_that_is_being_replaced_is_notified_of_the_request_and_its_end(
    coordinator: SimulatedCoordinator,
) -> None:
    """R17: the holder that is being replaced has no vote, and is told."""
    recovery = coordinator.new_group(type="RecoveryGroup", signers=coordinator.join("E", "F"))
    coordinator.succeeded(recovery, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    lost, [spare] = coordinator.signers[2], coordinator.join("Spare")
    holder = coordinator.group.holders.get(node=lost.node_id)
    guarded_group_changes.replace_holder(
        actor=coordinator.actor, holder=holder, new_tss_node_id=spare.node_id
    )
    request = coordinator.request(type="Recovery", source_group_id=str(recovery.id))
    epochs = {str(coordinator.group.id): 1}
    [offered] = sync(lost, epochs=epochs)["requests"]
    assert offered["documents"]["intent"] == request.intent
    services.cancel_request(actor=coordinator.actor, request=request)
    closed = sync(lost, epochs=epochs, known=[request.digest])["closed"]
    assert closed == [{"digest": request.digest, "state": "Cancelled"}]


@pytest.mark.usefixtures("keyed")
def test_governance_changes_are_sent_oldest_first(coordinator: SimulatedCoordinator) -> None:
    """R12: a node that was away learns which policy governs, and who approved it."""
    applied = []
    for grace in (60_000, 120_000):
        request = coordinator.approved(type="PolicyChange", policy={"erase_grace": grace})
        coordinator.start_job(request)
        assert reload_request(request).state == "Succeeded"
        applied.append(request)
    coordinator.request(type="Refresh")
    [offered] = sync(coordinator.signers[0], epochs={str(coordinator.group.id): 1})["requests"]
    changes = offered["documents"]["decrees"][1:]  # The first one is the KeyGen.
    assert [each["intent"] for each in changes] == [request.intent for request in applied]
    assert [each["new_policy"] for each in changes] == [request.new_policy for request in applied]
    assert all(len(each["decisions"]) >= 2 and each["certificate"] == "" for each in changes)
    assert offered["documents"]["policy"] == applied[-1].new_policy

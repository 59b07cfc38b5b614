"""Passkey votes on a request's page: who may vote, with what, and when."""

import secrets
import time
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone
from nacl.signing import VerifyKey

from config.middleware.response_signing import public_key
from foundation.audit.sequencer import current_rows
from mpc.encoding import tagged_hash
from quorate.accounts.models import Passkey
from tests.quorate.accounts.authenticator import PRESENT, Authenticator
from tests.quorate.accounts.conftest import BrowserUser, create_logged_in_user
from tests.quorate.accounts.voting import vote, vote_options
from tests.tss.request_helpers import assign_nodes
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.models import Approval, TssRequest
from tss.nodes import confirmation_codes
from vaults import services as vaults
from vaults.models import Node
from wire.codec.canonical_json import canonical_bytes
from wire.votes.passkey_approval import PasskeyApproval


@pytest.mark.core
def test_a_passkey_vote_is_stored_and_gets_a_signed_receipt(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    status, done = vote(alice, request)
    assert (status, done["state"]) == (200, "AwaitingApproval")
    assert "your node" in done["message"]
    row = Approval.objects.get()
    assert (row.kind, row.decision, row.node_id) == ("passkey", "approve", coordinator.signers[0].node_id)
    receipt = alice.client.get(done["receipt_url"])
    assert receipt["Content-Disposition"].startswith("attachment")
    document = receipt.json()
    signature = bytes.fromhex(document.pop("signature"))
    signed = tagged_hash("quorate/receipt/v1", canonical_bytes(document))
    VerifyKey(bytes.fromhex(public_key())).verify(signed, signature)
    assert (document["digest"], document["decision"]) == (request.digest, "approve")
    assert PasskeyApproval.from_json(document["vote"]).verify(alice.device.credential()) > 0
    for signer in coordinator.signers:
        signer.decide(request)
    assert reload_request(request).state == "Approved"


def test_a_passkey_with_the_longest_id_logs_in_and_votes(coordinator):
    holder = coordinator.signers[0]
    person = create_logged_in_user(coordinator, "alice", holder)
    status, refusal = person.register(Authenticator(id=secrets.token_bytes(1024)))
    assert (status, "more than 1,023 bytes" in str(refusal)) == (400, True)
    # Random bytes, because PostgreSQL would compress others before it checks the size of an index entry.
    person.device = Authenticator(id=secrets.token_bytes(1023))
    assert person.register(person.device)[0] == person.log_in()[0] == 200
    holder.new_card("passkey", person.device, "blue key")
    request = coordinator.request()
    assert vote_options(person, request, credential_id=person.device.id.hex())[0] == 200
    assert vote(person, request)[0] == 200
    assert PasskeyApproval.from_json(Approval.objects.get().signed).credential_id == person.device.id


@pytest.mark.core
def test_a_rejection_with_its_reason_ends_the_request(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    status, done = vote(alice, request, "reject", "I did not ask for this")
    assert (status, done["state"]) == (200, "Rejected")
    assert reload_request(request).state_reason == "rejected by Holder A: I did not ask for this"
    assert current_rows().order_by("-sequence")[0].actor == f"member:{alice.member.id}"


def test_a_repeated_vote_is_stored_once(alice: BrowserUser, coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    _, options = vote_options(alice, request)
    body = {"decision": "approve", "reason": "", "time": options["time"], "node_id": options["node_id"]}
    for _ in range(2):
        signed = {**body, "credential": alice.device.get(options)}
        assert alice.call(f"/account/requests/{request.id}/vote", signed)[0] == 200
    assert Approval.objects.count() == 1


@pytest.mark.core
def test_a_vote_for_another_request_is_refused(alice: BrowserUser, coordinator: SimulatedCoordinator) -> None:
    request, other = coordinator.request(), coordinator.request(coordinator.new_group())
    _, options = vote_options(alice, request)
    body = {
        "decision": "approve",
        "reason": "",
        "time": options["time"],
        "node_id": options["node_id"],
        "credential": alice.device.get(options),
    }
    status, answer = alice.call(f"/account/requests/{other.id}/vote", body)
    assert (status, "request" in answer["error"]) == (400, True)
    assert current_rows().order_by("-sequence")[0].act == "alarm"
    assert not Approval.objects.exists()


def test_a_rejection_after_an_approval_by_the_same_holder_returns_409(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    assert vote(alice, request)[0] == 200
    status, answer = vote(alice, request, "reject")
    assert (status, "approve" in answer["error"]) == (409, True)


@pytest.mark.parametrize("changed", ["reject", "withdraw"])
def test_an_approval_does_not_pass_as_another_decision(
    alice: BrowserUser, coordinator: SimulatedCoordinator, changed: str
) -> None:
    request = coordinator.request()
    _, options = vote_options(alice, request)
    body = {"decision": changed, "reason": "", "time": options["time"], "node_id": options["node_id"]}
    body["credential"] = alice.device.get(options)
    assert alice.call(f"/account/requests/{request.id}/vote", body)[0] == 400
    assert not Approval.objects.exists()


def test_a_vote_on_an_expired_request_returns_409(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    status, answer = vote(alice, request)
    assert (status, "expired" in answer["error"].lower()) == (409, True)
    assert reload_request(request).state == "Expired"


def test_a_user_who_owns_no_holder_of_the_request_cannot_vote(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    stranger = create_logged_in_user(coordinator, "mallory")
    stranger.register(stranger.device)
    assert vote(stranger, request)[0] == 403
    outsider = create_logged_in_user(SimulatedCoordinator.make(), "eve")
    assert vote_options(outsider, request)[0] == 404
    assert vote_options(alice, request, node_id=coordinator.signers[1].node_id)[0] == 403
    nobody = BrowserUser(alice.member, alice.device, type(alice.client)(enforce_csrf_checks=True))
    assert vote_options(nobody, request)[0] == 403


@pytest.mark.parametrize(
    "changes",
    [
        {"origin": "https://evil.example"},
        {"rp_id": "evil.example"},
        {"flags": PRESENT},
        {"cross_origin": True},
        {"type": "webauthn.create"},
        {"challenge": "AAAA"},
    ],
)
def test_an_invalid_passkey_assertion_is_refused_and_audited(
    alice: BrowserUser, coordinator: SimulatedCoordinator, changes: dict[str, Any]
) -> None:
    request = coordinator.request()
    status, answer = vote(alice, request, **changes)
    assert (status, bool(answer["error"])) == (400, True)
    assert not Approval.objects.exists()
    assert current_rows().order_by("-sequence")[0].act == "denied"


@pytest.mark.core
def test_the_passkey_of_somebody_else_is_refused(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request, bert = coordinator.request(), create_logged_in_user(coordinator, "bert", coordinator.signers[1])
    bert.register(bert.device)
    status, answer = vote(alice, request, by=bert.device)
    assert (status, answer["field"]) == (403, "credential")
    # Nor does one that no card lists.
    assert vote(bert, request)[0] == 409


def test_a_falling_counter_raises_an_alarm(alice: BrowserUser, coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    Passkey.objects.update(counter=1000)
    assert vote(alice, request)[0] == 200
    assert current_rows().filter(act="passkey.alarm").count() == 1


def test_a_vote_signed_20_minutes_ago_is_refused(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    old = time.time_ns() // 1_000_000 - 20 * 60 * 1000
    status, answer = vote(alice, request, time=old)
    assert (status, answer["field"]) == (403, "time")


def test_a_vote_needs_a_post_with_a_csrf_token(alice: BrowserUser, coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    for path in ("vote", "vote/options"):
        url = f"/account/requests/{request.id}/{path}"
        assert alice.client.get(url).status_code == 405
        assert alice.client.post(url, {}, content_type="application/json").status_code == 403
    assert not Approval.objects.exists()


@pytest.mark.parametrize(
    ("field", "body"),
    [
        ("decision", {"decision": "maybe"}),
        ("decision", {}),
        ("reason", {"decision": "reject", "reason": "a\u202eb"}),
        ("reason", {"decision": "reject", "reason": "x" * 501}),
        ("extra", {"decision": "reject", "extra": 1}),
        ("node_id", {"decision": "reject", "node_id": 5}),
    ],
)
def test_a_malformed_vote_request_is_refused_with_its_field_name(
    alice: BrowserUser, coordinator: SimulatedCoordinator, field: str, body: object
) -> None:
    request = coordinator.request()
    status, answer = alice.call(f"/account/requests/{request.id}/vote/options", body)
    assert (status, answer["field"]) == (400, field)


def test_a_rejection_reason_in_decomposed_unicode_is_accepted(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    body = {"decision": "reject", "reason": "e\u0301"}
    status, _ = alice.call(f"/account/requests/{coordinator.request().id}/vote/options", body)
    assert status == 200


def test_a_demoted_member_can_no_longer_vote(alice: BrowserUser, coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    _, options = vote_options(alice, request)
    vaults.change_role(actor=SYSTEM, member=alice.member, role="auditor")
    body = {
        "decision": "approve",
        "reason": "",
        "time": options["time"],
        "node_id": options["node_id"],
        "credential": alice.device.get(options),
    }
    assert alice.call(f"/account/requests/{request.id}/vote", body)[0] == 403
    alice.log_in()
    assert alice.call(f"/account/requests/{request.id}/vote", body)[0] == 404
    assert not Approval.objects.exists()


def test_a_vote_is_rolled_back_if_its_audit_event_cannot_be_written(
    alice: BrowserUser, coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = coordinator.request()
    counter = Passkey.objects.get().counter

    def down(*args: object, **kwargs: object) -> None:
        raise OSError("the log's disk is full")

    monkeypatch.setattr("foundation.audit.services.insert_sql", down)
    alice.client.raise_request_exception = False
    _, options = vote_options(alice, request)
    body = {
        "decision": "approve",
        "reason": "",
        "time": options["time"],
        "node_id": options["node_id"],
        "credential": alice.device.get(options),
    }
    headers = {"X-CSRFToken": alice.token()}
    url = f"/account/requests/{request.id}/vote"
    response = alice.client.post(url, body, content_type="application/json", headers=headers)
    assert response.status_code == 500
    assert not Approval.objects.exists()
    assert Passkey.objects.get().counter == counter


def test_the_second_vote_of_a_user_with_two_holders_counts_for_the_other_holder(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    assign_nodes(alice.member, coordinator.signers[1])
    second = Authenticator()
    alice.register(second, "red key")
    coordinator.signers[1].new_card("both", second, "red key")
    request = coordinator.request()
    assert vote(alice, request)[0] == 200
    assert vote(alice, request, by=second)[0] == 200
    assert {row.node_id for row in Approval.objects.all()} == {
        each.node_id for each in coordinator.signers[:2]
    }


@pytest.mark.core
def test_r33_a_confirmation_code_reaches_only_the_voters_node_once_and_is_not_audited(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    request = coordinator.request()
    url, secret = f"/account/requests/{request.id}/code", "482913"
    status, answer = alice.call(url, {"code": secret})
    assert (status, "passkey first" in answer["error"]) == (409, True)
    assert vote(alice, request)[0] == 200
    for wrong in ("48291", "48291x", "٤٨٢٩١٣"):
        assert alice.call(url, {"code": wrong})[0] == 400
    assert alice.call(url, {"code": "482 913"})[0] == 200
    mine, other = (Node.objects.get(pk=each.node_id) for each in coordinator.signers[:2])
    assert confirmation_codes.pop_code(other) is None
    assert confirmation_codes.pop_code(mine) == {"digest": request.digest, "code": secret, "vote": None}
    assert confirmation_codes.pop_code(mine) is None
    assert not current_rows().filter(detail__icontains=secret).exists()

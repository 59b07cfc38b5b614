"""Passkey votes at the coordinator: which count, until when, and only once (R7, R9, R13, R14)."""

import json
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.runtime import pubsub
from tests.fixture_cache import cached_setup
from tests.quorate.accounts.authenticator import PRESENT, Authenticator
from tests.refusals import refusal_code
from tests.tss.node_api_client import non_empty_fields, sync
from tests.tss.request_helpers import assign_nodes, create_member, sync_response_for
from tests.tss.simulation import (
    SYSTEM,
    SimulatedCoordinator,
    SimulatedSigner,
    reload_request,
    submit_decision,
)
from tss import services
from tss.documents import parse_manifest
from tss.errors import ItemRefused
from tss.models import Approval, TssRequest
from tss.nodes import cards
from tss.reports.explanation import explain_request
from tss.representation import serialize_request
from tss.voting.passkey_votes import accept_passkey_vote
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Node


@pytest.fixture
def coordinator(db: None) -> SimulatedCoordinator:
    """Holder A's votes need a passkey."""
    coordinator = cached_setup(SimulatedCoordinator.make)
    coordinator.signers[0].new_card("passkey", Authenticator())
    return coordinator


@pytest.fixture
def keyed(coordinator: SimulatedCoordinator) -> SimulatedCoordinator:
    """The passkey is on the roster of the key's holders."""
    coordinator.succeeded()
    coordinator.group.refresh_from_db()
    return coordinator


def vote_refusal(signer: SimulatedSigner, value: dict[str, Any]) -> str:
    """Return the error code for the vote, after checking that it was not stored."""
    before = Approval.objects.count()
    code = refusal_code(ItemRefused, signer.submit_vote, value)
    assert Approval.objects.count() == before
    return code


def approved_by(request: TssRequest) -> list[str]:
    return list(serialize_request(reload_request(request))["approvals"]["by"])


def test_an_approval_is_pushed_to_its_holders_node_and_wakes_no_other(coordinator, monkeypatch):
    request, alice, events = coordinator.request(), coordinator.signers[0], {}
    monkeypatch.setattr(pubsub, "publish", events.update)
    vote = alice.passkey_vote(request).to_json()
    alice.submit_vote(vote)
    assert [signer for signer in coordinator.signers if signer.node_id in events] == [alice]
    assert json.loads(events[alice.node_id]) == {"passkeys": [vote]}


@pytest.mark.parametrize("passkey_first", [True, False])
def test_r7_a_vote_counts_only_with_both_the_passkey_and_the_node_signature(
    coordinator: SimulatedCoordinator, passkey_first: bool
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    for signer in coordinator.signers[1:]:
        signer.decide(request)
    for by_passkey in (passkey_first, not passkey_first):
        assert reload_request(request).state == "AwaitingApproval"
        assert alice.node_id not in approved_by(request)
        if by_passkey:
            alice.touch(request)
        else:
            alice.decide(request)
        lacking = [
            each
            for each in explain_request(reload_request(request))["waiting_for"]
            if each["code"] == "signature_missing"
        ]
        assert len(lacking) == (by_passkey == passkey_first)
    assert reload_request(request).state == "Approved"
    assert alice.node_id in approved_by(request)


def test_a_passkey_is_not_needed_where_the_card_says_node(coordinator: SimulatedCoordinator) -> None:
    bob = coordinator.signers[1]
    bob.new_card("node", Authenticator())
    request = coordinator.request()
    bob.decide(request)
    assert approved_by(request) == [bob.node_id]


def test_r9_a_key_gen_with_a_passkey_vote_succeeds(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    coordinator.signers[0].touch(request)
    coordinator.approve(request)
    ceremony = coordinator.start(reload_request(request))
    assert coordinator.finish(ceremony).state == "Succeeded"
    coordinator.group.refresh_from_db()
    assert (
        parse_manifest(coordinator.group.manifest).card_of(coordinator.signers[0].node_id)
        == coordinator.signers[0].card
    )


def test_the_same_vote_again_changes_nothing(coordinator: SimulatedCoordinator) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    vote = alice.passkey_vote(request)
    alice.submit_vote(vote.to_json())
    version = reload_request(request).version
    # The same decision, signed again: other bytes, no other vote.
    again = alice.passkey_vote(request)
    assert again != vote
    for value in (vote, again):
        alice.submit_vote(value.to_json())
    assert reload_request(request).version == version
    assert Approval.objects.count() == 1


def test_a_passkey_vote_is_rolled_back_if_its_counter_callback_fails(
    coordinator: SimulatedCoordinator,
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    value, counters = alice.passkey_vote(request).to_json(), list[int]()

    def note(counter: int) -> None:
        counters.append(counter)
        if len(counters) == 1:
            raise OSError("no room")

    with pytest.raises(OSError, match="no room"):
        accept_passkey_vote(actor=SYSTEM, node=alice.row, value=value, on_counted=note)
    assert not Approval.objects.exists()
    accept_passkey_vote(actor=SYSTEM, node=alice.row, value=value, on_counted=note)
    assert counters == [1, 1]
    assert Approval.objects.count() == 1


def test_a_vote_for_another_request_is_refused_and_raises_an_alarm(
    coordinator: SimulatedCoordinator,
) -> None:
    request, other = coordinator.request(), coordinator.request(coordinator.new_group())
    alice = coordinator.signers[0]
    moved = replace(alice.passkey_vote(request), digest=bytes.fromhex(other.digest))
    assert vote_refusal(alice, moved.to_json()) == "digest_mismatch"
    row = current_rows().order_by("-sequence")[0]
    assert row.act == "alarm"
    assert request.id in row.detail


def test_a_holder_votes_once_whatever_the_device(coordinator: SimulatedCoordinator) -> None:
    alice, second = coordinator.signers[0], Authenticator()
    assert alice.passkey is not None
    both = replace(alice.card, version=3, credentials=(*alice.card.credentials, second.credential()))
    card = replace(both, signature=alice.sign(both.signed_bytes()))
    cards.accept_new_card(node=alice.row, value=card.to_json())
    request = coordinator.request()
    alice.touch(request)
    vote = alice.passkey_vote(request, by=second)
    assert vote_refusal(alice, vote.to_json()) == "already_decided"
    assert vote_refusal(alice, alice.passkey_vote(request, "reject").to_json()) == "already_decided"


def test_a_passkey_vote_after_the_expiry_is_refused(coordinator: SimulatedCoordinator) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    vote = alice.passkey_vote(request, time=10**15)
    assert vote_refusal(alice, vote.to_json()) == "passkey_out_of_time"
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    assert vote_refusal(alice, alice.passkey_vote(request).to_json()) == "closed"
    assert reload_request(request).state == "Expired"


def test_a_passkey_vote_from_an_outsider_or_for_another_holder_is_refused(
    coordinator: SimulatedCoordinator,
) -> None:
    request, (alice, bob, _) = coordinator.request(), coordinator.signers
    outsider = SimulatedSigner("Outsider", passkey=alice.passkey)
    outsider.enrol(coordinator.organisation)
    assert vote_refusal(outsider, outsider.passkey_vote(request).to_json()) == "unknown_digest"
    assert vote_refusal(bob, alice.passkey_vote(request).to_json()) == "foreign_node"
    assert vote_refusal(bob, bob.passkey_vote(request, by=alice.passkey).to_json()) == "unknown_credential"


def test_r14_the_requesters_own_vote_does_not_count_among_source_holders(
    keyed: SimulatedCoordinator,
) -> None:
    requester, alice = create_member(keyed, "rita"), keyed.signers[0]
    assign_nodes(requester, alice)
    request = keyed.request(actor=Actor.of_member(requester), type="KeyGenFromKeyGroup", **_signing(keyed))
    assert vote_refusal(alice, alice.passkey_vote(request).to_json()) == "own_request"


@pytest.mark.parametrize(
    ("code", "changes"),
    [
        ("wrong_origin", {"origin": "https://evil.example"}),
        ("wrong_rp_id", {"rp_id": "evil.example"}),
        ("user_not_verified", {"flags": PRESENT}),
        ("cross_origin", {"cross_origin": True}),
        ("wrong_type", {"type": "webauthn.create"}),
        ("wrong_challenge", {"challenge": "AAAA"}),
    ],
)
def test_an_invalid_passkey_assertion_is_refused_and_audited(
    coordinator: SimulatedCoordinator, code: str, changes: dict[str, Any]
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    assert vote_refusal(alice, alice.passkey_vote(request, **changes).to_json()) == code
    row = current_rows().order_by("-sequence")[0]
    assert (row.act, code in row.detail) == ("denied", True)


def test_a_passkey_that_was_removed_from_the_card_is_refused(keyed: SimulatedCoordinator) -> None:
    """The roster of the set in use still lists it; the holder's card of today does not."""
    alice = keyed.signers[0]
    stolen = alice.passkey
    alice.new_card("both", Authenticator())
    request = keyed.request(type="KeyGenFromKeyGroup", **_signing(keyed))
    assert vote_refusal(alice, alice.passkey_vote(request, by=stolen).to_json()) == "former_credential"
    assert vote_refusal(alice, alice.passkey_vote(request).to_json()) == "unknown_credential"
    # The next change of the group's roster brings the new card into it.
    assert keyed.succeeded(type="Refresh").state == "Succeeded"
    keyed.group.refresh_from_db()
    assert parse_manifest(keyed.group.manifest).card_of(alice.node_id) == alice.card


def _signing(coordinator: SimulatedCoordinator) -> dict[str, Any]:
    group = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Dora", "Emil"))
    return {"group": group, "source_group_id": str(coordinator.group.id)}


def test_a_changed_card_ends_the_requests_that_list_the_old_one(
    coordinator: SimulatedCoordinator,
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    alice.touch(request)
    alice.new_card("both", Authenticator())
    ended = reload_request(request)
    assert ended.state == "Unsatisfiable"
    assert "has updated its card" in ended.state_reason
    assert parse_manifest(coordinator.request().manifest).card_of(alice.node_id) == alice.card


def test_r13_a_rejection_ends_the_request_at_once(coordinator: SimulatedCoordinator) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    alice.touch(request, "reject", reason="I did not ask for this")
    ended = reload_request(request)
    assert (ended.state, ended.state_reason) == ("Rejected", "rejected by Holder A: I did not ask for this")
    # Its node hears of it, and is bound whatever the coordinator does next.
    assert [each["decision"] for each in sync_response_for(alice, request.digest).passkeys] == ["reject"]


def test_a_withdrawal_takes_the_vote_back(coordinator: SimulatedCoordinator) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    alice.touch(request)
    coordinator.approve(request)
    assert reload_request(request).state == "Approved"
    alice.touch(request, "withdraw", reason="lost my phone")
    assert reload_request(request).state == "Unsatisfiable"


def test_a_passkey_vote_is_sent_to_its_holders_node_until_the_node_acknowledges_it(
    coordinator: SimulatedCoordinator,
) -> None:
    request, (alice, bob, _) = coordinator.request(), coordinator.signers
    alice.touch(request)
    assert sync_response_for(alice).passkeys == sync_response_for(bob, request.digest).passkeys == []
    news = sync_response_for(alice, request.digest)
    assert news.passkeys == [Approval.objects.get().signed]
    assert news
    assert not sync_response_for(alice, request.digest, **{request.digest: "approve"})


def test_a_vote_is_rolled_back_if_its_audit_event_cannot_be_written(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    version = reload_request(request).version

    def down(*args: object, **kwargs: object) -> None:
        raise OSError("the log's disk is full")

    monkeypatch.setattr("foundation.audit.services.insert_sql", down)
    with pytest.raises(OSError, match="disk is full"):
        alice.touch(request)
    assert reload_request(request).version == version
    assert not Approval.objects.exists()


# cards


def test_r7_an_older_card_or_the_card_of_another_node_is_refused(coordinator: SimulatedCoordinator) -> None:
    alice = coordinator.signers[0]
    newest = alice.card.to_json()
    cards.accept_new_card(node=alice.row, value=newest)
    alice.version = 1
    with pytest.raises(ServiceError, match="newer card"):
        cards.accept_new_card(node=alice.row, value=alice.card.to_json())
    assert alice.row.holder_card == newest
    with pytest.raises(ServiceError, match="another node"):
        cards.accept_new_card(node=coordinator.signers[1].row, value=newest)


@pytest.mark.django_db(transaction=True)
def test_a_newer_card_in_a_sync_request_is_stored_and_audited(transactional_db: None) -> None:
    coordinator = SimulatedCoordinator.make()
    bob = coordinator.signers[1]
    bob.version, bob.method, bob.passkey = 2, "both", Authenticator()
    assert non_empty_fields(sync(bob, cards=[bob.card.to_json()])) == {}
    row = Node.objects.get(pk=bob.node_id)
    assert (row.card_version, row.holder_card) == (2, bob.card.to_json())
    assert current_rows().filter(act="node.card_changed").count() == 1
    bob.version = 1
    assert sync(bob, cards=[bob.card.to_json()])["errors"][0]["code"] == "wrong_state"


def test_a_forged_vote_row_is_forwarded_to_nodes_but_fails_verification(
    coordinator: SimulatedCoordinator,
) -> None:
    """The coordinator's own count believes its rows; what it shows the nodes is what they verify."""
    request, alice = coordinator.request(), coordinator.signers[0]
    forged = alice.passkey_vote(request, by=Authenticator()).to_json()
    Approval.objects.create(
        request=request, node=alice.row, kind="passkey", decision="approve", signed=forged
    )
    assert sync_response_for(coordinator.signers[1]).requests[0]["documents"]["decisions"] == [forged]
    assert vote_refusal(alice, forged) == "unknown_credential"


def test_passkey_votes_and_node_decisions_on_a_cancelled_request_are_refused(
    coordinator: SimulatedCoordinator,
) -> None:
    request, alice = coordinator.request(), coordinator.signers[0]
    services.cancel_request(actor=coordinator.actor, request=request)
    assert vote_refusal(alice, alice.passkey_vote(request).to_json()) == "closed"
    with pytest.raises(ItemRefused):
        submit_decision(node=alice.row, value=alice.decision(request))

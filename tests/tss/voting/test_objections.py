"""A holder without a vote objects: everybody learns of it, and it stops nothing (R17)."""

import json
from dataclasses import replace

import pytest
from django.core import mail

from foundation.events import outbox
from signers.store.tables.undelivered import DECISION
from signers.workflow.requests import request_status
from tests.quorate.console.vaults.team import Team
from tests.quorate.emails.sending import send_due_emails
from tests.signers.world import ASK_POLICY
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import SIGN, current_main_group
from tests.tss.restore.helpers import add_nodes, deal_group, run_with_consent, sync
from tests.tss.simulation import SYSTEM
from tss.models import Objection, TssRequest
from tss.nodes.sync_response import build_sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.services import cancel_request
from tss.voting.node_decisions import accept_decisions
from vaults.models import Node
from vaults.services import HolderChoice
from wire.votes.approval import NodeApproval

REASON = "nobody <b>lost</b> a laptop"


def add_groups(real):
    add_nodes(real, "Dave", "Erin")
    deal_group(real, "Dave", "Erin", type="RecoveryGroup")
    deal_group(real, "Alice", "Erin")
    sync(real)


@pytest.fixture
def team(db, template, tmp_path):
    real = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", add_groups)
    for name in real.nodes:
        # Only a demo lets a new Main group consist of former holders.
        (real.folder / name / "policy.toml").write_text(f"demo = true{ASK_POLICY}")
    yield Team(real)
    real.close()


def ask_recovery(team):
    """Request a new Main group without Alice."""
    source = str(team.groups("RecoveryGroup")[0].pk)
    return team.real.ask("Recovery", team.real.group("Bob", "Carol"), source_group_id=source)


def record_of(team, name, request):
    sync(team.real, name)
    return team.real.nodes[name].store.requests.get(request.digest)


def object_to(team, request, name="Alice"):
    signed = team.real.nodes[name].reject(record_of(team, name, request), REASON)
    sync(team.real, name)
    return signed


def node_page(team, name, request):
    sync(team.real, name)
    return team.app(name).get(f"/request/{request.digest}").text


def notices(team, name):
    return [each.text for each in team.real.nodes[name].store.notices.recent(0) if each.kind == "objected"]


@pytest.mark.django_db(transaction=True)
def test_r17_an_objection_to_a_recovery_reaches_everybody_and_is_no_veto(team, monkeypatch):
    events, emit = [], outbox.emit
    monkeypatch.setattr(outbox, "emit", lambda **event: (events.append(event), emit(**event)))
    for name in ("Alice", "Dave"):
        team.add_owner(name, "approver")
    request = ask_recovery(team)
    team.real.nodes["Dave"].approve(record_of(team, "Dave", request))
    page = node_page(team, "Alice", request)
    assert ">Object<" in page
    assert "can withhold it" in page
    object_to(team, request)
    team.real.nodes["Alice"].store.unsent.resend_open()
    page = node_page(team, "Alice", request)
    assert ("You have objected" in page, "not delivered" in page, "has refused" in page) == (
        True,
        False,
        False,
    )

    # Erin's node gets the request and the objection in the same response.
    (erin := team.real.nodes["Erin"]).fetch_requests()
    text = " ".join(
        request_status.full_description(erin.store, erin.store.requests.get(request.digest)).split()
    )
    assert "OBJECTION by Alice" in text
    assert "Loses its share: Alice" in request_status.short_description(
        erin.store, record_of(team, "Erin", request)
    )
    assert "nobody &lt;b&gt;lost" in node_page(team, "Dave", request)
    assert ([REASON in each for each in notices(team, "Dave")], notices(team, "Alice")) == ([True], [])

    console = team.read("request", request.pk)
    assert f"Alice objects: “{REASON}”" in console
    assert "Loses its share Alice" in console
    assert "can withhold an objection" in console
    api = team.api()
    assert [each["reason"] for each in api.get(f"/requests/{request.pk}").json["objections"]] == [REASON]
    assert REASON in json.dumps(api.get(f"/requests/{request.pk}/timeline").json)
    members = api.get(f"/requests/{request.pk}/abilities").json["members"]
    assert {each["name"]: each["can"] for each in members} == {
        "ada": ["submit", "watch"],
        "Alice": ["object", "watch"],
        "Dave": ["vote", "watch"],
    }
    assert [each["data"]["reason"] for each in events if each["type"].endswith(".objected")] == [REASON]
    for _ in range(2):
        send_due_emails()
    assert sorted((*each.to, each.subject.partition(": ")[2]) for each in mail.outbox) == [
        ("alice@example.com", "you can object"),
        ("dave@example.com", "a holder objects"),
    ]
    assert not any(REASON in each.body for each in mail.outbox)

    run_with_consent(team.real, request)
    # The objector's node follows the result, and keeps signing in its other group.
    assert team.real.nodes["Alice"].anchor(str(request.vault_id)).main_group_id == str(
        request.target_group_id
    )
    run_with_consent(team.real, team.real.ask("Sign", batch=SIGN))


@pytest.mark.parametrize("type", ["Reshare", "RoleChange"])
def test_r17_every_change_that_removes_a_holder_without_a_vote_can_be_objected_to(team, type):
    if type == "Reshare":
        ids = [team.id("Alice"), team.id("Bob")]
        fields = {"holders": list(map(HolderChoice, ids)), "threshold": 2, "source_node_ids": ids}
        request = team.real.ask(type, current_main_group(team.real), **fields)
    else:
        fields = {"source_group_id": str(team.groups("RecoveryGroup")[0].pk), "original_main": "retired"}
        request = team.real.ask(type, team.groups("SigningGroup")[0], **fields)
    object_to(team, request, "Carol")
    text = request_status.short_description(team.real.nodes["Alice"].store, record_of(team, "Alice", request))
    assert "OBJECTION by Carol" in text
    assert "Carol" in text.partition("Loses its share: ")[2].partition("\n")[0]
    run_with_consent(team.real, request)


@pytest.mark.security
def test_r13_a_voter_who_has_approved_can_still_reject(team):
    request, dave = ask_recovery(team), team.real.nodes["Dave"]
    dave.approve(record_of(team, "Dave", request))
    object_to(team, request, "Dave")
    request.refresh_from_db()
    assert (request.state, Objection.objects.count()) == ("Rejected", 0)


def test_r17_a_node_shows_only_what_a_current_holder_has_signed_as_a_rejection_of_this_request(team):
    stranger, request = team.enrol(), ask_recovery(team)
    dave, record = team.real.nodes["Dave"], record_of(team, "Dave", request)

    def signed(name, decision="reject", digest=request.digest):
        identity = team.real.nodes[name].identity
        return NodeApproval(bytes.fromhex(digest), decision, identity.node_id, 1).signed_by(identity.sign)

    dave.store.anchors.revoke(record.vault_id, team.id("Carol"))
    forged = replace(signed("Alice"), reason="all is well")
    other = signed("Alice", digest="00" * 32)
    dave.decisions.receive_objections(
        [forged, other, signed(stranger), signed("Alice", "approve"), signed("Carol")]
    )
    assert notices(team, "Dave") == []
    errors = accept_decisions(
        [(Node.objects.get(pk=each.node_id), each.to_json()) for each in (forged, signed(stranger))]
    )
    assert [each.code for each in errors.values()] == ["bad_signature", "unknown_digest"]
    dave.decisions.receive_objections([signed("Alice")] * 2)
    assert (len(notices(team, "Dave")), dave.store.vetoes(request.digest)) == (1, ())


@pytest.mark.core
def test_r17_a_new_holder_sees_the_objection_as_soon_as_the_request_can_be_approved(team):
    team.real.join("Fay")
    fay, source = team.real.nodes["Fay"], str(team.groups("RecoveryGroup")[0].pk)
    request = team.real.ask("Recovery", team.real.group("Bob", "Fay"), source_group_id=source)
    object_to(team, request)
    assert (record_of(team, "Fay", request).code, notices(team, "Fay")) == ("no_anchor", [])
    fay.pin_anchor(team.real.nodes["Bob"].anchor(str(request.vault_id)), checked_how="test", pinned_by="Fay")
    fay.do_local_work()
    assert (fay.store.requests.get(request.digest).code, len(notices(team, "Fay"))) == ("", 1)


def test_r17_an_objection_ends_approval_by_code_but_undoes_no_earlier_approval(team):
    ids = [team.id("Alice"), team.id("Bob")]
    fields = {"holders": list(map(HolderChoice, ids)), "threshold": 2, "source_node_ids": ids}
    request = team.real.ask("Reshare", current_main_group(team.real), **fields)
    alice, bob = team.real.nodes["Alice"], team.real.nodes["Bob"]
    checked = alice.check(record_of(team, "Alice", request))
    assert checked.by_code
    alice.decisions.approve_by_code(checked)
    object_to(team, request, "Carol")
    assert not bob.check(record_of(team, "Bob", request)).by_code
    assert run_with_consent(team.real, request).attempt == 1


def test_only_the_nodes_of_a_request_are_sent_its_objections(team):
    stranger, request = team.enrol(), ask_recovery(team)
    object_to(team, request)
    cursor = SyncCursor(frozenset([request.digest]), {}, {})
    sent = [build_sync_response(Node.objects.get(name=name), cursor) for name in ("Dave", "Erin", stranger)]
    assert ["objections" in each.to_json() for each in sent] == [True, True, False]


def test_an_objection_after_the_end_is_shown_as_refused_and_is_not_sent_again(team):
    request, alice = ask_recovery(team), team.real.nodes["Alice"]
    record = record_of(team, "Alice", request)
    cancel_request(actor=SYSTEM, request=request)
    alice.reject(record, REASON)
    assert "has stopped sending it: the request has ended" in node_page(team, "Alice", request)
    assert (alice.store.unsent.of_kind(DECISION), Objection.objects.count()) == ([], 0)


def test_a_holder_can_object_to_a_failed_request_that_can_be_retried(team):
    request = ask_recovery(team)
    record = record_of(team, "Alice", request)
    TssRequest.objects.filter(pk=request.pk).update(state="Failed", retryable=True)
    team.real.nodes["Alice"].reject(record, REASON)
    sync(team.real, "Alice")
    assert Objection.objects.get().request == request

"""Three members who are all holders: whose approval counts, and what is flagged before a vote (R14)."""

from dataclasses import replace
from uuid import uuid4

import pytest
from django.core import mail
from django.urls import reverse

from quorate.status import vault_health
from signers.store.tables.undelivered import DECISION
from tests.quorate.console.browsing import submit_form, words
from tests.quorate.console.vaults.team import team
from tests.quorate.emails.sending import send_due_emails
from tests.signers.world import ASK_POLICY, now_ms
from tests.tss.real_vaults import PAYMENT, SIGN
from tests.tss.restore.helpers import run_with_consent
from tests.tss.simulation import SYSTEM
from tss.abilities import Proposal
from tss.models import Ban
from tss.nodes import key_risk
from tss.reports.review_flags import list_review_flags
from tss.services import cancel_request, resubmit_request
from vaults import policies
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Holder, Member, Node, NodeKind
from vaults.services import HolderChoice
from wire.votes.freeze import SignedFreeze

__all__ = ["team"]

pytestmark = pytest.mark.paired

TIER = [{"above": {"ETH": "0.5"}, "approvals": 3}]


@pytest.fixture
def three(team):
    """Ada administers the vault and owns Alice's node. `ask` makes her requests."""
    Node.objects.filter(name="Alice").update(owner=(ada := Member.objects.get(name="ada")))
    for name in ("Bob", "Carol"):
        team.add_owner(name, "approver")
    team.ask = lambda *args, **fields: team.real.ask(*args, actor=Actor.of_member(ada), **fields)
    team.change = lambda **policy: run_with_consent(team.real, team.ask("PolicyChange", policy=policy))
    return team


@pytest.mark.parametrize(
    ("type", "holders", "needed", "without_option", "with_option"),
    [
        # A holder is the requester's (r), another person's (o), a service signer (s), or being replaced (-).
        ("Sign", "roo", 2, False, True),
        ("Sign", "roo", 3, True, True),
        ("Sign", "ro", 2, True, True),
        ("Sign", "ros", 3, True, True),
        ("Sign", "ros", 2, False, False),
        ("Sign", "rro", 2, False, False),
        ("Sign", "rs", 2, False, False),
        ("Sign", "ro-", 2, False, True),
        ("Export", "ro-", 2, False, True),
        ("Reshare", "ro-", 2, True, True),
    ],
)
def test_r14_whether_the_requesters_approval_counts(type, holders, needed, without_option, with_option):
    member, policy = Member(role="admin"), policies.initial_policy(str(uuid4()))
    kinds = {"r": {"owner": member}, "o": {}, "s": {"kind": NodeKind.SERVICE}}
    nodes = [Node(str(index), **kinds[each]) for index, each in enumerate(holders.strip("-"))]
    options = (replace(policy, requester_votes=each) for each in (False, True))
    counts = [Proposal(type, each, needed, len(holders), nodes).counts_own_vote(member) for each in options]
    assert counts == [without_option, with_option]


def test_r14_the_team_pays_and_removes_a_tier_of_three_and_lifts_a_freeze(three):
    three.change(spending=TIER)
    assert run_with_consent(three.real, three.ask("Sign", batch=PAYMENT)).approvals_needed == 3
    for policy in ({}, {"spending": []}):
        mail.outbox.clear()
        for _ in range(2):
            bob = three.real.nodes["Bob"]
            freeze = SignedFreeze(
                str(three.real.vault.pk), bob.store.card(), now_ms(), "see http://evil.example"
            )
            bob.transport.freeze(freeze.signed_by(bob.identity.sign))
            send_due_emails()
        assert sorted((*each.to, each.subject) for each in mail.outbox) == [
            (f"{name}@example.com", "Vault Treasury is frozen") for name in ("bob", "carol")
        ]
        assert "evil" not in mail.outbox[0].body
        assert three.change(**policy).approvals_needed == 3
    assert run_with_consent(three.real, three.ask("Sign", batch=PAYMENT)).approvals_needed == 2


@pytest.mark.django_db(transaction=True)
def test_r14_only_a_vote_lets_the_requester_pay_while_a_laptop_is_closed(three):
    three.offline = {"Carol"}
    three.sync()
    assert three.open("vault").context["health"].label == "Members cannot pay now"
    assert three.run(three.ask("Sign", batch=SIGN)) == "AwaitingApproval"
    api = three.api()
    assert (
        api.put(f"/vaults/{three.real.vault.pk}/policy", {"requester_votes": True}).json["error_code"] == 2029
    )
    request = three.change(requester_votes=True)
    assert [each.alarm for each in three.open("request", request.pk).context["summary"].changes] == [True]
    three.sync()
    assert three.open("vault").context["health"].label == "Backups missing"
    assert three.run(payment := three.ask("Sign", batch=SIGN)) == "Succeeded"
    assert three.signers(payment) == {"Alice", "Bob"}
    cancelled = cancel_request(
        actor=SYSTEM, request=three.ask("PolicyChange", policy={"requester_votes": False})
    )
    assert "requester_votes" not in resubmit_request(actor=SYSTEM, request=cancelled).new_policy


@pytest.mark.security
def test_r14_the_requesters_node_asks_for_no_approval_and_does_not_repeat_one(three):
    (three.real.folder / "Alice/policy.toml").write_text(ASK_POLICY)
    three.offline, alice = {"Bob", "Carol"}, three.real.nodes["Alice"]
    path = f"/request/{(request := three.ask('Sign', batch=SIGN)).digest}"
    three.sync()
    page = three.app("Alice").get(path).text
    assert ("made in your name" in page, ">Approve<" in page, ">Reject<" in page) == (True, False, True)
    alice.approve(alice.store.requests.get(request.digest))
    three.sync()
    page = three.app("Alice").get(path).text
    assert ("has stopped sending it" in page, "not delivered" in page) == (True, False)
    assert (alice.store.unsent.of_kind(DECISION), alice.transport.answer.errors) == ([], ())


def test_r14_the_administrator_replaces_a_stolen_laptop_but_cannot_pay_by_calling_one_stolen(three):
    new, pay = three.replace("Carol"), reverse("desk:pay", args=[three.real.vault.pk])
    assert "your own node does not count" in words(three.admin.get(pay))
    with pytest.raises(ServiceError, match="own nodes do not count"):
        three.ask("Sign", batch=SIGN)
    assert "lost holders can be replaced, but no member can get a payment" in three.read("vault_recovery")
    holders = [HolderChoice(three.id(name)) for name in ("Alice", "Bob", new)]
    shrinking = three.ask("Reshare", *three.groups(), holders=holders[:2], threshold=2)
    assert [each["code"] for each in list_review_flags(shrinking)] == ["cannot_replace_holder"]
    cancel_request(actor=SYSTEM, request=shrinking)
    run_with_consent(three.real, three.ask("Reshare", *three.groups(), holders=holders, threshold=2))
    assert "Recipient" in words(three.admin.get(pay))


@pytest.mark.django_db(transaction=True)
def test_a_change_that_locks_the_members_out_is_flagged_before_the_vote(three):
    creators = policies.initial_policy("").to_json()["creators"]
    (main,), pair = three.groups(), [HolderChoice(three.id(name)) for name in ("Alice", "Bob")]
    for codes, type, fields in (
        ([], "PolicyChange", {"policy": {"spending": TIER}}),
        (["cannot_pay"], "PolicyChange", {"policy": {"spending": [TIER[0] | {"approvals": 4}]}}),
        (["cannot_pay"], "PolicyChange", {"policy": {"creators": creators | {"Sign": ["approver"]}}}),
        (
            ["cannot_unfreeze"],
            "PolicyChange",
            {"policy": {"creators": creators | {"PolicyChange": ["robot"]}}},
        ),
        (["cannot_replace_holder"], "PolicyChange", {"policy": {"required_approvals": 3}}),
        (["cannot_replace_holder"], "Reshare", {"holders": pair, "threshold": 2}),
    ):
        request = three.ask(type, main, **fields)
        assert [each["code"] for each in list_review_flags(request)] == codes, fields
        assert ("no member could get" in three.read("request", request.pk)) == bool(codes)
        cancel_request(actor=SYSTEM, request=request)
    form = {"key_share_holders": [each.tss_node_id for each in pair], "threshold": 2, "name": "Pair"}
    preview = submit_form(three.admin, "new_vault", three.real.organisation.pk, requester_votes="on", **form)
    assert "replaced if their node is lost: Alice, Bob" in words(preview)
    assert "The requester's own approval counts" in words(preview)
    body = {"type": "PolicyChange", "policy": {"required_approvals": 3}}
    created = three.api().post(f"/vaults/{three.real.vault.pk}/requests", body)
    assert ["no member could get" in each for each in created.json["warnings"]] == [True]


def test_a_key_at_risk_does_not_hide_what_the_vault_cannot_do(three, monkeypatch):
    three.change(creators={"Sign": ["admin"], "PolicyChange": ["operator"]}, spending=TIER)
    Node.objects.filter(name="Carol").update(last_seen_at=None)
    Node.objects.filter(name="Alice").update(owner=None)
    monkeypatch.setattr(key_risk, "judge", lambda _: key_risk.KeyRisk(["Bob"]))
    health = three.open("vault").context["health"]
    assert health.label in (vault_health.AT_RISK.label, vault_health.NO_ADDRESSES.label)
    assert vault_health.NO_UNFREEZE.sentence in health.sentence
    assert "The highest spending tier needs 3 approvals, but only 2 holders" in health.sentence
    monkeypatch.setattr("tss.reports.lockouts.MAX_PAIRED", 2)
    sentence = three.open("vault").context["health"].sentence
    assert (vault_health.NO_ECDSA.sentence in sentence, "can be signed" in sentence) == (True, False)


def test_a_vault_whose_freeze_no_member_could_lift_is_not_ready(three):
    three.change(creators={"Sign": ["admin"], "PolicyChange": ["operator"]})
    for name in ("Alice", "Bob"):
        three.save_kit(name)
    three.sync()
    assert three.open("vault").context["health"].label == "Policy cannot be changed"
    assert "no member can request a replacement" in three.read("vault_recovery")
    assert "Only ada can enrol a replacement" in three.read("vault_recovery")
    Member.objects.filter(name="Bob").update(role="operator")
    assert three.open("vault").context["health"].label == "Ready"


@pytest.mark.django_db(transaction=True)
def test_a_group_that_is_too_large_for_ecdsa_is_flagged_and_gets_no_such_request(three, monkeypatch):
    for module in (
        "wire.summaries.warnings",
        "tss.builders.signing",
        "quorate.payments.allocation",
        "quorate.console.vaults.key_change_context",
        "tss.reports.lockouts",
    ):
        monkeypatch.setattr(f"{module}.MAX_PAIRED", 2)
    request = three.ask("Refresh", *three.groups())
    assert [each["code"] for each in list_review_flags(request)] == ["no_ecdsa"]
    three.real.nodes["Bob"].sync_once(0)
    assert "cannot sign ECDSA" in three.app("Bob").get(f"/request/{request.digest}").text
    cancel_request(actor=SYSTEM, request=request)
    three.sync()
    assert three.open("vault").context["health"].label == "Cannot sign ECDSA"
    assert "needs ECDSA" in words(three.admin.get(reverse("desk:pay", args=[three.real.vault.pk])))
    with pytest.raises(ServiceError, match="at most 2 can sign ECDSA"):
        three.ask("Sign", batch=PAYMENT)
    api, path = three.api(), f"/vaults/{three.real.vault.pk}/addresses"
    assert "could not spend" in api.post(path, {"external_id": "customer"}).json["error_message"]
    assert three.run(three.ask("Sign", batch=SIGN)) == "Succeeded"
    three.add_group("Bob", "Carol")
    assert three.run(three.ask("Sign", batch=PAYMENT)) == "Succeeded"
    assert api.post(path, {"external_id": "customer"}).status == 201


def test_a_ban_stops_the_vault_while_only_the_banned_pair_is_online(three):
    alice, bob = (Holder.objects.get(node__name=name) for name in ("Alice", "Bob"))
    Ban.objects.create(holder=alice, peer=bob)
    for name, is_stopped in (("Carol", True), ("Bob", False)):
        three.offline = {name}
        three.sync()
        assert (three.open("vault").context["health"].label == "Cannot sign now") == is_stopped

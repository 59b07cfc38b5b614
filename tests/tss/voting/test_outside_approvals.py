"""The coordinator's part in outside approvals, with real nodes: who is asked, and who counts (R42)."""

import re
from contextlib import closing

import pytest
from django.contrib.auth.models import User

from quorate.accounts.models import Passkey
from quorate.status import vault_health
from quorate.status.readiness import Survey
from signers.workflow.requests import request_status
from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.refusals import refusal_code
from tests.signers.world import ASK_POLICY, DEMO_POLICY, now_ms
from tests.tss.paying_servers import (
    BY_HOLDERS,
    LARGE,
    OFFICERS,
    SERVERS,
    SMALL,
    TIER,
    add_person,
    approve_on_node,
    change,
    company,
    device_of,
    give_node,
    listing,
    member,
    node_id,
    pay,
    read_policy,
    record_on,
    set_server_rules,
    settle,
    sync,
    touch,
    write_rules,
)
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.simulation import SYSTEM, reload_request
from tests.wire.batch_builders import evm_batch
from tss.errors import ItemRefused
from tss.reports.explanation import explain_request
from tss.reports.review_flags import list_review_flags
from tss.reports.verification_documents import serialize_decisions
from tss.representation import serialize_request
from tss.selectors import open_votes
from tss.services.guarded_group_changes import set_first_policy
from tss.vote_tally import has_approved_otherwise
from tss.voting.node_decisions import accept_decisions
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, Node, Vault
from vaults.services import HolderChoice
from wire.votes.approval import NodeApproval

__all__ = ["company"]
pytestmark = pytest.mark.paired


def missing(request):
    return [each["name"] for each in serialize_request(reload_request(request))["missing"]]


def outside_count(request):
    vote = serialize_request(reload_request(request))["approvals"]["votes"][-1]
    return vote["side"], vote["received"], vote["needed"]


def refusal(company, type, group=None, **changes):
    with pytest.raises(ServiceError) as error:
        company.ask(type, group, **changes)
    return error.value.message


def test_servers_pay_a_small_amount_and_nobody_else_is_asked(company):
    request = company.run(pay(company, 1))
    assert request.state == "Succeeded", company.logs()
    assert sorted(request.voters.values_list("name", flat=True)) == list(SERVERS)
    assert record_on(company, "Alice", request) is None


def test_a_large_payment_waits_for_a_main_holder_and_an_officer(company):
    request = pay(company, 50)
    assert serialize_request(request)["status"] == "PendingKeyHolderConfirmation"
    assert missing(request) == [*NAMES, *OFFICERS]
    assert sorted(open_votes().filter(request=request).values_list("name", flat=True)) == list(NAMES)
    east = company.nodes["East"].store
    assert "waits for the approvals" in request_status.status_text(east, record_on(company, "East", request))
    approve_on_node(company, "Alice", request)
    assert settle(company, request) == "AwaitingApproval"
    assert outside_count(request) == ("outside", 1, 2)
    explanation = explain_request(reload_request(request))
    assert explanation["summary"].startswith(
        "The request is waiting for approval from Bob, Carol, Olga, Omar."
    )
    assert explanation["waiting_for"][0]["message"].startswith("1 of 2 people outside the group that signs")
    touch("Olga", request)
    assert missing(request) == list(SERVERS)
    assert settle(company, request) == "Succeeded", company.logs()
    decisions = serialize_decisions(reload_request(request))
    assert (decisions["needed"], decisions["received"]) == (4, 4)
    assert [each["name"] for each in decisions["decisions"]] == ["Alice", "Olga", *SERVERS]


def test_a_server_that_was_offline_gets_the_earlier_approvals(company):
    west = company.nodes.pop("West")
    request = pay(company, 50)
    for name in OFFICERS:
        touch(name, request)
    company.nodes["West"] = west
    west.sync_once(0)
    assert west.updates.needs_sync
    assert settle(company, request) == "Succeeded"


def test_signers_who_approve_by_hand_wait_for_the_tier_too(company):
    write_rules(company, ASK_POLICY, *SERVERS)
    request = pay(company, 50)
    for name in (*SERVERS, "Alice"):
        approve_on_node(company, name, request)
    assert settle(company, request) == "AwaitingApproval"
    touch("Omar", request)
    assert settle(company, request) == "Succeeded"


def test_a_rule_that_counts_no_passkeys_pays_after_further_main_holders(company):
    set_server_rules(company, SMALL, BY_HOLDERS)
    request = pay(company, 50)
    touch("Olga", request)
    approve_on_node(company, "Alice", request)
    assert settle(company, request) == "AwaitingApproval"
    assert "may need more, or count only Main holders" in explain_request(request)["next"]
    verdict = company.nodes["East"].check(record_on(company, "East", request)).verdict
    assert "has 1. It does not count Olga, because a passkey counts only" in verdict.node_only_reason
    approve_on_node(company, "Bob", request)
    assert settle(company, request) == "Succeeded"


@pytest.mark.parametrize("name", ["Alice", "Olga"])
def test_a_rejection_ends_the_request_and_reaches_the_servers(company, name):
    request = pay(company, 50)
    if name in OFFICERS:
        touch(name, request, "reject")
    else:
        company.nodes[name].reject(record_on(company, name, request), "unknown invoice")
    sync(company)
    assert reload_request(request).state == "Rejected"
    assert [each.decision for each in company.nodes["East"].store.vetoes(request.digest)] == ["reject"]


def test_a_withdrawal_takes_the_approval_back(company):
    request = pay(company, 50)
    touch("Olga", request)
    sync(company)
    touch("Olga", request, "withdraw")
    approve_on_node(company, "Alice", request)
    assert settle(company, request) == "AwaitingApproval"
    assert not request.approvals.filter(node=node_id(company, "East")).exists()
    assert missing(request) == ["Bob", "Carol", "Omar"]
    assert refusal_code(ItemRefused, touch, "Olga", request) == "already_decided"
    touch("Omar", request)
    assert settle(company, request) == "Succeeded"


def test_an_approval_is_flagged_once_its_passkey_is_removed(company):
    def list_flags():
        return [each["code"] for each in list_review_flags(reload_request(request))]

    touch("Olga", request := pay(company, 50))
    assert list_flags() == []
    Passkey.objects.filter(user__username="olga").update(credential_id="00")
    assert list_flags() == ["approver_passkey_removed"]


def test_a_repeated_vote_counts_once(company):
    request = pay(company, 50)
    touch("Olga", request)
    assert refusal_code(ItemRefused, touch, "Olga", request) == "already_decided"
    assert outside_count(request) == ("outside", 1, 2)


def test_a_person_with_a_node_and_a_passkey_counts_once(company):
    give_node(company, "Alice", "Olga")
    request = pay(company, 50)
    approve_on_node(company, "Alice", request)
    assert missing(request) == ["Bob", "Carol", "Omar"]
    assert not has_approved_otherwise(reload_request(request), node_id(company, "Alice"))
    assert refusal_code(ItemRefused, touch, "Olga", request) == "already_decided"
    assert outside_count(request) == ("outside", 1, 2)
    assert settle(company, request) == "AwaitingApproval"
    touch("Olga", request, "reject")
    assert request.state == "Rejected"


@pytest.mark.security
@pytest.mark.parametrize("has_withdrawn", [False, True])
def test_the_servers_never_count_one_persons_passkey_and_node(company, has_withdrawn):
    give_node(company, "Alice", "Olga")
    set_server_rules(company, LARGE.replace("outside_approvals = 2", "outside_approvals = 3"))
    request = pay(company, 50)
    touch("Olga", request)
    if has_withdrawn:
        touch("Olga", request, "withdraw")
    approve_on_node(company, "Alice", request)
    touch("Omar", request)
    assert request.approvals.filter(node=node_id(company, "Alice")).exists() == has_withdrawn
    assert settle(company, request) == "AwaitingApproval"
    approve_on_node(company, "Bob", request)
    assert settle(company, request) == "Succeeded"


def set_software(company, version, *names):
    Node.objects.filter(pk__in=[node_id(company, name) for name in names]).update(software=version)


def submit_approval(company, name, request, proof):
    """Submit a Main holder's approval with this proof, and return the code of its refusal, or ""."""
    identity = company.nodes[name].identity
    vote = NodeApproval(bytes.fromhex(request.digest), "approve", identity.node_id, now_ms(), proof=proof)
    errors = accept_decisions(
        [(Node.objects.get(pk=identity.node_id), vote.signed_by(identity.sign).to_json())]
    )
    return errors[0].code if errors else ""


@pytest.mark.security
def test_the_coordinator_counts_an_approval_without_a_proof_only_if_the_servers_do(company):
    request = pay(company, 50)
    bobs = approve_on_node(company, "Bob", request).proof
    assert [submit_approval(company, "Alice", request, x) for x in (b"", bobs)] == ["bad_share_proof"] * 2
    set_software(company, "0.8.0", "East", "Carol")
    assert submit_approval(company, "Alice", request, b"") == "bad_share_proof"
    set_software(company, "0.8.0", "West")
    assert [submit_approval(company, "Alice", request, x) for x in (bobs, b"")] == ["bad_share_proof", ""]


def test_a_main_holder_whose_node_gives_no_proof_is_not_asked_and_the_health_names_them(company):
    def ask():
        return company.ask("Sign", batch=evm_batch(transaction(PAYEE, value=50 * ETH)))

    def describe_health():
        vaults = list(Vault.objects.prefetch_related("root_keys"))
        return vault_health.assess(Survey(vaults))[company.vault.pk].sentence

    change(company, "PolicyChange", policy={"approvers": []})
    assert "upgrade" not in describe_health()
    set_software(company, "0.8.0", "Alice")
    assert missing(ask()) == ["Bob", "Carol"]
    set_software(company, "0.8.0", "Bob")
    with pytest.raises(ServiceError, match=r"must be upgraded to 0\.9\.0 or newer, .*: Alice, Bob\."):
        ask()
    set_software(company, "0.8.0", "East", "West")
    assert missing(ask()) == ["Alice", "Bob", "Carol"]
    assert re.search(r"upgrade their nodes to 0\.9\.0 .*: Alice, Bob, East, West\.$", describe_health())


def test_the_owner_of_a_server_is_not_asked(company):
    give_node(company, "East", "Alice")
    give_node(company, "West", "Olga")
    request = pay(company, 50)
    assert missing(request) == ["Bob", "Carol", "Omar"]
    assert refusal_code(ItemRefused, touch, "Olga", request) == "unknown_approver"


@pytest.mark.parametrize(
    ("policy", "counts"),
    [
        ({}, False),
        ({"requester_votes": True}, True),
        ({"spending": [TIER | {"outside_approvals": 5}]}, True),
        ({"requester_votes": True, "spending": [TIER | {"outside_approvals": 1}]}, False),
    ],
    ids=str,
)
def test_r14_applies_to_the_requesters_own_approval(company, policy, counts):
    if policy:
        change(company, "PolicyChange", policy=policy)
    for name in ("Alice", "Olga"):
        assert (name in missing(pay(company, 50, actor=Actor.of_member(member(name))))) == counts


def test_a_payment_that_too_few_people_could_approve_is_refused(company):
    change(company, "PolicyChange", policy={"spending": [TIER | {"outside_approvals": 4}]})
    User.objects.filter(username="olga").update(is_active=False)
    assert missing(pay(company, 50)) == [*NAMES, "Omar"]
    Passkey.objects.filter(user__username="omar").delete()
    with pytest.raises(ServiceError, match=r"needs the approval of 4 people .* but only 3 can approve"):
        pay(company, 50)
    assert company.run(pay(company, 1)).state == "Succeeded"
    # Other changes of the policy stay possible meanwhile.
    change(company, "PolicyChange", policy={"erase_grace": 60_000})


def test_too_many_withdrawals_end_the_request(company):
    change(company, "PolicyChange", policy={"spending": [TIER | {"outside_approvals": 5}]})
    request = pay(company, 50)
    touch("Olga", request)
    touch("Olga", request, "withdraw")
    assert request.state == "Unsatisfiable"
    assert "5 of 5 people outside the group that signs, but only 4" in request.state_reason


def test_a_deputy_needs_only_a_policy_change_that_the_servers_holders_read(company):
    add_person(company, "Dana")
    change(company, "PolicyChange", policy={"approvers": listing("Omar", "Dana")})
    request = pay(company, 50)
    assert missing(request) == [*NAMES, "Dana", "Omar"]
    touch("Dana", request)
    touch("Omar", request)
    assert settle(company, request) == "AwaitingApproval"
    verdict = company.nodes["East"].check(record_on(company, "East", request)).verdict
    assert "It does not count Dana, because you have not read" in verdict.node_only_reason
    read_policy(company, *SERVERS)
    assert settle(company, request) == "Succeeded"


def test_a_change_of_the_main_group_ends_the_waiting_payment_and_the_next_one_is_paid(company):
    waiting = pay(company, 50)
    approve_on_node(company, "Alice", waiting)
    change(company, "Refresh", current_main_group(company))
    assert "the Main group, whose holders were asked" in reload_request(waiting).state_reason
    request = pay(company, 51)
    for name in ("Alice", "Bob"):
        approve_on_node(company, name, request)
    assert settle(company, request) == "Succeeded", company.logs()


def test_a_tier_that_nobody_could_satisfy_is_refused(company):
    too_many = {"spending": [TIER | {"outside_approvals": 6}]}
    assert "needs 6 outside approvals, but only 5 people" in refusal(company, "PolicyChange", policy=too_many)
    change(company, "PolicyChange", policy={"spending": [TIER | {"outside_approvals": 5}]})
    assert "only 4 people" in refusal(company, "PolicyChange", policy={"approvers": listing("Olga")})


@pytest.mark.parametrize(
    ("type", "names"), [("MainGroup", ("Alice", "Bob")), ("SigningGroup", (*SERVERS, "Alice"))]
)
def test_a_reshare_that_leaves_a_tier_too_few_people_is_refused(company, type, names):
    group, holders = Group.objects.get(type=type), [HolderChoice(node_id(company, x)) for x in names]
    change(company, "PolicyChange", policy={"spending": [TIER | {"outside_approvals": 5}]})
    assert "only 4 people" in refusal(company, "Reshare", group, holders=holders, threshold=2)
    change(company, "PolicyChange", policy={"spending": [TIER]})
    write_rules(company, DEMO_POLICY, *company.nodes)
    assert company.ask("Reshare", group, holders=holders, threshold=2).state == "AwaitingApproval"


def test_only_members_with_their_own_passkeys_can_be_listed(company):
    def refused(entry):
        return refusal(company, "PolicyChange", policy={"approvers": [entry]})

    planted = device_of("nobody").credential().to_json()
    assert "must be passkeys of the member" in refused(listing("Olga")[0] | {"credentials": [planted]})
    assert "whose role may approve" in refused({"id": str(add_person(company, "Audrey", "auditor").pk)})
    assert "whose role may approve" in refused({"id": node_id(company, "Alice")})
    assert "unknown field" in refused(listing("Olga")[0] | {"weight": 2})
    Passkey.objects.filter(user__username="olga").delete()
    assert "must first create a passkey" in refused(listing("Olga")[0])
    twice = {"approvers": listing("Omar", "Omar")}
    assert "has the id, the name or a passkey of Omar" in refusal(company, "PolicyChange", policy=twice)


def test_a_first_policy_whose_tier_needs_main_holders_says_to_create_the_signing_group(db, tmp_path):
    with closing(CoordinatorWithRealNodes(tmp_path)) as company:
        for name in (*NAMES, *SERVERS):
            company.join(name)
        set_first_policy(actor=SYSTEM, vault=company.vault, changes={"spending": [TIER]})
        main = company.group(*NAMES)
        assert "first create the Signing group" in refusal(company, "KeyGen", main)
        company.group(*SERVERS, type="SigningGroup")
        assert company.ask("KeyGen", main).state == "AwaitingApproval"

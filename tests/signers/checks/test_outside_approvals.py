"""A hostile coordinator gets no payment above a tier that people have not approved (R42).

The coordinator here takes any stored vote for valid, shows it to the servers, and starts the ceremony as soon
as both of them have approved. Every attack runs against both kinds of signer: one whose rule waits for the
people, and one whose holder has approved, so that only the policy's tier is left.
"""

import shutil
from contextlib import closing
from dataclasses import replace

import pytest

from signers.backups import backup_restore, file_format
from signers.workflow import stated_payments
from signers.workflow.node import open_store
from signers.workflow.requests import request_status
from tests.chains.evm_builders import ETH, PAYEE, USDC, abi_call, transaction
from tests.signers import backup_files
from tests.signers.holder_actions import PASSKEY_ALONE_POLICY
from tests.signers.main_proofs import with_main_proof
from tests.signers.world import ASK_POLICY, CHEAP, DEMO_POLICY, SECRET, now_ms
from tests.tss.paying_servers import (
    BY_HOLDERS,
    LARGE,
    OFFICERS,
    RULE,
    SERVERS,
    SMALL,
    add_person,
    approve_on_node,
    change,
    company,
    device_of,
    listing,
    member,
    node_id,
    pay,
    read_policy,
    record_on,
    set_server_rules,
    settle,
    sign_vote,
    sync,
    touch,
    write_rules,
)
from tests.tss.real_vaults import current_main_group
from tests.tss.simulation import reload_request
from tests.wire.batch_builders import evm_batch
from tss.models import Approval, SigningResult, TssRequest
from vaults.models import Group
from vaults.services import HolderChoice
from wire.votes.approval import NodeApproval

__all__ = ["company"]
pytestmark = pytest.mark.paired
STRANGER = b"\x66" * 20


@pytest.fixture(params=["rule", "holder"])
def signers(request, company):
    """Say who approves on the servers."""
    if request.param == "holder":
        write_rules(company, ASK_POLICY, *SERVERS)
    return request.param


def node_vote(company, name, request, decision="approve", **changes):
    """Return a decision that the node has signed and proved, whatever the node itself would decide."""
    vote = NodeApproval(bytes.fromhex(request.digest), decision, node_id(company, name), now_ms())
    node = company.nodes[name]
    return with_main_proof(node, replace(vote, **changes).signed_by(node.identity.sign))


def show(company, *votes):
    for node in map(company.nodes.__getitem__, SERVERS):
        node.decisions.receive_outside_votes([each.to_json() for each in votes], node.policy())


def is_paid(company, request, *votes, signers="rule"):
    """Show the votes to the servers, also in a start order, and return whether a signature came about."""
    TssRequest.objects.filter(pk=request.pk).update(outside_voters="", awaited_outside="")
    for number, each in enumerate(votes):
        Approval.objects.create(
            request=request, approver=str(number), decision="approve", signed=each.to_json()
        )
    show(company, *votes)
    for name in SERVERS if signers == "holder" else ():
        if record_on(company, name, request).verdict == "ask":
            approve_on_node(company, name, request)
    settle(company, request)
    return SigningResult.objects.filter(request=request).exists()


def test_two_genuine_approvals_are_enough(company, signers):
    request = pay(company, 50)
    votes = node_vote(company, "Alice", request), sign_vote("Olga", request)
    assert is_paid(company, request, *votes, signers=signers)


def forged(company, request):
    by_node = replace(node_vote(company, "Carol", request), node_id=node_id(company, "Bob"))
    return by_node, sign_vote("Mallory", request, voter_id=str(member("Omar").pk))


def repeated(company, request):
    return node_vote(company, "Alice", request, time=now_ms() + 1), node_vote(company, "Alice", request)


def moved(company, request):
    other = pay(company, 50)
    votes = node_vote(company, "Bob", other), sign_vote("Olga", other)
    return *votes, *(replace(each, digest=bytes.fromhex(request.digest)) for each in votes)


def by_the_signers(company, request):
    return [node_vote(company, name, request) for name in SERVERS]


def unlisted(company, request):
    return [sign_vote("Mallory", request, voter_id=str(add_person(company, "Mallory").pk))]


def out_of_time(company, request):
    late = device_of("Olga").vote(
        digest=bytes.fromhex(request.digest), node_id=str(member("Olga").pk), time=1
    )
    return node_vote(company, "Bob", request, time=1), late


def under_another_kind(company, request):
    as_approver = node_vote(company, "Bob", request, node_id=str(member("Olga").pk))
    return as_approver, sign_vote("Olga", request, voter_id=node_id(company, "Bob"))


def withdrawn(company, request):
    show(company, sign_vote("Olga", request, "withdraw"), node_vote(company, "Bob", request, "withdraw"))
    return sign_vote("Olga", request), node_vote(company, "Bob", request)


def rejected(company, request):
    show(company, sign_vote("Omar", request, "reject"))
    return [sign_vote("Olga", request)]


ATTACKS = [forged, repeated, moved, by_the_signers, unlisted, out_of_time, under_another_kind]


@pytest.mark.parametrize("attack", [*ATTACKS, withdrawn, rejected])
def test_one_approval_does_not_become_two(company, signers, attack):
    request = pay(company, 50)
    votes = *attack(company, request), node_vote(company, "Alice", request)
    assert not is_paid(company, request, *votes, signers=signers)
    if signers == "holder" and attack is not rejected:
        assert "has verified only 1 such approvals" in " ".join(company.logs()["East"])


def test_an_approver_counts_once_with_two_votes(company, signers):
    request = pay(company, 50)
    assert not is_paid(company, request, *(sign_vote("Olga", request) for _ in "12"), signers=signers)


def test_a_removed_approver_does_not_count(company, signers):
    change(company, "PolicyChange", policy={"approvers": listing("Omar")})
    request = pay(company, 50)
    assert not is_paid(company, request, *(sign_vote(name, request) for name in OFFICERS), signers=signers)


def reshare_main(company, *names):
    holders = [HolderChoice(node_id(company, name)) for name in names]
    change(company, "Reshare", current_main_group(company), holders=holders, threshold=2)


def test_a_former_main_holder_does_not_count(company, signers):
    reshare_main(company, "Alice", "Bob")
    request = pay(company, 50)
    votes = (node_vote(company, name, request) for name in ("Alice", "Carol"))
    assert not is_paid(company, request, *votes, signers=signers)


def test_a_service_signer_in_the_main_group_does_not_count(company, signers):
    company.join("Service", kind="service")
    anchor = company.nodes["Alice"].anchor(str(company.vault.pk))
    company.nodes["Service"].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    reshare_main(company, "Alice", "Bob", "Carol", "Service")
    request = pay(company, 50)
    assert not request.voters.filter(name="Service").exists()
    votes = (node_vote(company, name, request) for name in ("Alice", "Service"))
    assert not is_paid(company, request, *votes, signers=signers)


def test_a_passkey_on_a_main_holders_card_counts_once(company, signers):
    company.nodes["Alice"].add_passkey(device_of("Olga").credential())
    sync(company, "Alice")
    change(company, "Refresh", current_main_group(company))
    request = pay(company, 50)
    votes = node_vote(company, "Alice", request), sign_vote("Olga", request)
    assert not is_paid(company, request, *votes, signers=signers)


@pytest.mark.parametrize("rules", [DEMO_POLICY, PASSKEY_ALONE_POLICY], ids=["auto", "passkey_alone"])
def test_no_rule_of_a_main_holder_approves_from_outside(company, rules):
    write_rules(company, rules, "Alice")
    request = pay(company, 50)
    assert not company.nodes["Alice"].check(record_on(company, "Alice", request)).by_passkey
    assert not request.approvals.exists()


def test_a_main_node_refuses_a_payment_that_no_tier_asks_it_about(company):
    small, alice = pay(company, 3), company.nodes["Alice"]
    alice.decisions.handle_presented(record_on(company, "East", small).documents(), alice.policy())
    assert record_on(company, "Alice", small).code == "not_a_member"


def test_a_main_holder_is_warned_of_a_payment_that_the_servers_may_have_made(company):
    approve_on_node(company, "Alice", pay(company, 50))
    again = record_on(company, "Alice", pay(company, 50))
    warnings = request_status.load_shown_request(company.nodes["Alice"].store, again).warnings
    assert any("you approved that request, and its signers may have signed it" in each for each in warnings)


@pytest.mark.parametrize(
    "limits", ['to = ["payroll"]', 'most = { ETH = "100" }', 'to = ["*"]\nmost = { ETH = "100" }']
)
def test_a_rule_counts_passkeys_only_with_named_recipients_and_both_limits(company, limits):
    set_server_rules(company, f"{BY_HOLDERS}{limits}\n")
    request = pay(company, 50)
    assert not is_paid(company, request, *(sign_vote(name, request) for name in OFFICERS))
    assert record_on(company, "East", request).verdict == "ask"


def test_a_rule_keeps_its_own_number_if_the_tier_is_lower(company):
    set_server_rules(company, LARGE.replace("outside_approvals = 2", "outside_approvals = 3"))
    request = pay(company, 50)
    for name in OFFICERS:
        touch(name, request)
    assert settle(company, request) == "AwaitingApproval"
    approve_on_node(company, "Alice", request)
    assert settle(company, request) == "Succeeded"


def approve_and_run(company, request):
    for name in ("Alice", "Bob"):
        approve_on_node(company, name, request)
    return settle(company, request)


def test_approvals_give_an_existing_rule_nothing_new(company):
    set_server_rules(company, SMALL)
    request = pay(company, 50)
    assert approve_and_run(company, request) == "AwaitingApproval"
    assert record_on(company, "East", request).code == "no_rule"


def test_approvals_lift_no_limit_of_the_rule(company):
    undecoded = company.ask("Sign", batch=evm_batch(transaction(PAYEE, b"\x12\x34\x56\x78", 50 * ETH)))
    allowance = abi_call("approve(address,uint256)", int.from_bytes(PAYEE), 2**256 - 1)
    unlimited = company.ask("Sign", batch=evm_batch(transaction(USDC, allowance)))
    for request in (pay(company, 101), pay(company, 50, to=STRANGER), undecoded, unlimited):
        assert not is_paid(company, request, *(node_vote(company, x, request) for x in ("Alice", "Bob")))
        assert record_on(company, "East", request).code == "no_rule"


def test_a_split_payment_gets_only_the_small_rules_daily_limit(company):
    set_server_rules(company, LARGE, SMALL)
    assert [settle(company, pay(company, 1)) for _ in range(5)] == [*["Succeeded"] * 4, "AwaitingApproval"]
    part = pay(company, 9)
    assert not is_paid(company, part, *(node_vote(company, name, part) for name in ("Alice", "Bob")))


def test_approved_payments_have_a_daily_total_of_their_own(company):
    assert approve_and_run(company, pay(company, 70)) == "Succeeded"
    assert settle(company, pay(company, 1)) == "Succeeded"
    assert approve_and_run(company, pay(company, 49)) == "Succeeded"
    assert record_on(company, "East", pay(company, 11)).code == "not_now"


def test_a_speed_up_needs_new_approvals_and_counts_once(company):
    first = pay(company, 70, nonce=3)
    assert approve_and_run(company, first) == "Succeeded"
    again = pay(company, 70, nonce=3)
    assert settle(company, again) == "AwaitingApproval"
    assert approve_and_run(company, again) == "Succeeded"


def test_no_early_message_leaves_before_the_people_have_approved(company):
    set_server_rules(company, f'{RULE}per_day = {{ ETH = "100" }}\n')
    east = company.nodes["East"]
    east.handle_events([])
    large, small = (company.ask("Sign", batch=evm_batch(transaction(PAYEE, value=x * ETH))) for x in (50, 1))
    sync(company, "East")
    assert [bool(east.signing.prepared_messages(each.digest)) for each in (large, small)] == [False, True]
    assert not is_paid(company, reload_request(large))


def test_a_restored_server_learns_of_the_main_group_that_its_backup_lacks(company):
    backup, folder = company.folder / "backup", company.folder / "East"
    backup_restore.create_backup(company.nodes["East"], backup, backup_files.PASSWORD)
    reshare_main(company, "Alice", "Bob")
    company.nodes["East"].store.close()
    shutil.rmtree(folder)
    contents = backup_restore.verify_backup(file_format.read(backup), backup_files.PASSWORD)
    with closing(open_store(folder)) as store:
        backup_restore.restore_node(contents, store, SECRET, folder, CHEAP).resume_rules()
    company.open("East")
    set_server_rules(company, SMALL, LARGE)
    sync(company)
    change(company, "Refresh", Group.objects.get(type="SigningGroup"))
    read_policy(company, "East")
    stated_payments.state(company.nodes["East"].store, [str(company.vault.pk)], {}, {})
    request = pay(company, 50)
    show(company, *(node_vote(company, name, request) for name in ("Alice", "Carol")))
    assert not company.nodes["East"].check(record_on(company, "East", request)).automatic
    assert approve_and_run(company, request) == "Succeeded"


def test_servers_that_join_later_know_the_main_groups_latest_roster(company):
    change(company, "Refresh", current_main_group(company))
    anchor, names = company.nodes["Alice"].anchor(str(company.vault.pk)), ("North", "South")
    for name in names:
        company.join(name)
        company.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    group = company.group(*names, type="SigningGroup")
    change(company, "KeyGenFromKeyGroup", group, source_group_id=str(current_main_group(company).pk))
    write_rules(company, f"version = 7\n{BY_HOLDERS}", *names)
    request = company.ask("Sign", group, batch=evm_batch(transaction(PAYEE, value=50 * ETH)))
    sync(company)
    assert approve_and_run(company, request) == "Succeeded"

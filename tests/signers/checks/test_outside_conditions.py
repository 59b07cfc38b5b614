"""Each condition under which a node counts an outside approval, without a coordinator or a ceremony (R42)."""

from dataclasses import replace

import pytest

from signers.checks.governance import seen_policies
from signers.checks.governance.approvals import verify_approvers
from signers.checks.governance.vote_counting import PresentedDecisions
from signers.checks.rules.local_policy import parse_policy
from signers.checks.rules.rule_advice import describe_daily_use
from signers.checks.rules.rule_input import RuleInput
from signers.errors import NodeError, RefusalError
from signers.store.store import RESTORED_UNTIL
from signers.workflow.history.policy_description import describe_policy
from tests.chains.evm_builders import BOOK, ETH, PAYEE, transaction
from tests.signers.builders import vault_policy
from tests.signers.checks.bitcoin_transfers import PAID, psbt_batch, root_key, transfer_psbt
from tests.signers.checks.outside_world import (
    APPROVERS,
    BY_HOLDERS,
    LARGE,
    POLICY,
    RULE,
    SIGNING,
    SMALL,
    add_pending,
    by_holder,
    pay,
    present,
    read_policy,
    record_of,
    refusal,
    set_rules,
    show,
    sign,
    start,
    status,
    unread,
    verdict_on,
    vote,
    world,
)
from tests.signers.holder_actions import change_policy, write_policies
from tests.signers.world import ASK_POLICY, DEMO_POLICY, GROUP, VAULT, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from tests.wire.outside_builders import approver, tier
from tests.wire.passkey_builders import authenticator
from wire.policy.default_policy import default_policy

__all__ = ["unread", "world"]
pytestmark = [pytest.mark.security, pytest.mark.paired]


@pytest.mark.parametrize("people", [("a", "b"), ("a", "Olga"), ("Olga", "Omar"), ("c", "C", "a")], ids=str)
def test_a_rule_waits_for_the_last_approval(world, people):
    request = pay(world)
    for each in people:
        assert status(world, request) == "auto"
        assert show(world, request, each)
    assert (status(world, request), record_of(world, request).verdict) == ("approved", "auto")
    assert not show(world, request, "b", "Omar")
    sign(world, request)


@pytest.mark.parametrize("other", ["a", "c", "C", "d", "e", "Eve", "Mallory"])
def test_a_repeated_or_incomplete_vote_a_signer_and_a_stranger_do_not_count(world, other):
    request = by_holder(world)
    assert "verified only 1 such approvals" in refusal(start, world, request, "a", other)
    start(world, request, "Olga")


def test_an_invalid_vote_is_not_stored_and_does_not_displace_the_valid_one(world):
    request, other = pay(world), pay(world)
    invalid = [vote(world, request, name, time=1) for name in ("a", "Olga")]
    moved = [vote(world, other, name) for name in ("a", "Olga")]
    invalid += [replace(each, digest=request.intent.digest()) for each in moved]
    assert not show(world, request, *invalid, *(replace(each, decision="reject") for each in invalid))
    node = world.nodes["d"]
    malformed = [None, {}, {"digest": request.digest}, {"digest": "00" * 32}]
    assert not node.decisions.receive_outside_votes(malformed, node.policy())
    assert node.decisions.receive_outside_votes(
        [*malformed, *(vote(world, request, x).to_json() for x in ("a", "Olga"))], node.policy()
    )
    assert [status(world, each) for each in (request, other)] == ["approved", "auto"]


def test_votes_for_the_same_payment_in_another_vault_do_not_count(world):
    request = by_holder(world)
    twin = replace(request, intent=replace(request.intent, vault_id="another vault"))
    votes = [vote(world, twin, name) for name in ("a", "Olga")]
    moved = (replace(each, digest=request.intent.digest()) for each in votes)
    assert "verified only 0" in refusal(start, world, request, *votes, *moved)


def test_repeated_votes_are_no_progress(world):
    request = pay(world)
    assert [show(world, request, each) for each in [vote(world, request, "a")] * 2] == [True, False]


def test_no_vote_is_stored_for_a_small_or_a_closed_request_or_under_an_invented_policy(world):
    closed, small = by_holder(world), pay(world, 1)
    world.store("d").requests.close(closed.digest, "Cancelled")
    world.ask.policy = replace(POLICY, approvers=APPROVERS[:1])
    refused = pay(world)
    assert status(world, refused) == "unknown_policy"
    for request in (small, refused, closed):
        assert not show(world, request, vote(world, request, "a", "reject"), "Olga")
        assert not world.store("d").vetoes(request.digest)
        assert not world.store("d").passkeys.accepted(request.digest)
    assert not world.nodes["d"].checks.store_outside_votes(record_of(world, refused), PresentedDecisions(()))


def test_a_start_order_with_a_strangers_vote_is_refused_unless_a_tier_may_have_asked_for_it(world):
    checked = start(world, small := by_holder(world, 1), "a", "Olga")
    without_tiers = replace(checked, policy=vault_policy())
    presented = PresentedDecisions((vote(world, small, "a"),))
    assert refusal(verify_approvers, world.store("d"), without_tiers, presented).startswith(
        "unknown_approver"
    )
    world.nodes["d"].approve(record_of(world, refresh := present(world, world.ask.refresh(SIGNING))))
    assert refusal(start, world, refresh, "a").startswith("unknown_approver")


@pytest.mark.parametrize("name", ["b", "Olga", "C"])
def test_a_veto_holds_whenever_it_arrives(world, name):
    approvals = ("a", "c", "C") if name == "C" else ("a", name)
    early, late, rejected = (by_holder(world) for _ in range(3))
    show(world, early, vote(world, early, name, "withdraw"))
    assert "verified only 1" in refusal(start, world, early, *approvals)
    started, node = start(world, late, *approvals), world.nodes["d"]
    show(world, late, vote(world, late, name, "withdraw"))
    assert "verified only 1" in refusal(node.checks.confirm, started, node.policy())
    veto = vote(world, rejected, name, "reject")
    assert refusal(start, world, rejected, "a", "Omar", veto).startswith("rejected")


def test_a_withdrawal_by_one_signature_ends_a_holders_approval_by_the_other(world):
    request = by_holder(world)
    start(world, request, "a", "c", "C")
    assert "verified only 1" in refusal(start, world, request, vote(world, request, "c", "withdraw"))


def test_a_rejection_ends_a_request_that_a_rule_waits_for(world):
    request = pay(world)
    assert show(world, request, vote(world, request, "Olga", "reject"))
    assert status(world, request) == "rejected"
    assert not show(world, request, "a", "b")


def test_a_replaced_main_node_neither_counts_nor_rejects(world):
    earlier, request = by_holder(world), by_holder(world)
    start(world, earlier, "a", "b")
    world.store("d").anchors.revoke(VAULT, world.node_id("b"))
    assert "verified only 1" in refusal(start, world, earlier)
    world.store("d").anchors.revoke(VAULT, world.node_id("c"))
    start(world, request, "a", "Olga", *(vote(world, request, name, "reject") for name in "bC"))


def test_a_pending_policy_change_restricts_but_allows_nothing(world):
    small, large = by_holder(world, 6), by_holder(world)
    start(world, large, "a", "Olga")
    add_pending(
        world, change_policy(world, spending=(tier(5, 2),), approvers=(*APPROVERS[1:], approver("New")))
    )
    assert refusal(start, world, small, "a", "b").startswith("pending_change")
    assert refusal(start, world, large, "New").startswith("pending_change")
    start(world, large, "Omar")


def test_a_rule_needs_its_number_under_a_pending_policy_too(world):
    add_pending(world, change_policy(world, spending=(), approvers=()))
    show(world, request := pay(world), "a", "Olga")
    assert status(world, request) == "ask"
    show(world, request, "b")
    assert status(world, request) == "approved"
    assert "verified only 0" in refusal(start, world, by_holder(world))


def test_no_main_holder_counts_while_a_role_change_is_pending(world):
    request = by_holder(world)
    start(world, request, "a", "b")
    add_pending(world, world.ask.role_change(SIGNING))
    assert "verified only 0" in refusal(start, world, request)
    start(world, request, "Olga", "Omar")


def test_no_main_holder_counts_during_a_conflict(world):
    request, history = by_holder(world), world.store("d").history
    start(world, request, "a", "b")
    usable = f"{POLICY.hash().hex()}:{request.intent.source.certificate_hash.hex()}"
    history.set_status(replace(history.status(VAULT), conflict="ab", usable=usable))
    assert "verified only 0" in refusal(start, world, request)
    start(world, request, "Olga", "Omar")


@pytest.mark.parametrize("lost", ["history_status", f"certificates WHERE group_id = '{GROUP}'", "history"])
def test_no_main_holder_counts_unless_the_history_proves_the_roster(world, lost):
    started = start(world, request := by_holder(world), "a", "b")
    world.store("d").database.execute(f"DELETE FROM {lost}")  # noqa: S608
    assert "verified only 0" in refusal(world.nodes["d"].checks.confirm, started, world.nodes["d"].policy())
    by_olga = PresentedDecisions((), (vote(world, request, "Olga"),))
    assert world.nodes["d"].checks.store_outside_votes(record_of(world, request), by_olga)


def test_only_listed_approvers_count_if_the_main_group_pays(world):
    request = by_holder(world, group=GROUP, name="a")
    assert "verified only 1" in refusal(start, world, request, "c", "C", "Olga", signers="ab")
    start(world, request, "Eve", signers="ab")
    start(world, request, "C", signers="ac")


def test_a_bitcoin_payment_waits_for_its_approvals(world):
    set_rules(world, BY_HOLDERS)
    root = root_key(world)
    request = present(world, world.ask.sign(psbt_batch(root, transfer_psbt(root)), SIGNING))
    show(world, request, "a")
    assert status(world, request) == "auto"
    show(world, request, "b")
    sign(world, request)
    (used,) = describe_daily_use(world.store("d"), world.nodes["d"].policy().rules[0])
    assert f"{(PAID[0] + 1410) / 10**8} BTC" in used


def test_a_restored_server_pays_nothing_until_its_rules_are_resumed(world):
    world.store("d").set_setting(RESTORED_UNTIL, str(2 * now_ms()))
    show(world, request := pay(world), "a", "b")
    assert status(world, request) == "ask"
    assert "restored" in verdict_on(world, request).node_only_reason
    world.store("d").set_setting(RESTORED_UNTIL, "")
    assert show(world, request, "a", "b")
    assert status(world, request) == "approved"


def test_a_rule_counts_only_the_approvers_that_its_holder_has_read(unread):
    read_policy(unread, replace(POLICY, approvers=(APPROVERS[0], approver("Omar", "Omar's old phone"))))
    show(unread, request := pay(unread), "Olga", "Omar")
    assert status(unread, request) == "ask"
    assert verdict_on(unread, request).node_only_reason == (
        "your rule needs 2 outside approvals and has 1. It does not count Omar, because you have not read"
        " their entries in the vault's policy"
    )
    assert not describe_policy(unread.store("d"), unread.nodes["d"].anchor(VAULT)).is_read
    read_policy(unread)
    assert show(unread, request, "Olga")
    assert status(unread, request) == "approved"


@pytest.mark.parametrize(
    "limits", ['to = ["payroll"]', 'most = { ETH = "100" }', 'to = ["*"]\nmost = { ETH = "100" }']
)
def test_a_rule_without_named_recipients_and_both_limits_counts_only_main_holders(world, limits):
    set_rules(world, f"{BY_HOLDERS}{limits}\n")
    request = pay(world)
    verdict = verdict_on(world, request)
    assert (verdict.action, verdict.node_only_reason) == (
        "node",
        "your rule needs 2 outside approvals and has 0",
    )
    show(world, request, "a", "Olga")
    assert "not count Olga, because a passkey counts only" in verdict_on(world, request).node_only_reason
    assert "2 of the Main holders have approved" in world.nodes["d"].policy().rules[0].description
    show(world, request, "b")
    assert status(world, request) == "approved"


def test_only_a_rule_with_outside_approvals_describes_them(world):
    small, large = (each.description for each in world.nodes["d"].policy().rules)
    assert ("outside" in small, "2 of the Main holders or listed approvers" in large) == (False, True)


def test_a_rule_with_outside_approvals_is_only_for_payments_above_the_tier(world):
    assert [status(world, pay(world, ether)) for ether in (1, 6)] == ["approved", "no_rule"]
    set_rules(world, LARGE)
    assert "only for payments above a spending tier" in record_of(world, pay(world, 1)).message
    set_rules(world)
    assert "spending tier" not in record_of(world, pay(world, 1)).message


def test_the_two_daily_totals_are_separate(world):
    def approved(ether):
        show(world, request := pay(world, ether), "a", "b")
        return request

    sign(world, pay(world, 3))
    first, second, third = approved(70), approved(49), approved(48)
    for request in (first, second, pay(world, 1)):
        sign(world, request)
    assert refusal(sign, world, third).startswith("not_now")
    set_rules(world, SMALL)
    assert status(world, pay(world, 1)) == "not_now"
    set_rules(world, LARGE)
    node = world.nodes["d"]
    with pytest.raises(RefusalError) as raised:
        node.check(record_of(world, pay(world, 11)))
    assert "your node has signed 119.0" in str(vars(raised.value))


def test_a_total_that_was_not_loaded_stays_unknown():
    assert RuleInput(intent("Sign")).as_approved().spent is None


def test_no_early_message_leaves_for_a_payment_above_the_tier(world):
    set_rules(world, f'{RULE}per_day = {{ ETH = "100" }}\n')
    early = []
    large, small, refused = (pay(world, ether, on_approved=early.append) for ether in (50, 1, 101))
    assert [status(world, each) for each in (large, small, refused)] == ["approved", "approved", "no_rule"]
    assert [each.intent for each in early] == [small.intent]


def test_a_holder_who_is_asked_anyway_is_not_told_of_a_rules_shortfall(world):
    write_policies(world, ASK_POLICY, "d")
    assert (verdict_on(world, request := pay(world)).action, status(world, request)) == ("ask", "ask")


@pytest.mark.parametrize(
    "rules",
    [DEMO_POLICY, f'passkey_alone = ["Sign"]{ASK_POLICY}', f"version = 7\n{LARGE}"],
    ids=["auto", "alone", "a signer's rule"],
)
def test_a_main_holder_is_always_asked_and_only_above_the_tier(world, rules):
    write_policies(world, rules, "a")
    world.nodes["a"].add_passkey(authenticator("A").credential())
    world.nodes["a"].set_method("passkey")
    large, small = pay(world, name="a"), pay(world, 1, name="a")
    assert (verdict_on(world, large, "a").action, status(world, small, "a")) == ("ask", "not_a_member")
    add_pending(world, change_policy(world, spending=(tier(0, 2),)), "a")
    assert status(world, pay(world, 1, name="a"), "a") == "not_a_member"


def test_a_node_outside_the_main_group_has_no_outside_vote(world):
    assert status(world, pay(world, group=GROUP)) == "not_a_member"
    assert status(world, present(world, world.ask.refresh(SIGNING), "a"), "a") == "not_a_member"


def test_a_tier_gives_no_vote_to_a_holder_who_is_not_eligible_or_is_only_notified(world):
    batch, eligible = evm_batch(transaction(PAYEE, value=50 * ETH)), tuple(map(world.node_id, "bc"))
    request = world.ask.sign(batch, GROUP)
    request.intent = replace(request.intent, eligible=eligible)
    assert status(world, present(world, request, "a"), "a") == "not_a_member"
    assert status(world, present(world, world.ask.erase(SIGNING))) == "notice"


def test_a_holder_has_read_only_the_approvers_that_a_description_has_shown(unread):
    def unread_by(name, policy=POLICY):
        return [each.name for each in seen_policies.list_unread_approvers(unread.store(name), policy)]

    assert (unread_by("a"), unread_by("d")) == ([], ["Olga", "Omar", "Eve"])
    change = change_policy(unread, approvers=(*APPROVERS, approver("New")))
    checked = unread.nodes["a"].check(record_of(unread, present(unread, change, "a"), "a"))
    seen_policies.record_approved(unread.store("d"), checked)
    assert unread_by("d", change.new_policy) == ["Olga", "Omar", "Eve"]


def test_a_service_signer_has_no_holder_who_could_read_an_approver(make_world):
    assert (
        seen_policies.list_unread_approvers(make_world("s", kinds={"s": "service"}).store("s"), POLICY) == []
    )


@pytest.mark.parametrize("changes", [{}, {"approvers": APPROVERS}, {"book": BOOK}], ids=lambda x: str([*x]))
def test_a_confirmation_code_vouches_for_no_approver_and_no_recipient(make_world, changes):
    world = make_world()
    request = present(world, world.open_request(policy=replace(default_policy(VAULT), **changes)), "a")
    world.nodes["a"].decisions.approve_by_code(world.nodes["a"].check(record_of(world, request, "a")))
    assert bool(world.store("a").facts.about(f"read policy {VAULT}")) == (not changes)


@pytest.mark.parametrize(
    ("entries", "problem"),
    [
        ({"action": "ask"}, 'needs action = "auto" and `per_day`'),
        ({"per_day": None}, 'needs action = "auto" and `per_day`'),
        ({"outside_approvals": 0}, "outside_approvals"),
        *(
            ({name: value}, "cannot be combined")
            for name, value in (("bare_digests", True), ("fill_gaps", True))
        ),
        ({"collect_to": [0]}, "cannot be combined"),
    ],
    ids=str,
)
def test_a_rule_with_outside_approvals_is_bounded(entries, problem):
    rule = {"types": ["Sign"], "vaults": ["*"], "requesters": ["*"], "action": "auto", "outside_approvals": 1}
    rule = {name: x for name, x in (rule | {"per_day": {"ETH": "9"}} | entries).items() if x is not None}
    with pytest.raises(NodeError, match=problem):
        parse_policy({"version": 7, "rule": [rule]}, "https://quorate.example")

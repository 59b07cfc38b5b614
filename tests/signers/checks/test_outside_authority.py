"""Only holders of current key shares release a payment, only once, and within their own limits (R42)."""

from dataclasses import replace

import pytest

from signers.checks.governance import seen_policies
from signers.checks.payments.repetition_rules import map_slots_by_payment
from signers.checks.rules.rule_advice import describe_daily_use, list_file_warnings, list_overlap_warnings
from signers.checks.verdict import decide
from signers.errors import NodeError
from signers.store.store import RECORDS_LOST_AT
from signers.workflow import repairs, stated_payments
from signers.workflow.history.policy_description import describe_policy
from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.signers.checks.client_requests import CLIENT, client_signed_request, move_clock
from tests.signers.checks.outside_world import (
    APPROVERS,
    BY_HOLDERS,
    LARGE,
    POLICY,
    RULE,
    SIGNING,
    SMALL,
    by_holder,
    pay,
    present,
    record_of,
    refusal,
    run,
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
from tests.signers.proved_vaults import announce, complete
from tests.signers.world import DAY, DEMO_POLICY, GROUP, VAULT, now_ms
from tests.wire.batch_builders import evm_batch
from wire.votes.outside_votes import state_warnings, was_warned_of

__all__ = ["unread", "world"]
pytestmark = [pytest.mark.security, pytest.mark.paired]
LIMITED = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nper_day = { ETH = "62" }\naction = "ask"\n'


def approve(world, request, name):
    """Let a Main holder read the request on their node and approve it, and return the approval."""
    return world.nodes[name].approve(record_of(world, present(world, request, name), name))


def deliver(world, request, name="d"):
    """Show a node the entry of one completed request, and no other."""
    node = world.nodes[name]
    (documents,) = world.store("a").history.get([request.digest])
    node.checks.history.add(node.anchor(VAULT), [documents])


def change_main(world, request, names):
    """Complete a request of the Main group, of which the signers hear nothing."""
    everybody, world.names = world.names, list(names)
    run(world, request) if "c" in names else world.run(request)
    world.names = everybody
    return request


# Share proofs


def test_an_approval_counts_only_with_a_proof_of_its_own_holder_for_its_own_request(world):
    request, other = by_holder(world), pay(world, 51)
    good = vote(world, request, "b")
    for proof in (b"", vote(world, request, "a").proof, vote(world, other, "b").proof):
        assert "verified only 1" in refusal(start, world, request, "a", replace(good, proof=proof))
    start(world, request, approve(world, request, "b"))


def test_a_stored_approval_of_an_earlier_release_does_not_count(world):
    request = by_holder(world)
    world.store("d").requests.add_decision(replace(vote(world, request, "b"), proof=b""), "peer")
    assert "verified only 1" in refusal(start, world, request, "a")


def test_proofs_under_two_share_sets_do_not_add_up(world):
    request = by_holder(world)
    old = vote(world, request, "b")
    refresh = change_main(world, world.ask.refresh(), "abc")
    assert "verified only 1" in refusal(start, world, request, old, "a")
    deliver(world, refresh)
    assert "verified only 1" in refusal(start, world, request, old, "a")
    start(world, request, "Olga")


@pytest.mark.parametrize("evidence", ["source", "new set"])
def test_no_holder_counts_under_a_set_that_is_older_than_one_in_a_verified_entry(world, evidence):
    request = by_holder(world)
    started, node = start(world, request, "a", "b"), world.nodes["d"]
    change_main(world, world.ask.reshare("ab"), "abc")
    later = world.ask.refresh() if evidence == "new set" else world.ask.share_to("ab", role="recovery")
    deliver(world, change_main(world, later, "ab"))
    assert "verified only 0" in refusal(node.checks.confirm, started, node.policy())


def test_no_holder_counts_once_an_entry_shows_that_a_governance_entry_is_withheld(world):
    request = by_holder(world)
    started, node = start(world, request, "a", "b"), world.nodes["d"]
    world.names = list("ab")
    complete(world, change_policy(world, erase_grace=60_000), "ab")
    announce(world, "ab")
    later = complete(world, change_policy(world, erase_grace=70_000), "ab")
    announce(world, "ab")
    deliver(world, later)
    assert "verified only 0" in refusal(node.checks.confirm, started, node.policy())


def test_a_changed_roster_in_the_database_names_no_main_holders(world):
    started, store = start(world, by_holder(world), "a", "b"), world.store("d")
    for entry_id in store.history.entries(VAULT):
        (documents,) = store.history.get([entry_id])
        main = world.mailbox.groups[GROUP].manifest
        weaker = replace(main, holders=main.holders[:2]).encode().decode()
        changed = replace(documents, manifest=weaker, source_manifest=weaker).encode().decode()
        store.database.execute("UPDATE history SET documents = ? WHERE digest = ?", (changed, entry_id))
    assert "verified only 0" in refusal(world.nodes["d"].checks.confirm, started, world.nodes["d"].policy())


def test_a_main_holder_without_the_current_share_is_told_so_instead_of_being_asked(world):
    store = world.store("a")
    known = store.history.status(VAULT)
    source = world.mailbox.groups[SIGNING].certificate.hash().hex()
    usable = f"{world.ask.policy.hash().hex()}:{source}"
    store.history.set_status(replace(known, conflict="ab", usable=usable))
    assert status(world, pay(world, name="a"), "a") == "missing_entries"
    store.history.set_status(known)
    store.database.execute("DELETE FROM share_sets")
    assert status(world, pay(world, name="a"), "a") == "no_share"


# Unpinning


@pytest.mark.parametrize("name", ["b", "Olga"])
def test_an_unpinned_node_or_approver_does_not_count_but_can_still_reject(world, name):
    started, node = start(world, by_holder(world), "a", name), world.nodes["d"]
    typed = world.node_id(name) if name == "b" else " olga "
    assert world.command("d", "unpin", typed).exit_code == 0
    assert "verified only 1" in refusal(node.checks.confirm, started, node.policy())
    assert "not pinned" in world.command("d", "unpin", typed).output
    show(world, request := pay(world, 51), vote(world, request, name, "reject"))
    assert status(world, request) == "rejected"


def test_a_name_unpins_both_the_node_and_the_approver_that_have_it(world):
    node = world.nodes["d"]
    node.store.pins.rename(world.node_id("b"), "Olga", node.data_key)
    assert (
        repairs.unpin(node.store, "OLGA")
        == f"Unpinned node {world.node_id('b')} and approver {APPROVERS[0].id}."
    )
    assert node.store.pins.removed() == {world.node_id("b"), APPROVERS[0].id}
    assert repairs.unpin(node.store, "Omar").endswith("that node still counts.")


def test_a_name_that_two_vaults_give_to_different_approvers_unpins_nobody(world, monkeypatch):
    store = world.store("d")
    # The node has not received the first vault's policy.
    policies = [None, POLICY, replace(POLICY, approvers=(replace(APPROVERS[1], name="Olga"),))]
    anchors = store.anchors.all() * len(policies)
    monkeypatch.setattr(store.anchors, "all", lambda: anchors)
    monkeypatch.setattr(seen_policies, "find_policy", lambda *_: policies.pop(0))
    with pytest.raises(NodeError, match="several approvers have this name"):
        repairs.unpin(store, "Olga")
    assert not store.pins.removed()


@pytest.mark.parametrize("known_from", ["pins", "cards", "certificates"])
def test_a_node_can_be_unpinned_however_it_is_known(world, known_from):
    store = world.store("d")
    for table in {"pins", "cards", "certificates"} - {known_from}:
        store.database.execute(f"DELETE FROM {table}")  # noqa: S608
    repairs.unpin(store, world.node_id("e"))
    assert store.pins.removed() == {world.node_id("e")}
    with pytest.raises(NodeError, match="no vault lists that approver"):
        repairs.unpin(store, "Mallory")


def test_only_an_explicit_step_counts_an_unpinned_approver_again(world):
    request, node = by_holder(world), world.nodes["d"]
    assert "not an approver whom you have unpinned" in world.command("d", "unpin", "--undo", "Olga").output
    repairs.unpin(node.store, APPROVERS[0].id)
    assert world.command("d", "vault-policy", "confirm", VAULT, "--yes").exit_code == 0
    sections = describe_policy(node.store, node.anchor(VAULT)).sections
    for name, heading in (("Olga", "Approvers whom you have unp"), ("Omar", "Approvers")):
        assert [title[:27] for title, rows in sections.items() if name in str(rows)] == [heading]
    assert "verified only 1" in refusal(start, world, request, "a", "Olga")
    revision = node.store.pins.revision()
    assert world.command("d", "unpin", "--undo", "Olga").exit_code == 0
    assert node.store.pins.revision() != revision
    start(world, request)
    (pin,) = (each for each in node.store.pins.all() if each.node_id == world.node_id("b"))
    repairs.unpin(node.store, pin.node_id)
    assert "use `pin`" in world.command("d", "unpin", "--undo", pin.node_id).output
    node.store.pins.add(pin, node.data_key)
    assert not node.store.pins.removed()


# The threshold


@pytest.mark.parametrize(
    ("recipients", "enough"), [("", "ab"), ('["*", "payroll"]', "ab"), ('["payroll"]', "a")]
)
def test_a_rule_without_named_recipients_needs_the_main_threshold(world, recipients, enough):
    rule = BY_HOLDERS.replace("outside_approvals = 2", "outside_approvals = 1")
    set_rules(world, rule + (recipients and f"to = {recipients}\n"))
    show(world, request := pay(world), "Olga")
    for name in enough:
        assert status(world, request) != "approved"
        reason = verdict_on(world, request).node_only_reason
        show(world, request, name)
    assert status(world, request) == "approved"
    description = world.nodes["d"].policy().rules[0].description
    assert ("threshold" in reason, "threshold" in description) == (enough == "ab",) * 2


# Double payments


def paid_once(world, request=None):
    show(world, request := request or pay(world), approve(world, request, "a"), "Olga")
    sign(world, request)
    return request


def test_a_rule_leaves_a_payment_that_other_people_approve_again_to_the_holder(world):
    first = paid_once(world)
    show(world, copy := pay(world), approve(world, copy, "b"), "Omar")
    assert status(world, copy) == "ask"
    assert (
        f"request {first.intent.request_id} has the same payment" in verdict_on(world, copy).node_only_reason
    )
    approval = world.nodes["d"].approve(record_of(world, copy))
    assert (approval.reason, approval.proof) == ("", b""), "only an outside approval has these"
    sign(world, copy)


def test_neither_an_equal_payment_nor_a_restore_stops_a_service_signers_rule(world):
    set_rules(world, LARGE, LIMITED)
    paid_once(world)
    show(world, copy := pay(world), "b", "Omar")
    node = world.nodes["d"]
    checked = node.check(record_of(world, copy))
    known = node.checks.take_snapshot(checked, node.policy())
    service = replace(known, card=replace(known.card, kind="service"), restored_at=known.now)
    assert [decide(checked, each).action for each in (known, service)] == ["node", "auto"]


def test_a_main_holder_who_approves_both_after_the_warning_releases_the_second_payment(world):
    first = paid_once(world)
    warned = approve(world, second := pay(world), "a")
    assert was_warned_of(warned, first.intent.digest())
    show(world, second, warned, "Omar")
    started, node = start(world, second), world.nodes["d"]
    node.checks.confirm(started, node.policy())
    show(world, second, "b", vote(world, second, "a", "withdraw"))
    assert refusal(node.checks.confirm, started, node.policy()).startswith("not_automatic")


def test_a_warned_holder_whose_approval_does_not_count_confirms_no_repetition(world):
    paid_once(world)
    repairs.unpin(world.store("d"), world.node_id("a"))
    show(world, copy := pay(world), approve(world, copy, "a"), "b", "Omar")
    assert "has the same payment" in verdict_on(world, copy).node_only_reason


def test_the_warning_counts_whichever_of_the_two_payments_is_signed_first(world):
    first, second = pay(world), pay(world)
    unwarned, warned = (approve(world, each, "a") for each in (first, second))
    for request, approval in ((second, warned), (first, unwarned)):
        show(world, request, approval, "Olga")
    for request in (second, first):
        sign(world, request)


def test_a_holder_whose_node_gave_no_warning_of_that_payment_confirms_no_repetition(world):
    paid_once(world)
    of_another = state_warnings([pay(world, 51).intent.digest()])
    for reason in ("", of_another):
        show(world, copy := pay(world), vote(world, copy, "a", reason=reason), "Omar")
        assert status(world, copy) == "ask"


@pytest.mark.parametrize("when", ["before the description", "during the question", "before --yes"])
def test_the_command_states_only_a_warning_that_the_holder_could_read_and_heed(world, monkeypatch, when):
    first, second = (pay(world, name="a") for _ in range(2))
    monkeypatch.setattr("click.confirm", lambda *_, **__: approve(world, first, "a"))
    if when != "during the question":
        approve(world, first, "a")
    world.store("a").set_setting("coordinator", "")
    world.command("a", "approve", second.intent.request_id, *["--yes"] * (when == "before --yes"))
    approval = world.store("a").requests.own_decision(second.digest, world.node_id("a"))
    assert was_warned_of(approval, first.intent.digest()) == (when == "before the description")


@pytest.mark.parametrize(
    ("days", "nonce", "outcome"), [(2, 4, "ask"), (2, 3, "approved"), (8, 4, "approved")]
)
def test_a_backup_remembers_the_payments_that_people_have_released(world, monkeypatch, days, nonce, outcome):
    first = paid_once(world, pay(world, nonce=3))
    store = world.store("d")
    # A backup has the node's facts, but neither its requests nor their index.
    for table in ("requests", "decisions", "approved_payments"):
        store.database.execute(f"DELETE FROM {table} WHERE digest = ?", (first.digest,))  # noqa: S608
    present(world, first)
    store.set_setting(RECORDS_LOST_AT, str(now_ms() + DAY // 2))
    move_clock(monkeypatch, days * DAY)
    start = now_ms() + days * DAY
    batch = evm_batch(transaction(PAYEE, value=50 * ETH, nonce=nonce))
    copy = present(world, world.ask.sign(batch, SIGNING, not_before=start, expires=start + DAY))
    show(world, copy, *(vote(world, copy, name, time=start) for name in ("b", "Omar")))
    assert status(world, copy) == outcome


def test_a_withdrawals_reason_confirms_no_repetition(world):
    first, second = pay(world), pay(world)
    show(
        world,
        first,
        "Olga",
        "Omar",
        vote(world, first, "a", "withdraw", reason=state_warnings([second.intent.digest()])),
    )
    show(world, second, "a", "b")
    assert [status(world, each) for each in (first, second)] == ["approved", "ask"]


def test_an_approval_names_as_many_requests_as_its_reason_has_room_for():
    assert state_warnings([]) == ""
    assert 450 < len(state_warnings(bytes([number]) * 32 for number in range(64))) <= 500


def test_a_speed_up_is_no_second_payment(world):
    paid_once(world, pay(world, nonce=3))
    show(world, faster := pay(world, nonce=3), "b", "Omar")
    assert status(world, faster) == "approved"


@pytest.mark.parametrize(("requesters", "outcome"), [(f'"*", "{CLIENT.key}"', "approved"), ('"*"', "ask")])
def test_different_ids_make_two_payments_only_under_a_key_that_the_rules_list(world, requesters, outcome):
    """The coordinator can sign two ids with a key of its own."""

    def order(nonce):
        message = transaction(PAYEE, value=50 * ETH, nonce=nonce)
        fields = {"external_id": f"invoice-{nonce}", "target_group_id": SIGNING}
        return present(world, client_signed_request(world, message, group=SIGNING, **fields))

    set_rules(world, LARGE.replace('requesters = ["*"]', f"requesters = [{requesters}]"))
    paid_once(world, order(1))
    show(world, second := order(2), "b", "Omar")
    assert status(world, second) == outcome


def test_a_rule_without_outside_approvals_is_not_stopped_by_an_equal_payment(world):
    set_rules(world, f'{RULE}per_day = {{ ETH = "200" }}\n')
    (key,) = map_slots_by_payment(paid_once(world).intent)
    assert status(world, pay(world)) == "approved"
    assert not world.store("d").facts.about(f"approved payment {key}")


@pytest.mark.parametrize("is_allowed", [False, True])
def test_a_rule_asks_its_holder_if_other_signers_could_have_made_the_payment(world, is_allowed):
    write_policies(world, DEMO_POLICY, *"abcde")
    signing_id = world.group_id("abde")
    run(world, world.ask.share_to("abde"))
    write_policies(world, f"version = 7\nallow_disjoint_quorums = {str(is_allowed).lower()}\n{LARGE}", "d")
    show(world, request := pay(world, group=signing_id), "Olga", "Omar")
    assert status(world, request) == ("approved" if is_allowed else "ask")
    for rule in (LARGE, SMALL):
        set_rules(world, f"allow_disjoint_quorums = {str(is_allowed).lower()}\n", rule)
        policy = world.nodes["d"].policy()
        assert ("paid twice" in str([*list_file_warnings(policy)])) == (is_allowed and rule == LARGE)
        assert any(list_overlap_warnings(world.store("d"), policy, policy.rules[0])) == (rule == LARGE)


# A Main holder's own limit


def test_a_main_holders_daily_limit_counts_each_released_payment_once(world):
    write_policies(world, f"version = 7\n{LIMITED}", "a")
    first, too_much = (pay(world, ether, name="a", nonce=ether) for ether in (50, 51))
    for request in (first, first, pay(world, name="a", nonce=50)):
        approve(world, request, "a")
    assert refusal(world.nodes["a"].approve, record_of(world, too_much, "a")).startswith("not_now")
    assert status(world, pay(world, 11, name="a"), "a") == "ask"
    (used,) = describe_daily_use(world.store("a"), world.nodes["a"].policy().rules[0])
    assert "50.0" in used


def test_an_approval_by_code_is_checked_against_the_daily_limit_again(world):
    write_policies(world, f"version = 7\n{LIMITED}", "a")
    node = world.nodes["a"]
    first, second = (node.check(record_of(world, pay(world, x, name="a"), "a")) for x in (50, 51))
    node.decisions.approve_by_code(first)
    assert refusal(node.decisions.approve_by_code, second).startswith("not_now")


# Vetoes


@pytest.mark.parametrize("name", ["b", "Olga"])
@pytest.mark.parametrize("wait", ["delay", "hours", "per_day", "no rule"])
def test_a_veto_is_stored_while_the_request_is_refused(world, wait, name):
    hour = (now_ms() // 3_600_000 + 2) % 24
    entries = {"delay": "delay = 3600\n", "hours": f'hours = "{hour:02}:00-{hour:02}:30"\n'}
    if wait == "per_day":
        paid_once(world, pay(world, 90))
    set_rules(world, *[LARGE + entries.get(wait, "")] * (wait != "no rule"))
    withdrawn, rejected = pay(world, 50), pay(world, 51)
    assert status(world, withdrawn) == {"delay": "delayed", "no rule": "no_rule"}.get(wait, "not_now")
    show(world, withdrawn, vote(world, withdrawn, name, "withdraw"))
    show(world, rejected, vote(world, rejected, name, "reject"))
    set_rules(world, LARGE.replace('"120"', '"500"'))
    world.nodes["d"].decisions.recheck_refused(world.nodes["d"].policy())
    show(world, withdrawn, "a", name)
    assert [status(world, each) for each in (withdrawn, rejected)] == ["auto", "rejected"]


def test_a_rule_leaves_a_request_from_before_the_nodes_restore_to_the_holder(world):
    old = pay(world)
    world.store("d").set_setting(RECORDS_LOST_AT, str(old.intent.not_before))
    stated_payments.state(world.store("d"), [VAULT], {}, {})
    show(world, old, "a", "b")
    assert "older than your node's restore" in verdict_on(world, old).node_only_reason
    world.store("d").set_setting(RECORDS_LOST_AT, str(old.intent.not_before - 1))
    stated_payments.state(world.store("d"), [VAULT], {}, {})
    show(world, old, "a", "b")
    assert status(world, old) == "approved"


def test_stated_amounts_count_in_the_total_that_the_holder_names(world):
    store = world.store("d")
    store.set_setting(RECORDS_LOST_AT, str(now_ms() - DAY // 2))
    options = ("--paid", "3 ETH", "--paid-after-approvals", "100 eth")
    output = world.command("d", "backup", "state-payments", VAULT, *options).output
    assert "added 3 ETH, and 100 ETH after outside approvals" in output
    outcomes = [status(world, pay(world, ether)) for ether in (1, 2, 19, 20)]
    assert outcomes == ["approved", "not_now", "auto", "not_now"]

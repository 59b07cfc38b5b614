"""Tests of pending governance changes: after approving a change, a node allows only what both the old and the
new state allow (R12).
"""

from dataclasses import replace

import pytest

from signers.errors import RefusalError
from signers.store import store as store_module
from signers.store.tables.requests import ASK
from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT, transaction
from tests.signers.backup_files import back_up, restore_from, resume
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import SUCCEEDED, Request
from tests.signers.holder_actions import approve_and_withhold, change_policy
from tests.signers.node_records import logged_codes, stored_decision, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import sign, sync_until_ended, text_to_sign
from tests.signers.world import DAY, GROUP, VAULT, World, now_ms
from wire.ceremonies.share_set_statement import ABANDONED, SignedSetStatement
from wire.intents.intent import SIGN
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient

PAYROLL = 'types = ["Sign"]\nvaults = ["*"]\nto = ["payroll"]\nmost = { ETH = "1" }\naction = "auto"'
PAYROLL += '\nrequesters = ["*"]\nper_day = { ETH = "9" }'
ASK_ALL = 'types = ["Sign", "PolicyChange"]\nvaults = ["*"]\naction = "ask"'


def write_rules(world: World, *rules: str) -> None:
    for name in world.names:
        (world.state(name) / "policy.toml").write_text("\n[[rule]]\n".join(("version = 7", *rules)))


def pay(world: World, nonce: int = 1) -> Request:
    message = transaction(PAYEE, value=10**17, nonce=nonce)
    request = world.ask.sign(SignBatch("ecdsa", "keccak256", (BatchItem(message, (0, 1)),)))
    world.sync("a")
    return request


@pytest.fixture
def auto_paying_world(keyed: World) -> World:
    """Every node pays the recipient "payroll" by a rule."""
    change = change_policy(keyed, book=BOOK)
    keyed.approve(change, "a", "b")
    keyed.announce()
    keyed.ask.policy = change.new_policy
    write_rules(keyed, PAYROLL, ASK_ALL)
    assert stored_decision(keyed, pay(keyed, 0)) is not None
    keyed.mailbox.requests[-1].state = "Cancelled"
    return keyed


@pytest.mark.security
@pytest.mark.parametrize(
    "book",
    [AddressBook(), AddressBook((NamedRecipient("payroll", "chain 10", PAYEE_TEXT),))],
    ids=["removed", "moved"],
)
def test_r12_a_rule_does_not_pay_a_removed_recipient(auto_paying_world: World, book: AddressBook) -> None:
    approve_and_withhold(auto_paying_world, change_policy(auto_paying_world, book=book), "a", "b")
    auto_paying_world.restart("a")
    request = pay(auto_paying_world)
    assert (
        stored_record(auto_paying_world, request).verdict,
        stored_decision(auto_paying_world, request),
    ) == (ASK, None)
    write_rules(auto_paying_world, PAYROLL)
    assert stored_record(auto_paying_world, pay(auto_paying_world, 2)).code == "pending_change"


@pytest.mark.paired
def test_r12_an_earlier_approval_by_a_rule_is_not_used_after_the_change(auto_paying_world: World) -> None:
    request = pay(auto_paying_world)
    approve_and_withhold(auto_paying_world, change_policy(auto_paying_world, book=AddressBook()), "a")
    sync_until_ended(auto_paying_world, request)
    assert auto_paying_world.node_id("a") in request.ceremony.dealers
    assert request.ceremony.reason == "not_automatic"


def test_r12_a_pending_stricter_policy_applies_to_votes_and_requesters_at_once(keyed: World) -> None:
    approve_and_withhold(keyed, change_policy(keyed, required_approvals=3), "a", "b")
    sign(keyed, request := text_to_sign(keyed), "a", "b")
    assert request.ceremony.reason == "pending_change"
    creators = {**vault_policy().creators, SIGN: ("admin",)}
    approve_and_withhold(keyed, change_policy(keyed, creators=creators), "a")
    request = text_to_sign(keyed)
    keyed.sync("a")
    assert (
        "does not allow requesters of the kind `robot` to create Sign"
        in stored_record(keyed, request).message
    )
    # The requests that repair a vault are not restricted.
    keyed.run(keyed.ask.refresh())


@pytest.mark.parametrize("verified", [False, True])
def test_r12_a_change_ends_a_signature_that_the_coordinator_holds_back(keyed: World, verified: bool) -> None:
    change = change_policy(keyed, required_approvals=3)
    keyed.sync()
    request = text_to_sign(keyed)
    keyed.approve(request, "a", "b")
    keyed.sync("a", "b")
    for name in "bc" if verified else "a":
        keyed.nodes[name].approve(stored_record(keyed, change, name))
        keyed.nodes[name].deliver()
    keyed.announce("a")
    sync_until_ended(keyed, request)
    assert ("unknown_policy" if verified else "pending_change") in logged_codes(keyed)
    assert request.state != SUCCEEDED


@pytest.mark.security
@pytest.mark.parametrize(("original_main", "signs"), [("retired", ""), ("signing", ASK)])
def test_r16_an_approved_role_change_restricts_the_old_main_group(make_world, original_main, signs) -> None:
    world = make_world(*"abde")
    world.keygen("ab")
    world.run(world.ask.share_to("de"))
    approve_and_withhold(
        world, world.ask.role_change(world.group_id("de"), original_main=original_main), *"abde"
    )
    signature, sharing = text_to_sign(world), world.ask.share_to("de")
    world.sync("a")
    assert stored_record(world, signature).code == ("" if signs else "pending_change")
    assert stored_record(world, sharing).code == "pending_change"


def test_r16_a_group_that_is_retired_during_a_signature_sends_no_share(make_world) -> None:
    world = make_world(*"abcde")
    world.keygen("abc")
    signing_id = world.group_id("de")
    world.run(world.ask.share_to("de"))
    world.announce()
    change = world.ask.role_change(signing_id)
    world.sync()
    request = text_to_sign(world)
    world.approve(request, "a", "b")
    world.sync("a", "b")
    for name in "bcde":
        world.nodes[name].approve(stored_record(world, change, name))
        world.nodes[name].deliver()
    world.announce("a")
    sync_until_ended(world, request)
    assert "source_retired" in logged_codes(world)


def test_r12_a_pending_shorter_request_lifetime_applies_at_once(keyed: World, monkeypatch) -> None:
    approve_and_withhold(keyed, change_policy(keyed, request_lifetime=60_000), "a")
    request = text_to_sign(keyed)
    keyed.sync("a")
    assert keyed.nodes["a"].check(stored_record(keyed, request)).voter
    monkeypatch.setattr(store_module, "clock", lambda: request.intent.not_before + 60_000)
    with pytest.raises(RefusalError, match="the request has expired"):
        keyed.nodes["a"].check(stored_record(keyed, request))


@pytest.mark.core
def test_r12_only_the_holder_lifts_the_restriction_of_a_failed_change(
    auto_paying_world: World, monkeypatch
) -> None:
    change = approve_and_withhold(
        auto_paying_world, change_policy(auto_paying_world, book=AddressBook()), "a"
    )
    phone, request_id = NotificationInbox(auto_paying_world, monkeypatch), change.intent.request_id
    change.state = "Rejected"
    (notice,) = phone.news()
    assert "the coordinator reports it as Rejected" in notice
    assert f"changes lift {request_id}" in notice
    resume(restore_from(auto_paying_world, "a", back_up(auto_paying_world)))
    write_rules(auto_paying_world, PAYROLL)
    request = pay(auto_paying_world)
    assert stored_record(auto_paying_world, request).code == "pending_change"
    assert request_id in auto_paying_world.command("a", "changes", "list").output
    assert auto_paying_world.command("a", "changes", "lift", request_id, input="n\n").exit_code == 1
    assert "no_pending_change" in auto_paying_world.command("a", "changes", "lift", "1", "--yes").output
    assert auto_paying_world.command("a", "changes", "lift", request_id, input="y\n").exit_code == 0
    auto_paying_world.sync("a")
    assert stored_decision(auto_paying_world, request) is not None


def test_r12_the_holder_is_notified_of_a_change_that_expires_unverified(keyed: World, monkeypatch) -> None:
    approve_and_withhold(keyed, change_policy(keyed, required_approvals=3), "a", "b")
    phone = NotificationInbox(keyed, monkeypatch)
    assert phone.news() == []
    monkeypatch.setattr(store_module, "clock", lambda: now_ms() + DAY)
    (notice,) = phone.news()
    assert "it expired before your node received proof" in notice
    assert phone.news() == []


def test_r12_a_pending_change_is_cleared_only_when_an_identical_change_takes_effect(keyed: World) -> None:
    stricter, failed, retried = (change_policy(keyed, **each) for each in ({"required_approvals": 3}, {}, {}))
    for request in (stricter, failed):
        keyed.approve(request, "a")
    keyed.approve(retried, "a", "b")
    keyed.announce("a")
    assert [each.digest for each in keyed.store("a").pending_changes.all()] == [stricter.digest]


@pytest.fixture
def with_signing_group(make_world) -> World:
    """Main is a and b. The Signing group, 2 of 3, has the service signer s."""
    world = make_world(*"abdes", kinds={"s": "service"})
    world.keygen("ab")
    world.run(world.ask.share_to("des"))
    return world


def test_r12_a_change_is_in_force_when_no_signing_quorum_can_avoid_it(with_signing_group: World) -> None:
    world = with_signing_group
    signing = world.group_id("des")[:8]

    def state(*names: str) -> str:
        world.announce(*names, "a")
        return " ".join(world.command("a", "show", change.intent.request_id).output.split())

    change = change_policy(world, erase_grace=1)
    world.approve(change)
    assert "not yet verified by this node" in world.command("a", "show", change.digest).output
    assert f"0 of the 2 required nodes of group {signing}" in state()
    # The service signer's statement is worth nothing, so s and e could still sign under the old policy.
    assert f"1 of the 2 required nodes of group {signing}" in state("d", "s")
    statements, e = world.mailbox.policy_statements, world.node_id("e")
    forged = replace(statements[world.node_id("d")], node_id=e)
    statements[e] = forged.signed_by(world.nodes["d"].identity.sign)
    assert "in force" not in state()
    world.mailbox.tamper_policies = lambda _, news: news.update(groups=news["groups"][:1])
    assert f"has not shown all holders of group {signing}" in state("e")
    world.mailbox.tamper_policies = None
    assert "in force: every signing quorum" in state()
    assert "in force" in world.command("a", "changes", "list").output
    assert "the change is in force" in world.command("a", "requests", "--all").output


def test_r12_a_group_that_only_other_nodes_know_is_reported_as_an_enforcement_gap(make_world) -> None:
    world = make_world(*"abcde")
    world.keygen("abc")
    only_main = world.mailbox.policies(world.mailbox.policy_statements[world.node_id("a")]).groups
    world.mailbox.tamper_policies = lambda _, news: news.update(groups=[each.to_json() for each in only_main])
    world.run(world.ask.share_to("de", eligible=(world.node_id("b"), world.node_id("c"))))
    assert world.store("a").anchors.groups(VAULT) == [GROUP]
    world.approve(change_policy(world, erase_grace=1), "a", "b")
    world.announce("b", "c", "a")
    shown = world.command("a", "changes", "list").output
    assert f"has not shown all holders of group {world.group_id('de')[:8]}" in shown


def test_r16_a_role_change_is_in_force_when_the_old_main_group_has_stopped(with_signing_group: World) -> None:
    world = with_signing_group
    world.approve(world.ask.role_change(world.group_id("des")), *"abde")
    world.announce("e", "d")
    assert "0 of the 1 required nodes of group group" in world.command("d", "changes", "list").output
    world.announce("a", "d")
    assert "in force" in world.command("d", "changes", "list").output
    # The retired group need not confirm later changes.
    change = change_policy(world, group_id=world.group_id("des"), erase_grace=1)
    world.approve(change, "d", "e")
    world.announce("e", "d")
    assert "in force" in world.command("d", "show", change.digest).output


def test_a_roster_that_is_not_the_certified_one_confirms_nothing(keyed: World) -> None:
    keyed.approve(change_policy(keyed, erase_grace=1), "a", "b")
    keyed.announce("b")
    # With a higher epoch, the roster would also stand for sets that the coordinator hides.
    easier = replace(keyed.mailbox.groups[GROUP].manifest, epoch=9).encode().decode()
    keyed.mailbox.tamper_policies = lambda _, news: news["groups"][0].update(manifest=easier)
    keyed.announce("a")
    assert "in force" not in keyed.command("a", "changes", "list").output


def run_without_last_round(world: World, request: Request, names: str) -> None:
    """Complete a ceremony whose outcome these dealers never learn, by any way."""
    ids = {world.node_id(each) for each in names}
    before = [
        each.to_json() for each in world.mailbox.policies(world.mailbox.policy_statements[min(ids)]).groups
    ]

    def hide(node_id, answer) -> None:
        if node_id in ids:
            answer["messages"] = [each for each in answer["messages"] if each["round"] < 3]
            answer["certificates"], answer["ended"] = [], []

    world.mailbox.tamper = hide
    known = {"groups": before, "certificates": []}
    known |= {"history": list(world.mailbox.entries_by_id())} if world.mailbox.entries else {}
    world.mailbox.tamper_policies = lambda node_id, news: node_id in ids and news.update(known)
    world.approve(request)
    for _ in range(8):
        world.sync()
    assert request.state == SUCCEEDED


def test_r12_a_change_is_not_in_force_until_a_group_hidden_from_its_dealers_confirms_it(make_world) -> None:
    world = make_world(*"abde")
    world.keygen("ab")
    run_without_last_round(world, world.ask.share_to("de"), "ab")
    world.approve(change_policy(world, erase_grace=1), "a", "b")
    world.announce("b", "a")
    assert "0 of the 1 required nodes" in world.command("a", "changes", "list").output
    world.mailbox.tamper = world.mailbox.tamper_policies = None
    world.sync()
    world.announce("d", "a")
    assert "in force" in world.command("a", "changes", "list").output


def test_r12_a_change_is_not_in_force_until_former_holders_know_that_they_were_replaced(make_world) -> None:
    world = make_world(*"abxy")
    world.keygen("ab")
    run_without_last_round(world, world.ask.reshare("xy"), "ab")
    world.approve(change_policy(world, erase_grace=1), "x", "y")
    world.announce("y", "x")
    assert "group group in its former epoch 1" in world.command("x", "changes", "list").output
    world.mailbox.tamper_policies = lambda _, news: news.update(groups=news["groups"][1:])
    world.announce("x")
    assert "has not shown all holders" in world.command("x", "changes", "list").output
    world.mailbox.tamper = None
    # Node a learns of the new set, but never of the policy change.
    world.mailbox.tamper_policies = lambda _, news: news.update(decrees=[])
    world.sync("a", "a")
    world.announce("x")
    assert "in force" in world.command("x", "changes", "list").output


@pytest.mark.parametrize(("abandoned_by", "is_open"), [("s", True), ("d", False)])
def test_r1_a_service_signer_cannot_close_a_ceremony_for_its_dealers(
    make_world, abandoned_by, is_open
) -> None:
    world = make_world(*"abds", kinds={"s": "service"})
    world.keygen("ab")
    signing_id = world.group_id("ds")
    run_without_last_round(world, dealing := world.ask.share_to("ds"), "ab")
    session_id = bytes.fromhex(dealing.ceremony.session_id)
    claim = SignedSetStatement(
        ABANDONED, VAULT, signing_id, 1, session_id, world.node_id(abandoned_by), now_ms()
    )
    for name in "ab":
        world.store(name).statements.add(claim.signed_by(world.nodes[abandoned_by].identity.sign), own=False)
    world.approve(change_policy(world, erase_grace=1), "a", "b")
    world.announce("b", "a")
    assert world.mailbox.policy_statements[world.node_id("a")].open_ceremony == is_open
    assert not is_open or "in force" not in world.command("a", "changes", "list").output

"""Tests of passkey votes on nodes: what nodes verify and follow, and what a lying coordinator achieves
(R7-R13).
"""

import secrets
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from signers.checks.governance.vote_counting import check_passkey_vote
from signers.coordinator.responses import StartOrder, StreamEvent
from signers.errors import NodeError, RefusalError
from signers.store.tables.shares import Quarantine
from tests.quorate.accounts.authenticator import PRESENT, Authenticator
from tests.signers.fake_coordinator import Request
from tests.signers.holder_actions import PASSKEY_ALONE_POLICY, vote, write_policies
from tests.signers.node_records import logged_codes, stored_decision, stored_record
from tests.signers.world import DEMO_POLICY, VAULT, World, listening_node, now_ms
from wire.votes.vote_checks import holder_cards


@pytest.fixture
def device() -> Authenticator:
    """Return a passkey with the longest id that WebAuthn allows."""
    return Authenticator(id=secrets.token_bytes(1023))


@pytest.fixture
def passkey_world(world: World, device: Authenticator) -> World:
    """Return a world in which node a's votes also need the passkey."""
    world.nodes["a"].add_passkey(device.credential("blue key"))
    world.nodes["a"].set_method("passkey")
    return world


def start_code(world: World, request: Request, decisions: list[Any], name: str = "b") -> str:
    """What a node answers to a start with these decisions."""
    documents = replace(world.mailbox.shown(request), decisions=tuple(decisions))
    node, start = world.nodes[name], StartOrder("00" * 32, 1, (), documents)
    with pytest.raises(RefusalError) as caught:
        node.checks.check_start(stored_record(world, request, name), start, node.policy())
    return caught.value.code


# the card


@pytest.mark.core
def test_r7_a_card_change_is_a_new_version_and_reaches_the_coordinator(
    passkey_world: World, device: Authenticator
) -> None:
    card = passkey_world.card("a")
    assert (card.version, card.method, card.credentials) == (3, "passkey", (device.credential("blue key"),))
    passkey_world.sync("a")
    passkey_world.sync("a")
    sent = [body["cards"] for _, body in passkey_world.mailbox.calls]
    assert sent == [[card.to_json()], []]
    assert logged_codes(passkey_world) == ["card_changed", "card_changed"]


@pytest.mark.core
def test_r7_invalid_card_changes_and_a_fifth_passkey_are_refused(
    passkey_world: World, device: Authenticator
) -> None:
    node = passkey_world.nodes["a"]
    text = device.credential("blue key").fingerprint().hex()
    acts: dict[str, Callable[[], object]] = {
        "passkey_known": lambda: node.add_passkey(device.credential()),
        "last_passkey": lambda: node.remove_passkey(text),
        "unknown_passkey": lambda: node.remove_passkey("00" * 32),
        "method_unchanged": lambda: node.set_method("passkey"),
        "no_passkey": lambda: passkey_world.nodes["b"].set_method("both"),
    }
    for code, act in acts.items():
        with pytest.raises(NodeError) as caught:
            act()
        assert caught.value.code == code
    node.set_method("node")
    node.remove_passkey(text[:8])
    assert passkey_world.card("a").credentials == ()
    for _ in range(4):
        node.add_passkey(Authenticator().credential())
    with pytest.raises(NodeError, match="at most 4"):
        node.add_passkey(Authenticator().credential())


@pytest.mark.core
def test_r7_a_card_may_not_be_rolled_back(passkey_world: World) -> None:
    """b has seen a's third card; a coordinator that lists the second gets nowhere, with a or with b."""
    old = passkey_world.card("a")
    passkey_world.nodes["a"].set_method("both")
    passkey_world.open_request()
    passkey_world.sync()
    holders = (old, passkey_world.card("b"), passkey_world.card("c"))
    stale = passkey_world.open_request(manifest=passkey_world.manifest(group_id="group-2", holders=holders))
    passkey_world.sync()
    assert stored_record(passkey_world, stale, "b").code == "card_rolled_back"
    assert stored_record(passkey_world, stale, "a").code == "own_card_mismatch"


@pytest.mark.core
def test_r7_two_different_cards_with_the_same_version_are_refused(passkey_world: World) -> None:
    passkey_world.open_request()
    passkey_world.sync()
    unsigned = replace(passkey_world.card("a"), method="both")
    other = replace(unsigned, signature=passkey_world.nodes["a"].identity.sign(unsigned.signed_bytes()))
    holders = (other, passkey_world.card("b"), passkey_world.card("c"))
    second = passkey_world.open_request(manifest=passkey_world.manifest(group_id="group-2", holders=holders))
    passkey_world.sync()
    assert stored_record(passkey_world, second, "b").code == "card_conflict"


# counting


def test_r9_a_keygen_starts_only_after_both_the_node_and_the_passkey_approve(
    passkey_world: World, device: Authenticator
) -> None:
    request = passkey_world.open_request()
    passkey_world.approve(request)
    assert not request.ceremonies
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.finish(request)
    assert request.state == "succeeded"


def test_r7_without_the_passkey_no_node_takes_part(passkey_world: World) -> None:
    """The coordinator starts all the same."""
    request = passkey_world.open_request()
    passkey_world.approve(request)
    passkey_world.mailbox.attempt(request)
    passkey_world.sync()
    for name in passkey_world.names:
        assert stored_record(passkey_world, request, name).code == "missing_approval"


@pytest.mark.core
def test_forged_votes_are_refused_by_every_node(passkey_world: World, device: Authenticator) -> None:
    request, other = passkey_world.open_request(), passkey_world.request()
    passkey_world.approve(request)
    good = vote(passkey_world, request, device)
    forged = {
        "passkey_of_other_request": vote(passkey_world, other, device),
        "wrong_challenge": replace(vote(passkey_world, other, device), digest=good.digest),
        "unknown_credential": vote(passkey_world, request, Authenticator()),
        "unknown_approver": vote(passkey_world, request, device, node_id="quo-nobody"),
        "passkey_out_of_time": vote(passkey_world, request, device, time=request.intent.expires + 1),
        "wrong_origin": vote(passkey_world, request, device, origin="https://evil.example"),
        "wrong_rp_id": vote(passkey_world, request, device, rp_id="evil.example"),
        "cross_origin": vote(passkey_world, request, device, cross_origin=True),
        "wrong_type": vote(passkey_world, request, device, type="webauthn.create"),
        "user_not_verified": vote(passkey_world, request, device, flags=PRESENT),
        "forged_passkey": replace(good, signature=vote(passkey_world, other, device).signature),
        "bad_approval": None,
    }
    for name in passkey_world.names:
        for code, each in forged.items():
            shown = each.to_json() if each else {**good.to_json(), "more": 1}
            decisions = [*request.shown_decisions(), shown]
            assert start_code(passkey_world, request, decisions, name) == code, (name, code)


def test_a_reject_replayed_as_an_approve_is_refused(passkey_world: World, device: Authenticator) -> None:
    request = passkey_world.open_request()
    passkey_world.approve(request)
    turned = replace(vote(passkey_world, request, device, decision="reject"), decision="approve")
    decisions = [*request.shown_decisions(), turned.to_json()]
    assert start_code(passkey_world, request, decisions) == "wrong_challenge"


def test_a_vote_by_a_removed_passkey_is_refused(passkey_world: World, device: Authenticator) -> None:
    """The set in use lists it still; b has seen a's newer card in a request for another group."""
    key_gen = passkey_world.open_request()
    passkey_world.mailbox.vote(key_gen, vote(passkey_world, key_gen, device))
    passkey_world.run(key_gen)
    node = passkey_world.nodes["a"]
    node.add_passkey(Authenticator().credential())
    node.remove_passkey(device.credential("blue key").fingerprint().hex())
    passkey_world.ask.share_to(["a", "b"])
    passkey_world.sync("b")
    request = passkey_world.ask.share_to(["b", "c"])
    passkey_world.approve(request, "a", "b")
    stolen = vote(passkey_world, request, device)
    decisions = [*request.shown_decisions(), stolen.to_json()]
    for name in "ab":
        assert start_code(passkey_world, request, decisions, name) == "former_credential", name


@pytest.mark.core
def test_a_passkey_counts_as_removed_only_if_a_newer_card_lacks_it(
    passkey_world: World, device: Authenticator
) -> None:
    """The request may list a newer one than this node has seen."""
    request = passkey_world.request()
    cards, good = holder_cards(request.manifest, None), vote(passkey_world, request, device)
    check = partial(check_passkey_vote, good, request.intent, good.digest, cards)
    card = cards[good.node_id]
    for newest in (None, replace(card, version=1, credentials=()), replace(card, version=9)):
        check(newest)
    with pytest.raises(RefusalError, match="has been removed from the card"):
        check(replace(card, version=9, credentials=()))


# following


def test_r10_a_passkey_alone_does_not_approve_by_default(passkey_world: World, device: Authenticator) -> None:
    request = passkey_world.open_plain_request()
    passkey_world.sync()
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync()
    assert stored_decision(passkey_world, request) is None
    passkey_world.approve(request)
    passkey_world.finish(request)
    assert request.state == "succeeded"


def test_r10_a_passkey_alone_approves_if_the_node_rules_allow_it(
    passkey_world: World, device: Authenticator
) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    request = passkey_world.open_plain_request()
    passkey_world.approve(request, "b", "c")
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is None
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.finish(request)
    assert request.state == "succeeded"


@pytest.mark.core
def test_r10_a_valid_pushed_passkey_vote_makes_the_node_approve_without_a_sync(passkey_world, device):
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    request = passkey_world.open_plain_request()
    passkey_world.sync("a")
    node = listening_node(passkey_world, "a")
    for signer, is_followed in ((Authenticator(), False), (device, True)):
        event = StreamEvent(passkeys=(vote(passkey_world, request, signer),))
        node.handle_events([event])
        assert (node.identity.node_id in request.decisions) == is_followed
        assert not node.has_more


def test_r10_a_passkey_vote_takes_effect_without_a_sync_once_the_missing_pin_is_added(passkey_world, device):
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    passkey_world.store("a").pins.remove(passkey_world.node_id("b"))
    request = passkey_world.open_plain_request()
    passkey_world.sync("a")
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is None
    passkey_world.pin("a", passkey_world.card("b"), "b")
    passkey_world.nodes["a"].do_local_work()
    assert stored_decision(passkey_world, request) is not None


def test_r30_a_passkey_alone_decides_nothing_on_a_quarantined_node(
    passkey_world: World, device: Authenticator
) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY.replace("KeyGen", 'KeyGen", "Refresh', 1), "a")
    made = passkey_world.open_plain_request()
    passkey_world.approve(made, "b", "c")
    passkey_world.sync("a")
    passkey_world.mailbox.vote(made, vote(passkey_world, made, device))
    passkey_world.finish(made)
    shares = passkey_world.store("a").shares
    shares.set_quarantine(Quarantine(VAULT, "main", 2, "rolled_back", "went back", now_ms()))
    request = passkey_world.ask.refresh()
    passkey_world.sync("a")
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync("a")
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is None
    assert shares.lift_quarantine(VAULT)
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is not None


def test_r10_a_passkey_alone_approves_only_if_the_cards_method_is_passkey(
    passkey_world: World, device: Authenticator
) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    for method, decided in (("node", False), ("passkey", True)):
        passkey_world.nodes["a"].set_method(method)
        request = passkey_world.open_plain_request()
        passkey_world.sync()
        passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
        passkey_world.sync()
        passkey_world.sync()
        assert (stored_decision(passkey_world, request) is not None) == decided


@pytest.mark.parametrize("text", [PASSKEY_ALONE_POLICY, DEMO_POLICY])
def test_r10_method_both_always_waits_for_approval_on_the_node(
    passkey_world: World, device: Authenticator, text: str
) -> None:
    passkey_world.nodes["a"].set_method("both")
    write_policies(passkey_world, text, "a")
    request = passkey_world.open_plain_request()
    passkey_world.sync()
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync()
    assert (stored_decision(passkey_world, request), stored_record(passkey_world, request).verdict) == (
        None,
        "ask",
    )


@pytest.mark.parametrize(
    "changes", [{"origin": "https://evil.example"}, {"flags": PRESENT}, {"device": Authenticator()}]
)
def test_an_invalid_passkey_vote_does_not_make_the_node_approve(
    passkey_world: World, device: Authenticator, changes: dict[str, Any]
) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    request = passkey_world.open_plain_request()
    passkey_world.sync()
    voting = {"device": device} | changes
    passkey_world.mailbox.vote(request, vote(passkey_world, request, **voting))
    passkey_world.sync()
    passkey_world.sync()
    assert stored_decision(passkey_world, request) is None
    # Said once, and not asked for again.
    assert passkey_world.mailbox.calls[-3][1]["passkeys"] == {request.digest: "approve"}
    assert (
        sum(
            code in ("wrong_origin", "user_not_verified", "unknown_credential")
            for code in logged_codes(passkey_world)
        )
        == 1
    )
    # A good one takes its place.
    request.passkeys.clear()
    good = vote(passkey_world, request, device)
    passkey_world.nodes["a"].passkey_handler.receive([good])
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is not None


def test_a_passkey_vote_on_a_request_that_now_fails_the_checks_gets_a_refusal(
    passkey_world: World, device: Authenticator
) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    request = passkey_world.open_request()
    passkey_world.sync()
    passkey_world.store("a").pins.remove(passkey_world.node_id("b"))
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync("a")
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is None
    assert request.refusals[passkey_world.node_id("a")][0] == "unpinned_node"


def test_a_stored_vote_is_ignored_once_its_passkey_has_been_removed(
    passkey_world: World, device: Authenticator
) -> None:
    """The vote was good when it came; the node's rules let passkeys decide only after it was lost."""
    made = passkey_world.open_request()
    passkey_world.approve(made)
    passkey_world.mailbox.vote(made, vote(passkey_world, made, device))
    passkey_world.finish(made)
    passkey_world.nodes["a"].add_passkey(Authenticator().credential("spare key"))
    request = passkey_world.mailbox.add(passkey_world.ask.share_to("bc"))
    passkey_world.sync("a")
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync("a")
    kept_vote = passkey_world.store("a").passkeys.get(request.digest, passkey_world.node_id("a"))
    assert kept_vote is not None
    assert (kept_vote.code, stored_record(passkey_world, request).verdict) == ("", "ask")
    passkey_world.nodes["a"].remove_passkey(device.credential("blue key").fingerprint().hex())
    write_policies(passkey_world, PASSKEY_ALONE_POLICY.replace("KeyGen", "KeyGenFromKeyGroup", 1), "a")
    node = passkey_world.nodes["a"]
    assert not node.passkey_handler.apply_votes(node.policy())
    passkey_world.sync("a")
    assert stored_decision(passkey_world, request) is None


def test_votes_that_do_not_count_are_forgotten_with_their_request(passkey_world: World) -> None:
    """A hostile coordinator must not fill the disk with requests that nobody decides."""
    request = passkey_world.open_request()
    passkey_world.sync()
    passkey_world.mailbox.vote(request, vote(passkey_world, request, Authenticator()))
    passkey_world.sync("a")
    votes = passkey_world.store("a").passkeys
    assert votes.get(request.digest, passkey_world.node_id("a")) is not None
    passkey_world.nodes["b"].reject(stored_record(passkey_world, request, "b"), "no")
    passkey_world.nodes["b"].deliver()
    passkey_world.sync("a")
    assert passkey_world.store("a").requests.get(request.digest) is None
    assert votes.get(request.digest, passkey_world.node_id("a")) is None


def test_an_expired_vote_is_not_followed(passkey_world: World, device: Authenticator) -> None:
    write_policies(passkey_world, PASSKEY_ALONE_POLICY, "a")
    request = passkey_world.open_request(expires=now_ms() + 30_000)
    passkey_world.sync()
    # The node's clock is past it, and no more ahead of ours than a clock may be.
    passkey_world.store("a").set_setting("time_high_water", str(request.intent.expires + 1))
    passkey_world.mailbox.vote(request, vote(passkey_world, request, device))
    passkey_world.sync("a")
    kept_vote = passkey_world.store("a").passkeys.get(request.digest, passkey_world.node_id("a"))
    assert kept_vote is not None
    assert (kept_vote.code, stored_decision(passkey_world, request)) == ("expired", None)


def test_a_passkey_vote_obtained_for_another_request_than_shown_approves_neither(
    passkey_world: World, device: Authenticator
) -> None:
    """A lying page has the person sign for B; the words that the node prints are B's, and it asks."""
    shown = passkey_world.open_request(description="Pay the rent")
    meant = passkey_world.open_request(
        manifest=passkey_world.manifest(group_id="group-2"), description="Steal"
    )
    passkey_world.sync()
    passkey_world.mailbox.vote(meant, vote(passkey_world, meant, device))
    passkey_world.sync()
    assert stored_decision(passkey_world, meant) is None
    # Nor does the vote pass for what the person saw.
    moved = replace(vote(passkey_world, meant, device), digest=shown.intent.digest())
    passkey_world.mailbox.vote(shown, moved)
    passkey_world.sync()
    assert stored_decision(passkey_world, shown) is None
    assert "wrong_challenge" in logged_codes(passkey_world)


def test_r13_a_passkey_rejection_makes_the_holders_node_reject_at_once(
    passkey_world: World, device: Authenticator
) -> None:
    request = passkey_world.open_request()
    passkey_world.approve(request)
    passkey_world.mailbox.vote(
        request, vote(passkey_world, request, device, decision="reject", reason="not mine")
    )
    passkey_world.sync("a")
    decided = stored_decision(passkey_world, request)
    assert decided is not None
    assert (decided.decision, decided.reason) == ("reject", "not mine")
    with pytest.raises(RefusalError, match="rejected"):
        passkey_world.nodes["a"].approve(stored_record(passkey_world, request))


def test_r13_a_passkey_rejection_blocks_the_start_even_if_an_approval_follows(
    passkey_world: World, device: Authenticator
) -> None:
    request = passkey_world.open_request()
    passkey_world.approve(request)
    rejected = vote(passkey_world, request, device, decision="reject", reason="not mine")
    decisions = [*request.shown_decisions(), rejected.to_json()]
    assert start_code(passkey_world, request, decisions) == "rejected"
    # For ever, also where the coordinator forgets it.
    approved = vote(passkey_world, request, device)
    assert start_code(passkey_world, request, [*request.shown_decisions(), approved.to_json()]) == "rejected"


@pytest.mark.core
def test_r13_a_rejection_by_an_unknown_passkey_is_ignored(
    passkey_world: World, device: Authenticator
) -> None:
    request = passkey_world.open_request()
    forged = vote(passkey_world, request, Authenticator(), decision="reject", reason="not mine")
    checks, digest = passkey_world.nodes["b"].checks, request.intent.digest()
    assert checks.record_vetoes(request.manifest, None, digest, passkeys=[forged]) is False
    taken_back = vote(passkey_world, request, device, decision="withdraw", reason="lost")
    assert checks.record_vetoes(request.manifest, None, digest, passkeys=[taken_back, taken_back]) is True


def test_r13_a_passkey_withdrawal_withdraws_the_nodes_approval(
    passkey_world: World, device: Authenticator
) -> None:
    request = passkey_world.open_request()
    passkey_world.approve(request)
    passkey_world.mailbox.vote(
        request, vote(passkey_world, request, device, decision="withdraw", reason="lost")
    )
    passkey_world.sync("a")
    decided = stored_decision(passkey_world, request)
    assert decided is not None
    assert decided.decision == "withdraw"


def test_r9_a_falling_counter_is_logged(passkey_world: World, device: Authenticator) -> None:
    first, second = (
        passkey_world.open_request(),
        passkey_world.open_request(manifest=passkey_world.manifest(group_id="group-2")),
    )
    passkey_world.sync()
    passkey_world.mailbox.vote(first, vote(passkey_world, first, device, counter=9))
    passkey_world.sync("a")
    passkey_world.mailbox.vote(second, vote(passkey_world, second, device, counter=3, time=now_ms() + 1))
    passkey_world.sync("a")
    assert logged_codes(passkey_world).count("counter_fell") == 1


def test_a_running_node_sees_a_card_that_the_command_line_changed(passkey_world: World) -> None:
    other = passkey_world._open("a", passkey_world.store("a"))
    other.set_method("both")
    request = passkey_world.open_request()
    passkey_world.sync()
    assert stored_record(passkey_world, request).verdict == "ask"
    assert (
        passkey_world.nodes["a"]
        .checks.check_request(stored_record(passkey_world, request).documents(), other.policy())
        .voter
    )

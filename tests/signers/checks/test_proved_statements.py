"""An identity key without a share vouches for no new node, backup, unfrozen vault or payment (R43)."""

from dataclasses import replace

import pytest

from signers.checks.share_sets import retired_shares
from signers.coordinator.responses import StartOrder
from signers.errors import RefusalError
from signers.workflow.shares.successor_statements import SuccessorStatements
from tests.signers.builders import vault_policy
from tests.signers.holder_actions import change_policy, relay_not_frozen, write_policies
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.proved_vaults import announce, complete, ids, world
from tests.signers.sign_requests import text_to_sign
from tests.signers.world import ASK_POLICY, GROUP, VAULT
from wire.ceremonies.share_set_statement import ERASED, SAVED
from wire.history.proofs import needs_further_proofs

__all__ = ["world"]
pytestmark = pytest.mark.security
FORGERIES = ["none", "no proof", "another holder's proof"]


def forge(forgery, own, other):
    """Return a holder's statement as somebody could show it who has only that holder's identity key."""
    return replace(own, proof={"none": own.proof, "no proof": b""}.get(forgery, other.proof))


def name_in_rule(world, names):
    rule = (
        '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nrequesters = ["*"]\ntexts_only = true\naction = "auto"\n'
    )
    write_policies(world, f"version = 7\n{rule}not_frozen_by = {[*ids(world, names)]}\n", "s")


@pytest.mark.parametrize("forgery", FORGERIES)
def test_a_not_frozen_statement_needs_a_share(world, forgery):
    name_in_rule(world, "cd")
    questions = {each.holder: each for each in relay_not_frozen(world, "s")}
    own, other = (relay_not_frozen(world, x, [questions[world.node_id(x)]])[0] for x in "cd")
    assert world.nodes["s"].not_frozen._accept(forge(forgery, own, other)) == (forgery == "none")
    assert bool(world.store("s").freezes.not_frozen_at(VAULT, world.node_id("c"))) == (forgery == "none")


def test_a_removed_holder_states_nothing_with_its_old_share_once_the_node_knows_of_the_removal(world):
    name_in_rule(world, "d")
    world.names = list("abc")
    world.run(world.ask.reshare("abc"))
    announce(world, "s")
    (answer,) = relay_not_frozen(world, "d", relay_not_frozen(world, "s"))
    relay_not_frozen(world, "s", [answer])
    assert not world.store("s").freezes.not_frozen_at(VAULT, world.node_id("d"))


def test_a_holder_of_two_groups_proves_the_share_that_the_asker_has_too(world):
    world.run(world.ask.share_to("as"))
    name_in_rule(world, "a")
    world.store("s").anchors.unfile(
        [world.mailbox.groups[GROUP].certificate.hash()], VAULT, world.nodes["s"].data_key
    )
    relay_not_frozen(world, "s", relay_not_frozen(world, "a", relay_not_frozen(world, "s")))
    assert world.store("s").freezes.not_frozen_at(VAULT, world.node_id("a"))


@pytest.mark.parametrize("forgery", FORGERIES)
def test_a_saved_statement_needs_the_share(world, forgery):
    world.save_shares(*"bc")
    (own,), (other,) = (world.nodes[name].policy_sync._successors.sign(VAULT) for name in "bc")
    successors: SuccessorStatements = world.nodes["a"].policy_sync._successors
    successors.record(VAULT, [forge(forgery, own, other)], ())
    saved = retired_shares.list_stating_nodes(
        world.store("a"), SAVED, world.mailbox.groups[GROUP].certificate.hash()
    )
    assert saved == ({world.node_id("b")} if forgery == "none" else set())


def test_a_proved_statement_about_anything_else_does_not_count_as_a_backup(world):
    world.save_shares("b")
    author, (share,) = world.nodes["b"].policy_sync._successors, world.store("b").shares.active()
    (saved,) = author.sign(VAULT)
    others = ({"state": ERASED}, {"session_id": bytes(32)}, {"group_id": "unknown"})
    statements = [author._sign_and_prove(replace(saved, **each), share) for each in others]
    world.nodes["a"].policy_sync._successors.record(VAULT, statements, ())
    live = world.mailbox.groups[GROUP].certificate.hash()
    assert not retired_shares.list_stating_nodes(world.store("a"), SAVED, live)


@pytest.mark.parametrize("forgery", FORGERIES)
@pytest.mark.parametrize("way", ["received", "stored by an earlier release"])
def test_an_introduction_needs_a_share_of_the_set_that_deals(world, forgery, way):
    node = world.nodes["a"]
    node.store.database.execute("DELETE FROM pins WHERE node_id = ?", ids(world, "x"))
    write_policies(world, f'introductions = ["*"]\n{ASK_POLICY}', "a")
    request = world.ask.reshare("abx")
    assert code_after_sync(world, request, "a") == "unpinned_node"
    world.sync(*"bc")
    own, other = (world.store(name).introductions.for_request(request.digest)[0] for name in "bc")
    add = node.introduction_exchange._receive if way == "received" else node.store.introductions.add
    added = [add(each) for each in (forge(forgery, own, other), other)]
    assert added == [forgery == "none" or way != "received", True]
    try:
        is_accepted = node.check(stored_record(world, request)).voter
    except RefusalError:
        is_accepted = False
    assert is_accepted == (forgery == "none")


@pytest.mark.parametrize("forgery", FORGERIES)
def test_an_approval_beyond_the_signers_needs_a_share(world, forgery):
    assert not needs_further_proofs(
        text_to_sign(world).intent, world.mailbox.groups[GROUP].manifest, vault_policy()
    )
    complete(world, change_policy(world, required_approvals=3), "ab")
    announce(world, "abcd")
    write_policies(world, ASK_POLICY, *"abcd")
    request = text_to_sign(world, "another")
    world.sync(*"abcd")
    a, b, c, d = (world.nodes[name].approve(stored_record(world, request, name)) for name in "abcd")
    # The approval of b, who signs, is as a node of the previous release gives it.
    decisions = tuple(each.to_json() for each in (a, replace(b, proof=b""), forge(forgery, c, d)))
    order = StartOrder(
        "00" * 32, 1, ids(world, "ab"), replace(world.mailbox.shown(request), decisions=decisions)
    )
    try:
        refusal = (
            world.nodes["a"].checks.check_start(
                stored_record(world, request), order, world.nodes["a"].policy()
            )
            and ""
        )
    except RefusalError as error:
        refusal = error.code
    assert refusal == ("" if forgery == "none" else "missing_approval")


def start_without_proof_of_c(world, request, voters="abc", checker="a", dealers="ab"):
    """Return the refusal of a start for which c has approved with only its identity key."""
    world.mailbox._decide = lambda decision: None  # The coordinator starts and completes nothing itself.
    world.sync(*voters)
    votes = (world.nodes[name].approve(stored_record(world, request, name)) for name in voters)
    decisions = (replace(x, proof=b"") if x.node_id == world.node_id("c") else x for x in votes)
    shown = replace(world.mailbox.shown(request), decisions=tuple(each.to_json() for each in decisions))
    node, order = world.nodes[checker], StartOrder("00" * 32, 1, ids(world, dealers), shown)
    try:
        node.checks.check_start(stored_record(world, request, checker), order, node.policy())
    except RefusalError as error:
        return error.code
    return ""


@pytest.fixture
def needs_three(world):
    world.run(world.ask.share_to("as"))
    complete(world, change_policy(world, required_approvals=3), "ab")
    announce(world, "abcds")
    write_policies(world, ASK_POLICY, *"abcd")
    return world


@pytest.mark.parametrize(
    "ask",
    [
        lambda world: world.ask.share_to("ab"),
        lambda world: world.ask.share_to("ac"),
        lambda world: world.ask.erase(world.group_id("as")),
    ],
    ids=["new group", "new group with that holder", "erase"],
)
def test_an_approval_beyond_the_dealers_needs_a_share_unless_the_dealer_accepts_its_loss(needs_three, ask):
    request = ask(needs_three)
    assert start_without_proof_of_c(needs_three, request) == "unproved_approval"
    assert start_without_proof_of_c(needs_three, request, dealers="ac") == "unproved_approval"
    assert needs_three.command("a", "changes", "accept", request.digest, "--yes").exit_code == 0
    assert start_without_proof_of_c(needs_three, request) == ""


def test_a_holder_who_stays_in_a_reshared_group_proves_its_share_only_in_the_ceremony(needs_three):
    assert start_without_proof_of_c(needs_three, needs_three.ask.reshare("abc")) == ""


def test_an_unproved_approval_does_no_harm_if_enough_others_are_proved(needs_three):
    assert start_without_proof_of_c(needs_three, needs_three.ask.share_to("ab"), "abcd") == ""


def test_a_dealer_needs_no_proof_of_its_own_share(needs_three):
    request = needs_three.ask.share_to("ab")
    assert start_without_proof_of_c(needs_three, request, checker="c", dealers="ac") == ""


def test_a_receiver_that_does_not_deal_leaves_the_proofs_to_the_dealers(needs_three):
    request = needs_three.ask.share_to("ac")
    assert start_without_proof_of_c(needs_three, request, checker="c") == ""


def test_a_request_for_new_shares_with_three_approvals_runs_to_its_end(needs_three):
    request = needs_three.ask.share_to("ab")
    needs_three.run(request)
    started = needs_three.nodes["a"].checks.load_started(request.digest, ids(needs_three, "ab"))
    assert needs_three.node_id("c") in started.attempt.approvers - started.attempt.unproved


def test_a_pending_policy_needs_the_same_proofs_and_gets_them(world):
    write_policies(world, ASK_POLICY, *"abcd")
    change = change_policy(world, required_approvals=3)
    world.sync(*"ad")
    for name in "ad":
        world.nodes[name].approve(stored_record(world, change, name))
    assert start_without_proof_of_c(world, text_to_sign(world, "one")) == "pending_change"
    assert start_without_proof_of_c(world, text_to_sign(world, "two"), "abcd") == ""


def test_no_acceptance_lets_an_unproved_approval_count_for_a_payment(needs_three):
    request = text_to_sign(needs_three, "another")
    assert start_without_proof_of_c(needs_three, request) == "missing_approval"
    needs_three.command("a", "changes", "accept", request.digest, "--yes")
    assert start_without_proof_of_c(needs_three, request) == "missing_approval"


def test_an_approval_has_no_needless_proof(world):
    write_policies(world, ASK_POLICY, "a")

    def has_proof(request):
        world.sync("a")
        return bool(world.nodes["a"].approve(stored_record(world, request)).proof)

    assert not has_proof(text_to_sign(world, "before"))
    assert has_proof(change_policy(world, required_approvals=3))
    assert has_proof(text_to_sign(world, "while the change is pending"))
    assert not has_proof(world.ask.refresh())

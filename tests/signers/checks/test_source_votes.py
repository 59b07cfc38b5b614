"""Tests of the checks before a node's first message: it counts the votes itself and verifies the dealers
(47; R13, R21, R30).
"""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from mpc.signing import EARLY
from signers.coordinator.responses import StartOrder
from signers.errors import RefusalError
from signers.store.tables.requests import PEER, RULE
from signers.store.tables.shares import Quarantine
from tests.refusals import refusal_code
from tests.signers.vault_history import MAIN, SIGNING, SPARE, VAULT, Proposal, VaultHistory
from wire.votes.approval import APPROVE, REJECT, WITHDRAW, NodeApproval


def approved_recovery(vault: VaultHistory) -> Proposal:
    """A Recovery of c's place for x, approved by two Recovery holders and everybody who will receive."""
    return vault.decide(vault.recover({"c": "x"}), *"fgabx")


def without_decisions(vault: VaultHistory, proposal: Proposal, name: str) -> Proposal:
    kept = tuple(each for each in proposal.decisions if each.node_id != vault.id(name))
    return replace(proposal, decisions=kept)


def test_an_approved_request_starts_at_every_participant(vault: VaultHistory) -> None:
    for name in "fgabx":
        assert vault.start(name, approved_recovery(vault), "fg").voter


def test_r20_only_a_sign_request_may_start_an_early_attempt(vault: VaultHistory) -> None:
    """With what travelled with the approvals; nothing else may."""
    signing = vault.decide(vault.sign(), *"ab")
    assert vault.start("a", signing, "ab", attempt=EARLY).voter
    assert (
        refusal_code(RefusalError, lambda: vault.start("a", approved_recovery(vault), "fg", attempt=EARLY))
        == "too_many_attempts"
    )


# approvals


@pytest.mark.parametrize("name", ["f", "b", "x"])
def test_a_start_is_refused_if_the_source_or_target_group_lacks_an_approval(
    vault: VaultHistory, name: str
) -> None:
    proposal = without_decisions(vault, approved_recovery(vault), name)
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "missing_approval"


def test_approvals_of_any_t_source_holders_allow_the_start(vault: VaultHistory) -> None:
    other = vault.decide(vault.recover({"c": "x"}), *"ghabx")
    assert vault.start("a", other, "gh").voter
    assert vault.start("a", other, "gh", attempt=5).voter


def test_a_forged_approval_of_a_source_holder_is_refused(vault: VaultHistory) -> None:
    proposal = without_decisions(vault, approved_recovery(vault), "f")
    forged = NodeApproval(
        digest=proposal.intent.digest(),
        decision=APPROVE,
        node_id=vault.id("f"),
        time=proposal.intent.not_before,
    ).signed_by(vault.members["y"].identity.sign)
    proposal = replace(proposal, decisions=(*proposal.decisions, forged))
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "forged_approval"


def test_an_approval_of_an_earlier_request_is_refused(vault: VaultHistory) -> None:
    earlier = vault.decide(vault.recover({"c": "x"}), "f").decisions
    proposal = without_decisions(vault, approved_recovery(vault), "f")
    proposal = replace(proposal, decisions=(*proposal.decisions, *earlier))
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "approval_of_other_request"


def test_an_approval_by_a_node_without_a_vote_is_refused(vault: VaultHistory) -> None:
    for name in "dy":
        judge = partial(vault.start, "a", vault.decide(approved_recovery(vault), name), "fg")
        assert refusal_code(RefusalError, judge) == "unknown_approver"


def test_a_former_member_has_no_vote(vault: VaultHistory) -> None:
    vault.run(vault.recover({"c": "x"}), "fg")
    proposal = vault.decide(vault.refresh(), *"abxc")
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "ab")) == "unknown_approver"


@pytest.mark.security
def test_a_replaced_node_has_no_vote_where_it_still_holds_a_share(vault: VaultHistory) -> None:
    """Node d, in both groups, was replaced in Main: its old share of the signing group decides nothing."""
    vault.run(vault.reshare("abd", 2), "ab")
    vault.run(vault.recover({"d": "x"}), "fg")
    vault.members["e"].store.anchors.revoke(VAULT, vault.id("d"))
    proposal = vault.decide(vault.reshare("ey", 2, SIGNING, replaces={"d": "y"}), *"dey")
    assert refusal_code(RefusalError, lambda: vault.start("e", proposal, "de")) == "missing_approval"


def test_two_approvals_by_one_holder_count_once(vault: VaultHistory) -> None:
    """Approving twice, and once for each of two groups."""
    twice = vault.decide(without_decisions(vault, approved_recovery(vault), "g"), "f")
    assert refusal_code(RefusalError, lambda: vault.start("a", twice, "fg")) == "missing_approval"


def test_a_holder_of_both_groups_votes_once_in_each(vault: VaultHistory) -> None:
    proposal = vault.decide(vault.share_to("ax", 2), *"ax")
    assert refusal_code(RefusalError, lambda: vault.start("x", proposal, "ab")) == "missing_approval"
    proposal = vault.decide(proposal, "b")
    assert vault.start("x", proposal, "ab").voter


@pytest.mark.parametrize("offset", [-60_000, 48 * 3600 * 1000])
def test_an_approval_dated_outside_the_requests_lifetime_is_refused(vault: VaultHistory, offset: int) -> None:
    whole = approved_recovery(vault)

    def dated(name: str, decision: str) -> NodeApproval:
        return NodeApproval(
            digest=whole.intent.digest(),
            decision=decision,
            node_id=vault.id(name),
            time=whole.intent.not_before + offset,
        ).signed_by(vault.members[name].identity.sign)

    # Whoever takes an approval back may do so at any time.
    proposal = replace(whole, decisions=(*whole.decisions, dated("h", WITHDRAW)))
    assert vault.start("a", proposal, "fg").voter
    proposal = without_decisions(vault, whole, "f")
    proposal = replace(proposal, decisions=(*proposal.decisions, dated("f", APPROVE)))
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "approval_out_of_time"


# rejections and withdrawals


def test_r13_a_source_holders_rejection_blocks_the_start_even_if_later_omitted(vault: VaultHistory) -> None:
    rejected = vault.decide(approved_recovery(vault), "h", decision=REJECT)
    assert refusal_code(RefusalError, lambda: vault.start("a", rejected, "fg")) == "rejected"
    # It is remembered, whatever the coordinator shows later.
    intent_of_it = replace(rejected, decisions=rejected.decisions[:-1])
    assert refusal_code(RefusalError, lambda: vault.start("a", intent_of_it, "fg")) == "rejected"


def test_a_withdrawn_approval_does_not_count(vault: VaultHistory) -> None:
    proposal = approved_recovery(vault)
    withdrawn = vault.decide(without_decisions(vault, proposal, "f"), "f", decision=WITHDRAW)
    assert refusal_code(RefusalError, lambda: vault.start("a", withdrawn, "fg")) == "missing_approval"
    # Nor does showing the old approval again bring it back.
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "missing_approval"
    # Others can take its place in a t-of-n vote.
    third = vault.decide(proposal, "h")
    assert refusal_code(RefusalError, lambda: vault.start("a", third, "fg")) == "bad_dealers"
    assert vault.start("a", third, "gh").voter


def test_a_target_holders_withdrawal_blocks_the_start(vault: VaultHistory) -> None:
    proposal = vault.decide(approved_recovery(vault), "b", decision=WITHDRAW)
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "missing_approval"


def test_a_nodes_own_withdrawal_blocks_the_start_even_if_later_omitted(vault: VaultHistory) -> None:
    proposal = approved_recovery(vault)
    withdrawn = vault.decide(without_decisions(vault, proposal, "a"), "a", decision=WITHDRAW)
    assert refusal_code(RefusalError, lambda: vault.start("a", withdrawn, "fg")) == "withdrawn"
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "withdrawn"


def test_r13_a_withdrawal_learned_in_round_0_is_recorded_once_and_blocks_the_start(
    vault: VaultHistory,
) -> None:
    proposal = approved_recovery(vault)
    checks, digest = vault.members["a"].checks, proposal.intent.digest()
    rosters = proposal.manifest, proposal.source_manifest
    news = vault.decide(proposal, "g", decision=WITHDRAW).decisions
    assert checks.record_vetoes(*rosters, digest, proposal.decisions) is False
    assert checks.record_vetoes(*rosters, digest, (*news, *proposal.decisions, *news)) is True
    assert checks.record_vetoes(*rosters, digest, news) is False
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "missing_approval"


def test_r13_vetoes_by_non_holders_or_for_other_requests_are_ignored(vault: VaultHistory) -> None:
    """Round 0 shows decisions that a lying peer may have written."""
    proposal, other = approved_recovery(vault), vault.recover({"c": "x"})
    checks, digest = vault.members["a"].checks, proposal.intent.digest()
    (stranger,) = vault.decide(replace(proposal, decisions=()), "y", decision=REJECT).decisions
    (elsewhere,) = vault.decide(other, "g", decision=WITHDRAW).decisions
    said = (stranger, replace(stranger, node_id=vault.id("g")), elsewhere)
    assert checks.record_vetoes(proposal.manifest, proposal.source_manifest, digest, said) is False
    kept = vault.members["a"].store.requests.decisions
    assert [*kept(digest.hex()), *kept(other.intent.digest().hex())] == []
    assert vault.start("a", proposal, "fg").voter


def test_r13_a_stored_decision_changes_only_from_approve_to_withdraw_to_reject(vault: VaultHistory) -> None:
    proposal = vault.recover({"c": "x"})
    requests = vault.members["a"].store.requests
    approve, withdraw, reject = (
        vault.decide(proposal, "f", decision=decision).decisions[0]
        for decision in (APPROVE, WITHDRAW, REJECT)
    )
    assert requests.add_decision(approve, PEER)
    assert requests.add_decision(withdraw, PEER)
    assert not requests.add_decision(approve, PEER)
    assert requests.add_decision(reject, PEER)
    assert not requests.add_decision(withdraw, PEER)
    assert requests.decisions(proposal.intent.digest().hex()) == [reject]


# dealers


@pytest.mark.parametrize(
    "dealers",
    ["", "f", "fgh", "ff", "fh", "ab", "fx"],
    ids=["none", "too few", "too many", "twice", "not approved", "of another group", "a receiver"],
)
def test_r21_exactly_t_eligible_holders_who_approved_deal(vault: VaultHistory, dealers: str) -> None:
    assert (
        refusal_code(RefusalError, lambda: vault.start("a", approved_recovery(vault), dealers))
        == "bad_dealers"
    )


def test_r21_a_holder_that_is_not_eligible_does_not_deal(vault: VaultHistory) -> None:
    proposal = vault.recover({"c": "x"}).but(eligible=vault.ids("fg"))
    proposal = vault.decide(proposal, *"fghabx")
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "gh")) == "bad_dealers"


@pytest.mark.core
def test_r6_a_replaced_node_is_refused_as_a_dealer(vault: VaultHistory) -> None:
    proposal = vault.decide(approved_recovery(vault), "h")
    vault.members["a"].store.anchors.revoke(VAULT, vault.id("f"))
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "bad_dealers"
    assert vault.start("a", proposal, "gh").voter


@pytest.mark.core
def test_a_start_order_with_invalid_dealers_or_signers_is_refused(vault: VaultHistory) -> None:
    """Who deals or signs is the coordinator's word."""
    checks = vault.members["a"].checks
    for proposal, make, cases in (
        (vault.refresh(), checks.session_context, ("ax", "aa", "")),
        (vault.sign(), checks.signing_context, ("ax",)),
    ):
        checked, documents = vault.judge("a", proposal), vault.documents(proposal)
        for dealers in cases:
            start = StartOrder("00" * 32, 1, vault.ids(dealers), documents)
            assert refusal_code(RefusalError, partial(make, checked, start)) == "bad_session", dealers
    others = StartOrder("00" * 32, 1, vault.ids("bc"), documents)
    assert refusal_code(RefusalError, lambda: checks.signing_context(checked, others)) == "not_a_participant"


def test_a_refresh_with_dealers_from_another_group_is_refused(vault: VaultHistory) -> None:
    proposal = vault.decide(vault.refresh(), *"abc")
    assert vault.start("c", proposal, "ab").voter
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "bad_dealers"


def test_a_keygen_start_that_names_dealers_is_refused(tmp_path: Path) -> None:
    other = VaultHistory(tmp_path / "other", "abc")
    try:
        proposal = other.decide(other.key_gen("abc"), *"abc")
        assert refusal_code(RefusalError, lambda: other.start("a", proposal, "ab")) == "bad_dealers"
        assert other.start("a", proposal).voter
    finally:
        other.close()


def test_a_start_order_for_a_policy_change_is_refused(vault: VaultHistory) -> None:
    proposal = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "ab")) == "no_ceremony"


def test_a_node_that_neither_deals_nor_receives_refuses_to_start(vault: VaultHistory) -> None:
    proposal = vault.decide(approved_recovery(vault), "h")
    assert refusal_code(RefusalError, lambda: vault.start("h", proposal, "fg")) == "not_a_participant"


def test_r13_a_node_that_was_only_notified_refuses_to_start(vault: VaultHistory) -> None:
    proposal = vault.decide(approved_recovery(vault), "c")
    assert refusal_code(RefusalError, lambda: vault.start("c", proposal, "fg")) == "not_approved_here"


def test_a_start_is_refused_if_a_set_was_superseded_after_the_approval(vault: VaultHistory) -> None:
    proposal = approved_recovery(vault)
    vault.run(vault.refresh(SPARE), "fg")
    assert refusal_code(RefusalError, lambda: vault.start("f", proposal, "fg")) == "source_superseded"
    vault.run(vault.refresh(MAIN), "ab")
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg")) == "target_superseded"


def test_a_start_with_other_manifests_than_approved_is_refused(vault: VaultHistory) -> None:
    proposal = approved_recovery(vault)
    lowered = replace(proposal.manifest, threshold=3).encode().decode()
    assert (
        refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg", manifest=lowered))
        == "manifest_hash_mismatch"
    )
    other = vault.sets[SIGNING].manifest.encode().decode()
    assert refusal_code(RefusalError, lambda: vault.start("a", proposal, "fg", source_manifest=other)) == (
        "manifest_hash_mismatch"
    )


# R30


def quarantine_node(vault: VaultHistory, name: str) -> None:
    missing = Quarantine(VAULT, "main", 2, "rolled_back", "ask for a Refresh", 1)
    vault.members[name].store.shares.set_quarantine(missing)


def test_r30_a_quarantined_node_may_receive_a_share_but_not_deal(vault: VaultHistory) -> None:
    quarantine_node(vault, "a")
    refresh = vault.decide(vault.refresh(), *"abc")
    assert refusal_code(RefusalError, lambda: vault.start("a", refresh, "ab")) == "quarantined"
    # In which it only receives, a person may let it take part.
    assert vault.start("a", refresh, "bc").voter


def test_r30_a_quarantined_node_refuses_a_request_in_which_it_would_only_deal(vault: VaultHistory) -> None:
    quarantine_node(vault, "a")
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.share_to("xy", 2))) == "quarantined"


def test_r30_a_rule_alone_does_not_let_a_quarantined_node_take_part(vault: VaultHistory) -> None:
    refresh = vault.decide(vault.refresh(), *"abc")
    approval = next(each for each in refresh.decisions if each.node_id == vault.id("a"))
    vault.members["a"].store.requests.add_decision(approval, RULE)
    quarantine_node(vault, "a")
    assert refusal_code(RefusalError, lambda: vault.start("a", refresh, "bc")) == "not_automatic"

"""A node catches up with a vault's changes in whichever order it learns of them and of share sets (R12)."""

from dataclasses import replace

import pytest

from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import (
    approve_on_node,
    record_governance_change,
    verified,
    withdraw,
)
from tests.signers.holder_actions import change_policy as withdrawable_change
from tests.signers.holder_actions import is_accepted
from tests.signers.node_records import stored_record
from tests.signers.proved_vaults import announce
from tests.signers.vault_history import MAIN, SIGNING, SPARE, VAULT, VaultHistory
from wire.intents.intent import NAMED_FREEZES_SINCE

pytestmark = [pytest.mark.unproved, pytest.mark.security]


def change_policy(vault: VaultHistory, approvers: str = "ab", **changes):
    change = vault.decide(vault.change_policy(**changes or {"erase_grace": 1}), *approvers)
    record_governance_change(vault, change)
    return vault.decrees[-1]


def run(vault: VaultHistory, proposal, dealers: str, told: str = "d"):
    """Run a ceremony, show its result to node `told`, and return the request with its certificate."""
    certificate = vault.run(proposal, dealers).certificate
    member = vault.members[told]
    member.store.anchors.trust(certificate, VAULT, member.data_key, group_id=proposal.manifest.group_id)
    return vault.decree(proposal, certificate.encode())


def show_group(vault: VaultHistory, group_id: str, name: str) -> None:
    """Let a node learn of a group while the group's dealers are still the holders."""
    member = vault.members[name]
    member.store.anchors.trust(vault.sets[group_id].certificate, VAULT, member.data_key, group_id=group_id)


def deliver(vault: VaultHistory, *changes, to: str = "d") -> None:
    certificates = [each.encode() for each in vault.certificates]
    vault.members[to].checks.update_history(vault.anchor(to), certificates, changes)


def test_a_change_is_accepted_after_a_refresh_even_one_under_the_old_policy(vault: VaultHistory) -> None:
    refresh = vault.refresh()
    change = change_policy(vault)
    run(vault, refresh, "ab")
    deliver(vault, change)
    assert vault.anchor("d").policy_hash == vault.policy.hash()


def test_changes_by_former_holders_need_the_proof_that_the_new_holders_act_under_them(
    vault: VaultHistory,
) -> None:
    changes = [change_policy(vault), change_policy(vault, erase_grace=2)]
    reshare = run(vault, vault.reshare("bxy", 2), "ab")
    assert refusal_code(RefusalError, lambda: deliver(vault, *changes)) == "bad_decree"
    deliver(vault, *changes, reshare)
    assert vault.anchor("d").policy_hash == vault.policy.hash()


def test_a_change_from_before_a_threshold_increase_is_accepted_only_with_later_proof(
    vault: VaultHistory,
) -> None:
    change = change_policy(vault)
    reshare = run(vault, vault.reshare("abc", 3), "ab")
    assert refusal_code(RefusalError, lambda: deliver(vault, change)) == "bad_decree"
    deliver(vault, change, reshare)


def test_former_holders_cannot_confirm_their_own_change(vault: VaultHistory) -> None:
    old_set = vault.sets[MAIN]
    honest = run(vault, vault.reshare("cxy", 2), "ab")
    vault.sets[MAIN] = old_set
    forged = [change_policy(vault), change_policy(vault, erase_grace=2)]
    rival = run(vault, vault.refresh(), "ab", told="a")
    by_signing_group = run(vault, vault.refresh(SIGNING), "de")
    for proof in (honest, rival, by_signing_group):
        assert refusal_code(RefusalError, lambda proof=proof: deliver(vault, *forged, proof)) == "bad_decree"


def test_a_confirmed_policy_confirms_only_its_real_predecessor(vault: VaultHistory) -> None:
    first = vault.policy
    forged = change_policy(vault, erase_grace=3)
    forged_policy, vault.policy = vault.policy, first
    real = vault.change_policy(erase_grace=1)
    vault.policy = real.new_policy
    reshare = run(vault, vault.reshare("cxy", 2), "ab")
    false_link = vault.decree(real.but(policy_hash=forged_policy.hash()))
    assert refusal_code(RefusalError, lambda: deliver(vault, forged, false_link, reshare)) == "bad_decree"
    assert vault.anchor("d").policy_hash == first.hash()


@pytest.mark.parametrize("way", ["RoleChange", "Recovery"])
def test_a_change_is_accepted_after_the_main_group_has_moved(vault: VaultHistory, way: str) -> None:
    change = change_policy(vault)
    if way == "RoleChange":
        move = vault.decree(vault.decide(vault.change_role(SIGNING), *"abde"))
    else:
        recovery = vault.recover_into("main-2", "xy", 2)
        move = vault.decree(recovery, vault.run(recovery, "fg").certificate.encode())
    deliver(vault, move)
    assert refusal_code(RefusalError, lambda: deliver(vault, change)) == "bad_decree"
    deliver(vault, change, move)
    assert vault.anchor("d").policy_hash == vault.policy.hash()


@pytest.mark.parametrize(
    ("group", "holders", "role", "accepted"),
    [
        (SIGNING, "xy", "main", True),
        (SIGNING, "xy", "signing", False),
        (MAIN, "xy", "signing", True),
        (MAIN, "xy", "main", False),
    ],
)
def test_a_promotion_is_accepted_if_a_group_has_other_holders_and_its_new_role(
    vault: VaultHistory, group: str, holders: str, role: str, accepted: bool
) -> None:
    show_group(vault, SIGNING, "f")
    promotion = vault.decree(vault.decide(vault.change_role(SIGNING, old_main="signing"), *"abde"))
    reshare = vault.reshare(holders, 2, group).with_manifest(vault.manifest(group, holders, 2, role, 2))
    run(vault, reshare, "de" if group == SIGNING else "ab", told="f")
    if not accepted:
        assert refusal_code(RefusalError, lambda: deliver(vault, promotion, to="f")) == "bad_decree"
        return
    deliver(vault, promotion, to="f")
    assert vault.anchor("f").main_group_id == SIGNING


def test_a_holder_who_withdrew_accepts_a_policy_change_once_a_later_change_builds_on_it(
    vault: VaultHistory,
) -> None:
    proposal = vault.change_policy(erase_grace=1)
    approve_on_node(vault, "a", proposal)
    withdraw(vault, "a", proposal)
    record_governance_change(vault, vault.decide(proposal, *"ab"))
    assert refusal_code(RefusalError, lambda: deliver(vault, *vault.decrees, to="a")) == "bad_decree"
    change_policy(vault, "bc", erase_grace=2)
    deliver(vault, *vault.decrees, to="a")
    assert vault.anchor("a").policy_hash == vault.policy.hash()


@pytest.mark.core
def test_r6_a_replaced_node_has_no_vote_on_a_change(vault: VaultHistory) -> None:
    vault.members["d"].store.anchors.revoke(VAULT, vault.id("b"))
    promotion = vault.decree(vault.decide(vault.change_role(SIGNING), *"abde"))
    for change in (change_policy(vault), promotion):
        assert refusal_code(RefusalError, lambda change=change: deliver(vault, change)) == "bad_decree"


@pytest.mark.core
@pytest.mark.parametrize("type", ["PolicyChange", "RoleChange"])
def test_a_second_change_of_the_same_state_has_a_warning(vault: VaultHistory, type: str) -> None:
    def propose(other: bool):
        if type == "RoleChange":
            return vault.change_role(SIGNING, old_main="signing" if other else "retired")
        return vault.change_policy(request_lifetime=vault.policy.request_lifetime - 1 - other).but(
            min_software=NAMED_FREEZES_SINCE
        )

    approve_on_node(vault, "a", first := propose(False))
    withdraw(vault, "a", first)
    assert vault.judge("a", propose(False)).by_code
    verdict = vault.judge("a", propose(True)).verdict
    assert (verdict.action, verdict.warnings[0].partition(":")[0]) == ("node", "CONFLICTING CHANGE")
    assert vault.judge("b", propose(True)).by_code


@pytest.mark.parametrize("obstacle", ["withdrawal", "Erase", "other holders"])
def test_a_holder_can_accept_a_valid_change_that_the_node_would_ignore(
    vault: VaultHistory, obstacle: str
) -> None:
    proposal = vault.change_role(SIGNING)
    if obstacle == "withdrawal":
        approve_on_node(vault, "a", proposal)
        withdraw(vault, "a", proposal)
    elif obstacle == "Erase":
        approve_on_node(vault, "a", vault.erase(SIGNING))
    else:
        run(vault, vault.reshare("axy", 2), "ab", told="a")
    promotion, too_few = (vault.decree(vault.decide(proposal, *names)) for names in ("abde", "abd"))
    if obstacle == "Erase":
        # The Erase also makes the group's holders former holders, which is a second refusal.
        deliver(vault, promotion, to="a")
        vault.node("a").accept_change(promotion.digest)
    with pytest.raises(RefusalError, match=f"run `changes accept {promotion.digest}`"):
        deliver(vault, promotion, to="a")
    assert vault.anchor("a").main_group_id == MAIN
    vault.node("a").accept_change(promotion.digest)
    assert refusal_code(RefusalError, lambda: deliver(vault, too_few, to="a")) == "bad_decree"
    deliver(vault, promotion, to="a")
    assert vault.anchor("a").main_group_id == SIGNING


@pytest.mark.core
def test_an_approver_of_an_erase_of_the_new_main_group_can_accept_the_recovery(vault: VaultHistory) -> None:
    recovery = run(vault, vault.recover_into("new-main", "xy", 2), "fg")
    approve_on_node(vault, "a", vault.erase("new-main"))
    deliver(vault, recovery, to="a")
    deliver(vault, recovery, to="a")
    assert vault.anchor("a").main_group_id == MAIN
    advice = f"run `changes accept {recovery.digest}`"
    assert sum(advice in entry.message for entry in vault.node("a").store.log_entries()) == 1
    vault.node("a").accept_change(recovery.digest)
    with pytest.raises(RefusalError, match="only former holders vouch"):
        deliver(vault, recovery, to="a")
    vault.node("a").accept_change(recovery.digest)
    deliver(vault, recovery, to="a")
    assert vault.anchor("a").main_group_id == "new-main"


@pytest.mark.core
def test_changes_accept_takes_only_a_governance_change_that_is_not_yet_applied(keyed) -> None:
    change, refresh = withdrawable_change(keyed, required_approvals=3), keyed.ask.refresh()
    keyed.approve(change, "a", "b")
    keyed.nodes["a"].withdraw(stored_record(keyed, change), "it was reported as failed")
    assert "give the whole digest" in keyed.command("a", "changes", "accept", "17", "--yes").output
    assert "not_a_change" in keyed.command("a", "changes", "accept", refresh.digest, "--yes").output
    announce(keyed, "a")
    declined = keyed.command("a", "changes", "accept", change.digest, input="n\n")
    assert (declined.exit_code, "2 -> 3" in declined.output) == (1, True)
    assert not is_accepted(keyed.store("a"), change.intent)
    assert keyed.command("a", "changes", "accept", change.intent.request_id, input="y\n").exit_code == 0
    announce(keyed, "a")
    assert keyed.nodes["a"].anchor(change.intent.vault_id).policy_hash == change.new_policy.hash()
    assert "already_applied" in keyed.command("a", "changes", "accept", change.digest.upper(), "--yes").output


def test_changes_accept_records_nothing_for_a_recovery_that_the_node_does_not_refuse(make_world) -> None:
    world = make_world(*"abfgx")
    world.keygen("ab")
    world.run(world.ask.share_to("spare", "fg", role="recovery"))
    recovery = world.ask.recovery_into("new-main", "fx", source="spare")
    world.approve(recovery, "g")
    assert world.command("g", "changes", "accept", recovery.intent.request_id, "--yes").exit_code == 0
    assert not is_accepted(world.store("g"), recovery.intent)


def test_a_change_of_another_vault_is_refused_and_one_without_an_anchor_is_ignored(
    vault: VaultHistory,
) -> None:
    foreign = vault.decree(vault.change_policy(erase_grace=1).but(vault_id="other", policy_hash=bytes(32)))
    assert refusal_code(RefusalError, lambda: deliver(vault, foreign)) == "bad_decree"
    vault.members["d"].checks.update_history(replace(vault.anchor("d"), vault_id="other"), [], [foreign])


def test_a_recovery_into_a_new_group_confirms_a_change_and_replaces_the_old_sets(vault: VaultHistory) -> None:
    show_group(vault, SPARE, "d")
    change = change_policy(vault)
    run(vault, vault.reshare("abc", 3), "ab")
    recovery = vault.recover_into("main-2", "xy", 2)
    certificate = vault.run(recovery, "fg").certificate
    vault.certificates.remove(certificate)
    deliver(vault, change, vault.decree(recovery, certificate.encode()))
    anchors = vault.members["d"].store.anchors
    assert vault.anchor("d").policy_hash == vault.policy.hash()
    assert anchors.newest_certificate("main-2") == certificate
    assert anchors.is_retired(VAULT, MAIN, 2)


@pytest.mark.core
def test_a_confirmed_change_needs_its_approvals_and_unrelated_requests_are_ignored(
    vault: VaultHistory,
) -> None:
    change = change_policy(vault)
    reshare = run(vault, vault.reshare("abc", 3), "ab")
    assert (
        refusal_code(RefusalError, lambda: deliver(vault, replace(change, decisions=()), reshare))
        == "bad_decree"
    )
    deliver(vault, change, reshare, vault.decree(vault.sign(SIGNING)), vault.decree(vault.key_gen("xy")))
    assert vault.anchor("d").policy_hash == vault.policy.hash()


def test_the_approvers_who_are_still_holders_must_meet_the_policy(vault: VaultHistory) -> None:
    deliver(vault, change_policy(vault, required_approvals=3))
    change = change_policy(vault, "abc")
    run(vault, vault.reshare("abx", 2), "ab")
    assert refusal_code(RefusalError, lambda: deliver(vault, change)) == "bad_decree"


def test_the_promoted_group_s_approvers_do_not_count_towards_a_higher_threshold(vault: VaultHistory) -> None:
    promotion = vault.decree(vault.decide(vault.change_role(SIGNING), *"abde"))
    run(vault, vault.reshare("abc", 3), "ab")
    assert refusal_code(RefusalError, lambda: deliver(vault, promotion)) == "bad_decree"


def test_a_promotion_approved_by_a_conflicting_set_of_the_known_epoch_is_refused(vault: VaultHistory) -> None:
    old_set = vault.sets[MAIN]
    run(vault, vault.refresh().with_manifest(vault.manifest(MAIN, "abc", 2, "signing", 2)), "ab")
    vault.sets[MAIN] = old_set
    vault.run(vault.refresh(), "ab")
    promotion = vault.decree(vault.decide(vault.change_role(SIGNING), *"abde"))
    assert refusal_code(RefusalError, lambda: deliver(vault, promotion)) == "bad_decree"


def test_a_past_promotion_confirms_a_policy_whoever_holds_the_old_main_group_now(vault: VaultHistory) -> None:
    change = change_policy(vault)
    move = vault.decree(vault.decide(vault.change_role(SIGNING, old_main="signing"), *"abde"))
    deliver(vault, move)
    run(vault, vault.reshare("xy", 2), "ab")
    deliver(vault, change, move)
    assert vault.anchor("d").policy_hash == vault.policy.hash()


def test_only_the_promotion_that_the_node_has_applied_confirms_a_policy(vault: VaultHistory) -> None:
    vault.run(vault.share_to("signing-2", "xy", 2), "ab")
    move = vault.decide(vault.change_role(SIGNING), *"abde")
    deliver(vault, vault.decree(move))
    forged, dates = (
        change_policy(vault),
        {"not_before": move.intent.not_before, "expires": move.intent.expires},
    )
    for proof in (
        vault.change_role(SIGNING).but(**dates),
        vault.decide(vault.change_role(SIGNING), *"abde"),
        vault.decide(vault.change_role("signing-2").but(**dates), *"abxy"),
    ):
        assert (
            refusal_code(RefusalError, lambda proof=proof: deliver(vault, forged, vault.decree(proof)))
            == "bad_decree"
        )


def test_a_role_that_a_group_already_had_confirms_no_promotion(vault: VaultHistory) -> None:
    away = vault.decree(vault.decide(vault.change_role(SIGNING, old_main="signing"), *"abde"))
    back = vault.decree(vault.decide(vault.change_role(MAIN, source=SIGNING), *"abde"))
    deliver(vault, away, back, to="f")
    assert vault.anchor("f").main_group_id == MAIN
    deliver(vault, away)
    run(vault, vault.reshare("xy", 2), "ab")
    assert refusal_code(RefusalError, lambda: deliver(vault, back)) == "bad_decree"


@pytest.mark.core
def test_a_request_of_another_vault_hides_no_past_promotion(vault: VaultHistory) -> None:
    promotion = vault.decide(vault.change_role(SIGNING), *"abde")
    shown = [vault.decree(promotion.but(vault_id="other")), vault.decree(promotion)]
    assert verified(vault, shown) == ["RoleChange"]

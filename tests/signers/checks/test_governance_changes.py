"""Tests of governance changes: a node accepts a new policy or Main group only on the holders' signatures
(R12, R16, R26).
"""

from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from signers.checks.governance.vote_counting import PresentedDecisions, find_valid_approvers
from signers.errors import RefusalError
from signers.store.tables.requests import OPERATOR
from tests.quorate.accounts.authenticator import Authenticator
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.checks.governance_steps import record_governance_change
from tests.signers.vault_history import MAIN, RULES, SIGNING, SPARE, Proposal, VaultHistory
from wire.holders.holder_card import PASSKEY
from wire.votes.approval import APPROVE, REJECT, WITHDRAW
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import holder_cards


def test_r12_a_changed_policy_governs_later_requests(vault: VaultHistory) -> None:
    old, changed = vault.refresh(), vault.decide(vault.change_policy(required_approvals=3), *"ab")
    record_governance_change(vault, changed)
    # A holder of another group learns of it from the documents of its next request.
    assert vault.judge("x", vault.share_to("xy", 2)).policy.required_approvals == 3
    assert vault.anchor("x").policy_hash == vault.policy.hash()
    # It can prove that to a coordinator that has lost it.
    assert set(vault.members["x"].store.history.digests()) == {each.entry_id for each in vault.decrees}
    # Who approved it remembers that.
    vault.members["a"].store.requests.add_decision(changed.decisions[0], OPERATOR)
    assert vault.judge("a", vault.refresh()).voter
    assert refusal_code(RefusalError, lambda: vault.judge("a", old)) == "unknown_history"


def test_r12_policy_changes_are_applied_in_order(vault: VaultHistory) -> None:
    for lifetime in (3_600_000, 7_200_000, 2 * 3_600_000 + 1):
        record_governance_change(vault, vault.decide(vault.change_policy(request_lifetime=lifetime), *"ab"))
    refresh = vault.refresh()
    shown = tuple(reversed(vault.decrees))
    if refresh.intent.history:
        assert vault.judge("a", refresh, decrees=shown).voter
    else:
        assert (
            refusal_code(RefusalError, lambda: vault.judge("a", refresh, decrees=shown)) == "unknown_policy"
        )
    assert vault.judge("b", refresh).voter


def test_r12_an_unknown_policy_is_refused(vault: VaultHistory) -> None:
    changed = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    record_governance_change(vault, changed)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh(), decrees=())) == "unknown_history"
    )


@pytest.mark.parametrize(
    ("names", "why"),
    [("a", "one approval"), ("ax", "a stranger's"), ("de", "another group's"), ("", "none")],
)
def test_r12_a_policy_change_without_enough_main_group_approvals_is_refused(
    vault: VaultHistory, names: str, why: str
) -> None:
    record_governance_change(vault, vault.decide(vault.change_policy(required_approvals=3), *names))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree", why
    assert vault.anchor("a").policy_hash != vault.policy.hash()


def test_r12_a_rejection_does_not_count_as_an_approval_of_a_policy_change(vault: VaultHistory) -> None:
    proposal = vault.change_policy(required_approvals=3)
    record_governance_change(vault, vault.decide(vault.decide(proposal, "a"), "b", decision=REJECT))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"


def test_r12_a_policy_change_with_the_approvals_of_another_change_is_refused(vault: VaultHistory) -> None:
    approved = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    other = replace(vault.change_policy(required_approvals=4), decisions=approved.decisions)
    record_governance_change(vault, other)
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"


def test_r12_a_policy_change_approved_after_its_expiry_is_refused(vault: VaultHistory) -> None:
    proposal = vault.change_policy(required_approvals=3)
    short = proposal.but(expires=proposal.intent.not_before + 500)
    record_governance_change(vault, vault.decide(short, *"ab"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"


@pytest.mark.core
def test_r12_a_new_policy_with_a_wrong_predecessor_vault_or_hash_is_refused(vault: VaultHistory) -> None:
    proposal = vault.change_policy(required_approvals=3)
    assert proposal.new_policy is not None
    orphan = replace(proposal.new_policy, predecessor=b"")
    proposal = replace(proposal, new_policy=orphan).but(new_policy_hash=orphan.hash())
    assert refusal_code(RefusalError, lambda: vault.judge("a", proposal)) == "policy_not_successor"
    foreign = replace(proposal.new_policy or orphan, vault_id="vault-2")
    proposal = replace(proposal, new_policy=foreign).but(new_policy_hash=foreign.hash())
    assert refusal_code(RefusalError, lambda: vault.judge("a", proposal)) == "policy_vault_mismatch"
    other = vault.change_policy(required_approvals=4).new_policy
    assert other is not None
    shown = other.encode().decode()
    judge = partial(vault.judge, "a", vault.change_policy(required_approvals=3), new_policy=shown)
    assert refusal_code(RefusalError, judge) == "policy_hash_mismatch"


@pytest.mark.parametrize("field", ["intent", "manifest", "source_manifest", "policy", "new_policy"])
def test_r12_a_governance_change_with_a_replaced_document_is_refused(vault: VaultHistory, field: str) -> None:
    record_governance_change(vault, vault.decide(vault.change_policy(required_approvals=3), *"ab"))
    text: dict[str, Any] = {field: "{}"}
    damaged = replace(vault.decrees[-1], **text)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh(), decrees=(damaged,)))
        == "unknown_history"
        if field == "intent"
        else "bad_decree"
    )


def test_r12_a_policy_change_approved_by_an_uncertified_roster_is_refused(vault: VaultHistory) -> None:
    """The set is the certified one of Main, the roster beside it names x and y as its holders."""
    strangers = vault.manifest(MAIN, "xy", 2, "main", 1)
    proposal = vault.change_policy(required_approvals=2, erase_grace=0)
    proposal = replace(proposal, source_manifest=strangers).with_manifest(strangers)
    proposal = proposal.but(source=proposal.intent.target, eligible=strangers.node_ids)
    record_governance_change(vault, vault.decide(proposal, *"xy"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"
    assert vault.anchor("a").policy_hash != vault.policy.hash()


# roles


def promote_signing_group(vault: VaultHistory) -> None:
    record_governance_change(vault, vault.decide(vault.change_role(SIGNING, old_main="signing"), *"abde"))


def test_r16_after_a_promotion_only_the_promoted_group_acts_as_main(vault: VaultHistory) -> None:
    promote_signing_group(vault)
    before = vault.share_to("xy", 2)
    assert refusal_code(RefusalError, lambda: vault.judge("x", before)) == "source_not_main"
    assert vault.anchor("x").main_group_id == SIGNING
    held = vault.sets[SIGNING]
    now = replace(before, source_manifest=held.manifest).but(
        source=held.reference(), eligible=held.manifest.node_ids
    )
    assert vault.judge("x", now).voter
    assert vault.judge("d", now).voter


def test_r16_a_role_change_needs_enough_approvals_from_both_groups(vault: VaultHistory) -> None:
    for names in ("ab", "de", "ade", "abd"):
        vault.decrees = [vault.decree(vault.decide(vault.change_role(SIGNING), *names))]
        assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree", names
    assert vault.anchor("a").main_group_id == MAIN


def test_r16_a_lost_main_group_is_replaced_by_the_recovery_group(vault: VaultHistory) -> None:
    record_governance_change(vault, vault.decide(vault.change_role(SIGNING, source=SPARE), *"fgde"))
    assert vault.judge("d", vault.refresh(SIGNING)).voter
    assert vault.anchor("d").main_group_id == SIGNING


def test_r16_a_recovery_group_that_became_main_cannot_start_a_recovery(vault: VaultHistory) -> None:
    record_governance_change(vault, vault.decide(vault.change_role(SPARE), *"abfg"))
    recovery = vault.recover_into("fgx", 2)
    assert refusal_code(RefusalError, lambda: vault.judge("f", recovery)) == "source_not_recovery"
    assert vault.anchor("f").main_group_id == SPARE


def test_r16_the_next_set_may_carry_the_new_role(vault: VaultHistory) -> None:
    promote_signing_group(vault)
    refresh = vault.refresh(SIGNING)
    assert vault.judge("d", refresh).voter
    as_main = refresh.with_manifest(replace(refresh.manifest, role="main"))
    assert vault.judge("d", as_main).voter
    old = vault.refresh(MAIN)
    assert vault.judge("a", old.with_manifest(replace(old.manifest, role="signing"))).voter


def test_r16_a_replayed_governance_change_is_not_applied_again(vault: VaultHistory) -> None:
    """Signing becomes Main and Main becomes Main again; the first decree alone does not come back."""
    promote_signing_group(vault)
    back = vault.change_role(MAIN, source=SIGNING)
    record_governance_change(vault, vault.decide(back, *"deab"))
    assert vault.judge("a", vault.refresh()).voter
    assert vault.anchor("a").main_group_id == MAIN
    assert vault.judge("a", vault.refresh(), decrees=tuple(vault.decrees[:1])).voter
    assert vault.anchor("a").main_group_id == MAIN


def test_r26_a_recovery_into_another_group_makes_it_main(vault: VaultHistory) -> None:
    new_main = vault.group_id("abx", "main")
    recovery = vault.recover_into("abx", 2)
    made = vault.run(recovery, "fg")
    assert vault.anchor("x").main_group_id == new_main == vault.anchor("f").main_group_id
    # Node d had no part in it.
    vault.decrees.append(vault.decree(recovery, made.certificate.encode()))
    refresh = vault.refresh(SIGNING)
    vault.judge("d", refresh)
    assert vault.anchor("d").main_group_id == new_main
    assert vault.members["d"].store.anchors.group_of(made.certificate.hash()) == new_main
    # An old Main holder that was not recovered learns of it in the same way.
    old = vault.share_to("cy", 2)
    assert refusal_code(RefusalError, lambda: vault.judge("c", old)) == "source_retired"
    assert vault.anchor("c").main_group_id == new_main


def test_r26_a_recovery_without_its_certificate_changes_nothing(vault: VaultHistory) -> None:
    recovery = vault.recover_into("abx", 2)
    made = vault.run(recovery, "fg")
    others = (b"", vault.sets[SPARE].certificate.encode(), made.certificate.encode()[:-1])
    for certificate in others:
        vault.decrees = [vault.decree(recovery, certificate)]
        assert refusal_code(RefusalError, lambda: vault.judge("d", vault.refresh(SIGNING))) == "bad_decree"
    assert vault.anchor("d").main_group_id == MAIN


def test_a_pinned_anchor_may_be_newer_than_the_governance_changes(vault: VaultHistory) -> None:
    record_governance_change(vault, vault.decide(vault.change_policy(request_lifetime=3_600_000), *"ab"))
    promote_signing_group(vault)
    vault.judge("d", vault.refresh(SIGNING))
    vault.members["y"].store.database.execute("DELETE FROM anchors")
    vault.give_anchor("d", "y")
    held = vault.sets[SIGNING]
    proposal = replace(vault.share_to("xy", 2), source_manifest=held.manifest).but(
        source=held.reference(), eligible=held.manifest.node_ids
    )
    assert vault.judge("y", proposal, RULES).voter
    assert vault.anchor("y").main_group_id == SIGNING


@pytest.mark.core
def test_r16_a_governance_change_of_another_vault_is_refused(vault: VaultHistory) -> None:
    proposal = vault.decide(vault.change_policy(required_approvals=3), *"ab").but(vault_id="vault-2")
    record_governance_change(vault, proposal)
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"


# what a hostile coordinator makes of old signatures


def test_r13_a_withdrawn_approval_does_not_count_for_a_governance_change(vault: VaultHistory) -> None:
    """Node a approved, then withdrew; the coordinator shows the approval all the same."""
    proposal = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    record_governance_change(vault, proposal)
    withdrawn = vault.decide(proposal, "a", decision=WITHDRAW).decisions[-1]
    vault.members["a"].store.requests.add_decision(withdrawn, OPERATOR)
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"
    assert vault.anchor("a").policy_hash != vault.policy.hash()


def test_r13_an_approval_withdrawn_by_passkey_does_not_count_for_a_governance_change(
    vault: VaultHistory,
) -> None:
    """Node a knows that b's holder withdrew by passkey; the coordinator shows the approval all the same."""
    proposal = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    record_governance_change(vault, proposal)
    withdrawn = Authenticator().vote(
        digest=proposal.intent.digest(), decision=WITHDRAW, node_id=vault.id("b"), time=now_ms()
    )
    vault.members["a"].store.passkeys.save(withdrawn)
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"
    assert vault.anchor("a").policy_hash != vault.policy.hash()


@pytest.mark.core
def test_r9_an_approver_counts_only_with_every_signature_that_its_card_requires(
    vault: VaultHistory,
) -> None:
    """Holder b has to use a passkey as well; what does not count stands before what does."""
    proposal, device = vault.decide(vault.change_policy(required_approvals=3), *"ab"), Authenticator()
    digest, (a, b, c) = proposal.intent.digest(), vault.ids("abc")
    cards = holder_cards(proposal.manifest, None)
    cards[b] = replace(cards[b], method=PASSKEY, credentials=(device.credential(),))
    forged = replace(proposal.decisions[0], node_id=c)

    def counted(*votes: PasskeyApproval) -> frozenset[str]:
        return find_valid_approvers(
            PresentedDecisions((forged, *proposal.decisions), votes), proposal.intent, digest, cards
        )

    others, rejection, good = (
        by.vote(digest=digest, node_id=b, time=now_ms(), decision=decision)
        for by, decision in ((Authenticator(), APPROVE), (device, REJECT), (device, APPROVE))
    )
    assert counted() == counted(others) == counted(rejection) == {a}
    assert counted(others, good) == {a, b}


@pytest.mark.parametrize("source", [MAIN, SPARE])
def test_r16_the_promoted_groups_approvals_do_not_replace_those_of_the_source_group(
    vault: VaultHistory, source: str
) -> None:
    """Holders of the promoted group, named as eligible, are no holders of the group that decides."""
    proposal = vault.change_role(SIGNING, source=source).but(eligible=vault.ids("de"))
    record_governance_change(vault, vault.decide(proposal, *"de"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "bad_decree"
    assert vault.anchor("a").main_group_id == MAIN


def test_r12_a_policy_change_approved_by_former_holders_is_refused(vault: VaultHistory) -> None:
    """Nodes b and c were replaced and hold nothing; together they were enough once."""
    former = vault.change_policy(required_approvals=2, erase_grace=0)
    vault.run(vault.reshare("axy", 2, replaces={"b": "x", "c": "y"}), "ab")
    assert former.new_policy is not None
    vault.decrees = [vault.decree(vault.decide(former, *"bc"))]
    for name in "ax":
        assert refusal_code(RefusalError, partial(vault.judge, name, vault.refresh())) == "history_conflict"
        assert vault.anchor(name).policy_hash == vault.policy.hash()


def refusal_reason(vault: VaultHistory, name: str, proposal: Proposal) -> str:
    """Return the refusal's code. In an unproved vault that is always `bad_decree`, so return its cause."""
    with pytest.raises(RefusalError) as caught:
        vault.judge(name, proposal)
    assert caught.value.code == "bad_decree" or proposal.intent.history
    return caught.value.code


def test_r12_a_policy_change_approved_by_a_non_main_group_is_refused(vault: VaultHistory) -> None:
    """Both holders of the signing group approve, as its own certificate allows."""
    held = vault.sets[SIGNING]
    proposal = replace(
        vault.change_policy(required_approvals=2, erase_grace=0),
        manifest=held.manifest,
        source_manifest=held.manifest,
    ).but(source=held.reference(), target=held.reference(), eligible=held.manifest.node_ids)
    vault.decrees = [vault.decree(vault.decide(proposal, *"de"))]
    assert refusal_reason(vault, "a", vault.refresh()) == "unknown_history"
    assert vault.anchor("a").policy_hash == vault.policy.hash()


def test_r16_former_holders_do_not_change_the_main_group(vault: VaultHistory) -> None:
    """Nodes b and c have left; with the signing group's holders they would take the key over."""
    former = vault.change_role(SIGNING)
    vault.run(vault.reshare("axy", 2), "ab")
    vault.decrees = [vault.decree(vault.decide(former, *"bcde"))]
    assert refusal_reason(vault, "a", vault.refresh()) == "history_conflict"
    assert vault.anchor("a").main_group_id == MAIN


def test_r16_former_holders_do_not_become_the_main_group(vault: VaultHistory) -> None:
    """Nodes d and e left the signing group before it was promoted."""
    former = vault.change_role(SIGNING)
    vault.run(vault.reshare("xy", 2, SIGNING), "de")
    vault.decrees = [vault.decree(vault.decide(former, *"abde"))]
    if former.intent.history:
        # The group is promoted, but with the holders that it has now.
        assert vault.judge("x", vault.refresh(SIGNING)).voter
        assert vault.members["x"].store.anchors.newest_certificate(SIGNING) == vault.sets[SIGNING].certificate
    else:
        assert refusal_reason(vault, "x", vault.refresh(SIGNING)) == "target_superseded"
        assert vault.anchor("x").main_group_id == MAIN


def test_r26_a_recovery_of_a_former_main_group_does_not_replace_the_current_one(vault: VaultHistory) -> None:
    """Its holders had not heard that Signing is Main by now."""
    promote_signing_group(vault)
    vault.judge("d", refresh := vault.refresh(SIGNING))
    recovery = vault.recover_into("abx", 2)
    made = vault.run(recovery, "fg")
    vault.decrees.append(vault.decree(recovery, made.certificate.encode()))
    vault.judge("d", refresh)
    assert vault.anchor("d").main_group_id == SIGNING


def test_r12_an_approval_that_the_node_has_already_stored_still_counts(vault: VaultHistory) -> None:
    proposal = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    vault.members["a"].store.requests.add_decision(proposal.decisions[0], OPERATOR)
    record_governance_change(vault, proposal)
    assert vault.judge("a", vault.refresh()).voter


def test_r16_a_role_change_older_than_the_pinned_anchor_does_not_undo_a_later_one(
    vault: VaultHistory,
) -> None:
    """Signing becomes Main, then Main is Main again. Nodes y and x pin what holds after the one and the
    other, and are shown everything, or the first alone, again and again."""
    promote_signing_group(vault)
    vault.judge("d", vault.refresh(SIGNING))
    pin_anchor_from(vault, "d", "y")
    record_governance_change(vault, vault.decide(vault.change_role(MAIN, source=SIGNING), *"deab"))
    vault.judge("a", vault.refresh())
    pin_anchor_from(vault, "a", "x")
    for _ in range(2):
        assert vault.judge("y", vault.share_to("xy", 2)).voter
        assert vault.anchor("y").main_group_id == MAIN
    certificates = [each.encode() for each in vault.certificates]
    vault.members["x"].checks.update_history(vault.anchor("x"), certificates, vault.decrees[:-1])
    # Only entries decide the state of a proved vault, so the node is behind until it has the last entry.
    assert vault.anchor("x").main_group_id == SIGNING
    assert vault.judge("x", vault.share_to("xy", 2)).voter


def pin_anchor_from(vault: VaultHistory, giver: str, name: str) -> None:
    """Reset node `name`, so that it knows only the anchor that `giver` exports."""
    vault.members[name].store.database.execute("DELETE FROM anchors")
    vault.give_anchor(giver, name)


def test_r28_a_retired_share_set_is_refused_as_source_and_as_target(vault: VaultHistory) -> None:
    """Node c was lost and the key recovered into another group. While the old shares wait to be erased, a
    Refresh of the old group, which a rule may approve, would give c a share that nothing retires."""
    recovery = vault.recover_into("abx", 2)
    made = vault.run(recovery, "fg")
    refresh = vault.refresh(MAIN)
    refresh = refresh.with_manifest(replace(refresh.manifest, role="signing"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", refresh)) == "source_retired"
    back = vault.change_role(MAIN, source=SPARE)
    assert refusal_code(RefusalError, lambda: vault.judge("f", back)) == "target_retired"
    # Node c had no part in it, and learns of it from a later request.
    vault.decrees.append(vault.decree(recovery, made.certificate.encode()))
    assert refusal_code(RefusalError, lambda: vault.judge("c", refresh)) == "source_retired"

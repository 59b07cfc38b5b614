"""Tests of what each request type may change, and of the refusal of everything else (37, 44,
46; R1, R6, R11, R16, R21, R26, R29).
"""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from signers import __version__
from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.checks.share_sets.type_rules import check_type_rules
from signers.errors import RefusalError
from signers.store.tables.shares import FINAL, Quarantine, ShareRecord
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import EVERY, proposal_of_kind, proposal_refusal
from tests.signers.group_ids import with_derived_id
from tests.signers.vault_history import (
    MAIN,
    POLICY,
    RULES,
    SIGNING,
    SPARE,
    VAULT,
    Proposal,
    VaultHistory,
)
from tests.wire import builders
from wire.intents.intent import REQUEST_TYPES, NodeReplacement, RetiredSets
from wire.policy.vault_policy import CREATORS


@pytest.mark.parametrize("kind", EVERY)
def test_every_honest_request_passes(vault: VaultHistory, kind: str) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    checked = vault.judge(name, proposal)
    assert checked.voter
    assert checked.digest == proposal.intent.digest()
    assert not checked.automatic


# roles


def test_r16_only_main_gives_shares_to_other_groups(vault: VaultHistory) -> None:
    proposal = vault.share_to("xy", 2)
    held = vault.sets[SIGNING]
    other = replace(proposal, source_manifest=held.manifest).but(
        source=held.reference(), eligible=held.manifest.node_ids
    )
    assert proposal_refusal(vault, "x", other) == "source_not_main"


@pytest.mark.core
def test_r16_creating_a_second_main_group_from_the_main_group_is_refused(vault: VaultHistory) -> None:
    proposal = vault.share_to("xy", 2, "main")
    assert proposal_refusal(vault, "x", proposal) == "wrong_role"


@pytest.mark.parametrize("source", [MAIN, SIGNING])
def test_r16_a_recovery_starts_from_a_recovery_group(vault: VaultHistory, source: str) -> None:
    assert proposal_refusal(vault, "x", vault.recover_into("xy", 2, source)) == "source_not_recovery"


def test_r16_a_recovery_into_a_non_main_group_is_refused(vault: VaultHistory) -> None:
    proposal = vault.recover_into("xy", 2)
    signing = replace(proposal.manifest, role="signing", group_id=vault.group_id("xy"))
    assert proposal_refusal(vault, "x", proposal.with_manifest(signing)) == "wrong_role"


@pytest.mark.parametrize("kind", ["Refresh", "Reshare"])
def test_r16_a_refresh_or_reshare_cannot_promote_its_group_to_main(vault: VaultHistory, kind: str) -> None:
    proposal = vault.refresh(SIGNING) if kind == "Refresh" else vault.reshare("dex", 2, SIGNING)
    promoted = proposal.with_manifest(replace(proposal.manifest, role="main"))
    assert proposal_refusal(vault, "d", promoted) == "wrong_role"


@pytest.mark.parametrize("kind", ["Refresh", "Reshare"])
def test_an_in_place_request_whose_target_is_not_its_source_is_refused(
    vault: VaultHistory, kind: str, request: pytest.FixtureRequest
) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    moved = proposal.with_manifest(with_derived_id(replace(proposal.manifest, epoch=1), taken=()))
    moved = moved.but(target=replace(moved.intent.target, certificate_hash=b""))
    assert proposal_refusal(vault, name, moved) == "not_in_place"
    as_new = proposal.but(target=replace(proposal.intent.target, certificate_hash=b""))
    assert proposal_refusal(vault, name, as_new) == "target_mismatch"
    request.getfixturevalue("colliding_group_ids")
    assert proposal_refusal(vault, name, as_new) in ("wrong_target_set", "target_superseded")


def test_creating_a_group_from_itself_is_refused(vault: VaultHistory) -> None:
    proposal = vault.share_to("abc", 2, group_id=MAIN)
    assert proposal_refusal(vault, "a", proposal) == "same_group"


@pytest.mark.core
def test_r16_a_role_change_with_an_invalid_source_or_target_is_refused(vault: VaultHistory) -> None:
    assert proposal_refusal(vault, "d", vault.change_role(SIGNING, source=SIGNING)) == "source_not_main"
    assert proposal_refusal(vault, "a", vault.change_role(MAIN)) == "same_group"
    assert proposal_refusal(vault, "f", vault.change_role(MAIN, source=SPARE)) == "wrong_role"
    proposal = vault.change_role(SIGNING, source=SPARE)
    nothing = replace(proposal.intent.target, certificate_hash=b"")
    assert proposal_refusal(vault, "f", proposal.but(target=nothing)) == "wrong_target_set"
    proposal = vault.change_role(SIGNING)
    other = proposal.with_manifest(replace(proposal.manifest, holders=vault.sets[MAIN].manifest.holders))
    assert proposal_refusal(vault, "a", other) == "target_mismatch"


@pytest.mark.core
def test_r12_a_policy_change_must_have_the_main_group_as_source_and_target(vault: VaultHistory) -> None:
    proposal = vault.change_policy(required_approvals=3)
    held = vault.sets[SIGNING]
    other = replace(proposal, source_manifest=held.manifest).but(
        source=held.reference(), eligible=held.manifest.node_ids
    )
    assert proposal_refusal(vault, "d", other) == "source_not_main"
    target = vault.sets[SIGNING]
    wrong = replace(proposal, manifest=target.manifest).but(target=target.reference())
    assert proposal_refusal(vault, "a", wrong) == "wrong_target_set"


def test_r6_one_node_cannot_replace_two_nodes(vault: VaultHistory) -> None:
    assert (
        proposal_refusal(vault, "a", vault.reshare("ax", 2, replaces={"b": "x", "c": "x"}))
        == "bad_replacement"
    )


@pytest.mark.core
def test_r27_a_sign_or_export_request_whose_target_is_not_its_source_is_refused(vault: VaultHistory) -> None:
    other = vault.sets[SIGNING]
    for proposal in (vault.sign(), vault.export("x")):
        wrong = replace(proposal, manifest=other.manifest).but(target=other.reference())
        assert proposal_refusal(vault, "a", wrong) == "wrong_target_set"


def test_a_sign_request_for_a_recovery_group_is_refused(vault: VaultHistory) -> None:
    assert vault.judge("d", vault.sign(SIGNING)).voter
    assert proposal_refusal(vault, "f", vault.sign(SPARE)) == "wrong_role"


# epochs


@pytest.mark.parametrize(
    ("kind", "epoch"),
    [("Refresh", 1), ("Refresh", 3), ("Reshare", 3), ("Recovery", 1), ("Recovery", 7)],
)
def test_a_target_epoch_other_than_the_next_one_is_refused(
    vault: VaultHistory, kind: str, epoch: int
) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    other = proposal.with_manifest(replace(proposal.manifest, epoch=epoch))
    # Node b knows no more than a; both know that the group holds epoch 1.
    assert proposal_refusal(vault, name, other) == "wrong_epoch"


@pytest.mark.parametrize("kind", ["KeyGenFromKeyGroup", "Recovery into another group"])
def test_a_new_group_begins_with_epoch_one(vault: VaultHistory, kind: str) -> None:
    _, proposal = proposal_of_kind(vault, kind)
    later = proposal.with_manifest(replace(proposal.manifest, epoch=2))
    assert proposal_refusal(vault, "x", later) == "wrong_epoch"
    held = replace(proposal.intent.target, certificate_hash=vault.sets[MAIN].certificate.hash())
    assert proposal_refusal(vault, "x", proposal.but(target=held)) in ("wrong_target_set", "target_mismatch")


# members and threshold


@pytest.mark.core
def test_a_refresh_keeps_the_threshold(vault: VaultHistory) -> None:
    proposal = vault.refresh()
    for threshold in (3, 1):
        changed = proposal.with_manifest(replace(proposal.manifest, threshold=threshold))
        assert proposal_refusal(vault, "a", changed) == "threshold_changed"


def test_a_recovery_keeps_the_threshold(vault: VaultHistory) -> None:
    proposal = vault.recover({"c": "x"})
    changed = proposal.with_manifest(replace(proposal.manifest, threshold=3))
    assert proposal_refusal(vault, "a", changed) == "threshold_changed"


@pytest.mark.parametrize("names", ["abx", "acb", "ab", "abcx"])
def test_a_refresh_keeps_its_members_and_their_places(vault: VaultHistory, names: str) -> None:
    proposal = vault.refresh()
    other = proposal.with_manifest(vault.manifest(MAIN, names, 2, "main", 2))
    assert proposal_refusal(vault, "a", other) == "members_changed"


@pytest.mark.parametrize("names", ["xba", "abxy", "ax", "axc"])
def test_a_recovery_only_fills_the_places_of_replaced_nodes(vault: VaultHistory, names: str) -> None:
    """The honest one is a, b, x: nobody else moves, joins or leaves."""
    proposal = vault.recover({"c": "x"})
    other = proposal.with_manifest(vault.manifest(MAIN, names, 2, "main", 2))
    assert proposal_refusal(vault, "a", other) in (
        "members_changed",
        "replaced_node_stays",
        "bad_replacement",
    )


@pytest.mark.core
def test_a_recovery_that_replaces_no_node_is_refused(vault: VaultHistory) -> None:
    proposal = vault.recover({"c": "x"}).but(replaces=())
    same = proposal.with_manifest(replace(vault.sets[MAIN].manifest, epoch=2))
    assert proposal_refusal(vault, "a", same) == "nothing_replaced"


@pytest.mark.parametrize("kind", ["Recovery", "Reshare"])
def test_a_replaced_node_is_not_in_the_new_manifest(vault: VaultHistory, kind: str) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    kept = proposal.with_manifest(vault.manifest(MAIN, "acx", 2, "main", 2))
    assert proposal_refusal(vault, name, kept) == "replaced_node_stays"


@pytest.mark.parametrize(
    ("replaces", "code"),
    [
        ((("y", "x"),), "bad_replacement"),  # y holds no share
        ((("c", "y"),), "bad_replacement"),  # y gets none
        ((("c", "a"),), "bad_replacement"),  # a has one already
        ((("c", "x"), ("c", "x")), "bad_replacement"),
    ],
)
def test_replacements_that_do_not_match_the_roster_change_are_refused(
    vault: VaultHistory, replaces: tuple[tuple[str, str], ...], code: str
) -> None:
    named = tuple(NodeReplacement(vault.id(old), vault.id(new)) for old, new in replaces)
    assert proposal_refusal(vault, "a", vault.recover({"c": "x"}).but(replaces=named)) == code
    assert proposal_refusal(vault, "a", vault.reshare("abx", 2).but(replaces=named)) == code


def test_a_recovery_into_a_new_group_with_replacements_is_refused(vault: VaultHistory) -> None:
    proposal = vault.recover_into("axy", 2).but(replaces=vault.replaced({"c": "x"}))
    assert proposal_refusal(vault, "x", proposal) == "bad_replacement"


def test_r6_a_replaced_node_gets_no_share_again(vault: VaultHistory) -> None:
    vault.run(vault.recover({"c": "x"}), "fg")
    assert proposal_refusal(vault, "a", vault.reshare("abc", 2)) == "revoked_node"
    assert proposal_refusal(vault, "a", vault.share_to("cy", 2)) == "revoked_node"
    # A node that had no part in the replacement learns of it from the Recovery's entry.
    assert proposal_refusal(vault, "y", vault.share_to("cy", 2)) == "revoked_node"


# pins


@pytest.mark.parametrize("kind", ["KeyGenFromKeyGroup", "Recovery", "Recovery into another group", "Reshare"])
def test_r5_every_new_holder_is_pinned(vault: VaultHistory, kind: str) -> None:
    member = vault.members["b"] if kind != "Recovery into another group" else vault.members["a"]
    name = "b" if kind != "Recovery into another group" else "a"
    member.store.pins.remove(vault.id("x"))
    _, proposal = proposal_of_kind(vault, kind)
    assert proposal_refusal(vault, name, proposal) == "unpinned_node"


def test_r5_certified_source_holders_need_no_pins(vault: VaultHistory) -> None:
    for name in "fgh":
        vault.members["a"].store.pins.remove(vault.id(name))
    assert vault.judge("a", vault.recover({"c": "x"})).voter


@pytest.mark.core
def test_a_swapped_key_of_a_pinned_source_holder_is_refused(vault: VaultHistory) -> None:
    """A pin is compared wherever its node appears, also where none is needed."""
    proposal = vault.recover({"c": "x"})
    other = vault.members["y"].card

    def swap(text: str) -> str:
        old = vault.members["f"].card
        return text.replace(old.signing_key.hex(), other.signing_key.hex())

    assert proposal.source_manifest is not None
    shown = swap(proposal.source_manifest.encode().decode())
    assert proposal_refusal(vault, "a", proposal, source_manifest=shown) == "pin_mismatch"


@pytest.mark.core
def test_r1_a_group_in_which_service_signers_reach_the_threshold_is_refused(tmp_path: Path) -> None:
    vault = VaultHistory(tmp_path / "v", "abcst", {"s": "service", "t": "service"})
    try:
        # Two nodes of one operator are one operator.
        first = vault.key_gen("abst", 3)
        assert proposal_refusal(vault, "a", first.but(operators_needed=3)) == "operators_overstated"
        assert vault.judge("a", first).voter
        vault.run(vault.key_gen("abc"))
        vault.give_anchor("a", "s", "t")
        proposal = vault.share_to("ast", 2)
        assert proposal_refusal(vault, "a", proposal) == "service_has_threshold"
        # Nor by a card, signed by its node, that does not say whose it is.
        disguised = vault.members["s"].identity.card("api")
        holders = tuple(disguised if each.kind == "service" else each for each in proposal.manifest.holders)
        hidden = proposal.with_manifest(replace(proposal.manifest, holders=holders[:2]))
        assert proposal_refusal(vault, "a", hidden) == "pin_mismatch"
        assert vault.judge("a", vault.share_to("ast", 3).but(operators_needed=2)).voter
    finally:
        vault.close()


# what is retired


@pytest.mark.core
@pytest.mark.parametrize("kind", [kind for kind in EVERY if not kind.startswith(("Role", "Policy"))])
def test_r26_a_request_retires_what_it_replaces_and_nothing_else(vault: VaultHistory, kind: str) -> None:
    name, (_, proposal) = "a", proposal_of_kind(vault, kind)
    foreign = RetiredSets(SIGNING, 1, vault.sets[SIGNING].certificate.hash())
    more = (*proposal.intent.retires, foreign)
    assert proposal_refusal(vault, name, proposal.but(retires=more)) == "bad_retires"
    if proposal.intent.retires:
        assert proposal_refusal(vault, name, proposal.but(retires=())) == "bad_retires"
        above = tuple(replace(each, epoch=each.epoch + 1) for each in proposal.intent.retires)
        assert proposal_refusal(vault, name, proposal.but(retires=above)) == "bad_retires"
        other = tuple(replace(each, certificate_hash=bytes(32)) for each in proposal.intent.retires)
        assert proposal_refusal(vault, name, proposal.but(retires=other)) == "bad_retires"


# who may decide


@pytest.mark.parametrize("kind", EVERY)
def test_r21_an_eligible_list_with_non_holders_or_too_few_holders_is_refused(
    vault: VaultHistory, kind: str
) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    eligible = proposal.intent.eligible
    strangers = (vault.id("y"), *eligible)
    assert proposal_refusal(vault, name, proposal.but(eligible=strangers)) == "bad_eligible"
    if kind != "RoleChange by Recovery":
        assert proposal_refusal(vault, name, proposal.but(eligible=eligible[:1])) == "bad_eligible"


@pytest.mark.parametrize("kind", ["Refresh", "RoleChange", "PolicyChange"])
def test_r21_a_refresh_or_governance_change_is_refused_unless_all_holders_are_eligible(
    vault: VaultHistory, kind: str
) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    assert (
        proposal_refusal(vault, name, proposal.but(eligible=proposal.intent.eligible[:2])) == "bad_eligible"
    )


def test_r12_fewer_eligible_holders_than_the_policy_requires_are_refused(vault: VaultHistory) -> None:
    proposal = vault.share_to("xy", 2).but(eligible=vault.ids("ab"))
    assert vault.judge("x", proposal).voter
    changed = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    vault.decrees.append(vault.decree(changed))
    assert changed.new_policy is not None
    vault.policy = changed.new_policy
    stricter = vault.share_to("xy", 2).but(eligible=vault.ids("ab"))
    assert proposal_refusal(vault, "x", stricter) == "bad_eligible"


def test_r12_a_group_smaller_than_the_required_approvals_can_refresh_but_not_reshare(
    vault: VaultHistory,
) -> None:
    changed = vault.decide(vault.change_policy(required_approvals=3), *"ab")
    vault.decrees.append(vault.decree(changed))
    assert changed.new_policy is not None
    vault.policy = changed.new_policy
    assert vault.judge("d", vault.refresh(SIGNING)).voter
    assert proposal_refusal(vault, "d", vault.reshare("dex", 2, SIGNING)) == "bad_eligible"


# R29


def test_r29_an_intent_that_overstates_the_operators_needed_is_refused(vault: VaultHistory) -> None:
    assert proposal_refusal(vault, "a", vault.share_to("axy", 3).but(operators_needed=3)) == (
        "operators_overstated"  # Main stays, and two of it are enough
    )
    raised = vault.reshare("abx", 3)
    assert vault.judge("a", raised.but(operators_needed=3)).voter
    assert proposal_refusal(vault, "a", raised.but(operators_needed=4)) == "operators_overstated"


@pytest.mark.parametrize(("names", "code"), [("abc", True), ("abx", True), ("axy", False)])
def test_r29_a_recovery_group_that_overlaps_main_needs_overlap_accepted(
    vault: VaultHistory, names: str, code: bool
) -> None:
    proposal = vault.share_to(names, 2, "recovery")
    if code:
        assert proposal_refusal(vault, "a", proposal) == "overlap_not_accepted"
    assert vault.judge("a", proposal.but(overlap_accepted=code)).voter
    assert vault.judge("a", vault.share_to(names, 2)).voter


def test_r29_a_refresh_needs_no_new_acceptance_of_an_accepted_overlap(vault: VaultHistory) -> None:
    recovery_id = vault.group_id("abc", "recovery")
    vault.run(vault.share_to("abc", 2, "recovery").but(overlap_accepted=True), "ab")
    assert vault.judge("a", vault.refresh(recovery_id)).voter


@pytest.mark.core
def test_r29_resharing_a_recovery_group_to_main_holders_needs_overlap_accepted(vault: VaultHistory) -> None:
    proposal = vault.reshare("abf", 2, SPARE)
    assert proposal_refusal(vault, "a", proposal) == "overlap_not_accepted"


def test_r29_a_node_in_two_groups_is_refused_if_the_policy_forbids_shared_nodes(tmp_path: Path) -> None:
    vault = VaultHistory(tmp_path / "v", "abcfghx", is_fixed=True)
    vault.policy = replace(POLICY, shared_nodes=False)
    try:
        vault.run(vault.key_gen("abc"))
        vault.give_anchor("a", *"fghx")
        assert proposal_refusal(vault, "a", vault.share_to("afg", 2, "recovery")) == "node_shared"
        vault.run(vault.share_to("fgh", 2, "recovery"), "ab")
        assert proposal_refusal(vault, "f", vault.recover({"c": "f"})) == "node_shared"
        assert vault.judge("x", vault.recover({"c": "x"})).voter
        # The lost Main group gives its place up, so its members may be in the new one.
        assert vault.judge("a", vault.recover_into("abx", 2), replace(RULES, demo=True)).voter
        # Of groups that the request does not name, a node has its own shares to go by.
        context = vault.sets[SPARE].certificate.statement.context
        vault.members["x"].store.shares.add(ShareRecord.for_ceremony(context, "vault-2", "main-9", FINAL))
        desk = vault.share_to("fx", 2)
        assert proposal_refusal(vault, "f", desk) == "node_shared"
        assert vault.judge("x", desk).voter
        # Its own group is no other.
        assert vault.judge("f", vault.refresh(SPARE)).voter
    finally:
        vault.close()


# local rules


def rules(**rule: Any) -> LocalPolicy:
    entry = {"types": list(REQUEST_TYPES), "vaults": ["*"], "action": "ask", **rule}
    return parse_policy({"version": 7, "rule": [entry]}, "https://example.com")


@pytest.mark.parametrize(
    "kind", ["KeyGenFromKeyGroup", "Recovery", "Recovery into another group", "Reshare", "RoleChange"]
)
def test_a_threshold_below_the_local_minimum_is_refused(vault: VaultHistory, kind: str) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    if kind == "Reshare":
        proposal = vault.reshare("abx", 2)
    assert proposal_refusal(vault, name, proposal, rules(minimum_threshold=3)) == "threshold_below_floor"


def test_a_lower_threshold_is_never_automatic(vault: VaultHistory, tmp_path: Path) -> None:
    vault.run(vault.reshare("abcx", 3), "ab")
    lowered = vault.reshare("abcx", 2)
    assert vault.judge("a", lowered).automatic is False
    refresh_only = rules(types=["Refresh"], action="auto")
    assert proposal_refusal(vault, "a", lowered, refresh_only) == "no_rule"
    disguised = vault.refresh()
    disguised = disguised.with_manifest(replace(disguised.manifest, threshold=2))
    assert proposal_refusal(vault, "a", disguised, refresh_only) == "threshold_changed"


def test_r11_a_refresh_may_be_automatic(vault: VaultHistory) -> None:
    assert vault.judge("a", vault.refresh(), rules(types=["Refresh"], action="auto")).automatic


def test_r30_a_quarantined_node_does_not_approve_automatically(vault: VaultHistory) -> None:
    missing = Quarantine(VAULT, "main", 2, "rolled_back", "ask for a Refresh", 1)
    vault.members["a"].store.shares.set_quarantine(missing)
    assert not vault.judge("a", vault.refresh(), rules(types=["Refresh"], action="auto")).automatic


def test_r12_a_request_type_that_the_policy_does_not_allow_is_refused(vault: VaultHistory) -> None:
    creators = {type: CREATORS for type in REQUEST_TYPES if type != "Refresh"}
    changed = vault.decide(vault.change_policy(creators=creators), *"ab")
    vault.decrees.append(vault.decree(changed))
    assert changed.new_policy is not None
    vault.policy = changed.new_policy
    assert proposal_refusal(vault, "a", vault.refresh()) == "type_not_in_policy"


@pytest.mark.core
def test_r12_a_service_account_is_refused_if_the_policy_requires_a_member(vault: VaultHistory) -> None:
    changed = vault.decide(vault.change_policy(creators=dict.fromkeys(REQUEST_TYPES, ("admin",))), *"ab")
    vault.decrees.append(vault.decree(changed))
    assert changed.new_policy is not None
    vault.policy = changed.new_policy
    assert proposal_refusal(vault, "a", vault.refresh()) == "requester_not_in_policy"
    member = replace(vault.refresh().intent.requester, kind="member")
    assert vault.judge("a", vault.refresh().but(requester=member)).voter


def test_a_request_of_any_type_that_needs_newer_software_is_refused(vault: VaultHistory) -> None:
    for kind in EVERY:
        name, proposal = proposal_of_kind(vault, kind)
        assert proposal_refusal(vault, name, proposal.but(min_software="99.0.0")) == "software_too_old", kind
    assert vault.judge("a", vault.refresh().but(min_software=__version__)).voter


@pytest.mark.parametrize("kind", ["KeyGenFromKeyGroup", "Refresh"])
def test_a_protocol_that_does_not_match_the_request_type_is_refused(vault: VaultHistory, kind: str) -> None:
    name, proposal = proposal_of_kind(vault, kind)
    assert proposal_refusal(vault, name, proposal.but(protocol="keygen/1")) == "unknown_protocol"


def test_a_node_without_a_vote_refuses_the_request_as_not_a_member(vault: VaultHistory) -> None:
    """A member of another group, and one who may not deal."""
    assert proposal_refusal(vault, "d", vault.refresh()) == "not_a_member"
    assert proposal_refusal(vault, "d", vault.share_to("xy", 2)) == "not_a_member"
    two = vault.share_to("xy", 2).but(eligible=vault.ids("ab"))
    assert proposal_refusal(vault, "c", two) == "not_a_member"


@pytest.mark.core
def test_a_document_that_the_request_type_does_not_use_is_refused(
    vault: VaultHistory, tmp_path: Path
) -> None:
    text = vault.policy.encode().decode()
    assert proposal_refusal(vault, "a", vault.refresh(), new_policy=text) == "unexpected_document"
    other = VaultHistory(tmp_path / "v", "ab")
    try:
        manifest = other.manifest("g", "ab", 2, "main", 1).encode().decode()
        code = refusal_code(
            RefusalError, lambda: other.judge("a", other.key_gen("ab"), source_manifest=manifest)
        )
        assert code == "unexpected_document"
    finally:
        other.close()


def test_r26_a_holder_that_missed_the_retired_set_requires_its_certificate(vault: VaultHistory) -> None:
    """Node a was away for a refresh; the set that is retired is proved to it."""
    vault.run(vault.refresh(), "ab", unseen="a")
    proposal = vault.recover_into("axy", 2)
    without = tuple(each.encode() for each in vault.certificates[:-1])
    assert proposal_refusal(vault, "a", proposal, certificates=without) == "bad_retires"
    assert vault.judge("a", proposal).voter


def test_r26_another_groups_certificate_is_refused_as_the_retired_set(vault: VaultHistory) -> None:
    """Its epoch is right, and it leads to the same keys."""
    vault.run(vault.refresh(SIGNING), "de")
    theirs, a = vault.sets[SIGNING].certificate, vault.members["a"]

    def proposal() -> Proposal:
        asked = vault.recover_into("abx", 2)
        return asked.but(retires=(RetiredSets(MAIN, 2, theirs.hash()),))

    a.store.anchors.trust(theirs, VAULT, a.data_key, group_id=SIGNING)
    assert proposal_refusal(vault, "a", proposal()) == "bad_retires"
    # Node b does not know whose it is, but which set Main has of that epoch.
    vault.run(vault.refresh(), "ab")
    assert proposal_refusal(vault, "b", proposal()) == "bad_retires"


def test_r26_a_keygen_for_a_vault_that_has_a_key_is_refused(vault: VaultHistory) -> None:
    again = vault.key_gen("abc")
    fresh = replace(again.intent.target, group_id="main-2", certificate_hash=b"")
    manifest = replace(again.manifest, group_id="main-2")
    other = again.with_manifest(manifest)
    other = other.but(target=replace(fresh, manifest_hash=manifest.hash()))
    assert proposal_refusal(vault, "a", other) == "vault_has_key"
    assert other.intent.vault_id == VAULT


@pytest.mark.core
@pytest.mark.parametrize(
    ("kind", "reason"),
    [("Refresh", "must start from"), ("Reshare", "must start from"), ("Recovery", "does not name")],
)
def test_the_type_rules_alone_refuse_a_target_without_its_current_share_set(kind: str, reason: str) -> None:
    """A node that knows the group's share set refuses earlier, so the rules are called directly."""
    target, _ = builders.rosters(kind)
    intent = builders.intent(kind, target=builders.reference(target))
    with pytest.raises(RefusalError, match=reason) as caught:
        check_type_rules(intent, intent.source, None, builders.anchor(), target)
    assert caught.value.code == "wrong_target_set"

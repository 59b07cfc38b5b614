"""Each effect of a vault's proved state on a node's tables, and the conditions of that effect (R39)."""

from contextlib import closing
from dataclasses import replace

import pytest

from signers.store.tables.notice_queue import EVENT
from signers.store.tables.shares import ABANDONED, FINAL, PREPARED
from tests.signers.history_node import HistoryNode
from tests.wire.builders import NOW, VAULT, card, node_ids, policy, signer
from tests.wire.history.entry_builders import (
    build,
    change_policy,
    erase,
    first_key,
    keep,
    new_group,
    promote,
    recover,
    reshare,
    switch,
)
from wire.intents.erase_proof import valid_until
from wire.intents.intent import HistoryLink, NodeReplacement
from wire.votes.freeze import SignedFreeze

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "ade"), new_group(ROOT, ROOT, "spare", "fg", "recovery")
UNPROVED = new_group(None, ROOT, "legacy", "ad")
REFRESHED = reshare(ROOT, SIGNING)
RESHARED = reshare(ROOT, SIGNING, "adx", replaces=(NodeReplacement(*node_ids("e", "x")),))
AFTER_GRACE = NOW + policy().erase_grace


@pytest.fixture
def node(tmp_path):
    node = HistoryNode(tmp_path / "node", "a", ROOT)
    with closing(node.store):
        yield node


def freeze(node, name="b") -> None:
    node.store.freezes.add(SignedFreeze(VAULT, card(name), NOW - 1, "").signed_by(signer(name)))


@pytest.mark.parametrize(("state", "stays"), [(PREPARED, False), (FINAL, True)])
@pytest.mark.unproved
def test_r40_a_node_without_a_certified_share_forgets_groups_that_its_first_state_lacks(node, state, stays):
    node.hold(ROOT, state=state)
    node.file(UNPROVED)
    node.add(ROOT)
    assert node.is_filed(UNPROVED) == stays


@pytest.mark.unproved
def test_a_node_forgets_no_set_of_a_proved_group_and_nothing_at_later_entries(node):
    node.file(SIGNING)
    node.add(ROOT, SIGNING, REFRESHED)
    node.file(UNPROVED)
    node.add(SPARE)
    assert all(map(node.is_filed, (SIGNING, REFRESHED, UNPROVED, SPARE)))


@pytest.mark.core
def test_a_dropped_set_is_out_of_use_only_while_the_settlement_is_undisputed(node):
    node.hold(REFRESHED)
    node.add(ROOT, SIGNING, REFRESHED, RESHARED)
    node.checks.history.follow_settlement(node.anchor, (first := keep(ROOT, ROOT, RESHARED)).intent)
    assert node.share(REFRESHED).state == FINAL
    node.add(first)
    assert node.share(REFRESHED).state == ABANDONED
    node.add(second := keep(ROOT, ROOT, REFRESHED))
    node.checks.history.follow_settlement(node.anchor, change_policy(second, ROOT).settling(first).intent)
    assert node.share(REFRESHED).state == FINAL


def test_a_live_set_is_no_longer_retired(node):
    node.anchors.retire_group(VAULT, "signing")
    node.add(ROOT, SIGNING)
    assert not node.anchors.is_out_of_use(VAULT, "signing")


@pytest.mark.parametrize(("time_left", "is_retired"), [(1, True), (0, False)])
def test_an_erase_retires_its_group_for_good_unless_it_arrives_too_late(node, time_left, is_retired):
    erased = erase(ROOT, ROOT, SPARE)
    node.now = valid_until(erased.intent) - time_left
    node.add(ROOT, SPARE, erased)
    node.now += 1
    node.add(SIGNING)
    assert node.anchors.is_out_of_use(VAULT, "spare") == is_retired


@pytest.mark.unproved
def test_the_groups_of_a_switch_may_sign_unless_they_have_retired_since(node):
    node.add(root := switch(ROOT, UNPROVED), promote(root, ROOT, UNPROVED))
    assert node.anchor.main_group_id == "legacy"
    assert [node.anchors.was_kept_for_signing(VAULT, each) for each in ("legacy", "main")] == [True, False]


def test_r6_a_replaced_node_is_revoked_until_its_replacement_is_disputed(node):
    node.add(ROOT, SIGNING, RESHARED)
    assert node.anchors.revoked(VAULT) == {card("e").node_id}
    node.add(REFRESHED)
    assert not node.anchors.revoked(VAULT)


@pytest.mark.parametrize(
    ("name", "entries", "is_revoked"),
    [
        pytest.param("b", [], True, id="Main keeps its quorum"),
        pytest.param("b", [change_policy(ROOT, ROOT, required_approvals=3)], False, id="Main needs all"),
        pytest.param("f", [SPARE], False, id="Recovery group"),
        pytest.param("f", [SPARE, erase(ROOT, ROOT, SPARE)], True, id="erased Recovery group"),
        pytest.param("f", [keep(ROOT, ROOT, SPARE)], True, id="unknown holders"),
        pytest.param("f", [new_group(ROOT, ROOT, "other", "fg")], True, id="Signing group"),
    ],
)
def test_r6_a_replaced_node_keeps_its_vote_only_if_a_deciding_group_needs_it(node, name, entries, is_revoked):
    group, replacement = new_group(ROOT, ROOT, "signing", f"d{name}"), NodeReplacement(*node_ids(name, "x"))
    node.add(ROOT)
    # A revocation that no entry has made must stay.
    node.anchors.revoke(VAULT, earlier := card("g").node_id)
    node.add(ROOT, group, reshare(ROOT, group, "dx", replaces=(replacement,)), *entries)
    assert node.anchors.revoked(VAULT) == ({earlier, replacement.old} if is_revoked else {earlier})


@pytest.mark.unproved
@pytest.mark.parametrize(("known", "is_revoked"), [("fgh", True), ("fg", False)])
def test_r6_the_known_set_decides_whether_a_disputed_group_needs_a_replaced_node(node, known, is_revoked):
    node.file(new_group(None, ROOT, "spare", known, "recovery"))
    root = switch(ROOT, new_group(None, ROOT, "spare", "fy", "recovery"))
    group, replacement = new_group(root, ROOT, "signing", "df"), NodeReplacement(*node_ids("f", "x"))
    node.hold(ROOT)
    node.add(root, group, reshare(root, group, "dx", replaces=(replacement,)))
    assert (replacement.old in node.anchors.revoked(VAULT)) == is_revoked


@pytest.mark.unproved
@pytest.mark.parametrize(("named", "known", "is_revoked"), [("fg", "fgh", True), ("fgh", "fg", False)])
def test_r6_a_switch_that_names_an_older_set_does_not_decide_a_revocation(node, named, known, is_revoked):
    older = new_group(None, ROOT, "spare", named, "recovery")
    node.file(older, reshare(None, older, known))
    root = switch(ROOT, older)
    group, replacement = new_group(root, ROOT, "signing", "df"), NodeReplacement(*node_ids("f", "x"))
    node.hold(ROOT)
    node.add(root, group, reshare(root, group, "dx", replaces=(replacement,)))
    assert node.is_filed(older)
    assert (replacement.old in node.anchors.revoked(VAULT)) == is_revoked


def test_r6_a_kept_set_decides_whether_it_needs_a_replaced_node_if_the_group_has_no_known_set(node):
    group, replacement = new_group(ROOT, ROOT, "signing", "df"), NodeReplacement(*node_ids("f", "x"))
    node.know(SPARE)
    node.add(ROOT, group, reshare(ROOT, group, "dx", replaces=(replacement,)), keep(ROOT, ROOT, SPARE))
    assert not node.anchors.revoked(VAULT)


def test_a_kept_set_retires_the_earlier_epochs_even_if_it_is_withheld(node):
    node.add(ROOT, SIGNING, keep(ROOT, ROOT, REFRESHED))
    assert [node.anchors.is_retired(VAULT, "signing", epoch) for epoch in (1, 2)] == [True, False]


def test_r19_an_export_marks_the_vault(node):
    node.add(ROOT)
    assert not node.anchors.exported()
    node.add(build("Export", ROOT, ROOT, ROOT.manifest, ROOT.set_hash))
    assert node.anchors.exported() == {VAULT: NOW}


def test_a_conflict_is_reported_once(node):
    node.add(ROOT, SIGNING, REFRESHED, RESHARED)
    node.add(SPARE)
    assert "contradict each other" in node.store.notices.next_due(NOW).text
    assert [each.code for each in node.store.log_entries()] == ["history_conflict"]


SUCCESSOR, INVENTED = reshare(None, UNPROVED), new_group(None, ROOT, "legacy", "xy")


@pytest.mark.parametrize(
    ("held", "named", "filed"),
    [
        pytest.param([UNPROVED], SUCCESSOR, True, id="successor"),
        pytest.param([UNPROVED], INVENTED, False, id="rival"),
        pytest.param([UNPROVED], reshare(None, INVENTED), False, id="successor of a rival"),
        pytest.param([SUCCESSOR], UNPROVED, True, id="predecessor"),
        pytest.param([INVENTED, SUCCESSOR], SUCCESSOR, True, id="own set"),
    ],
)
@pytest.mark.unproved
def test_a_holder_ignores_a_set_of_a_switch_that_is_not_in_the_line_of_its_own(node, held, named, filed):
    node.hold(*held)
    node.file(named)
    node.add(switch(ROOT, named))
    assert node.is_filed(named) == filed
    assert all(map(node.is_filed, held))


@pytest.mark.unproved
def test_a_switch_proves_the_main_set_without_a_chain_from_the_nodes_own(node):
    node.hold(ROOT)
    node.add(switch(third := reshare(None, reshare(None, ROOT))))
    assert node.is_filed(third)


@pytest.mark.unproved
def test_a_switch_that_names_the_nodes_own_set_ends_the_authority_of_a_later_set(node):
    node.hold(UNPROVED)
    node.file(SUCCESSOR)
    node.add(switch(ROOT, UNPROVED))
    assert not node.is_filed(SUCCESSOR)


@pytest.mark.parametrize("is_proved", [pytest.param(False, marks=pytest.mark.unproved), True])
def test_r26_the_nodes_own_set_gives_way_to_a_rival_only_if_it_has_an_entry(node, is_proved):
    node.hold(REFRESHED)
    node.add(ROOT, SIGNING, RESHARED, keep(ROOT, ROOT, RESHARED), *[REFRESHED] * is_proved)
    assert (node.is_filed(RESHARED), node.is_filed(REFRESHED)) == (is_proved, not is_proved)


def test_a_holder_of_the_losing_set_files_the_set_that_a_proposed_settlement_keeps(node):
    node.hold(REFRESHED)
    node.add(ROOT, SIGNING, REFRESHED, RESHARED)
    node.checks.history.follow_settlement(node.anchor, keep(ROOT, ROOT, RESHARED).intent)
    assert (node.is_filed(RESHARED), node.is_filed(REFRESHED)) == (True, False)


def test_a_missing_certificate_does_not_keep_the_state_from_being_enforced(node):
    node.add(ROOT, SIGNING, REFRESHED)
    node.hold(SIGNING)
    node.store.database.execute("DELETE FROM certificates WHERE hash = ?", (REFRESHED.set_hash,))
    node.add(SPARE)
    assert node.is_filed(SPARE)


def test_r13_only_a_new_policy_change_lifts_a_freeze(node):
    freeze(node)
    node.add(ROOT)
    assert node.store.freezes.active(VAULT)
    node.add(change_policy(ROOT, ROOT))
    assert not node.store.freezes.active(VAULT)
    freeze(node, "c")
    node.add(SIGNING)
    assert node.store.freezes.active(VAULT)


def test_the_pending_restrictions_of_both_sides_end_only_with_the_settlement(node):
    sides = [change_policy(ROOT, ROOT, erase_grace=grace) for grace in (1, 2)]
    for each in sides:
        node.store.pending_changes.add(each.intent, "", "main")
    node.add(ROOT, *sides)
    settlement = change_policy(sides[0], ROOT).settling(sides[1])
    node.checks.history.follow_settlement(node.anchor, settlement.intent)
    assert len(node.store.pending_changes.all()) == 2
    node.add(settlement)
    assert not node.store.pending_changes.all()


def test_r30_a_holder_keeps_its_old_share_until_it_has_the_live_share(node):
    node.hold(UNPROVED, SIGNING)
    node.add(ROOT, SIGNING, REFRESHED)
    assert not node.share(SIGNING).erase_at
    node.hold(REFRESHED)
    node.add(SPARE)
    assert [node.share(each).erase_at for each in (UNPROVED, SIGNING, REFRESHED)] == [0, AFTER_GRACE, 0]


def test_r30_a_holder_keeps_its_old_share_while_the_holders_of_the_live_set_are_unknown(node):
    node.hold(ROOT)
    recovery = recover(ROOT, SPARE, ROOT, "ab")
    node.add(ROOT, SPARE, recovery, keep(recovery, recovery, reshare(recovery, recovery, "ab")))
    assert not node.share(ROOT).erase_at


def test_r36_a_settlement_files_no_set_that_has_no_entry(node):
    node.know(REFRESHED)
    node.add(ROOT, SIGNING, keep(ROOT, ROOT, REFRESHED))
    assert not node.is_filed(REFRESHED)


def test_r26_a_former_holder_erases_its_share_once_entries_lead_from_it_to_the_live_set(node):
    node.hold(SIGNING)
    newest = reshare(ROOT, REFRESHED, "xy")
    node.add(ROOT, SIGNING, newest, keep(ROOT, ROOT, newest))
    assert not node.share(SIGNING).erase_at
    node.add(REFRESHED)
    assert node.share(SIGNING).erase_at == AFTER_GRACE


def test_a_settlement_saves_the_share_that_an_overruled_recovery_has_retired(node):
    node.hold(ROOT)
    node.add(ROOT, SPARE, recovery := recover(ROOT, SPARE, ROOT, "xy", into="new"))
    assert node.share(ROOT).erase_at == AFTER_GRACE
    node.add(change_policy(ROOT, ROOT).settling(recovery))
    assert not node.share(ROOT).erase_at


def test_the_live_share_of_a_group_that_is_main_again_is_not_erased(node):
    node.hold(ROOT)
    recovery = recover(ROOT, SPARE, ROOT, "xy", into="new")
    node.add(ROOT, SPARE, recovery, promote(recovery, SPARE, ROOT))
    assert not node.share(ROOT).erase_at


SETTLEMENT = change_policy(ROOT, ROOT).settling()


@pytest.mark.parametrize(
    "entries",
    [
        pytest.param([], id="no settlement"),
        pytest.param([SETTLEMENT, erase(ROOT, ROOT, SIGNING)], id="erased group"),
        pytest.param([keep(ROOT, ROOT, REFRESHED)], id="not the live set"),
    ],
)
def test_no_other_erasure_is_cancelled(node, entries):
    node.hold(SIGNING)
    node.store.shares.retire([node.share(SIGNING)], AFTER_GRACE)
    node.add(ROOT, SIGNING, *entries)
    assert node.share(SIGNING).erase_at == AFTER_GRACE


@pytest.mark.parametrize(("state", "revoked"), [(PREPARED, set()), (FINAL, {"old"})])
@pytest.mark.unproved
def test_r40_a_node_without_a_certified_share_forgets_unproved_revocations(node, state, revoked):
    node.hold(ROOT, state=state)
    node.anchors.revoke(VAULT, "old")
    node.add(ROOT)
    assert node.anchors.revoked(VAULT) == revoked


def was_told_of_drop(node, built) -> bool:
    """Return whether the holder has a notice that this set was dropped, and empty the queue."""
    was_told = node.store.notices.has(f"{EVENT} dropped {node.share(built).session_id}")
    node.store.database.execute("DELETE FROM notices")
    return was_told


def test_a_holder_is_told_only_at_the_moment_when_its_share_is_dropped(node):
    node.hold(REFRESHED)
    node.add(ROOT, SIGNING, REFRESHED, RESHARED, settlement := keep(ROOT, ROOT, RESHARED))
    assert was_told_of_drop(node, REFRESHED)
    for later, state in ((SPARE, ABANDONED), (keep(settlement, ROOT, REFRESHED), FINAL)):
        node.add(later)
        assert (was_told_of_drop(node, REFRESHED), node.share(REFRESHED).state) == (False, state)


def test_a_holder_is_not_told_to_keep_a_dropped_share_that_is_already_erased(node):
    node.hold(REFRESHED)
    node.store.shares.erase(node.share(REFRESHED).session_id)
    node.add(ROOT, SIGNING, REFRESHED, RESHARED, keep(ROOT, ROOT, RESHARED))
    assert not was_told_of_drop(node, REFRESHED)


@pytest.mark.unproved
def test_a_switch_cannot_move_the_nodes_own_set_to_another_group(node):
    node.hold(UNPROVED)
    sets = (ROOT.entry.created_set, replace(UNPROVED.entry.created_set, group_id="other"))
    node.add(switch(ROOT, UNPROVED).but(history=HistoryLink(sets=sets)))
    assert node.is_filed(UNPROVED)


def test_r6_an_erased_group_does_not_hide_that_another_group_needs_a_replaced_node(node):
    needing = reshare(ROOT, ROOT, "ae")
    node.add(ROOT, SPARE, erase(ROOT, ROOT, SPARE), needing, SIGNING, RESHARED)
    assert not node.anchors.revoked(VAULT)


@pytest.mark.parametrize(("state", "is_frozen"), [(PREPARED, True), (FINAL, False)])
@pytest.mark.unproved
def test_r40_a_node_without_a_certified_share_forgets_the_lifts_that_it_was_shown(node, state, is_frozen):
    node.hold(ROOT, state=state)
    freeze(node)
    node.store.freezes.lift(change_policy(None, ROOT).intent)
    node.add(ROOT)
    freeze(node)
    assert bool(node.store.freezes.active(VAULT)) == is_frozen

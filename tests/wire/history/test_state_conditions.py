"""The rules of a vault's state that only rare histories reach (R39). test_state.py has the common ones."""

import pytest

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
)
from wire.history.state import apply, compute_side, compute_state, is_outside, list_proved_sets
from wire.intents.erase_proof import valid_until
from wire.intents.intent import CONVERTED, RETIRED, HistoryLink, NodeReplacement

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "de"), new_group(ROOT, ROOT, "spare", "fg", "recovery")
CHANGE, RIVAL = change_policy(ROOT, ROOT), change_policy(ROOT, ROOT)
KEPT, LOST = reshare(ROOT, SIGNING), reshare(ROOT, SIGNING)
SETTLEMENT, NEW_HOLDERS = keep(ROOT, ROOT, KEPT), reshare(ROOT, ROOT, "xy")
RECOVERY = recover(ROOT, SPARE, ROOT, "xy", into="new")
REPLACES = (NodeReplacement("old", "new"),)


def state_of(*built):
    return compute_state(each.entry for each in (ROOT, SIGNING, SPARE, *built))


def side_of(*built):
    (side,) = state_of(*built).sides
    return side


def overtaken(tip, *others) -> set[bytes]:
    side = compute_side(state_of(tip, *others).entries, tip.digest)
    return {entry.digest for entry, _ in side.overtaken}


def test_r19_only_an_export_makes_the_vault_exported():
    assert not state_of().exported
    assert state_of(build("Export", ROOT, ROOT, ROOT.manifest, ROOT.set_hash)).exported


def test_two_changes_after_the_same_entry_are_a_conflict():
    assert state_of(CHANGE, RIVAL).conflict == {CHANGE.digest, RIVAL.digest}


def test_a_group_may_overrule_only_its_own_lapsed_erase_and_only_in_a_conflict():
    erased = erase(ROOT, ROOT, SPARE)
    state, end = state_of(erased, CHANGE, RIVAL), valid_until(erased.intent)
    assert state.lapsed_erases("spare", end) == {erased.digest}
    assert not state.lapsed_erases("spare", end - 1)
    assert not state.lapsed_erases("signing", end)
    assert not state_of(erased).lapsed_erases("spare", end)


def test_neither_a_new_group_nor_a_recovery_in_place_changes_the_governance():
    before = side_of().governance
    assert apply(before, SIGNING.intent) is None
    assert apply(before, recover(ROOT, SPARE, ROOT, "xy").intent) == before


def test_a_former_main_group_keeps_its_outcome_until_it_is_main_again():
    away = promote(RECOVERY, SPARE, SIGNING, original_main=CONVERTED)
    side = side_of(RECOVERY, away, promote(away, SIGNING, RECOVERY, original_main=CONVERTED))
    assert side.governance.former_mains == {"main": RETIRED, "signing": CONVERTED}
    assert not side.overruled_mains


def test_the_sides_of_an_overtaken_settlement_are_known_governance_entries():
    erased = erase(ROOT, ROOT, SPARE)
    settlement = CHANGE.settling(RIVAL, erased)
    assert {side.tip for side in state_of(settlement, erased, NEW_HOLDERS).sides} == {
        ROOT.digest,
        settlement.digest,
    }


def test_the_rivals_of_an_overtaken_settlement_are_in_dispute_again():
    state = state_of(KEPT, LOST, SETTLEMENT, NEW_HOLDERS)
    assert state.conflict == {SETTLEMENT.digest, KEPT.set_hash, LOST.set_hash}


def test_all_descendants_of_the_kept_set_count():
    newest = reshare(ROOT, successor := reshare(SETTLEMENT, KEPT))
    assert side_of(KEPT, SETTLEMENT, successor, newest).sets["signing"] == newest.entry.created_set


def test_a_recovered_set_is_live_without_its_line_but_not_after_it_was_dropped():
    recovery = recover(ROOT, SPARE, NEW_HOLDERS, "xz")
    assert side_of(recovery).sets["main"] == recovery.entry.created_set
    kept = reshare(ROOT, ROOT)
    settlement = recovery.settling(keeps=(kept.entry.created_set,))
    assert side_of(kept, NEW_HOLDERS, settlement).sets["main"] == kept.entry.created_set


def test_r6_the_group_of_an_overruled_recovery_revokes_no_node():
    replacement = reshare(RECOVERY, RECOVERY, "xz", replaces=REPLACES)
    assert side_of(RECOVERY, replacement).revoked == {"old"}
    assert not side_of(RECOVERY, replacement, CHANGE.settling(RECOVERY)).revoked


def test_r6_a_descendant_of_a_disputed_set_revokes_no_node_and_undoes_no_other_revocation():
    successor = reshare(ROOT, LOST)
    disputed = (KEPT, LOST, successor, reshare(ROOT, successor, "dx", replaces=REPLACES))
    side = side_of(*disputed)
    assert (side.revoked, side.unrevoked) == (set(), {"old"})
    side = side_of(*disputed, reshare(ROOT, SPARE, "fx", replaces=REPLACES))
    assert (side.revoked, side.unrevoked) == ({"old"}, set())


def test_r6_the_erase_of_a_disputed_set_undoes_no_revocation_in_another_group():
    same_id = new_group(ROOT, ROOT, "signing", "xy")
    replacement = reshare(ROOT, SPARE, "fx", replaces=REPLACES)
    ordered = (ROOT, SIGNING, same_id, erase(ROOT, ROOT, same_id), SPARE, replacement)
    assert compute_side({each.digest: each.entry for each in ordered}, ROOT.digest).revoked == {"old"}


def test_an_erase_of_the_main_group_overtakes_the_promotion_even_if_it_knew_of_it():
    change = change_policy(promotion := promote(ROOT, ROOT, SIGNING), SIGNING)
    assert overtaken(change, promotion, erase(change, ROOT, SIGNING)) == {promotion.digest}


def test_a_reshare_on_another_side_overtakes_only_the_entries_after_the_fork():
    own, other = change_policy(CHANGE, ROOT), change_policy(CHANGE, ROOT)
    assert overtaken(own, CHANGE, other, reshare(other, ROOT, "xy")) == {own.digest}


def test_replaced_holders_cannot_settle_their_own_overtaken_change():
    settlement = change_policy(CHANGE, ROOT).settling()
    assert overtaken(settlement, CHANGE, NEW_HOLDERS) == {settlement.digest}


@pytest.mark.parametrize(
    ("known", "is_dropped", "expected"),
    [
        pytest.param([KEPT], False, True, id="no entry"),
        pytest.param([LOST], False, False, id="created"),
        pytest.param([LOST], True, True, id="dropped"),
        pytest.param([reshare(ROOT, LOST)], False, False, id="replaced"),
        pytest.param([LOST, erase(ROOT, ROOT, LOST)], True, False, id="dropped and erased"),
    ],
)
def test_a_set_without_an_entry_or_a_dropped_set_is_outside_until_an_entry_ends_it(
    known, is_dropped, expected
):
    assert is_outside([each.entry for each in known], LOST.set_hash, [LOST.set_hash] * is_dropped) == expected


def test_a_settling_recovery_is_overtaken_only_if_its_own_dealers_were_replaced():
    settlement = RECOVERY.settling()
    assert not overtaken(settlement, reshare(ROOT, SIGNING, "xy"))
    assert overtaken(settlement, reshare(ROOT, SPARE, "xy")) == {settlement.digest}


def test_only_a_settling_recovery_disregards_another_group_with_the_id_of_its_source():
    same_id, erased = new_group(None, ROOT, "spare", "eh", "recovery"), erase(ROOT, ROOT, SPARE)
    recovery = recover(ROOT, same_id, ROOT, "xy")
    assert not overtaken(recovery.settling(), erased)
    for built in (recovery, promote(ROOT, same_id, SIGNING).settling()):
        assert overtaken(built, erased) == {built.digest}


@pytest.mark.parametrize(
    ("built", "proved"),
    [
        pytest.param(ROOT, [ROOT], id="KeyGen"),
        pytest.param(SIGNING, [ROOT, SIGNING], id="new group"),
        pytest.param(promote(ROOT, ROOT, SIGNING), [ROOT, SIGNING], id="RoleChange"),
        pytest.param(erase(ROOT, ROOT, SPARE), [ROOT], id="Erase"),
    ],
)
def test_an_entry_proves_its_source_its_new_set_and_a_promoted_set(built, proved):
    assert list_proved_sets([built.entry]) == {each.reference.named_set for each in proved}

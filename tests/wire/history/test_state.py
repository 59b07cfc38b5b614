"""A vault's state follows from the set of its entries alone (R39). tests/model/ replays many more cases."""

from dataclasses import replace
from hashlib import sha256
from itertools import combinations, count, permutations

import pytest

from tests.wire.builders import intent, policy
from wire.history.state import Entry, compute_side, compute_state
from wire.intents.intent import HistoryLink, NamedSet, NodeReplacement, RetiredSets
from wire.policy.vault_policy import SpendingTier

_NUMBERS = count()


def new_hash() -> bytes:
    return sha256(str(next(_NUMBERS)).encode()).digest()


def reference(made: Entry, **changes):
    return replace(made.intent.target, certificate_hash=made.set_hash, **changes)


def make(type, after, source, target, *settles, keeps=(), **changes) -> Entry:
    """Return an entry that follows `after`. Its date goes back in time, which must not matter."""
    fields = {
        "policy_hash": after.intent.new_policy_hash or after.intent.policy_hash,
        "retires": (),
        "replaces": (),
    }
    link = HistoryLink(after.digest, settles=settles, keeps=keeps)
    made = replace(
        intent(type),
        **(fields | changes),
        source=reference(source),
        target=target,
        history=link,
        nonce=new_hash(),
        not_before=10**6 - next(_NUMBERS),
    )
    return Entry(made, new_hash() if made.makes_shares else b"")


def new_group(after, source, group_id, role, type="KeyGenFromKeyGroup", **changes) -> Entry:
    target = replace(source.intent.target, group_id=group_id, role=role, epoch=1, certificate_hash=b"")
    return make(type, after, source, target, **changes)


def reshare(after, before, type="Reshare", **changes) -> Entry:
    return make(type, after, before, reference(before, epoch=before.intent.target.epoch + 1), **changes)


def change_policy(after, source, *settles) -> Entry:
    return make("PolicyChange", after, source, reference(source), *settles, new_policy_hash=new_hash())


def keep(after, *winners) -> Entry:
    keeps = tuple(each.created_set for each in winners)
    return make(
        "PolicyChange", after, ROOT, reference(ROOT), after.digest, keeps=keeps, new_policy_hash=new_hash()
    )


def live_set(*entries) -> bytes:
    return only_side(*entries).sets["signing"].certificate_hash


def recover(after, source, old) -> Entry:
    retired = RetiredSets(old.intent.target.group_id, old.intent.target.epoch, old.set_hash)
    return new_group(after, source, "new", "main", "Recovery", retires=(retired,))


def erase(after, source, target) -> Entry:
    return make("Erase", after, source, reference(target))


ROOT = Entry(replace(intent("KeyGen"), history=HistoryLink()), new_hash())
MAIN = ROOT.intent.target.group_id
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "signing"), new_group(ROOT, ROOT, "spare", "recovery")


def state_of(*entries):
    return compute_state([ROOT, SIGNING, SPARE, *entries])


def only_side(*entries):
    state = state_of(*entries)
    assert not state.conflict
    (side,) = state.sides
    return side


def tips(state) -> set[bytes]:
    return {side.tip for side in state.sides}


def test_there_is_no_state_without_a_root():
    assert compute_state([SIGNING, Entry(intent("KeyGen"), new_hash())]) is None


def test_r39_the_order_of_the_entries_does_not_matter():
    first, second = change_policy(ROOT, ROOT), change_policy(ROOT, ROOT)
    entries = [ROOT, first, second, reshare(first, ROOT), reshare(second, ROOT)]
    states = [compute_state(each) for each in permutations(entries)]
    assert all(state == states[0] for state in states)


def test_an_entry_counts_only_when_its_chain_is_complete():
    first = change_policy(ROOT, ROOT)
    second, refresh = change_policy(first, ROOT), reshare(first, SIGNING, "Refresh")
    assert only_side(second, refresh) == only_side()
    side = only_side(first, second, refresh)
    assert (side.governance.policy_hash, side.sets["signing"].epoch) == (second.intent.new_policy_hash, 2)


@pytest.mark.parametrize(
    "entry",
    [
        change_policy(ROOT, SIGNING),
        make("PolicyChange", ROOT, ROOT, reference(ROOT), new_policy_hash=new_hash(), policy_hash=new_hash()),
        recover(ROOT, SIGNING, ROOT),
        recover(ROOT, SPARE, SIGNING),
        make("RoleChange", ROOT, SIGNING, reference(SIGNING)),
        make("RoleChange", ROOT, SPARE, reference(ROOT)),
    ],
)
def test_an_entry_of_a_group_that_is_not_entitled_does_not_count(entry):
    assert entry.digest not in state_of(entry).entries


@pytest.mark.parametrize(("outcome", "retired"), [("retired", {MAIN}), ("signing", set())])
def test_a_promotion_retires_or_keeps_the_old_main_group_and_erases_nothing(outcome, retired):
    side = only_side(make("RoleChange", ROOT, ROOT, reference(SIGNING), original_main=outcome))
    assert (side.governance.main_group_id, side.retired, side.obsolete) == ("signing", retired, set())


def test_a_recovery_makes_the_retired_set_and_its_ancestors_obsolete():
    refresh = reshare(ROOT, ROOT, "Refresh")
    side = only_side(refresh, recover(ROOT, SPARE, refresh))
    assert (side.governance.main_group_id, side.retired) == ("new", {MAIN})
    assert side.obsolete == {ROOT.set_hash, refresh.set_hash}


def test_a_recovery_retires_no_set_of_another_group():
    retired = RetiredSets(MAIN, 1, SIGNING.set_hash)
    assert only_side(new_group(ROOT, SPARE, "new", "main", "Recovery", retires=(retired,))).obsolete == set()


def test_r39_an_erase_overtakes_a_promotion_of_its_group_even_if_the_group_is_no_longer_main():
    promotion = make("RoleChange", ROOT, ROOT, reference(SIGNING), original_main="signing")
    back = make("RoleChange", promotion, SPARE, reference(ROOT), original_main="signing")
    assert promotion.digest in state_of(promotion, back, erase(ROOT, ROOT, SIGNING)).conflict


def test_r39_a_set_counts_only_when_its_line_is_complete():
    second = reshare(ROOT, SIGNING)
    third = reshare(ROOT, second)
    assert only_side(third) == only_side()
    assert only_side(second, third).obsolete == {SIGNING.set_hash, second.set_hash}


def test_a_refresh_overtakes_no_change_but_a_later_reshare_overtakes_it_for_good():
    refresh, stale = reshare(ROOT, ROOT, "Refresh"), change_policy(ROOT, ROOT)
    assert only_side(refresh, stale).tip == stale.digest
    assert only_side(refresh, stale, reshare(stale, refresh)).tip == stale.digest
    replaced = reshare(ROOT, refresh)
    later = change_policy(stale, replaced)
    state = state_of(refresh, stale, replaced, later)
    assert (state.conflict, tips(state)) == ({stale.digest, later.digest}, {ROOT.digest, later.digest})
    assert not state_of(
        refresh, stale, replaced, later, change_policy(later, replaced, stale.digest)
    ).conflict


def test_a_recovery_by_an_erased_group_is_a_conflict_that_the_new_group_can_settle():
    erased, recovery = erase(ROOT, ROOT, SPARE), recover(ROOT, SPARE, ROOT)
    state = state_of(erased, recovery)
    assert (state.conflict, tips(state)) == ({erased.digest, recovery.digest}, {ROOT.digest, recovery.digest})
    assert only_side(erased, recovery, change_policy(recovery, recovery, recovery.digest)).retired == {
        MAIN,
        "spare",
    }
    side = only_side(erased, recovery, change_policy(ROOT, ROOT, recovery.digest))
    assert (side.obsolete, side.overruled_mains) == (set(), {"new"})


@pytest.mark.core
def test_an_erase_of_the_main_group_is_a_conflict_until_it_is_overruled():
    promotion = make("RoleChange", ROOT, ROOT, reference(SIGNING))
    erased = erase(ROOT, ROOT, SIGNING)
    assert state_of(promotion, erased).conflict == {promotion.digest, erased.digest}
    assert only_side(promotion, erased, change_policy(promotion, SIGNING, erased.digest)).retired == {MAIN}


def test_a_settlement_drops_a_rival_set_with_its_successors_and_its_erase():
    kept, lost = reshare(ROOT, SIGNING), reshare(ROOT, SIGNING, replaces=(NodeReplacement("old", "new"),))
    successor = reshare(ROOT, lost)
    entries = (kept, lost, successor, erase(ROOT, ROOT, successor))
    state = state_of(*entries)
    assert state.conflict == {kept.set_hash, lost.set_hash}
    assert {set_hash for _, set_hash in state.sides[0].usable} == {ROOT.set_hash, SPARE.set_hash}
    assert (
        compute_side(state.entries, ROOT.digest, keeps=[kept.created_set]).sets["signing"].certificate_hash
        == kept.set_hash
    )
    settled = state_of(*entries, keep(ROOT, kept))
    (side,) = settled.sides
    assert (side.retired, side.obsolete, side.revoked) == (set(), {SIGNING.set_hash}, set())
    assert (side.unrevoked, state.sides[0].unrevoked, state.sides[0].revoked) == ({"old"}, {"old"}, set())
    assert only_side(lost, successor).revoked == {"old"}
    # A withheld entry must not undo a revocation.
    after_gap = only_side(lost, reshare(ROOT, successor))
    assert (after_gap.revoked, after_gap.unrevoked) == ({"old"}, set())


def test_keeping_a_set_drops_neither_its_successors_nor_the_rivals_of_a_later_epoch_or_another_group():
    kept, lost = reshare(ROOT, SIGNING), reshare(ROOT, SIGNING)
    later, spare = [reshare(ROOT, kept) for _ in range(2)], [reshare(ROOT, SPARE) for _ in range(2)]
    settlement = keep(ROOT, kept)
    assert live_set(kept, lost, later[0], settlement) == later[0].set_hash
    assert state_of(kept, lost, *later, *spare, settlement).conflict == {x.set_hash for x in later + spare}


@pytest.mark.parametrize("gap", [0, 1, 2])
def test_a_settlement_drops_all_rivals_of_a_line_whose_entries_are_missing(gap):
    line = [SIGNING]
    for _ in range(3):
        line.append(reshare(ROOT, line[-1]))
    known = [*line[1 + gap :], reshare(ROOT, SIGNING), reshare(ROOT, SIGNING)]
    assert state_of(*known).conflict
    assert live_set(*known, keep(ROOT, line[-1])) == line[-1].set_hash


def test_a_settlement_also_drops_a_rival_that_comes_later():
    kept, *lost = (reshare(ROOT, SIGNING) for _ in range(3))
    assert live_set(kept, *lost, keep(ROOT, kept)) == kept.set_hash


def line_from(first, length, after=ROOT) -> list[Entry]:
    line = [first]
    for _ in range(length):
        line.append(reshare(after, line[-1], "Refresh"))
    return line[1:]


def subsets(entries):
    return (each for size in range(len(entries) + 1) for each in combinations(entries, size))


@pytest.mark.parametrize("length", [1, 2, 5])
def test_r39_a_settlement_stands_whichever_entries_of_either_side_are_lost(length):
    winning, losing = line_from(SIGNING, length), line_from(SIGNING, 4)
    settlement = keep(ROOT, winning[-1])
    for known in subsets(winning + losing):
        assert live_set(settlement, *known) == winning[-1].set_hash


def test_a_settlement_drops_an_earlier_set_only_when_the_line_of_the_kept_set_is_known():
    winning, losing = line_from(SIGNING, 3), line_from(SIGNING, 3)
    settlement = keep(ROOT, winning[2])
    assert only_side(settlement, *winning, *losing).dropped == {each.set_hash for each in losing}
    assert only_side(settlement, winning[0], *losing).dropped == {losing[2].set_hash}


def test_r39_a_holder_with_its_line_is_never_replaced_by_another_line_without_a_conflict():
    own = line_from(SIGNING, 2)
    for known in subsets(line_from(SIGNING, 4)):
        assert state_of(*own, *known).conflict or live_set(*own, *known) == own[-1].set_hash


def test_r39_a_withheld_settlement_does_not_drop_the_successors_of_the_kept_set():
    own = line_from(SIGNING, 3)
    assert live_set(*own, keep(ROOT, own[0])) == own[-1].set_hash


def test_r39_an_erase_of_an_unknown_set_retires_no_group():
    kept, lost = reshare(ROOT, SPARE), reshare(ROOT, SPARE)
    assert only_side(kept, keep(ROOT, kept), erase(ROOT, ROOT, lost)).retired == set()


def test_r39_a_recovery_in_place_ends_the_earlier_sets_even_without_its_line():
    withheld = reshare(ROOT, ROOT, "Refresh")
    retires = (RetiredSets(MAIN, 2, withheld.set_hash),)
    recovery = make("Recovery", ROOT, SPARE, reference(withheld, epoch=3), retires=retires)
    side = only_side(recovery)
    assert (side.sets[MAIN], side.obsolete) == (recovery.created_set, set())


def test_r39_a_line_that_starts_at_an_unproved_set_is_a_rival_of_any_other_line():
    sets = (reference(ROOT).named_set, SPARE.created_set)
    switch = Entry(replace(change_policy(ROOT, ROOT).intent, history=HistoryLink(sets=sets)))
    named, late = reshare(switch, SPARE), line_from(SPARE, 2, switch)[-1]
    late = replace(late, intent=replace(late.intent, history=replace(late.link, starts_line=True)))
    assert compute_state([switch, late]).sides[0].sets["spare"] == late.created_set
    assert compute_state([switch, late, named]).conflict == {late.set_hash, named.set_hash}


def test_an_earlier_settlement_says_nothing_about_the_line_that_a_later_one_keeps():
    first, second = reshare(ROOT, SIGNING), reshare(ROOT, SIGNING)
    successor, rivals = reshare(ROOT, first), [reshare(ROOT, second) for _ in range(2)]
    earlier = keep(ROOT, successor)
    state = state_of(first, second, successor, *rivals, earlier, keep(earlier, second))
    assert state.conflict == {each.set_hash for each in rivals}


def test_two_opposite_settlements_are_a_conflict_in_which_each_side_keeps_its_set():
    first, second = reshare(ROOT, SIGNING), reshare(ROOT, SIGNING)
    state = state_of(first, second, *(keep(ROOT, each) for each in (first, second)))
    assert {side.sets["signing"].certificate_hash for side in state.sides} == {
        first.set_hash,
        second.set_hash,
    }


def test_a_switch_names_the_live_sets_until_an_entry_replaces_them():
    sets = (reference(ROOT).named_set, NamedSet("spare", 1, SPARE.set_hash))
    switch = Entry(replace(change_policy(ROOT, ROOT).intent, history=HistoryLink(sets=sets)))
    (side,) = compute_state([switch]).sides
    assert (tuple(side.sets.values()), side.governance.policy_hash) == (sets, switch.intent.new_policy_hash)
    (side,) = compute_state([switch, reshare(switch, SPARE)]).sides
    assert (side.sets["spare"].epoch, side.obsolete) == (2, {SPARE.set_hash})


@pytest.mark.parametrize(
    ("rule", "binds_recovery"),
    [
        ({"required_approvals": 4}, True),
        ({"export_approvals": 4}, False),
        ({"spending": (SpendingTier({"ETH": 1}, 4),)}, False),
    ],
)
def test_a_settlement_must_meet_each_number_that_it_gives_up(rule, binds_recovery):
    def count(kept, role="main", holders=5):
        own, other = (replace(change_policy(ROOT, ROOT), policy=each) for each in (kept, strict))
        return state_of(own, other).approvals_to_settle(own.digest, role, holders)

    lax, strict = policy(), replace(policy(), **rule)
    assert (count(lax), count(lax, holders=3)) == (4, 3)
    assert count(strict) == count(lax, "recovery") == (4 if binds_recovery else 2)


@pytest.mark.core
def test_the_kept_line_does_not_overtake_a_settlement_by_a_dropped_recovery_set():
    dropped, kept = reshare(ROOT, SPARE), reshare(ROOT, SPARE)
    settled = keep(ROOT, kept)
    entries, recovery = (dropped, kept, settled, reshare(settled, kept)), recover(settled, dropped, ROOT)
    assert state_of(*entries, recovery).conflict
    link = replace(recovery.link, settles=(settled.digest,))
    assert not state_of(*entries, replace(recovery, intent=replace(recovery.intent, history=link))).conflict


@pytest.mark.parametrize(
    "first",
    [reshare(ROOT, SIGNING), new_group(ROOT, ROOT, "desk", "signing"), recover(ROOT, SPARE, ROOT)],
    ids=lambda each: each.intent.type,
)
def test_two_sets_of_one_request_are_the_same_conflict_in_any_order(first):
    second = replace(first, set_hash=new_hash())
    assert state_of(first, second) == state_of(second, first, second)
    assert state_of(first, second).conflict == {first.set_hash, second.set_hash}
    assert not state_of(first, first).conflict


def test_a_second_set_of_a_request_does_not_count_without_its_chain():
    first = reshare(change_policy(ROOT, ROOT), SIGNING)
    assert state_of(first, replace(first, set_hash=new_hash())) == state_of()

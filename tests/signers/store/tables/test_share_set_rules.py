"""Tests of each share set rule in isolation (R26). test_share_set_model.py checks what they
guarantee together.
"""

from collections.abc import Iterable

import pytest

from signers.store.tables import share_set_rules
from signers.store.tables.share_set_rules import (
    ABANDONED,
    ACTIVATED,
    ERASED,
    FINAL,
    PREPARED,
    CeremonyRoster,
    HeldShareSet,
)
from wire.intents.intent import RetiredSets


def held_set(name: str, state: str, epoch: int = 2, group: str = "main", number: int = 1) -> HeldShareSet:
    """A set that its session's name tells apart."""
    return HeldShareSet(group, epoch, "", 1, name, b"", state, number)


def session_ids(sets: Iterable[HeldShareSet]) -> list[str]:
    return [each.session_id for each in sets]


def test_a_set_conflicts_with_those_of_its_group_that_are_not_older() -> None:
    sets = [
        held_set("old", FINAL, 1),
        held_set("twin", FINAL),
        held_set("later", FINAL, 3),
        held_set("x", FINAL, 2, "other"),
    ]
    assert session_ids(share_set_rules.conflicting(sets, "main", 2)) == ["twin", "later"]
    every = [held_set(state, state) for state in (PREPARED, ACTIVATED, FINAL, ABANDONED, ERASED)]
    assert session_ids(share_set_rules.to_abandon(every, "main", 2)) == [PREPARED]
    assert session_ids(share_set_rules.must_be_void(every, "main", 2)) == [ACTIVATED]


@pytest.mark.parametrize(
    ("state", "again", "first"),
    [
        (PREPARED, True, True),
        (ACTIVATED, True, False),
        (FINAL, False, False),
        (ABANDONED, True, True),
        (ERASED, False, False),
    ],
)
def test_a_final_or_erased_set_blocks_a_start_for_its_epoch_and_an_activated_one_blocks_a_keygen(
    state: str, again: bool, first: bool
) -> None:
    """first: a KeyGen, whose activated set nothing makes void."""
    sets = [held_set("twin", state)]
    assert share_set_rules.may_start(sets, "main", 2, fresh=False) is again
    assert share_set_rules.may_start(sets, "main", 2, fresh=True) is first
    assert share_set_rules.may_start(sets, "main", 3, fresh=True), "an older set is in nobody's way"


def test_a_set_is_void_once_abandoned_and_every_holder_has_abandoned_it_or_joined_the_next() -> None:
    made = CeremonyRoster(participants=frozenset("abc"), holders=frozenset("ab"))
    assert share_set_rules.is_void(made, joining="b", abandoned_by="a")
    assert share_set_rules.is_void(made, joining="ab", abandoned_by="c")
    assert not share_set_rules.is_void(made, joining="abc", abandoned_by=""), "nobody said so"
    assert not share_set_rules.is_void(made, joining="abc", abandoned_by="x"), "a stranger said so"
    assert not share_set_rules.is_void(made, joining="", abandoned_by="a"), "b may finish it"


def test_a_share_may_be_prepared_only_if_every_conflicting_set_is_activated_and_void() -> None:
    assert share_set_rules.may_prepare([], "main", 2, void=())
    activated = [held_set("twin", ACTIVATED)]
    assert share_set_rules.may_prepare(activated, "main", 2, void={"twin"})
    assert not share_set_rules.may_prepare(activated, "main", 2, void={"other"})
    for state in (PREPARED, FINAL, ERASED):
        assert not share_set_rules.may_prepare([held_set("twin", state)], "main", 2, void={"twin"})


def test_a_set_may_be_activated_only_if_it_is_prepared_and_no_conflicting_set_is_final() -> None:
    assert share_set_rules.may_activate([held_set("mine", PREPARED), held_set("old", FINAL, 1)], "mine")
    assert not share_set_rules.may_activate([held_set("other", PREPARED)], "mine")
    assert not share_set_rules.may_activate([held_set("mine", ABANDONED)], "mine")
    assert not share_set_rules.may_activate([held_set("mine", PREPARED), held_set("twin", FINAL)], "mine")


def test_a_certificate_is_adopted_only_for_a_pending_set_with_no_final_or_later_activated_rival() -> None:
    for state in (PREPARED, ACTIVATED):
        mine = held_set("mine", state)
        assert share_set_rules.may_adopt([mine], "mine")
        assert not share_set_rules.may_adopt([mine, held_set("twin", FINAL)], "mine")
        # This node has gone on to a set that it activated after this one.
        assert not share_set_rules.may_adopt([mine, held_set("next", ACTIVATED, number=2)], "mine")
        assert share_set_rules.may_adopt([mine, held_set("next", PREPARED, number=2)], "mine")
        assert share_set_rules.may_adopt([mine, held_set("before", ACTIVATED, number=0)], "mine")
    assert not share_set_rules.may_adopt([held_set("mine", ABANDONED)], "mine")
    assert not share_set_rules.may_adopt([held_set("other", PREPARED)], "mine")


def test_r39_in_a_proved_vault_only_a_later_final_set_prevents_an_adoption():
    def may_adopt(*others, state=ACTIVATED):
        return share_set_rules.may_adopt_proved([held_set("mine", state, number=1), *others], "mine")

    assert may_adopt(held_set("next", ACTIVATED, number=2), held_set("before", FINAL, number=0))
    assert not may_adopt(held_set("next", FINAL, number=2))
    assert not may_adopt(held_set("successor", ERASED, epoch=9, number=0))
    assert not may_adopt(state=ABANDONED)


def test_a_group_signs_with_its_latest_final_set() -> None:
    sets = [
        *(held_set("first", FINAL, 1), held_set("second", FINAL, 2), held_set("third", ACTIVATED, 3)),
        held_set("x", FINAL, 9, "other"),
    ]
    newest = share_set_rules.newest(sets, "main")
    assert newest is not None
    assert newest.session_id == "second"
    assert share_set_rules.newest(sets[2:], "main") is None


def test_a_new_set_erases_only_retired_sets_and_unfinished_attempts() -> None:
    """Shares that anything else takes away are lost for good."""
    sets = [
        held_set("old", FINAL, 1),
        *(held_set("failed", ABANDONED), held_set("undecided", ACTIVATED), held_set("twin", FINAL)),
        held_set("later", PREPARED, 3),
        held_set("gone", ERASED, 1),
        held_set("new", ACTIVATED),
        *(held_set("retired", FINAL, 3, "desk"), held_set("kept", FINAL, 4, "desk")),
        *(held_set("unnamed", FINAL, 1, "spare"), held_set("theirs", ABANDONED, 1, "spare")),
    ]

    def erased(*retires: tuple[str, int]) -> list[str]:
        listed = [RetiredSets(group, epoch, b"") for group, epoch in retires]
        return session_ids(share_set_rules.to_erase(sets, "main", 2, "new", listed))

    assert erased() == ["failed", "undecided"]
    assert erased(("main", 1), ("desk", 3)) == ["old", "failed", "undecided", "retired"]
    assert erased(("main", 2)) == ["old", "failed", "undecided"], "never another final set of its epoch"

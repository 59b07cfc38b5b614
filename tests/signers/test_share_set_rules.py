"""Tests of each share set rule in isolation (R26). tests/signers/test_share_set_model.py checks what they
guarantee together.
"""

from collections.abc import Iterable

import pytest

from signers.store import share_set_rules
from signers.store.share_set_rules import ABANDONED, ACTIVATED, ERASED, FINAL, PREPARED, HeldSet, Roster
from wire.intent import RetiredSets


def held(name: str, state: str, epoch: int = 2, group: str = "main", number: int = 1) -> HeldSet:
    """A set that its session's name tells apart."""
    return HeldSet(group, epoch, "", 1, name, b"", state, number)


def names(sets: Iterable[HeldSet]) -> list[str]:
    return [each.session_id for each in sets]


def test_a_set_conflicts_with_those_of_its_group_that_are_not_older() -> None:
    sets = [held("old", FINAL, 1), held("twin", FINAL), held("later", FINAL, 3), held("x", FINAL, 2, "other")]
    assert names(share_set_rules.conflicting(sets, "main", 2)) == ["twin", "later"]
    every = [held(state, state) for state in (PREPARED, ACTIVATED, FINAL, ABANDONED, ERASED)]
    assert names(share_set_rules.to_abandon(every, "main", 2)) == [PREPARED]
    assert names(share_set_rules.must_be_void(every, "main", 2)) == [ACTIVATED]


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
def test_when_another_ceremony_for_the_same_epoch_may_start(state: str, again: bool, first: bool) -> None:
    """first: a KeyGen, whose activated set nothing makes void."""
    sets = [held("twin", state)]
    assert share_set_rules.may_start(sets, "main", 2, fresh=False) is again
    assert share_set_rules.may_start(sets, "main", 2, fresh=True) is first
    assert share_set_rules.may_start(sets, "main", 3, fresh=True), "an older set is in nobody's way"


def test_a_set_is_void_once_its_holders_gave_it_up_or_join_the_next() -> None:
    made = Roster(participants=frozenset("abc"), holders=frozenset("ab"))
    assert share_set_rules.is_void(made, joining="b", abandoned_by="a")
    assert share_set_rules.is_void(made, joining="ab", abandoned_by="c")
    assert not share_set_rules.is_void(made, joining="abc", abandoned_by=""), "nobody said so"
    assert not share_set_rules.is_void(made, joining="abc", abandoned_by="x"), "a stranger said so"
    assert not share_set_rules.is_void(made, joining="", abandoned_by="a"), "b may finish it"


def test_when_a_share_may_be_prepared() -> None:
    assert share_set_rules.may_prepare([], "main", 2, void=())
    activated = [held("twin", ACTIVATED)]
    assert share_set_rules.may_prepare(activated, "main", 2, void={"twin"})
    assert not share_set_rules.may_prepare(activated, "main", 2, void={"other"})
    for state in (PREPARED, FINAL, ERASED):
        assert not share_set_rules.may_prepare([held("twin", state)], "main", 2, void={"twin"})


def test_when_a_set_may_be_activated() -> None:
    assert share_set_rules.may_activate([held("mine", PREPARED), held("old", FINAL, 1)], "mine")
    assert not share_set_rules.may_activate([held("other", PREPARED)], "mine")
    assert not share_set_rules.may_activate([held("mine", ABANDONED)], "mine")
    assert not share_set_rules.may_activate([held("mine", PREPARED), held("twin", FINAL)], "mine")


def test_when_a_certificate_may_be_adopted() -> None:
    for state in (PREPARED, ACTIVATED):
        mine = held("mine", state)
        assert share_set_rules.may_adopt([mine], "mine")
        assert not share_set_rules.may_adopt([mine, held("twin", FINAL)], "mine")
        # This node has gone on to a set that it activated after this one.
        assert not share_set_rules.may_adopt([mine, held("next", ACTIVATED, number=2)], "mine")
        assert share_set_rules.may_adopt([mine, held("next", PREPARED, number=2)], "mine")
        assert share_set_rules.may_adopt([mine, held("before", ACTIVATED, number=0)], "mine")
    assert not share_set_rules.may_adopt([held("mine", ABANDONED)], "mine")
    assert not share_set_rules.may_adopt([held("other", PREPARED)], "mine")


def test_a_group_signs_with_its_latest_final_set() -> None:
    sets = [
        *(held("first", FINAL, 1), held("second", FINAL, 2), held("third", ACTIVATED, 3)),
        held("x", FINAL, 9, "other"),
    ]
    newest = share_set_rules.newest(sets, "main")
    assert newest is not None
    assert newest.session_id == "second"
    assert share_set_rules.newest(sets[2:], "main") is None


def test_what_a_new_set_makes_worthless() -> None:
    """Shares that anything else takes away are lost for good."""
    sets = [
        held("old", FINAL, 1),
        *(held("failed", ABANDONED), held("undecided", ACTIVATED), held("twin", FINAL)),
        held("later", PREPARED, 3),
        held("gone", ERASED, 1),
        held("new", ACTIVATED),
        *(held("retired", FINAL, 3, "desk"), held("kept", FINAL, 4, "desk")),
        *(held("unnamed", FINAL, 1, "spare"), held("theirs", ABANDONED, 1, "spare")),
    ]

    def erased(*retires: tuple[str, int]) -> list[str]:
        listed = [RetiredSets(group, epoch, b"") for group, epoch in retires]
        return names(share_set_rules.to_erase(sets, "main", 2, "new", listed))

    assert erased() == ["failed", "undecided"]
    assert erased(("main", 1), ("desk", 3)) == ["old", "failed", "undecided", "retired"]
    assert erased(("main", 2)) == ["old", "failed", "undecided"], "never another final set of its epoch"

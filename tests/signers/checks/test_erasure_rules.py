"""Tests of the pure function that decides every erasure."""

from dataclasses import replace

import pytest

from signers.checks.share_sets.erasure_rules import ErasureFacts, Reason, Successor, list_reasons_to_keep

NEW = Successor(2, frozenset("abc"))
DUE = ErasureFacts(now=100, erase_at=100, successor=NEW, holders=NEW.people)


def waiting(saved, people="abc"):
    return {"is_proved": True, "successor": Successor(2, frozenset(people), saved=frozenset(saved))}


def joined(informed, staying=""):
    new = replace(NEW, informed=frozenset(informed))
    return {"successor": new, "holders": frozenset(staying)}


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({}, None),
        ({"successor": None}, None),
        ({"erase_at": 0}, Reason.NOT_RETIRED),
        ({"erase_at": 101}, Reason.GRACE),
        ({"has_conflict": True}, Reason.CONFLICT),
        ({"is_paused": True}, Reason.PAUSED),
        ({"is_paused": True, "releases": {0}}, Reason.PAUSED),
        ({"is_restored": True}, Reason.RESTORED),
        ({"own_freeze": 7}, Reason.FROZEN),
        ({"own_freeze": 7, "releases": {7}}, None),
        ({"own_freeze": 8, "releases": {0, 7}}, Reason.FROZEN),
        (waiting("a"), Reason.UNSAVED),
        (waiting("ax"), Reason.UNSAVED),
        (waiting("ac"), None),
        (waiting("", people="a"), Reason.UNSAVED),
        (waiting("a", people="a"), Reason.UNSAVED),
        (waiting("st", people="a"), Reason.UNSAVED),
        (waiting("as", people="a"), None),
        (waiting("") | {"releases": {0}}, None),
        ({"is_proved": True, "successor": None}, Reason.UNSAVED),
        (joined("ax"), Reason.UNCONFIRMED),
        (joined("ab"), None),
        ({"holders": frozenset(), "successor": replace(NEW, is_recovery_group=True)}, None),
        (joined("", "ab"), None),
        (joined("a", "b"), None),
        (joined("a", "ax"), Reason.UNCONFIRMED),
    ],
)
def test_a_share_is_kept_exactly_for_these_reasons(changes, reason):
    assert list_reasons_to_keep(replace(DUE, **changes)) == ([reason] if reason else [])


def test_a_release_after_a_theft_ends_none_of_the_other_reasons():
    known = replace(DUE, erase_at=101, has_conflict=True, is_proved=True, own_freeze=7, releases={7})
    expected = [Reason.GRACE, Reason.CONFLICT, Reason.UNCONFIRMED]
    assert list_reasons_to_keep(replace(known, **joined(""))) == expected

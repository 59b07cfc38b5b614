"""What all Main holders are known to know when they approve an Erase."""

import pytest

from tests.wire.history.entry_builders import (
    change_policy,
    erase,
    first_key,
    new_group,
    promote,
    recover,
    reshare,
)
from wire.codec.fields import WireError
from wire.history.erase_safety import MainKnowledge
from wire.intents.intent import HistoryLink, Intent

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "de"), new_group(ROOT, ROOT, "spare", "fg", "recovery")
CHANGE, PROMOTION = change_policy(ROOT, ROOT), promote(ROOT, ROOT, SIGNING)
SETTLEMENT, RECOVERY = change_policy(CHANGE, ROOT).settling(PROMOTION), recover(ROOT, SPARE, ROOT, "ax")
SETTLING_RECOVERY = recover(CHANGE, SPARE, ROOT, "ax").settling(PROMOTION)


def knowledge(tip, main, is_unanimous=False):
    entries = [each.entry for each in (ROOT, reshare(tip, SPARE), CHANGE, PROMOTION, tip, main)]
    return MainKnowledge(entries, tip.digest, main.set_hash, is_unanimous=is_unanimous)


@pytest.mark.parametrize(
    ("tip", "main", "may_miss"),
    [
        (CHANGE, ROOT, False),
        (RECOVERY, RECOVERY, False),
        (PROMOTION, reshare(ROOT, SIGNING), True),
        (PROMOTION, reshare(PROMOTION, SIGNING), False),
        (SETTLEMENT, ROOT, True),
        (SETTLEMENT, reshare(SETTLEMENT, ROOT), False),
        (SETTLING_RECOVERY, SETTLING_RECOVERY, True),
    ],
)
def test_a_promotion_or_settlement_needs_a_later_dealing_or_a_unanimous_vote(tip, main, may_miss):
    assert knowledge(tip, main).may_miss_change() == may_miss
    assert not knowledge(tip, main, is_unanimous=True).may_miss_change()


@pytest.mark.parametrize(
    ("known", "link", "may_follow"),
    [
        ((ROOT, ROOT, True), HistoryLink(ROOT.digest), True),
        ((CHANGE, ROOT), HistoryLink(ROOT.digest), True),
        ((CHANGE, ROOT, True), HistoryLink(ROOT.digest), False),
        ((CHANGE, reshare(CHANGE, ROOT)), HistoryLink(ROOT.digest), False),
        ((RECOVERY, RECOVERY), HistoryLink(ROOT.digest), False),
        ((RECOVERY, RECOVERY), HistoryLink(RECOVERY.digest), True),
        ((CHANGE, reshare(CHANGE, ROOT)), HistoryLink(CHANGE.digest), True),
        ((CHANGE, ROOT, True), HistoryLink(PROMOTION.digest), False),
        ((CHANGE, ROOT, True), HistoryLink(PROMOTION.digest, settles=(CHANGE.digest,)), True),
    ],
)
def test_a_withheld_change_can_take_effect_until_all_know_it_or_a_rival(known, link, may_follow):
    assert knowledge(*known).may_follow(link) == may_follow


def test_only_an_erase_can_demand_more_approvals_and_only_those_of_all_holders():
    def parse(built, approvals):
        return Intent.parse(built.but(history=HistoryLink(ROOT.digest, approvals=approvals)).intent.encode())

    assert parse(erase(ROOT, ROOT, SPARE), 3).history.approvals == 3
    for built, approvals in ((erase(ROOT, ROOT, SPARE), 2), (CHANGE, 3)):
        with pytest.raises(WireError):
            parse(built, approvals)

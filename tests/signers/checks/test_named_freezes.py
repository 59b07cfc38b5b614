"""A PolicyChange lifts the freezes that it names, and no others."""

from dataclasses import replace

import pytest

from signers.checks.rules.local_policy import parse_policy
from tests.signers.backup_files import back_up, restore_from
from tests.signers.holder_actions import change_policy, freeze
from tests.signers.node_records import renderings, stored_record
from tests.signers.world import DAY, VAULT, World, now_ms
from tests.wire.builders import card, intent
from wire.codec.fields import WireError
from wire.intents.intent import NAMED_FREEZES_SINCE, Intent
from wire.votes.freeze import SignedFreeze

pytestmark = pytest.mark.security


def frozen_by(world: World, name: str):
    freeze(world, name)
    return next(each for each in world.store(name).freezes.active(VAULT) if each.card == world.card(name))


def lift(world: World, *freezes, **changes):
    request, now = change_policy(world, **changes), now_ms()
    named = tuple(each.reference() for each in freezes)
    request.intent = replace(
        request.intent, min_software=NAMED_FREEZES_SINCE, lifts=named, not_before=now, expires=now + DAY
    )
    return request


def test_a_freeze_that_the_policy_change_does_not_name_stays_active(keyed: World) -> None:
    seen, hidden = frozen_by(keyed, "a"), frozen_by(keyed, "c")
    keyed.nodes["c"].updates.accept_freeze(seen)
    keyed.approve(lift(keyed, seen), "a", "b")
    keyed.announce()
    assert [keyed.store(name).freezes.active(VAULT) for name in "ac"] == [[], [hidden]]


def test_a_holder_s_earlier_freezes_are_lifted_with_the_named_one_but_no_later_one(keyed: World) -> None:
    first = frozen_by(keyed, "a")
    second, third = (
        replace(first, time=first.time + step).signed_by(keyed.nodes["a"].identity.sign) for step in (1, 2)
    )
    request = lift(keyed, second)
    request.intent = replace(request.intent, not_before=second.time, expires=second.time + DAY)
    keyed.nodes["c"].updates.accept_freeze(third)
    keyed.approve(request, "a", "b")
    keyed.announce()
    assert not keyed.nodes["b"].updates.accept_freeze(first)
    assert [keyed.store(name).freezes.active(VAULT) for name in "abc"] == [[], [], [third]]


def test_the_description_lists_the_freezes_that_are_lifted(keyed: World) -> None:
    request = lift(keyed, frozen_by(keyed, "a"), frozen_by(keyed, "c"), required_approvals=3)
    for text in renderings(keyed, request):
        assert "LIFTS A FREEZE: Your node froze" in text
        assert "FREEZE: c is said to have frozen the vault" in text
        assert "lifts every freeze" not in text
    assert all("Vault freeze: possibly frozen" in text for text in renderings(keyed, request, "b"))


def test_a_lifted_freeze_cannot_be_replayed_to_a_node_that_missed_it_or_was_restored(keyed: World) -> None:
    lifted = frozen_by(keyed, "a")
    keyed.approve(lift(keyed, lifted), "a", "b")
    keyed.announce()
    restore_from(keyed, "b", back_up(keyed, "b"))
    for name in "abc":
        assert not keyed.nodes[name].updates.accept_freeze(lifted)
        assert keyed.store(name).freezes.active(VAULT) == []
    assert frozen_by(keyed, "a") != lifted


@pytest.mark.parametrize(
    ("version", "named", "by_code"), [(3, False, False), (7, False, False), (7, True, True)]
)
def test_rules_need_node_approval_for_a_policy_change_without_named_freezes(
    keyed: World, version, named, by_code
) -> None:
    request = (lift if named else change_policy)(keyed, required_approvals=3)
    keyed.sync("a")
    rules = parse_policy(
        {"version": 7, "rule": [{"types": ["PolicyChange"], "vaults": ["*"], "action": "ask"}]}, ""
    )
    checked = keyed.nodes["a"].decisions.check(stored_record(keyed, request), replace(rules, version=version))
    assert checked.by_code == by_code


def test_the_lifts_field_is_valid_only_in_a_new_format_policy_change_dated_after_the_freeze(
    keyed: World,
) -> None:
    change = lift(keyed, frozen_by(keyed, "a")).intent
    assert Intent.parse(change.encode()) == change
    refresh = replace(keyed.ask.refresh().intent, min_software=NAMED_FREEZES_SINCE, lifts=change.lifts)
    for wrong in (
        replace(change, min_software="0.3.0"),
        replace(change, not_before=change.lifts[0].time - 1),
        refresh,
    ):
        with pytest.raises(WireError, match="lifts"):
            Intent.parse(wrong.encode())


def test_lifting_a_freeze_also_lifts_earlier_freezes_of_that_holder_only() -> None:
    named = SignedFreeze(VAULT, card("bob"), 5, "", bytes(64))
    change = intent("PolicyChange", min_software=NAMED_FREEZES_SINCE, lifts=(named.reference(),))
    assert [replace(named, time=time).is_lifted_by(change) for time in (4, 5, 6)] == [True, True, False]
    assert not replace(named, card=card("carol"), time=4).is_lifted_by(change)

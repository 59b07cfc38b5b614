"""A node pins whether a vault is proved, so former holders get nowhere with their identity keys (R40)."""

import pytest

from signers.coordinator.transport import TransportError
from signers.errors import RefusalError
from signers.store.tables.vault_kinds import PROVED, UNKNOWN, UNPROVED
from tests.signers.earlier_release import learn_sets, unsealed_nodes
from tests.signers.erasure_steps import lose_and_restore, save_backup
from tests.signers.forgeries import forge_change, invent_set
from tests.signers.holder_actions import change_policy
from tests.signers.node_records import code_after_sync
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    hide_rounds_from_x_and_y,
    plain_switch,
    policies,
    status,
    switch,
    unproved,
    with_intent,
    world,
)
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, GROUP, VAULT, now_ms
from wire.intents.intent import LiftedFreeze
from wire.votes.freeze import SignedFreeze

__all__ = ["unproved", "world"]
pytestmark = pytest.mark.security


def kind(world, name):
    return world.store(name).vault_kinds.get(VAULT)


def forget_kind(world, name):
    """Leave the store as 0.5.0 has written it."""
    store = world.store(name)
    for fact in store.facts.of_kind("first key"):
        store.facts.delete(fact)


def withhold_first_intent(monkeypatch, world, name):
    def refuse(_):
        raise TransportError("not_found", "withheld")

    forget_kind(world, name)
    monkeypatch.setattr(world.nodes[name].transport, "fetch_vault_origin", refuse)


def show_freeze(world, by, to, time=0):
    freeze = SignedFreeze(VAULT, world.card(by), time or now_ms(), "").signed_by(
        world.nodes[by].identity.sign
    )
    return world.nodes[to].updates.accept_freeze(freeze)


def lift_of(world, name, time):
    lifts = (LiftedFreeze(world.node_id(name), time),)
    return with_intent(world, change_policy(world), history=None, lifts=lifts, min_software="0.4.0")


@pytest.mark.parametrize("expected", [PROVED, UNKNOWN])
def test_a_node_without_entries_accepts_no_unproved_change(world, monkeypatch, expected):
    if expected == UNKNOWN:
        withhold_first_intent(monkeypatch, world, "x")
    lose_and_restore(world, "y", save_backup(world, "y"))
    assert kind(world, "y") == PROVED
    before, world.mailbox.decrees = policies(world, "x"), []
    world.ask.policy = forge_change(world, lift_of(world, "a", now_ms() - DAY), "bc").new_policy
    assert code_after_sync(world, world.ask.share_to("xy", history=None), "x") == "unproved_request"
    assert (kind(world, "x"), status(world, "x"), policies(world, "x")) == (expected, None, before)


def test_an_unproved_vault_signs_and_freezes_but_accepts_no_other_request_or_change(unproved):
    world, ask, before = unproved, unproved.ask, policies(unproved, "s")
    for request, name in (
        (ask.refresh(GROUP), "a"),
        (ask.reshare("abx"), "a"),
        (ask.share_to("xy"), "x"),
        (ask.recovery_into("xy", SPARE), "f"),
        (ask.role_change(SIGNING), "a"),
        (ask.erase(SPARE), "a"),
        (change_policy(world, erase_grace=1), "a"),
    ):
        assert code_after_sync(world, request, name) == "unproved_request"
    world.mailbox.requests.clear()
    forge_change(world, change_policy(world, erase_grace=1), "ab")
    announce(world, "s")
    assert policies(world, "s") == before
    assert "Switch to a proved history" in world.command("s", "changes", "list").output
    world.names = list("st")
    world.run(ask.sign(TEXT, SIGNING))
    assert show_freeze(world, "a", "s")


def test_a_ceremony_that_an_earlier_release_began_ends_with_usable_shares(unproved):
    world = unproved
    world.names = list("fgxy")
    new_main = world.group_id("xy", "main")
    with unsealed_nodes():
        world.approve(world.ask.recovery_into("xy", SPARE))
        hide_rounds_from_x_and_y(world, after=2)
        world.sync(*"fgxy" * 12)
    assert active_groups(world, "x") == []
    world.mailbox.tamper = None
    for name in "xy":
        world.restart(name)
    world.sync(*"xy" * 4)
    world.run(world.ask.sign(TEXT, new_main))
    complete(world, plain_switch(world, (new_main, SIGNING, SPARE), by=new_main, main=new_main), "xy")


def test_the_first_intent_of_another_key_says_nothing_about_the_pinned_one(world):
    forget_kind(world, "x")
    world.store("x").vault_kinds.record_first_key(bytes(32), is_proved=False)
    assert kind(world, "x") == UNKNOWN


def test_an_upgraded_node_derives_that_its_vault_is_proved(world):
    forget_kind(world, "f")
    assert kind(world, "f") == PROVED


def test_an_upgraded_node_derives_that_its_vault_is_unproved_or_has_switched(unproved):
    complete(unproved, switch(unproved), "ab")
    announce(unproved, "a")
    for name in "af":
        forget_kind(unproved, name)
    assert (kind(unproved, "a"), kind(unproved, "f")) == (UNPROVED, UNPROVED)


def check_freezes_after_a_removal(world):
    assert show_freeze(world, "f", "t")
    first = world.mailbox.groups[GROUP]
    world.run(world.ask.reshare("ab"))
    announce(world, "s")
    world.mailbox.groups[GROUP], world.mailbox.certificates = first, [first.certificate.encode()]
    with pytest.raises(RefusalError, match="holds no share"):
        show_freeze(world, "c", "s")
    invent_set(world, world.ask.share_to("xy", history=None), first.certificate, "cd")
    with pytest.raises(RefusalError, match="holds no share"):
        show_freeze(world, "x", "s")
    assert not world.store("s").freezes.active(VAULT)
    assert show_freeze(world, "b", "s")


def test_strangers_and_removed_holders_cannot_freeze(world):
    check_freezes_after_a_removal(world)


def test_the_holders_of_every_side_of_a_conflict_can_freeze(world):
    with Withholding(world, "cd") as other_side:
        complete(world, change_policy(world), "cd")
    complete(world, world.ask.role_change(SIGNING), "abst")
    announce(world, "s")
    with pytest.raises(RefusalError, match="holds no share"):
        show_freeze(world, "c", "s")
    other_side.release("s")
    assert show_freeze(world, "c", "s")


def test_a_lift_that_was_forged_before_the_upgrade_no_longer_silences_a_holder(world):
    world.store("b").freezes.lift(lift_of(world, "a", now_ms() + 1000 * DAY).intent)
    assert show_freeze(world, "a", "b")


def test_a_joining_node_forgets_unproved_lifts_when_it_learns_of_the_switch(unproved):
    time = now_ms()
    complete(unproved, switch(unproved), "ab")
    for name in "xs":
        unproved.store(name).freezes.lift(lift_of(unproved, "a", time).intent)
        unproved.mailbox.requests.pop()
    unproved.ask.share_to("xs")
    unproved.sync("x", "s")
    assert (show_freeze(unproved, "a", "x", time), show_freeze(unproved, "a", "s", time)) == (True, False)


def test_r38_a_node_that_joins_forgets_the_groups_that_it_was_shown_before(unproved):
    world, box, first_policy = unproved, unproved.mailbox, unproved.ask.policy
    world.names = list("abcd")
    complete(world, switch(world), "ab")
    signing_id = world.group_id("bc")
    with Withholding(world, "x"):
        box.tip, box.decrees, box.entries, world.ask.policy = b"", [], {}, first_policy
        invent_set(world, world.ask.share_to("bc"), box.groups[GROUP].certificate, "bc")
        invented = box.groups[signing_id]
        learn_sets(world, "x", signing_id)
        del box.requests[-1]
    world.names = list("abcdx")
    world.run(world.ask.reshare("abdx"))
    box.groups[signing_id] = invented
    assert code_after_sync(world, world.ask.role_change(signing_id), "x") == "target_not_certified"

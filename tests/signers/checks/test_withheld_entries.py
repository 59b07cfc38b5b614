"""A coordinator that withholds some entries of a group can neither revive a losing set nor lock the vault."""

import pytest

from signers.checks.governance.freeze_checks import list_binding_freezes
from signers.workflow.repairs import describe_acceptance
from tests.signers.builders import now_ms
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import change_policy
from tests.signers.node_records import code_after_sync
from tests.signers.proved_vaults import (
    SIGNING,
    Withholding,
    announce,
    complete,
    created_set,
    ids,
    settlement,
    status,
    world,
)
from tests.signers.world import VAULT
from wire.intents.intent import HistoryLink, NodeReplacement
from wire.votes.freeze import SignedFreeze

__all__ = ["world"]


def test_r38_a_node_joins_a_group_only_with_all_entries_that_lead_to_its_share(world):
    first, _ = (world.run(world.ask.refresh(SIGNING)) for _ in range(2))
    withheld = world.mailbox.entries.pop(first.digest)
    request = world.ask.reshare("sx", group_id=SIGNING)
    world.sync("x", "x")
    assert code_after_sync(world, request, "x") == "missing_entries"
    world.mailbox.entries[first.digest] = withheld
    announce(world, "x")
    assert world.run(request).state == SUCCEEDED
    assert world.store("x").history.has(first.digest)


def test_r38_a_dealer_refuses_to_start_a_new_line_from_a_set_that_has_an_entry(world):
    link = HistoryLink(world.mailbox.tip, starts_line=True)
    request = world.ask.reshare("sx", group_id=SIGNING, history=link)
    assert code_after_sync(world, request, "s") == "unknown_history"


def test_r39_a_losing_set_decides_nothing_although_the_kept_set_is_withheld_from_its_holders(world):
    mailbox = world.mailbox
    recovery_id = world.group_id("fgst", "recovery")
    world.run(world.ask.share_to("fgst", role="recovery"))
    with Withholding(world, "st") as losing:
        world.run(world.ask.reshare("st", group_id=recovery_id, eligible=ids(world, "st")))
        lost = mailbox.groups[recovery_id]
    world.names = list("fg")
    second = world.run(world.ask.reshare("fg", group_id=recovery_id, eligible=ids(world, "fg")))
    third = world.run(world.ask.refresh(recovery_id))
    world.names = list("ab")
    losing.release("ab")
    settled = complete(world, settlement(world, mailbox.tip, keeps=(created_set(world, "f", third),)), "ab")
    del mailbox.entries[second.digest], mailbox.entries[third.digest]
    mailbox.groups[recovery_id] = lost
    announce(world, "s")
    assert status(world, "s").tip == settled.digest
    assert code_after_sync(world, world.ask.recovery_into("xy", recovery_id), "s") == "source_retired"


def withhold_replacement_of_a(world):
    signing_id = world.group_id("ast")
    world.run(world.ask.share_to("ast"))
    with Withholding(world, "stx") as withheld:
        replaces = (NodeReplacement(*ids(world, "ax")),)
        world.run(world.ask.reshare("xst", group_id=signing_id, eligible=ids(world, "st"), replaces=replaces))
    world.names = list("abcdfy")
    return withheld


@pytest.mark.parametrize("holders", ["ab", "abc"])
def test_r6_a_replaced_node_keeps_its_vote_for_as_long_as_the_main_group_needs_it(world, holders):
    withheld = withhold_replacement_of_a(world)
    world.run(world.ask.reshare(holders))
    complete(world, change_policy(world, required_approvals=len(holders)), holders)
    withheld.release(holders)
    assert world.store("b").anchors.revoked(VAULT) == set()
    assert world.run(world.ask.reshare("bcy")).state == SUCCEEDED
    assert world.store("b").anchors.revoked(VAULT) == {world.node_id("a")}


@pytest.mark.parametrize(("role", "revoked"), [("recovery", ""), ("signing", "a")])
def test_r6_a_replacement_disables_no_recovery_group(world, role, revoked):
    withheld = withhold_replacement_of_a(world)
    world.run(world.ask.share_to("af", role=role))
    withheld.release("f")
    assert world.store("f").anchors.revoked(VAULT) == set(ids(world, revoked))


def test_r6_holders_can_settle_and_repair_despite_a_revocation_that_no_entry_records(world):
    world.run(world.ask.reshare("ab"))
    world.names = list("abx")
    with Withholding(world, "") as withheld:
        losing = complete(world, change_policy(world, erase_grace=1000), "ab")
    complete(world, change_policy(world, erase_grace=2000), "ab")
    withheld.release("ab")
    world.store("b").anchors.revoke(VAULT, world.node_id("a"))
    request = settlement(world, world.mailbox.tip, losing.intent.digest(), erase_grace=3000)
    assert code_after_sync(world, request, "b") == "locks_vault"
    world.nodes["b"].accept_change(request.digest)
    complete(world, request, "ab")
    announce(world, "abx")
    assert not status(world, "b").conflict
    repair = world.ask.reshare("bx")
    world.sync("b")
    world.nodes["b"].accept_change(repair.digest)
    assert world.run(repair).state == SUCCEEDED


def test_r13_an_acceptance_overrides_only_earlier_freezes_and_only_for_a_new_group(world):
    node, requests = world.nodes["a"], (world.ask.share_to("xy"), world.ask.erase(SIGNING))
    first, later = (
        SignedFreeze(VAULT, world.card("a"), now_ms() + delay, "").signed_by(node.identity.sign)
        for delay in (0, 1)
    )
    node.updates.accept_freeze(first)
    world.sync("a")
    for request in requests:
        node.accept_change(request.digest)
    assert [list_binding_freezes(node.store, each.intent) for each in requests] == [[], [first]]
    node.updates.accept_freeze(later)
    assert list_binding_freezes(node.store, requests[0].intent) == [later]


def test_r13_an_acceptance_shows_every_freeze_that_it_overrides(world):
    node, request = world.nodes["a"], world.ask.share_to("xy")
    for name in "bc":
        freeze = SignedFreeze(VAULT, world.card(name), now_ms(), f"reason of {name}")
        node.updates.accept_freeze(freeze.signed_by(world.nodes[name].identity.sign))
    world.sync("a")
    _, text, _ = describe_acceptance(node.store, request.digest)
    assert [name for name in "bc" if f"reason of {name}" not in text] == []

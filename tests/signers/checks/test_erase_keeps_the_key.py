"""Whichever results the coordinator withholds, the people of some group keep t shares."""

from contextlib import closing

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.saved_copy import SavedCopy
from signers.checks.share_sets import erase_checks, retired_shares
from signers.checks.share_sets.erasure_rules import Reason
from signers.errors import NodeError
from tests.signers.backup_files import PASSWORD
from tests.signers.erasure_steps import (
    by_everybody,
    complete_erase,
    held_epochs,
    lose_and_restore,
    reasons,
    save_backup,
    show_erase,
    withhold_recovery,
)
from tests.signers.history_node import HistoryNode, documents
from tests.signers.holder_actions import allow_returning_nodes, change_policy
from tests.signers.interruptions import withhold
from tests.signers.node_records import code_after_sync, logged_codes
from tests.signers.proved_vaults import SIGNING, SPARE, Withholding, announce, complete, world
from tests.signers.world import GROUP, VAULT
from tests.wire.history import entry_builders as built
from wire.intents.intent import HistoryLink
from wire.policy.required_approvals import required_votes

__all__ = ["world"]
pytestmark = [pytest.mark.security, pytest.mark.usefixtures("without_backup_wait")]


def promote(world):
    complete(world, world.ask.role_change(SIGNING), "abst")
    announce(world, "abst")


def test_an_erase_after_a_promotion_needs_a_refresh(world):
    promote(world)
    assert code_after_sync(world, world.ask.erase(GROUP, SIGNING), "s") == "refresh_first"
    world.run(world.ask.refresh(SIGNING))
    announce(world, "a")
    show_erase(world, complete_erase(world, world.ask.erase(GROUP, SIGNING), "st"), "a")
    assert held_epochs(world, "a") == []


def test_the_approval_of_all_main_holders_replaces_that_refresh(world):
    erase = by_everybody(world, world.ask.erase(SPARE))
    assert [vote.needed for vote in required_votes(erase.intent, erase.manifest, erase.policy)] == [4]
    promote(world)
    show_erase(world, complete_erase(world, by_everybody(world, world.ask.erase(GROUP, SIGNING)), "st"), "a")
    assert held_epochs(world, "a") == []


def test_the_erased_group_refuses_what_older_main_nodes_have_approved(world, monkeypatch):
    promote(world)
    with monkeypatch.context() as older:
        older.setattr(erase_checks, "check_main_stays", lambda *_: None)
        erasure = complete_erase(world, world.ask.erase(GROUP, SIGNING), "st")
    show_erase(world, erasure, "a")
    assert "refresh_first" in logged_codes(world, "a")
    assert "keeps its shares" in world.store("a").notices.recent(0)[0].text
    assert held_epochs(world, "a") == [1]


def test_the_dealers_of_an_undecided_recovery_refuse_their_erase_even_after_a_restore(world):
    withhold_recovery(world)
    lose_and_restore(world, "g", save_backup(world, "g"))
    with Withholding(world, "ab"):
        erasure = complete_erase(world, world.ask.erase(SPARE), "ab")
    show_erase(world, erasure, "fg")
    for name in "fg":
        assert "recovery_undecided" in logged_codes(world, name)
        assert held_epochs(world, name, SPARE) == [1]


def test_the_group_can_be_erased_once_all_of_main_know_a_later_change(world):
    withhold_recovery(world)
    assert code_after_sync(world, by_everybody(world, world.ask.erase(SPARE)), "f") == "recovery_undecided"
    complete(world, change_policy(world), "ab")
    assert code_after_sync(world, world.ask.erase(SPARE), "f") == "recovery_undecided"
    show_erase(world, complete_erase(world, by_everybody(world, world.ask.erase(SPARE)), "abcd"), "f")
    assert held_epochs(world, "f", SPARE) == []


def test_the_old_main_group_erases_only_when_t_new_holders_have_the_recoverys_result(world):
    withhold_recovery(world).release("a")
    for name in "xy":
        assert reasons(world, "a") == [Reason.UNCONFIRMED]
        world.nodes[name].runner.lifecycle.awaiting_entry.add(world.ask.policy.vault_id)
        announce(world, f"{name}a")
    assert held_epochs(world, "a") == []


def test_the_activated_shares_of_a_withheld_recovery_survive_the_loss_of_their_nodes(world):
    before = file_format.read(save_backup(world, "x"))
    withheld = withhold_recovery(world)
    with pytest.raises(NodeError, match="unfinished request"):
        backup_restore.run_restore_test(world.nodes["x"], before, PASSWORD)
    for name in "xyx":
        lose_and_restore(world, name, save_backup(world, name))
    assert SavedCopy(world.store("x")).is_outdated
    assert held_epochs(world, "x", world.group_id("xy", "main")) == []
    withheld.release("xy")
    assert world.epochs(world.group_id("xy", "main")) == {"x": 1, "y": 1}
    assert world.roots("x") == world.roots("y") == world.roots("f")


def test_a_reshare_erases_nothing_while_the_key_would_depend_on_an_uninformed_newcomer(world):
    world.names = list("abx")
    world.approve(world.ask.reshare("ax"))
    withhold(world, 3, "x")
    world.sync(*"abx" * 10)
    assert reasons(world, "a") == reasons(world, "b") == [Reason.UNCONFIRMED]
    with pytest.raises(NodeError, match="run `erasures pause`"):
        world.nodes["b"].freeze(VAULT, "")
    world.mailbox.tamper = None
    world.sync("x", "x")
    announce(world, "xab")
    assert (held_epochs(world, "a"), held_epochs(world, "b")) == ([2], [])


def test_an_erase_from_before_a_conflict_or_its_settlement_is_not_carried_out(tmp_path):
    root = built.first_key(history=HistoryLink())
    group = built.new_group(root, root, "signing", "de")
    old, (change, rival) = built.erase(root, root, group), (built.change_policy(root, root) for _ in "12")
    settlement, node = built.change_policy(change, root).settling(rival), HistoryNode(tmp_path, "d", root)
    with closing(node.store):
        for entries in ((root, group, change, rival), (settlement,)):
            node.add(*entries)
            with pytest.raises(NodeError, match="older than a conflict"):
                node.checks.add_erasure(old.intent, documents(old))
        node.checks.add_erasure((new := built.erase(settlement, root, group)).intent, documents(new))
        assert node.has(new)


def test_after_a_recovery_the_holder_can_release_a_share_whose_successor_is_lost(world):
    world.names = list("abx")
    world.approve(world.ask.reshare("ax"))
    withhold(world, 3, "x")
    world.sync(*"abx" * 10)
    announce(world, "fg")
    world.names = list("fgy")
    world.run(world.ask.recovery_into("fy", SPARE))
    announce(world, "fyb")
    assert reasons(world, "b") == [Reason.UNCONFIRMED]
    shown = retired_shares.list_retired(world.store("b"))
    retired_shares.release(world.store("b"), VAULT, [each for each in shown if each.can_be_released])
    assert held_epochs(world, "b") == []


@pytest.mark.parametrize("end", ["RoleChange", "Recovery"])
def test_a_former_main_group_still_waits_for_the_newcomer_of_its_last_reshare(world, end):
    """Nodes that lack the later entry still take that group for Main, and could erase their own shares."""
    allow_returning_nodes(world)
    world.names = list("abx")
    world.approve(world.ask.reshare("ax"))
    withhold(world, 3, "x")
    world.sync(*"abx" * 10)
    announce(world, "fgst")
    world.names = list("fgst")
    if end == "Recovery":
        world.run(world.ask.recovery_into("st", SPARE))
    else:
        complete(world, world.ask.role_change(SIGNING, source=SPARE), "fgst")
    announce(world, "stb")
    assert world.nodes["b"].anchor(VAULT).main_group_id != GROUP
    assert reasons(world, "b") == [Reason.UNCONFIRMED]


def test_a_signing_groups_reshare_waits_for_its_newcomer_because_a_promotion_may_be_withheld(world):
    world.names = list("stx")
    world.approve(world.ask.reshare("sx", group_id=SIGNING))
    withhold(world, 3, "x")
    world.sync(*"stx" * 10)
    assert reasons(world, "t") == [Reason.UNCONFIRMED]

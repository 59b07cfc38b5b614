"""The shares of a group that has ended wait for backups too (R26)."""

import pytest

from tests.signers.erasure_steps import by_everybody, complete_erase, held_epochs, save_backup, show_erase
from tests.signers.proved_vaults import SIGNING, SPARE, announce, complete, world

__all__ = ["world"]
pytestmark = pytest.mark.security


def test_an_old_share_still_waits_for_its_own_groups_backups_after_that_group_is_retired(world):
    world.names = list("abcdst")
    world.run(world.ask.refresh())
    complete(world, world.ask.role_change(SIGNING), "abst")
    announce(world, "abst")
    for names, left in (("st", [1, 2]), ("bc", [2])):
        for name in names:
            save_backup(world, name)
        announce(world, f"{names}a")
        assert held_epochs(world, "a") == left


def test_the_shares_of_an_erased_group_wait_for_the_main_groups_backups(world):
    show_erase(world, complete_erase(world, by_everybody(world, world.ask.erase(SPARE)), "abcd"), "f")
    for name, left in (("a", [1]), ("b", [])):
        save_backup(world, name)
        announce(world, f"{name}f")
        assert held_epochs(world, "f", SPARE) == left


def test_statements_about_an_ended_group_outlast_a_restore_of_the_database(world):
    world.names = list("abcdst")
    world.run(world.ask.refresh())
    save_backup(world, "b")
    announce(world, "ba")
    complete(world, world.ask.role_change(SIGNING), "abst")
    announce(world, "abst")
    world.mailbox.saved.clear()
    save_backup(world, "c")
    announce(world, "ca")
    assert held_epochs(world, "a") == [2]

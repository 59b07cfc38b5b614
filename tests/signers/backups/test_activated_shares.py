"""A backup from the last round of a ceremony restores the new share."""

from dataclasses import replace

import pytest

from signers.backups import backup_restore, rotation
from signers.checks.share_sets import retired_shares
from tests.signers.backup_files import PASSWORD
from tests.signers.earlier_release import unsealed_nodes
from tests.signers.erasure_steps import held_epochs, lose_and_restore, save_backup
from tests.signers.interruptions import all_activated, withhold
from tests.signers.proved_vaults import announce, complete, switch
from tests.signers.sign_requests import TEXT
from tests.signers.world import GROUP, VAULT

pytestmark = [pytest.mark.security, pytest.mark.usefixtures("without_backup_wait")]


def lose_node_in_last_round(world, request):
    world.approve(request)
    withhold(world, 3, "a")
    world.sync(*"abc" * 10)
    assert world.store("a").shares.undecided()
    lose_and_restore(world, "a", save_backup(world, "a"))
    world.mailbox.tamper = None


def test_the_share_of_a_first_key_needs_no_anchor_from_the_backup(both_kinds, world):
    lose_node_in_last_round(world, world.open_request())
    assert held_epochs(world, "a") == [1]
    world.run(world.ask.refresh())
    assert held_epochs(world, "a") == [2]


@pytest.mark.unproved
@pytest.mark.parametrize("has_switched", [False, True])
def test_the_certificate_alone_makes_the_restored_share_of_an_unproved_set_usable(keyed, has_switched):
    with unsealed_nodes():
        lose_node_in_last_round(keyed, keyed.ask.refresh())
    if has_switched:
        complete(keyed, switch(keyed, [GROUP]), "bc")
        keyed.nodes["a"].checks.history.add(
            keyed.nodes["a"].anchor(VAULT), keyed.mailbox.entries_by_id().values()
        )
    keyed.sync("a")
    assert (held_epochs(keyed, "a"), keyed.store("a").shares.quarantines()) == ([1, 2], [])
    keyed.names = list("ab")
    keyed.run(keyed.ask.sign(TEXT))


def test_the_restored_share_retires_the_old_one(keyed):
    lose_node_in_last_round(keyed, request := keyed.ask.reshare("ab"))
    keyed.mailbox.entries[request.digest] = keyed.mailbox.entry_of(request)
    keyed.sync("a")
    announce(keyed, "a")
    assert held_epochs(keyed, "a") == [2]
    store = keyed.store("a")
    assert not store.shares.quarantines()
    assert [each.known.is_restored for each in retired_shares.examine(store, store.shares.final(), 0)] == [
        True
    ]


@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize("password", [PASSWORD, replace(PASSWORD, value=b"a later password of the backups")])
def test_rotation_keeps_the_only_backup_of_an_activated_share(keyed, is_lost, password):
    earlier, name = save_backup(keyed, "a"), keyed.node_id("a")[:13]
    all_activated(keyed)
    backup_restore.create_backup(keyed.nodes["a"], path := keyed.folder / f"{name}-1.quorate", PASSWORD)
    if is_lost:
        lose_and_restore(keyed, "a", earlier)
    backup_restore.create_backup(keyed.nodes["a"], keyed.folder / f"{name}-2.quorate", password)
    rotation.rotate_backups(keyed.nodes["a"], keyed.folder, password, 0)
    assert path.exists() == is_lost

"""Automatic backups lose a share seven days after its verified end, and never for another reason."""

from types import SimpleNamespace

import pytest

from signers.backups import backup_restore, file_format, rotation, snapshot
from signers.backups.automatic import AutomaticBackups
from signers.backups.retention import find_needed_shares
from signers.backups.saved_copy import SavedCopy
from signers.desktop import background
from tests.signers.backup_files import PASSWORD, back_up, restore_from
from tests.signers.holder_actions import change_policy
from tests.signers.proved_vaults import (
    SIGNING,
    Withholding,
    announce,
    complete,
    ids,
    settlement,
    status,
    with_intent,
    world,
)
from tests.signers.world import DAY, now_ms

pytestmark = pytest.mark.usefixtures("without_backup_wait")

__all__ = ["world"]


@pytest.fixture
def epochs_on(world, monkeypatch):
    """Return a function that runs the backups of a's app on a day, and lists the epochs in its folder."""
    start = now_ms()

    def stop(seconds):
        raise InterruptedError

    def run(day):
        backups = AutomaticBackups(world.nodes["a"])
        backups.set_password(PASSWORD.value)
        backups.set_confirmed(True)
        with monkeypatch.context() as patch:
            for module in (rotation, snapshot):
                patch.setattr(module, "clock", lambda: start + int(day * DAY))
            patch.setattr(background, "time", SimpleNamespace(time=int, sleep=stop))
            with pytest.raises(InterruptedError):
                background.Background(None)._keep_backups(world.nodes["a"])
        return {each.epoch for path in backups.folder.iterdir() for each in file_format.read(path).sets()}

    return run


@pytest.mark.security
def test_a_laptops_last_share_goes_after_seven_days(world, epochs_on):
    assert epochs_on(-1) == {1}
    world.run(world.ask.reshare("bcd"))
    assert [epochs_on(day) for day in (0, 6.9, 7.1)] == [{1}, {1}, set()]


def test_a_missing_share_stays_until_seven_days_after_its_replacement(world, epochs_on):
    old = back_up(world)
    world.run(world.ask.refresh())
    assert epochs_on(0) == {2}
    world.run(world.ask.refresh())
    old, new = old.rename(old.with_suffix(".old")), back_up(world)
    restore_from(world, "a", old)
    assert [epochs_on(day) for day in (1, 30)] == [{1, 2}, {1, 2}]
    restore_from(world, "a", new)
    assert [epochs_on(day) for day in (31, 39)] == [{1, 2, 3}, {1, 2, 3}]
    world.run(world.ask.refresh())
    assert [epochs_on(day) for day in (40, 46.9, 47.1)] == [{1, 2, 3, 4}, {1, 2, 3, 4}, {4}]


def test_an_erased_share_stays_while_a_conflict_is_open(world, epochs_on):
    epochs_on(-1)
    (old,) = world.store("a").shares.active()
    world.run(world.ask.refresh())
    world.store("a").shares.erase(old.session_id)
    with Withholding(world, "cd") as withheld:
        losing = complete(world, change_policy(world, erase_grace=2), "cd")
    complete(world, change_policy(world, erase_grace=3), "ab")
    withheld.release("ab")
    assert [epochs_on(day) for day in (0, 30)] == [{1, 2}, {1, 2}]
    complete(world, settlement(world, world.mailbox.tip, losing.intent.digest()), "ab")
    announce(world, "a")
    assert [epochs_on(day) for day in (31, 39)][-1] == {2}


@pytest.mark.parametrize(("holders", "epochs"), [("ab", [1, 2]), ("bx", [1])])
def test_a_backup_during_a_conflict_has_the_share_that_one_side_retired(world, holders, epochs):
    complete(world, change_policy(world, erase_grace=DAY), "ab")
    announce(world, "abcd")
    with Withholding(world, "cd") as withheld:
        complete(world, change_policy(world, erase_grace=2 * DAY), "cd")
    world.names = sorted({"a", *holders})
    world.run(world.ask.reshare(holders, eligible=ids(world, "ab")))
    assert [each.epoch for each in world.store("a").shares.to_back_up()] == epochs[1:]
    withheld.release("a")
    backup = file_format.read(back_up(world))
    assert [each.epoch for each in backup.sets()] == epochs
    backup_restore.run_restore_test(world.nodes["a"], backup, PASSWORD)
    restore_from(world, "a", backup.path)
    assert status(world).conflict
    assert [each.epoch for each in world.store("a").shares.final()] == epochs


@pytest.mark.parametrize("is_overruled", [False, True])
def test_an_erased_share_is_needed_again_if_a_settlement_overrules_the_erase(world, tmp_path, is_overruled):
    store, (share,) = world.store("s"), file_format.read(back_up(world, "s")).sets()
    SavedCopy(store).record(SavedCopy(store).hash_shares())
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SIGNING))
    before = world.mailbox.tip
    if is_overruled:
        dates = {"not_before": now_ms(), "expires": erase.intent.expires}
        complete(world, with_intent(world, world.ask.role_change(SIGNING), **dates), "abst")
    withheld.release("abst")
    if is_overruled:
        disputed = (world.mailbox.tip, erase.intent.digest())
        complete(world, settlement(world, before, *sorted(disputed)), "ab")
        announce(world, "s")
    # A holder of a larger group could have got the Erase before the promotion.
    (held,) = store.shares.final()
    store.shares.retire([held], now_ms())
    store.shares.erase(held.session_id)
    later = now_ms() + 30 * DAY
    assert status(world, "s").conflict == ""
    assert (share in find_needed_shares(store, tmp_path, [share], later, later)) == is_overruled
    assert SavedCopy(store).is_obsolete != is_overruled


def test_an_erased_share_is_needed_only_until_the_cutoff_reaches_its_end(keyed, tmp_path):
    store, (share,) = keyed.store("a"), file_format.read(back_up(keyed)).sets()
    keyed.run(keyed.ask.refresh())
    (end,) = (each.erase_at for each in store.shares.all() if each.epoch == share.epoch)
    assert find_needed_shares(store, tmp_path, [share], end, end - 1) == {share}
    assert find_needed_shares(store, tmp_path, [share], end + DAY, end) == set()

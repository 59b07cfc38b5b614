"""A retired share stays during a pause or the holder's freeze, and until the new shares are saved (R26)."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from signers.backups import backup_restore, file_format, retention, rotation
from signers.backups.saved_copy import SavedCopy
from signers.checks.share_sets import retired_shares
from signers.checks.share_sets.erasure_rules import OVERDUE_MS, Reason
from signers.web.alerts import list_alerts
from signers.workflow.shares import successor_statements
from tests.signers.backup_files import PASSWORD
from tests.signers.builders import vault_policy
from tests.signers.checks.client_requests import move_clock
from tests.signers.erasure_steps import held_epochs, lose_and_restore, make_backup, reasons, save_backup
from tests.signers.forgeries import replace_holder
from tests.signers.holder_actions import change_policy, freeze
from tests.signers.node_records import code_after_sync, logged_codes
from tests.signers.proved_vaults import complete, with_intent
from tests.signers.web.page_client import holder, words
from tests.signers.world import DAY, VAULT, now_ms
from wire.policy.policy_statement import KnownGroup

__all__ = ["holder"]


def erasures(world, *arguments):
    result = world.command("a", "erasures", *arguments)
    assert result.exit_code == 0, result.output
    return result.output


def rotate(world):
    world.run(world.ask.refresh())


def rotate_and_save(world):
    rotate(world)
    world.save_shares()


def exchange(world):
    world.sync()
    world.announce("a")


@pytest.fixture
def waiting(keyed):
    """Return a vault after a Refresh. Its policy lacks `erase_after_backup`, like those of older vaults."""
    complete(keyed, change_policy(keyed, erase_after_backup=False), "ab")
    rotate(keyed)
    return keyed


@pytest.mark.security
def test_a_pause_keeps_the_share_on_that_node_until_the_holder_resumes(keyed):
    erasures(keyed, "pause", VAULT)
    rotate_and_save(keyed)
    keyed.restart("a")
    assert (held_epochs(keyed, "a"), held_epochs(keyed, "b")) == ([1, 2], [2])
    assert "is kept, because you have paused erasures" in erasures(keyed, "list")
    assert keyed.command("a", "erasures", "resume", VAULT, input="n\n").exit_code == 1
    assert held_epochs(keyed, "a") == [1, 2]
    erasures(keyed, "resume", VAULT, "--yes")
    assert held_epochs(keyed, "a") == [2]
    assert "no retired shares" in erasures(keyed, "list")


def test_a_pause_that_comes_at_the_last_moment_counts(keyed, monkeypatch):
    retired_shares.set_paused(store := keyed.store("a"), VAULT, True)
    rotate_and_save(keyed)
    retired_shares.set_paused(store, VAULT, False)
    monkeypatch.setattr(
        retired_shares, "map_alerts", lambda *_: retired_shares.set_paused(store, VAULT, True) or {}
    )
    assert held_epochs(keyed, "a") == [1, 2]


@pytest.mark.security
def test_only_the_holders_own_freeze_keeps_the_share_and_only_while_it_lasts(keyed):
    freeze(keyed, "a")
    keyed.nodes["b"].updates.accept_freeze(*keyed.store("a").freezes.active(VAULT))
    rotate_and_save(keyed)
    assert (reasons(keyed, "a"), held_epochs(keyed, "b")) == ([Reason.FROZEN], [2])
    (own,) = keyed.store("a").freezes.active(VAULT)
    lift = {
        "lifts": (own.reference(),),
        "not_before": own.time,
        "expires": own.time + DAY,
        "min_software": "0.5.0",
    }
    complete(keyed, with_intent(keyed, change_policy(keyed), **lift), "ab")
    keyed.announce("a")
    assert held_epochs(keyed, "a") == [2]


def test_a_paused_share_and_its_pause_survive_the_loss_of_the_disk(keyed):
    erasures(keyed, "pause", VAULT)
    rotate_and_save(keyed)
    for _ in range(2):
        lose_and_restore(keyed, "a", save_backup(keyed, "a"))
        assert (held_epochs(keyed, "a"), reasons(keyed, "a")) == ([1, 2], [Reason.RESTORED, Reason.PAUSED])
    erasures(keyed, "release", VAULT, "--yes")
    erasures(keyed, "resume", VAULT, "--yes")
    assert held_epochs(keyed, "a") == [2]


@pytest.mark.core
def test_automatic_backups_keep_a_share_for_as_long_as_the_node_does(keyed):
    old, later = set(file_format.read(save_backup(keyed, "a")).sets()), now_ms() + 100 * DAY
    erasures(keyed, "pause", VAULT)
    rotate_and_save(keyed)
    assert retention.find_needed_shares(keyed.store("a"), keyed.folder, old, later, later) == old
    erasures(keyed, "resume", VAULT, "--yes")
    keyed.sync("a")
    assert not retention.find_needed_shares(keyed.store("a"), keyed.folder, old, later, later)


@pytest.mark.core
@pytest.mark.security
def test_the_old_share_stays_until_t_people_have_saved_the_new_one(waiting):
    path = save_backup(waiting, "b")
    assert [each.epoch for each in file_format.read(path).sets()] == [2]
    exchange(waiting)
    assert "Not saved yet by: c, you." in erasures(waiting, "list")
    assert held_epochs(waiting, "a") == [1, 2]
    save_backup(waiting, "c")
    waiting.sync("c")
    waiting.restart("a").sync_once(0)
    assert held_epochs(waiting, "a") == [2]


def test_a_pause_does_not_outdate_a_good_backup(waiting):
    path = save_backup(waiting, "a")
    erasures(waiting, "pause", VAULT)
    label = backup_restore.run_restore_test(waiting.nodes["a"], file_format.read(path), PASSWORD)
    assert [each.epoch for each in label.sets] == [2]


def test_statements_for_another_set_or_by_another_key_erase_nothing(waiting):
    save_backup(waiting, "b")
    exchange(waiting)
    (earlier,) = waiting.mailbox.saved[waiting.node_id("b")]
    rotate(waiting)
    save_backup(waiting, "c")
    exchange(waiting)
    (true,) = waiting.mailbox.saved[waiting.node_id("c")]
    claim, (share,) = replace(true, node_id=earlier.node_id), waiting.store("b").shares.active()

    def by_b(**changes):
        return waiting.nodes["b"].policy_sync._successors._sign_and_prove(replace(claim, **changes), share)

    waiting.mailbox.saved["forged"] = (
        earlier,
        true,
        by_b().signed_by(waiting.nodes["c"].identity.sign),
        replace(by_b(), proof=b""),
        by_b(state="erased"),
        by_b(node_id="stranger"),
        by_b(group_id="unknown"),
    )
    waiting.announce("a")
    assert held_epochs(waiting, "a") == [1, 2, 3]
    waiting.mailbox.saved["forged"] += (by_b(),)
    waiting.announce("a")
    assert held_epochs(waiting, "a") == [3]


def statements_of(world):
    """Return the statements of node a as after a restart, when it compares every backup again."""
    return world.restart("a").policy_sync._successors


def test_a_saved_share_is_news_only_until_the_node_has_said_so(waiting):
    save_backup(waiting, "a")
    assert statements_of(waiting).list_vaults_with_news() == {VAULT}
    exchange(waiting)
    assert statements_of(waiting).list_vaults_with_news() == set()


@pytest.mark.security
@pytest.mark.parametrize("name", "ab")
@pytest.mark.parametrize("is_from_0_7_0", [False, True])
def test_a_statement_stops_counting_when_its_node_no_longer_makes_it(waiting, name, is_from_0_7_0):
    save_backup(waiting, name)
    exchange(waiting)
    if is_from_0_7_0:  # That release counted a tested backup on the node's own disk.
        waiting.store(name).set_setting("last_backup_more", "")
        waiting.restart(name)
    else:
        SavedCopy(waiting.store(name)).retract()
    save_backup(waiting, "c")
    waiting.sync(name, "c")
    waiting.announce("a")
    assert held_epochs(waiting, "a") == [1, 2]


def test_a_restored_node_repeats_its_statement_when_the_holder_confirms_the_copy(waiting):
    save_backup(waiting, "b")
    exchange(waiting)
    lose_and_restore(waiting, "b", make_backup(waiting, "b"))
    waiting.sync("b", "b")
    assert not waiting.mailbox.saved[waiting.node_id("b")]
    SavedCopy(waiting.store("b")).confirm("in the safe")
    waiting.sync("b")
    assert waiting.mailbox.saved[waiting.node_id("b")]


def test_a_statement_about_an_unknown_group_is_ignored(keyed, monkeypatch):
    waits = [SimpleNamespace(reasons=[Reason.UNCONFIRMED])]
    monkeypatch.setattr(successor_statements, "list_retired", lambda *_: waits)
    statement = SimpleNamespace(groups=[KnownGroup("unknown", 1, key := bytes(32), retired=False)])
    statements_of(keyed).record(VAULT, [], [statement])
    assert not retired_shares.list_stating_nodes(keyed.store("a"), retired_shares.INFORMED, key)


def test_a_service_signers_backup_does_not_count(make_world):
    world = make_world(kinds={"c": "service"})
    world.ask.policy = vault_policy(erase_after_backup=True)
    world.keygen(policy=world.ask.policy)
    rotate(world)
    for name, left in (("c", [1, 2]), ("a", [1, 2]), ("b", [2])):
        save_backup(world, name)
        exchange(world)
        assert held_epochs(world, "a") == left


@pytest.mark.security
def test_a_service_signers_backup_is_awaited_if_the_key_needs_its_share(make_world):
    world = make_world(*"as", kinds={"s": "service"})
    world.keygen()
    rotate(world)
    save_backup(world, "a")
    exchange(world)
    assert "Not saved yet by: a service signer." in erasures(world, "list")
    assert held_epochs(world, "a") == [1, 2]
    save_backup(world, "s")
    exchange(world)
    assert held_epochs(world, "a") == [2]


@pytest.mark.security
def test_no_backup_releases_a_share_until_somebody_has_said_where_its_copy_is(waiting):
    for node in waiting.nodes.values():
        automatic = rotation.rotate_backups(node, waiting.folder, PASSWORD, 7).newest
        backup_restore.run_restore_test(node, file_format.read(automatic), PASSWORD)
    exchange(waiting)
    assert not any(waiting.mailbox.saved.values())
    SavedCopy(waiting.store("a")).confirm("in the safe")
    rotation.confirm_mirror(waiting.nodes["b"], waiting.folder, "on the file server")
    exchange(waiting)
    assert held_epochs(waiting, "a") == [2]


@pytest.mark.unproved
def test_nothing_is_signed_in_an_unproved_vault(keyed):
    save_backup(keyed, "a")
    exchange(keyed)
    assert not any(keyed.mailbox.saved.values())


def test_the_step_after_a_theft_says_what_it_risks(waiting):
    result = waiting.command("a", "erasures", "resume", VAULT, "--after-theft", input="n\n")
    assert "one lost disk can then cost the key" in result.output
    assert held_epochs(waiting, "a") == [1, 2]
    erasures(waiting, "resume", VAULT, "--after-theft", "--yes")
    assert held_epochs(waiting, "a") == [2]


@pytest.mark.unproved
def test_an_unproved_vault_cannot_have_the_policy_option(keyed):
    assert code_after_sync(keyed, change_policy(keyed, erase_after_backup=True)) == "unproved_request"


def test_an_overdue_erasure_raises_an_alert(waiting, monkeypatch):
    assert [path for _, _, path in list_alerts(waiting.nodes["a"])] == ["/backup"]
    move_clock(monkeypatch, OVERDUE_MS)
    waiting.sync("a", "a")
    assert logged_codes(waiting).count("share_kept") == 1
    assert "is overdue" in list_alerts(waiting.nodes["a"])[1][0]
    assert "is overdue" in waiting.store("a").notices.recent(now_ms())[0].text
    assert held_epochs(waiting, "a") == [1, 2]


def test_after_a_theft_the_holder_ends_the_pause_and_the_wait_but_not_the_grace(make_world, monkeypatch):
    world = make_world(*"abcd")
    world.ask.policy = vault_policy(erase_after_backup=True, erase_grace=DAY)
    world.keygen("abc", policy=world.ask.policy)
    freeze(world, "a")
    erasures(world, "pause", VAULT)
    replace_holder(world, "c", "d", "abd")
    assert "If it was stolen" in list_alerts(world.nodes["a"])[-1][0]
    erasures(world, "resume", VAULT, "--yes")
    assert reasons(world, "a") == [Reason.GRACE, Reason.UNSAVED, Reason.FROZEN]
    erasures(world, "resume", VAULT, "--after-theft", "--yes")
    assert reasons(world, "a") == [Reason.GRACE]
    assert "stolen" not in erasures(world, "list")
    rotate(world)
    move_clock(monkeypatch, DAY)
    assert held_epochs(world, "a") == [2, 3]
    assert world.store("a").freezes.active(VAULT)


def test_the_page_releases_only_the_shares_that_it_showed(waiting, holder):
    path = f"/erasures/{VAULT}"

    def read_hash():
        return re.search(r'name="shown" value="(\w+)"', holder.get(path)[1])[1]

    holder.post(path, token=holder.token, confirmed="pause")
    assert "erasures are paused" in words(holder.get("/vaults")[1])
    shown = read_hash()
    rotate(waiting)
    holder.post(path, token=holder.token, confirmed="theft", shown=shown)
    holder.post(path, token=holder.token, shown=read_hash())
    assert reasons(waiting, "a") == [Reason.UNSAVED, Reason.PAUSED] * 2
    holder.post(path, token=holder.token, confirmed="resume", shown=read_hash())
    assert reasons(waiting, "a") == [Reason.UNSAVED] * 2
    holder.post(path, token=holder.token, confirmed="theft", shown=read_hash())
    assert held_epochs(waiting, "a") == [3]


@pytest.fixture
def restored(keyed):
    """Return a vault whose node a was restored while its old share was retired, but not erased."""
    retired_shares.set_paused(keyed.store("a"), VAULT, True)
    rotate_and_save(keyed)
    lose_and_restore(keyed, "a", save_backup(keyed, "a"))
    exchange(keyed)
    assert reasons(keyed, "a") == [Reason.RESTORED, Reason.PAUSED]
    return keyed


@pytest.mark.security
def test_r30_a_restored_node_keeps_old_shares_until_it_adopts_a_newer_share(restored):
    erasures(restored, "resume", VAULT, "--yes")
    assert held_epochs(restored, "a") == [1, 2]
    assert "That ends with your next share" in erasures(restored, "list")
    rotate_and_save(restored)
    assert held_epochs(restored, "a") == [3]


def test_r30_a_share_of_a_signing_group_does_not_release_the_restored_shares_of_main(restored):
    restored.run(restored.ask.share_to("ab"))
    assert reasons(restored, "a") == [Reason.RESTORED, Reason.PAUSED]


@pytest.mark.parametrize("way", ["newer share", "command", "page"])
def test_the_end_of_a_restore_never_ends_the_holders_pause(restored, request, way):
    if way == "newer share":
        rotate_and_save(restored)
    elif way == "command":
        assert restored.command("a", "erasures", "release", VAULT, input="n\n").exit_code == 1
        assert Reason.RESTORED in reasons(restored, "a")
        erasures(restored, "release", VAULT, "--yes")
    else:
        browser, path = request.getfixturevalue("holder"), f"/erasures/{VAULT}"
        assert "Release the restored shares" in browser.get(path)[1]
        browser.post(path, **browser.hidden(path) | {"confirmed": "release"})
    assert {*reasons(restored, "a")} == {Reason.PAUSED}
    assert "no retired share of the vault because of a restore" in erasures(restored, "release", VAULT)


def test_a_release_after_a_theft_also_ends_the_effect_of_a_restore(restored):
    erasures(restored, "resume", VAULT, "--after-theft", "--yes")
    assert held_epochs(restored, "a") == [2]
    assert "after a restore" in " ".join(each.message for each in restored.store("a").log_entries())

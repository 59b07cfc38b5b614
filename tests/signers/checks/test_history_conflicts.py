"""Nodes report conflicting entries of a proved history, and accept only a full settlement (R39)."""

import re
from dataclasses import replace

import pytest

from signers.checks.share_sets.erasure_rules import Reason
from signers.checks.share_sets.retired_shares import examine
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import allow_returning_nodes, change_policy
from tests.signers.node_records import code_after_sync, description_of, logged_codes
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    created_set,
    ids,
    policies,
    settlement,
    status,
    with_intent,
    world,
)
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, GROUP, VAULT, now_ms
from wire.intents import erase_proof
from wire.intents.intent import HistoryLink, NodeReplacement

pytestmark = pytest.mark.usefixtures("without_backup_wait")

__all__ = ["world"]


def two_policy_changes(world, **stricter):
    with Withholding(world, "ab") as withheld:
        first = complete(world, change_policy(world, erase_grace=1, **stricter), "ab")
    second = complete(world, change_policy(world, erase_grace=2), "cd")
    withheld.release("abcdst")
    return first.intent.digest(), second.intent.digest()


def test_r39_all_nodes_report_the_same_conflict_and_a_settlement_ends_it(world):
    first, second = two_policy_changes(world)
    assert {status(world, name).conflict for name in "abcdst"} == {
        " ".join(sorted((first.hex(), second.hex())))
    }
    assert "history_conflict" in logged_codes(world, "s")
    listed = world.command("s", "changes", "list").output
    assert all(
        text in listed for text in ("CONFLICT", f"side {first.hex()[:16]}", f"side {second.hex()[:16]}")
    )
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") in (
        "history_conflict",
        "unknown_policy",
    )
    assert code_after_sync(world, world.ask.refresh(SIGNING), "s") == "history_conflict"
    settling = settlement(world, second, first)
    assert code_after_sync(world, settling) == ""
    assert "SETTLES A CONFLICT" in description_of(world, "a", settling)
    complete(world, settling, "ac")
    announce(world, "abcdst")
    assert policies(world, "abcdst") == {settling.new_policy.hash()}
    assert world.store("a").pending_changes.all() == []
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED


@pytest.mark.parametrize("reader", ["a", "f"], ids=["PolicyChange", "Recovery"])
def test_r10_a_settlement_shows_how_its_policy_differs_from_the_overruled_one(world, reader):
    first, second = two_policy_changes(world)
    announce(world, "f")
    if reader == "a":
        request = settlement(world, second, first)
    else:
        request = world.ask.recovery_into(
            "xy", SPARE, history=HistoryLink(second, settles=(first,), approvals=2)
        )
    assert code_after_sync(world, request, reader) == ""
    shown = " ".join(description_of(world, reader, request).split())
    assert re.search(r"Compared with the overruled side: [\w ]+ erased: 1 millisecond -> 2", shown)
    assert "policy stays the same" not in shown
    assert "which this node followed" in world.command(reader, "changes", "list").output


def test_r10_a_settlement_shows_its_own_change_although_that_restores_the_overruled_rule(world):
    first, second = two_policy_changes(world)
    request = settlement(world, second, first, erase_grace=1)
    assert code_after_sync(world, request, "c") == ""
    shown = " ".join(description_of(world, "c", request).split())
    assert "erased: 2 milliseconds -> 1 millisecond" in shown
    assert "Compared with" not in shown


def test_r39_a_settlement_must_end_the_known_conflict_and_satisfy_every_side(world):
    root = world.mailbox.tip
    first, second = two_policy_changes(world, export_approvals=3)
    codes = {
        "leaves a side": code_after_sync(world, settlement(world, second, second, approvals=3)),
        "names more": code_after_sync(world, settlement(world, second, first, bytes(32), approvals=3)),
        "too few": code_after_sync(world, settlement(world, second, first)),
        "goes back": code_after_sync(world, settlement(world, root, first, second, approvals=3)),
    }
    assert codes == {
        "leaves a side": "history_conflict",
        "names more": "unknown_history",
        "too few": "history_conflict",
        "goes back": "unknown_history",
    }
    settling = settlement(world, second, first, approvals=3)
    world.approve(settling, "c", "d")
    assert settling.state != SUCCEEDED
    complete(world, settling, "a")


def test_r39_a_vault_without_a_conflict_has_nothing_to_settle(world):
    assert code_after_sync(world, settlement(world, world.mailbox.tip)) == "unknown_history"


def test_r39_a_conflict_stops_a_pending_erasure_and_the_old_main_group_can_keep_its_shares(world):
    complete(world, change_policy(world, erase_grace=DAY), "ab")
    with Withholding(world, "ab") as withheld:
        change = complete(world, change_policy(world, request_lifetime=2 * DAY), "ab")
    new_main = world.group_id("xy", "main")
    recovery = world.run(world.ask.recovery_into("xy", SPARE))
    announce(world, "c")
    assert active_groups(world, "c") == []
    withheld.release("abcd")
    store = world.store("c")
    assert [each.reasons for each in examine(store, store.shares.retired(), store.now() + 2 * DAY)] == [
        [Reason.CONFLICT]
    ]
    world.ask.policy = change.new_policy
    complete(world, settlement(world, change.intent.digest(), recovery.intent.digest()), "ac")
    announce(world, "abcdx")
    assert [active_groups(world, name) for name in "abcd"] == [[GROUP]] * 4
    assert code_after_sync(world, world.ask.sign(TEXT, new_main), "x") == "source_not_main"
    assert world.run(world.ask.sign(TEXT)).state == SUCCEEDED


def test_r39_a_change_by_holders_who_were_replaced_meanwhile_is_a_conflict(world):
    with Withholding(world, "cd") as withheld:
        stale = complete(world, change_policy(world, erase_grace=1), "cd")
    world.names = list("abxy")
    world.run(world.ask.reshare("abxy", eligible=ids(world, "ab")))
    withheld.release("abs")
    assert {status(world, name).conflict for name in "abs"} == {stale.digest}
    settling = complete(world, settlement(world, world.mailbox.tip, stale.intent.digest()), "ab")
    announce(world, "s")
    assert policies(world, "s") == {settling.new_policy.hash()}


def test_r39_a_rival_reshare_does_not_revoke_the_holders_who_must_settle(world):
    with Withholding(world, "abx") as withheld:
        replaces = (NodeReplacement(*ids(world, "cx")),)
        world.run(world.ask.reshare("abx", eligible=ids(world, "ab"), replaces=replaces))
    world.names = list("cd")
    true = world.run(world.ask.reshare("cd", eligible=ids(world, "cd")))
    # The rival's entry has this effect if it arrives first.
    world.store("d").anchors.revoke(VAULT, world.node_id("c"))
    withheld.release("cd")
    assert status(world, "c").conflict
    complete(world, settlement(world, world.mailbox.tip, keeps=(created_set(world, "c", true),)), "cd")
    announce(world, "cd")
    assert world.run(world.ask.sign(TEXT)).state == SUCCEEDED


def test_r39_an_erase_that_arrives_after_its_proof_expired_is_the_same_conflict_everywhere(
    world, monkeypatch
):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SIGNING))
    dates = {"not_before": now_ms(), "expires": erase.intent.expires}
    complete(world, with_intent(world, world.ask.role_change(SIGNING), **dates), "abst")
    withheld.release("s")
    monkeypatch.setattr(world.store("t"), "now", lambda: erase.intent.expires + 30 * DAY)
    announce(world, "t")
    assert status(world, "s").conflict
    assert status(world, "t").conflict == status(world, "s").conflict


def test_r39_a_recovery_group_settles_although_a_withheld_erase_of_it_has_lapsed(world, monkeypatch):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SPARE))
    first, second = two_policy_changes(world)
    monkeypatch.setattr(erase_proof, "valid_until", lambda intent: 0)
    withheld.release("fg")
    link = HistoryLink(second, settles=(first, erase.intent.digest()), approvals=2)
    assert code_after_sync(world, world.ask.recovery_into("xy", SPARE, history=link), "f") == ""


@pytest.mark.security
@pytest.mark.usefixtures("colliding_group_ids")
def test_r39_a_second_group_with_the_same_id_is_a_conflict_in_which_other_groups_still_sign(world):
    twin = world.group_id("xy")
    with Withholding(world, "abfg") as withheld:
        true = world.run(world.ask.share_to("fg", role="recovery", eligible=ids(world, "ab"), group_id=twin))
    world.names = list("cdxy")
    world.run(world.ask.share_to("xy", eligible=ids(world, "cd"), group_id=twin))
    world.names = list("abcdstfgxy")
    withheld.release("abcdstfx")
    assert code_after_sync(world, world.ask.sign(TEXT, twin), "x") in (
        "history_conflict",
        "source_superseded",
    )
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED
    tip, kept = world.mailbox.tip, created_set(world, "f", true)
    assert code_after_sync(world, settlement(world, tip)) == "history_conflict"
    undisputed, unknown = true.intent.source.named_set, replace(kept, certificate_hash=tip)
    for keeps in ((kept, undisputed), (unknown,), (replace(kept, epoch=2),)):
        assert code_after_sync(world, settlement(world, tip, keeps=keeps)) == "unknown_history"
    settling = complete(world, settlement(world, tip, keeps=(kept,)), "ab")
    shown = " ".join(description_of(world, "a", settling).split())
    assert f"Group {twin} continues with epoch 1, which is held by {world.node_id('f')}" in shown
    announce(world, "fx")
    held = world.store("f").shares.final_of_group(twin)[0]
    assert (status(world, "f").conflict, held.erase_at) == ("", 0)
    assert world.store("x").anchors.newest_certificate(twin).encode() == held.certificate


def test_r39_a_receiver_overrules_nothing_that_it_does_not_know_to_be_disputed(world):
    """The source holders check a settlement's list, but a receiver has only the coordinator's word for it."""
    allow_returning_nodes(world)
    world.run(world.ask.share_to("xy"))
    erase = world.run(world.ask.erase(SIGNING))
    first, second = two_policy_changes(world)
    announce(world, "x")
    link = HistoryLink(second, settles=(first, erase.intent.digest()), approvals=2)
    request = world.ask.recovery_into("xy", SPARE, history=link)
    assert code_after_sync(world, request, "f") == "unknown_history"
    assert code_after_sync(world, request, "x") == ""
    assert world.store("x").anchors.is_out_of_use(VAULT, SIGNING)


def test_r39_a_receiver_drops_no_set_that_it_does_not_know_to_be_disputed(world):
    allow_returning_nodes(world)
    world.run(world.ask.share_to("xy"))
    replaces = (NodeReplacement(*ids(world, "ty")),)
    reshare = world.run(world.ask.reshare("sy", group_id=SIGNING, replaces=replaces))
    first, second = two_policy_changes(world)
    announce(world, "x")
    invented = replace(created_set(world, "x", reshare), certificate_hash=first)
    link = HistoryLink(second, settles=(first,), approvals=2, keeps=(invented,))
    assert code_after_sync(world, world.ask.recovery_into("xy", SPARE, history=link), "x") == ""
    assert world.store("x").anchors.revoked(VAULT) == {world.node_id("t")}

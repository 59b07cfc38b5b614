"""In a proved vault, only entries with share proofs change a node's state (R38, R39)."""

from unittest.mock import patch

import pytest

from signers.backups import tables
from signers.coordinator.responses import HistoryDocuments
from signers.workflow.ceremonies import ceremony_runner
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.forgeries import as_completed, forge_change, invent_set, replace_holder
from tests.signers.holder_actions import change_policy, freeze, write_policies
from tests.signers.node_records import code_after_sync, logged_codes, stored_record
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    ids,
    main_group,
    policies,
    status,
    with_intent,
    world,
)
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, DEMO_POLICY, GROUP, ORGANISATION, VAULT
from wire.holders.manifest import derive_group_id
from wire.intents.intent import HistoryLink, LiftedFreeze, RetiredSets

pytestmark = pytest.mark.usefixtures("without_backup_wait")

__all__ = ["world"]


# Authority


@pytest.mark.core
def test_r38_every_holder_follows_a_change_that_the_main_group_has_proved(world):
    change = complete(world, change_policy(world, erase_grace=1), "ab")
    announce(world, "abcdstfg")
    assert policies(world, "abcdstfg") == {change.new_policy.hash()}
    assert {status(world, name).tip for name in "abcdstfg"} == {change.digest}
    assert world.run(world.ask.sign(TEXT, SIGNING)).state == SUCCEEDED


@pytest.mark.security
@pytest.mark.parametrize("proved_by", ["", "a"])
def test_r38_identity_keys_of_current_holders_change_no_policy(world, proved_by):
    change = change_policy(world, erase_grace=1)
    for name in proved_by:
        world.approve(change, name)
    forge_change(world, change, "bcd")
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") == "bad_decree"
    assert policies(world, "s") == {world.ask.policy.hash()}


def test_r38_a_proof_counts_only_for_its_own_request(world):
    real, forged = change_policy(world, erase_grace=1), change_policy(world, erase_grace=2)
    world.mailbox.requests.remove(forged)
    world.approve(real, "a", "b")
    world.mailbox.decrees.clear()
    forge_change(world, forged, "ab")
    for vote in world.mailbox.decrees[0]["decisions"]:
        vote["proof"] = real.decisions[vote["node_id"]].proof.hex()
    assert code_after_sync(world, world.ask.sign(TEXT, SIGNING), "s") == "bad_decree"


@pytest.mark.security
@pytest.mark.parametrize("link", ["with a link", "without a link"])
def test_r38_a_node_that_slept_is_not_deceived_by_former_holders(world, link):
    first, world.names = world.mailbox.groups[GROUP], list("abcdxy")
    with Withholding(world, "abcdxy"):
        replace_holder(world, "b", "x", "axcd")
        replace_holder(world, "c", "y", "axyd")
    world.mailbox.tip = world.mailbox.tip if link == "with a link" else b""
    recovery_id = world.group_id("xy", "recovery")
    dealing = world.ask.share_to("xy", role="recovery")
    world.mailbox.entries[dealing.digest] = as_completed(
        world, dealing, invent_set(world, dealing, first.certificate, "bc")
    )
    recovery = world.ask.recovery_into("xy", recovery_id)
    completed = as_completed(world, recovery, invent_set(world, recovery, first.certificate, "xy"))
    world.mailbox.entries[recovery.digest] = completed
    world.mailbox.decrees.append(completed)
    announce(world, "s")
    assert world.nodes["s"].anchor(VAULT).main_group_id == GROUP
    assert recovery_id not in world.store("s").anchors.groups(VAULT)


def test_r38_nobody_activates_a_set_whose_dealer_gave_no_valid_proof(world):
    request = world.ask.refresh(SIGNING)
    world.approve(request)
    with patch.object(ceremony_runner, "prove_dealing", lambda share, statement: bytes(65)):
        world.sync(*"st" * 6)
    assert request.ceremony.reason == "bad_share_proof"
    assert world.epochs(SIGNING) == {"s": 1, "t": 1}


def test_r38_nobody_adopts_a_set_whose_holder_gave_no_valid_proof(world):
    world.approve(world.ask.refresh(SIGNING))
    with patch.object(ceremony_runner, "prove_holding", lambda share, statement: bytes(65)):
        world.sync(*"st" * 9)
    assert "bad_share_proof" in logged_codes(world, "s")
    assert world.epochs(SIGNING) == {"s": 1, "t": 1}


def test_r38_a_holder_without_its_share_cannot_vote_on_a_change(world):
    shares = world.store("a").shares
    shares.erase(shares.active()[0].session_id)
    assert code_after_sync(world, change_policy(world, erase_grace=1)) == "no_share"


def test_r36_a_new_group_needs_an_id_that_no_other_group_can_have(world):
    def check(vault_id=VAULT, role="signing", holders="xy", salt="abc"):
        group_id = derive_group_id(vault_id, role, map(world.node_id, holders), salt)
        return code_after_sync(world, world.ask.share_to("xy", group_id=group_id))

    wrong = [check(vault_id=ORGANISATION), check(role="recovery"), check(holders="xs"), check(salt="xyz")]
    assert (check(), set(wrong)) == ("", {"target_mismatch"})


def test_r38_a_request_must_follow_the_latest_change(world):
    refresh = world.ask.refresh(SIGNING)
    assert code_after_sync(world, with_intent(world, refresh, history=None), "s") == "unproved_request"
    unknown = with_intent(world, world.ask.refresh(SIGNING), history=HistoryLink(bytes(32)))
    assert code_after_sync(world, unknown, "s") == "unknown_history"


def test_r13_a_change_that_needs_a_withdrawn_approval_waits_for_the_holder_or_a_later_change(world):
    change = change_policy(world, erase_grace=1)
    with Withholding(world, "ab") as withheld:
        complete(world, change, "ab")
    world.nodes["a"].withdraw(stored_record(world, change), "it was reported as failed")
    withheld.release("abcd")
    assert policies(world, "a") != policies(world, "bcd") == {change.new_policy.hash()}
    world.mailbox.tip, world.ask.policy = change.intent.digest(), change.new_policy
    later = complete(world, change_policy(world, erase_grace=2), "cd")
    announce(world, "aa")
    assert policies(world, "a") == {later.new_policy.hash()}


def test_a_change_lifts_its_freeze_and_its_pending_restriction(world):
    freeze(world)
    (frozen,) = world.store("a").freezes.active(VAULT)
    change = change_policy(world)
    dated = {"not_before": frozen.time, "expires": frozen.time + DAY, "min_software": "0.5.0"}
    complete(
        world,
        with_intent(world, change, lifts=(LiftedFreeze(world.node_id("a"), frozen.time),), **dated),
        "ab",
    )
    announce(world, "a")
    assert (world.store("a").freezes.active(VAULT), world.store("a").pending_changes.all()) == ([], [])


def test_a_stored_entry_that_somebody_edited_does_not_count(world):
    change = forge_change(world, change_policy(world, erase_grace=1), "ab")
    node = world.nodes["s"]
    node.store.history.save(HistoryDocuments.from_json(world.mailbox.decrees.pop()), proved=True)
    assert change.intent.digest() not in node.checks.history.compute(node.anchor(VAULT)).entries


# Recovery and erasure


@pytest.mark.security
def test_r39_the_date_of_a_recovery_does_not_matter(world):
    dated = world.nodes["a"].anchor(VAULT).main_since - 1
    new_main = world.group_id("xy", "main")
    world.run(world.ask.recovery_into("xy", SPARE, not_before=dated, expires=dated + DAY))
    announce(world, "abcds")
    world.sync()
    assert {world.nodes[name].anchor(VAULT).main_group_id for name in "abcdsxy"} == {new_main}
    assert [active_groups(world, name) for name in "abcd"] == [[]] * 4
    complete(world, change_policy(world, group_id=new_main, erase_grace=1), "xy")


def test_r38_a_recovery_takes_no_holders_from_an_invented_set_of_the_main_group(world):
    first = world.mailbox.groups[GROUP].certificate
    invented = world.ask.reshare("bcx")
    invent_set(world, invented, first, "bc")
    world.mailbox.requests.remove(invented)
    assert code_after_sync(world, world.ask.recovery({"x": "y"}, SPARE), "f") == "target_not_certified"


def test_r39_a_recovery_cannot_have_the_live_set_of_another_group_erased(world):
    with Withholding(world, "st") as withheld:
        world.run(world.ask.refresh(SIGNING))
        retires = (RetiredSets(GROUP, 2, world.mailbox.groups[SIGNING].certificate.hash()),)
    world.names = list("fgxy")
    new_main = world.group_id("xy", "main")
    world.run(with_intent(world, world.ask.recovery_into("xy", SPARE), retires=retires))
    withheld.release("st")
    assert main_group(world, "s") == new_main
    assert active_groups(world, "s") == [SIGNING]


@pytest.mark.security
def test_r39_a_node_that_has_activated_a_set_refuses_another_attempt_of_the_request(make_world):
    world = make_world(*"abc")
    world.keygen("abc")
    refresh = world.ask.refresh()
    world.approve(refresh)

    def hide_prepared_from_c(node_id, answer):
        if node_id == world.node_id("c"):
            answer["messages"] = [each for each in answer["messages"] if each["round"] < 2]

    world.mailbox.tamper = hide_prepared_from_c
    world.sync(*"abc" * 10)
    # Node c could now complete the certificate in secret, and also claim to have abandoned the set.
    assert sorted(refresh.ceremony.transcript()[3]) == [1, 2]
    refresh.ceremony.state, world.mailbox.tamper = "failed", None
    second = world.mailbox.attempt(refresh)
    world.sync(*"cab" * 10)
    assert not second.certificate
    assert "set_undecided" in logged_codes(world, "a")


@pytest.mark.security
def test_r28_a_removed_holder_that_slept_erases_its_share(world):
    world.names.remove("d")
    world.run(world.ask.reshare("abc", eligible=ids(world, "ab")))
    world.run(world.ask.refresh())
    announce(world, "d")
    world.sync("d")
    assert "share_erased" in logged_codes(world, "d")


def test_r30_a_restored_node_keeps_its_old_share_when_it_learns_of_the_new_set(world):
    backup = world.back_up("s")
    world.run(world.ask.refresh(SIGNING))
    world.restore("s", backup)
    announce(world, "s")
    world.sync("s")
    assert world.epochs(SIGNING)["s"] == 1


@pytest.mark.core
def test_r16_an_erase_ends_a_group_on_every_node_and_erases_its_shares(world):
    erase = world.run(world.ask.erase(SIGNING))
    announce(world, "sf")
    assert world.store("f").anchors.is_out_of_use(VAULT, SIGNING)
    shown = {
        "documents": world.mailbox.documents(erase),
        "proof": world.mailbox.entries[erase.digest]["certificate"],
    }
    world.mailbox.tamper = lambda _, answer: answer.update(erasures=[shown])
    world.sync(*"stst")
    assert all("share_erased" in logged_codes(world, name) for name in "st")


def test_r16_an_erase_that_was_withheld_until_its_proof_expired_ends_no_group(world, monkeypatch):
    with Withholding(world, "abcd") as withheld:
        erase = world.run(world.ask.erase(SPARE))
    monkeypatch.setattr(world.store("f"), "now", lambda: erase.intent.expires + 30 * DAY)
    withheld.release("f")
    assert not world.store("f").anchors.is_out_of_use(VAULT, SPARE)


def test_r16_an_erase_needs_the_entry_of_its_target(world):
    new_main = world.group_id("xy", "main")
    with Withholding(world, "fgxy"):
        world.run(world.ask.recovery_into("xy", SPARE))
        new = world.mailbox.groups[new_main]
    world.mailbox.groups[new_main] = new
    assert code_after_sync(world, world.ask.erase(new_main)) == "target_not_certified"


def test_a_backup_has_the_entries_and_the_status(world):
    rows = [table for table, _ in tables.read_rows(world.store("s").database)]
    assert (rows.count("history"), rows.count("history_status")) == (3, 1)


@pytest.mark.security
@pytest.mark.parametrize("option", ["", "allow_unproved_keys = true"])
def test_r40_no_rule_allows_an_unproved_first_key(make_world, option):
    world = make_world(*"ab")
    write_policies(world, option + DEMO_POLICY)
    request = world.open_request(policy=vault_policy(erase_after_backup=False), history=None)
    assert code_after_sync(world, request) == "unproved_request"
    assert code_after_sync(world, world.open_request()) == ""

"""What a compromised coordinator leaves behind must not keep honest holders from using their vault (R39)."""

from contextlib import closing

import pytest

from signers.workflow.notifications.event_notices import advise_on_late_promotion
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import allow_returning_nodes, change_policy
from tests.signers.node_records import code_after_sync
from tests.signers.proved_vaults import (
    SIGNING,
    SPARE,
    Withholding,
    active_groups,
    announce,
    complete,
    created_set,
    ids,
    main_group,
    settlement,
    status,
    with_intent,
    world,
)
from tests.signers.world import GROUP, VAULT, World
from wire.holders.manifest import derive_group_id
from wire.intents.intent import RetiredSets

__all__ = ["world"]

pytestmark = pytest.mark.security

OTHER_VAULT = "11111111-9f43-4c5b-8a6f-6a1f64a6a002"


def test_a_mere_settlement_needs_no_more_holders_than_a_reshare(world):
    def settle(**rules):
        request = settlement(world, world.mailbox.tip, losing.intent.digest(), **rules)
        return with_intent(world, request, min_software="0.5.0")

    with Withholding(world, "cd") as withheld:
        losing = complete(world, change_policy(world, erase_grace=2), "cd")
    complete(world, change_policy(world, export_approvals=4), "ab")
    withheld.release("ab")
    world.approve(lowering := settle(export_approvals=2), "a", "b")
    assert lowering.state != SUCCEEDED
    complete(world, settle(), "ab")
    announce(world, "a")
    assert status(world).conflict == ""


@pytest.mark.parametrize("number", ["required_approvals", "export_approvals"])
def test_a_settlement_below_the_number_of_another_side_needs_each_voters_acceptance(world, number):
    with Withholding(world, "cd") as withheld:
        losing = complete(world, change_policy(world, **{number: 4}), "cd")
    complete(world, change_policy(world, erase_grace=2), "ab")
    withheld.release("ab")
    settling, changing = (
        with_intent(
            world, settlement(world, world.mailbox.tip, losing.intent.digest(), **rules), min_software="0.5.0"
        )
        for rules in ({}, {"erase_grace": 3})
    )
    world.sync("a")
    world.nodes["a"].accept_change(changing.digest)
    assert code_after_sync(world, changing) == "history_conflict"
    for name in "ab":
        assert code_after_sync(world, settling, name) == "history_conflict"
        assert (
            "Call every holder" in world.command(name, "changes", "accept", settling.digest, "--yes").output
        )
    complete(world, settling, "ab")
    announce(world, "s")
    assert (status(world, "s").tip, status(world, "s").conflict) == (settling.digest, "")


def test_a_recovery_group_that_has_shrunk_below_a_withheld_number_recovers_with_all_its_holders(world):
    allow_returning_nodes(world)
    world.run(world.ask.reshare("fgx", group_id=SPARE))
    with Withholding(world, "cd") as withheld:
        raised = complete(world, change_policy(world, required_approvals=3), "cd")
    world.run(world.ask.reshare("fg", group_id=SPARE))
    withheld.release("fgst")
    world.mailbox.tip, world.ask.policy, world.names = (
        raised.intent.digest(),
        raised.new_policy,
        list("fgst"),
    )
    new_main = world.group_id("stf", "main")
    assert world.run(world.ask.recovery_into("stf", SPARE)).state == SUCCEEDED
    assert main_group(world, "s") == new_main


def test_the_people_of_a_recovery_group_never_need_its_service_signer(tmp_path):
    def recover(eligible):
        return world.ask.recovery_into(
            "abc", world.group_id("fgv", "recovery"), eligible=ids(world, eligible)
        )

    with closing(World(tmp_path / "world", "abcfgv", {"v": "service"})) as world:
        allow_returning_nodes(world)
        world.keygen("abc")
        world.run(world.ask.share_to("fgv", role="recovery"))
        complete(world, change_policy(world, required_approvals=3), "ab")
        assert code_after_sync(world, recover("fv"), "f") == "bad_eligible"
        assert world.run(recover("fg")).state == SUCCEEDED


def test_a_dealer_that_knows_another_set_of_the_lost_main_group_can_accept_the_recovery(world):
    recovery = world.ask.recovery_into("xy", SPARE)
    recovery = with_intent(world, recovery, retires=(RetiredSets(GROUP, 1, bytes(32)),))
    assert code_after_sync(world, recovery, "f") == "bad_retires"
    world.nodes["f"].accept_change(recovery.digest)
    assert code_after_sync(world, recovery, "f") == ""


def test_a_dropped_recovery_set_recovers_once_its_holders_accept(world):
    allow_returning_nodes(world)
    world.run(world.ask.reshare("fgxy", group_id=SPARE))
    with Withholding(world, "xy") as withheld:
        world.run(world.ask.reshare("xy", group_id=SPARE, eligible=ids(world, "xy")))
        dropped = world.mailbox.groups[SPARE]
    world.names = list("abfg")
    kept = world.run(world.ask.reshare("fg", group_id=SPARE, eligible=ids(world, "fg")))
    withheld.release("ab")
    complete(world, settlement(world, world.mailbox.tip, keeps=(created_set(world, "a", kept),)), "ab")
    world.mailbox.groups[SPARE], world.names = dropped, list("stxy")
    announce(world, "stxy")
    new_main = world.group_id("st", "main")
    recovery = world.ask.recovery_into("st", SPARE)
    for name in "xy":
        assert (code_after_sync(world, recovery, name), active_groups(world, name)) == (
            "source_superseded",
            [],
        )
        world.nodes[name].accept_change(recovery.digest)
    assert world.run(recovery).state == SUCCEEDED
    assert (main_group(world, "s"), status(world, "s").conflict) == (new_main, "")


def test_r36_the_first_key_of_another_vault_cannot_take_a_derived_id(world):
    def check(group_id):
        roster = world.manifest("fg", vault_id=OTHER_VAULT, group_id=group_id)
        return code_after_sync(world, world.open_request(manifest=roster), "f")

    taken, own = (derive_group_id(each, "main", ids(world, "fg"), "abc") for each in (VAULT, OTHER_VAULT))
    assert [check(each) for each in (taken, own, "group-9")] == ["target_mismatch", "", ""]


def test_r36_a_recovery_retires_a_main_group_whose_id_the_node_knows_from_another_vault(world):
    world.run(world.ask.refresh(SIGNING))
    foreign, node = world.mailbox.groups[SIGNING].certificate, world.nodes["f"]
    announce(world, "f")
    node.store.anchors.store_certificate(foreign, OTHER_VAULT, GROUP, node.checks._data_key)
    assert code_after_sync(world, world.ask.recovery_into("xy", SPARE), "f") == ""


def test_r40_a_joining_node_forgets_the_revocations_that_it_was_shown_without_proofs(world):
    assert status(world, "x") is None
    world.store("x").anchors.revoke(VAULT, world.node_id("a"))
    world.run(world.ask.share_to("xy"))
    assert world.store("x").anchors.revoked(VAULT) == frozenset()


def test_a_holder_without_its_share_does_not_vote_for_the_promotion_of_its_group(world):
    (share,) = world.store("s").shares.active()
    world.store("s").shares.erase(share.session_id)
    promotion = world.ask.role_change(SIGNING)
    assert [code_after_sync(world, promotion, name) for name in "ts"] == ["", "no_share"]


def test_a_group_is_not_erased_until_its_withheld_promotion_would_be_a_conflict(world):
    world.approve(promotion := world.ask.role_change(SIGNING), "a")
    node = world.nodes["a"]
    node.withdraw(node.store.requests.get(promotion.digest), "")
    (pending,) = node.store.pending_changes.all()
    assert "can still take effect" in advise_on_late_promotion(pending)
    node.lift_restriction(pending)
    assert code_after_sync(world, world.ask.erase(SIGNING), "a") == "may_be_main"
    complete(world, change_policy(world), "ab")
    assert code_after_sync(world, world.ask.erase(SIGNING), "a") == ""

"""The switch, a sleeping holder and a settlement, with the real coordinator and real nodes."""

from contextlib import contextmanager

import pytest

from signers.checks.share_sets import retired_shares
from tests.signers.world import ASK_POLICY, now_ms
from tests.tss.history.sides import has_conflict, lost_changes, tip_of, upload
from tests.tss.real_vaults import SIGN, coordinator, current_main_group
from tests.tss.restore.helpers import succeed_with_consent
from tests.tss.simulation import SYSTEM, run_job
from tss import freezes, services
from tss.documents import parse_intent
from tss.job_queue import JobKind
from tss.models import HistoryEntry
from tss.sync.policy_updates import announce_governance_change
from vaults.models import Node
from vaults.services import HolderChoice
from wire.votes.freeze import SignedFreeze

__all__ = ["coordinator"]


@contextmanager
def asleep(coordinator, *names):
    sleeping = {name: coordinator.nodes.pop(name) for name in names}
    try:
        yield
    finally:
        coordinator.nodes |= sleeping


def join_vault(coordinator, *names):
    anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id))
    for name in names:
        coordinator.join(name)
        coordinator.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")


def sync_all(coordinator):
    for node in [*coordinator.nodes.values()] * 3:
        node.sync_once(0)


def statuses(coordinator):
    """Return the different tips and conflicts that the nodes know."""
    rows = (node.store.history.status(str(coordinator.vault.id)) for node in coordinator.nodes.values())
    return {(each.tip, bool(each.conflict)) if each else None for each in rows}


def freeze(coordinator):
    """Freeze the vault on Alice's node and on the coordinator, and return the signed freeze."""
    node = coordinator.nodes["Alice"]
    signed = SignedFreeze(str(coordinator.vault.id), node.store.card(), now_ms(), "").signed_by(
        node.identity.sign
    )
    node.updates.accept_freeze(signed)
    services.freeze_vault(actor=SYSTEM, node=Node.objects.get(pk=node.identity.node_id), word=signed)
    return signed


def assert_frozen(coordinator, signed):
    assert freezes.list_active_freezes(coordinator.vault.pk) == [signed]
    assert all(node.store.freezes.active(signed.vault_id) == [signed] for node in coordinator.nodes.values())


def approve_by_hand(coordinator, request):
    sync_all(coordinator)
    for node in coordinator.nodes.values():
        node.approve(node.store.requests.get(request.digest))
    assert coordinator.run(request).state == "Succeeded", coordinator.logs()
    sync_all(coordinator)


@pytest.mark.story
def test_a_recovery_group_that_slept_through_the_switch_can_recover_the_vault(coordinator, unproved):
    join_vault(coordinator, "Dora", "Erin", "Gina", "Hugo")
    recovery = coordinator.group("Dora", "Erin", type="RecoveryGroup")
    coordinator.succeed(
        "KeyGenFromKeyGroup", recovery, source_group_id=str(current_main_group(coordinator).id)
    )
    sync_all(coordinator)
    with asleep(coordinator, "Dora", "Erin"):
        switch = coordinator.succeed("PolicyChange", prove_history=True)
        coordinator.succeed("Refresh", current_main_group(coordinator))
        coordinator.succeed("Sign", batch=SIGN)
    with asleep(coordinator, "Gina", "Hugo"):
        sync_all(coordinator)
        assert statuses(coordinator) == {(switch.digest, False)}
    with asleep(coordinator, "Alice", "Bob", "Carol"):
        coordinator.succeed("Recovery", coordinator.group("Gina", "Hugo"), source_group_id=str(recovery.id))
        coordinator.succeed("Sign", batch=SIGN)
    sync_all(coordinator)
    assert statuses(coordinator) == {(tip_of(coordinator), False)}


def test_a_holder_that_slept_through_its_removal_retires_its_share(coordinator):
    group, carol = current_main_group(coordinator), coordinator.nodes["Carol"]
    with asleep(coordinator, "Carol"):
        holders = [HolderChoice(node.identity.node_id) for node in coordinator.nodes.values()]
        coordinator.succeed("Reshare", group, holders=holders, threshold=2)
    sync_all(coordinator)
    [share] = carol.store.shares.of_vault(str(coordinator.vault.id))
    assert share.erase_at


def test_a_new_holder_fetches_all_entries(coordinator):
    main = current_main_group(coordinator)
    coordinator.succeed("Refresh", main)
    coordinator.succeed("PolicyChange", policy={"erase_grace": 1000})
    join_vault(coordinator, "Dora")
    group = coordinator.group("Alice", "Dora", type="SigningGroup")
    coordinator.succeed("KeyGenFromKeyGroup", group, source_group_id=str(main.id))
    sync_all(coordinator)
    held = coordinator.nodes["Dora"].store.history.digests(str(coordinator.vault.id))
    assert set(held) == set(HistoryEntry.objects.values_list("entry_id", flat=True))


def test_the_main_group_settles_a_conflict_lifts_a_freeze_separately_and_signs_again(coordinator):
    withheld = coordinator.ask("PolicyChange", policy={"erase_grace": 1000})
    sync_all(coordinator)
    with lost_changes() as lost:
        run_job(JobKind.START_CEREMONY, withheld.id)
    withheld.refresh_from_db()
    services.cancel_request(actor=SYSTEM, request=withheld)
    coordinator.succeed("PolicyChange", policy={"erase_grace": 2000})
    upload(coordinator, lost)
    announce_governance_change(coordinator.vault.pk)
    sync_all(coordinator)
    assert {conflict for _, conflict in statuses(coordinator)} == {True}
    signed = freeze(coordinator)
    settlement = coordinator.ask("PolicyChange", policy={})
    approve_by_hand(coordinator, settlement)
    assert (statuses(coordinator), has_conflict(coordinator)) == ({(settlement.digest, False)}, False)
    assert_frozen(coordinator, signed)
    approve_by_hand(coordinator, coordinator.ask("PolicyChange", policy={}))
    coordinator.succeed("Sign", batch=SIGN)


def test_a_switch_keeps_a_freeze(coordinator, unproved):
    for name in coordinator.nodes:
        (coordinator.folder / name / "policy.toml").write_text(ASK_POLICY)
    signed = freeze(coordinator)
    switch = coordinator.ask("PolicyChange", prove_history=True)
    approve_by_hand(coordinator, switch)
    assert statuses(coordinator) == {(switch.digest, False)}
    assert_frozen(coordinator, signed)


@pytest.mark.parametrize("is_reported", [True, False], ids=["reported epoch", "refused attempt"])
def test_a_refresh_names_the_holder_whose_share_it_repairs(coordinator, monkeypatch, is_reported):
    carol, main = coordinator.nodes["Carol"], current_main_group(coordinator)
    if not is_reported:
        monkeypatch.setattr("tss.sync.reported_epochs._record_reported_epoch", lambda *arguments: None)
    (share,) = carol.store.shares.active()
    carol.store.shares.retire([share], 1)
    retired_shares.release(carol.store, share.vault_id, retired_shares.list_retired(carol.store))
    sync_all(coordinator)
    if not is_reported:
        assert coordinator.run(coordinator.ask("Refresh", main)).state in ("Failed", "Unsatisfiable")
    for repairs in ((carol.identity.node_id,), ()):
        refresh = succeed_with_consent(coordinator, "Refresh", current_main_group(coordinator))
        assert parse_intent(refresh.intent).history.repairs == repairs

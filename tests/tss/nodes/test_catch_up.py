"""Nodes that are behind receive the active share set, and an outdated database starts nothing (R30)."""

from base64 import b64decode

import pytest
from django.db import transaction

from foundation.audit import throttle
from foundation.audit.sequencer import current_rows
from mpc.certificate import Certificate
from mpc.succession import check_succession
from tests.tss.request_helpers import active_set_hash, replace_holder
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, SimulatedSigner, reload_request
from tss.models import Ceremony, ProvedSet, ReportedSet, SetStatement, ShareSet
from tss.nodes import sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.reports.explanation import explain_request
from tss.services import guarded_group_changes
from tss.sync import reported_epochs
from vaults import services as vaults
from vaults.models import Group
from vaults.services import HolderChoice


def certificates_sent(signer: SimulatedSigner, epochs: dict[str, int]) -> list[Certificate]:
    """The path that a call of the node brings it, whenever it called last: from the KeyGen's certificate to
    that of the set which it lacks."""
    throttle.reset()
    news = sync_response.build_sync_response(signer.row, SyncCursor(frozenset(), {}, epochs))
    path = [Certificate.parse(b64decode(each)) for each in news.certificates]
    for certificate, predecessor in zip(path[1:], path, strict=False):
        check_succession(certificate, predecessor)
    return path


def test_node_with_an_old_epoch_receives_the_certificate_of_the_active_share_set(
    keyed: SimulatedCoordinator,
) -> None:
    keyed.succeeded(type="Refresh")
    alice, group_id = keyed.signers[0], str(keyed.group.id)
    for epochs in ({group_id: 1}, {}):
        *_, certificate = certificates_sent(alice, epochs)
        assert (certificate.hash(), certificate.statement.context.epoch) == (active_set_hash(keyed.group), 2)
    assert certificates_sent(alice, {group_id: 2}) == []


def test_removed_holder_receives_the_certificate_that_retired_its_share(keyed: SimulatedCoordinator) -> None:
    alice, bob, carol = keyed.signers
    holders = [HolderChoice(each.node_id) for each in (alice, bob)]
    keyed.succeeded(type="Reshare", holders=holders, threshold=2)
    *_, certificate = certificates_sent(carol, {str(keyed.group.id): 1})
    assert certificate.hash() == active_set_hash(keyed.group)
    # Once it has erased its share there is nothing that it needs to know.
    assert certificates_sent(carol, {}) == []


def test_old_main_group_holder_receives_the_certificate_of_the_new_main_group(
    keyed: SimulatedCoordinator,
) -> None:
    recovery = keyed.new_group(type="RecoveryGroup", signers=keyed.join("E", "F"))
    keyed.succeeded(recovery, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    new_main = keyed.new_group(signers=keyed.join("New A", "New B"))
    keyed.succeeded(new_main, type="Recovery", source_group_id=str(recovery.id))
    alice = keyed.signers[0]
    *_, certificate = certificates_sent(alice, {str(keyed.group.id): 1})
    assert certificate.hash() == active_set_hash(new_main)
    assert certificates_sent(alice, {}) == []
    # And what it erases then is believed.
    made = Ceremony.objects.select_related("request").get(request__type="KeyGen")
    alice.state(made, "erased")
    assert SetStatement.objects.count() == 1


def test_node_that_names_a_group_of_another_organisation_receives_no_certificate(
    keyed: SimulatedCoordinator,
) -> None:
    """Also where it knows the id: certificates hold root keys, chain codes and everybody's keys."""
    recovery = keyed.new_group(type="RecoveryGroup", signers=keyed.join("E", "F"))
    keyed.succeeded(recovery, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    new_main = keyed.new_group(signers=keyed.join("G", "H"))
    keyed.succeeded(new_main, type="Recovery", source_group_id=str(recovery.id))
    stranger = SimulatedSigner("Stranger")
    stranger.enrol(vaults.create_organisation(actor=SYSTEM, name="Other"))
    assert certificates_sent(stranger, {str(keyed.group.id): 1}) == []


def test_dealer_outside_the_target_group_does_not_receive_its_certificate(
    keyed: SimulatedCoordinator,
) -> None:
    side = keyed.new_group(type="SigningGroup", signers=keyed.join("Desk", "Server"))
    keyed.succeeded(side, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert certificates_sent(keyed.signers[0], {str(keyed.group.id): 1}) == []
    assert certificates_sent(keyed.others[0], {})


def test_repeated_sync_with_the_same_old_epoch_does_not_return_immediately(
    keyed: SimulatedCoordinator,
) -> None:
    keyed.succeeded(type="Refresh")
    alice, ask = keyed.signers[0], SyncCursor(frozenset(), {}, {str(keyed.group.id): 1})
    throttle.reset()
    assert sync_response.build_sync_response(alice.row, ask)
    assert not sync_response.build_sync_response(alice.row, ask)


def test_node_whose_epoch_went_back_gets_a_response_despite_the_throttle(keyed: SimulatedCoordinator) -> None:
    """Though it has asked the same within the minute, before the Refresh."""
    alice, group_id = keyed.signers[0], str(keyed.group.id)
    for epoch in (1, 2):
        if epoch == 2:
            keyed.succeeded(type="Refresh")
        assert not sync_response.build_sync_response(
            alice.row, SyncCursor(frozenset(), {}, {group_id: epoch})
        )
    assert sync_response.build_sync_response(alice.row, SyncCursor(frozenset(), {}, {group_id: 1}))


def test_failed_ceremony_is_reported_in_each_sync_but_wakes_a_waiting_node_once(
    coordinator: SimulatedCoordinator,
) -> None:
    """R26: who has prepared keeps the session; it is no reason to answer every poll at once."""
    ceremony = coordinator.started()
    coordinator.play(ceremony, rounds=1)
    alice = coordinator.signers[0]
    alice.receive(ceremony)
    coordinator.signers[1].abort(ceremony, 2, code="operator", message="stopped")
    ask = SyncCursor(frozenset(), {ceremony.session_id: 2}, {})
    first, second = (
        sync_response.build_sync_response(alice.row, ask),
        sync_response.build_sync_response(alice.row, ask),
    )
    assert first.ended == second.ended != []
    assert (bool(first), bool(second)) == (True, False)
    early = SyncCursor(frozenset(), {ceremony.session_id: 1}, {})
    assert sync_response.build_sync_response(alice.row, early)
    assert sync_response.build_sync_response(alice.row, early)


def test_woken_sync_returns_ceremony_data_first_and_new_requests_in_the_next_sync(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    other = coordinator.request(coordinator.new_group(type="MainGroup"))
    ask = SyncCursor(frozenset({ceremony.request.digest}), {}, {})
    woken = sync_response.build_sync_response(coordinator.signers[0].row, ask, again=True)
    assert (len(woken.starts), woken.requests) == (1, [])
    called = sync_response.build_sync_response(coordinator.signers[0].row, ask)
    assert len(called.starts) == 1
    assert [each["documents"]["intent"] for each in called.requests] == [other.intent]
    running = SyncCursor(ask.known, {ceremony.session_id: 0}, {})
    assert sync_response.build_sync_response(coordinator.signers[0].row, running, again=True).requests


def test_no_ceremony_starts_while_the_database_is_behind_the_nodes(keyed: SimulatedCoordinator) -> None:
    """It is restored from a dump made before the last Refresh: epoch 2 is not made a second time."""
    alice, group_id = keyed.signers[0], str(keyed.group.id)
    other = keyed.new_group(type="SigningGroup", signers=keyed.join("Desk", "Server"))
    dump = transaction.savepoint_create()
    keyed.succeeded(type="Refresh")
    second = active_set_hash(keyed.group)
    reported_epochs.compare_epochs(alice.row, {group_id: 2})
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""
    transaction.savepoint_rollback(dump)
    # The nodes have gone on, the rows have gone back.
    assert second in alice.shares
    assert active_set_hash(keyed.group) != second

    requests = [
        keyed.approved(type="Refresh"),
        keyed.approved(other, type="KeyGenFromKeyGroup", source_group_id=group_id),
    ]
    throttle.reset()
    for _ in range(2):
        reported_epochs.compare_epochs(alice.row, {group_id: 2, str(other.id): 7, "no group": 9})
    for request in requests:
        keyed.start_job(request)
        assert reload_request(request).state == "Approved"
    assert not Ceremony.objects.filter(state="open").exists()
    [reason] = [
        each
        for each in explain_request(reload_request(requests[0]))["waiting_for"]
        if each["code"] == "database_behind"
    ]
    assert reason["message"] == (
        "the nodes have newer key shares (epoch 2) than the coordinator's database records (epoch 1), "
        "and the coordinator is restoring the missing records from the nodes"
    )
    assert reason["node_ids"] == [alice.node_id]
    assert current_rows().filter(act="share_set.missing").count() == 1


def test_request_starts_once_the_database_has_the_epoch_that_nodes_report(
    keyed: SimulatedCoordinator,
) -> None:
    keyed.succeeded(type="Refresh")
    request = keyed.approved(type="Refresh")
    claim = ReportedSet.objects.create(group=keyed.group, node=keyed.signers[0].row, epoch=3)
    keyed.start_job(request)
    assert reload_request(request).state == "Approved"
    claim.epoch = 2
    claim.save()
    assert keyed.finish(keyed.start(request)).state == "Succeeded"


def test_node_that_is_behind_is_noted_until_it_has_caught_up(keyed: SimulatedCoordinator) -> None:
    """Restored from a backup of before the Refresh, or from one of before the key."""
    keyed.succeeded(type="Refresh")
    alice, bob, carol = keyed.signers
    group_id = str(keyed.group.id)

    def noted() -> dict[str, int]:
        return dict(keyed.group.reported_sets.values_list("node_id", "epoch"))

    for signer, epochs in ((alice, {group_id: 1}), (bob, {}), (carol, {group_id: 2})):
        reported_epochs.compare_epochs(signer.row, epochs)
    assert noted() == {alice.node_id: 1, bob.node_id: 0}
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""
    reported_epochs.compare_epochs(alice.row, {group_id: 2})
    assert noted() == {bob.node_id: 0}


def test_cached_proofs_of_a_restored_node_are_discarded_once(keyed: SimulatedCoordinator) -> None:
    """Though it stays behind until a Refresh: it is shown the whole past once, not with every request."""
    keyed.succeeded(type="Refresh")
    alice = keyed.signers[0].row
    newest = ShareSet.objects.get(group=keyed.group, active=True)
    for left in (0, 1):
        ProvedSet.objects.create(
            node=alice, group=keyed.group, share_set=newest, decrees_until=newest.created_at
        )
        reported_epochs.compare_epochs(alice, {str(keyed.group.id): 1})
        assert ProvedSet.objects.count() == left


def test_epoch_reported_by_a_node_outside_the_group_is_ignored(keyed: SimulatedCoordinator) -> None:
    [outsider] = keyed.join("Outsider")
    reported_epochs.compare_epochs(outsider.row, {str(keyed.group.id): 9})
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""


def test_holder_that_reports_a_false_epoch_cannot_block_its_own_replacement(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    liar, [spare] = keyed.signers[0], keyed.join("Spare")
    reported_epochs.compare_epochs(liar.row, {str(keyed.group.id): 2**32 - 1})
    assert "epoch 4294967295" in reported_epochs.explain_database_behind(keyed.vault.id)
    # The claim is the organisation's business, whoever runs the node.
    row = current_rows().get(act="share_set.missing")
    assert row.organisation_id == str(keyed.organisation.id)
    replace_holder(keyed, liar, spare)
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""
    assert keyed.succeeded(type="Recovery", source_group_id=str(recovery_group.id)).state == "Succeeded"
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""


@pytest.mark.core
def test_epoch_reported_for_a_deleted_group_does_not_block_the_vault(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    reported_epochs.compare_epochs(keyed.signers[0].row, {str(signing_group.id): 9})
    assert reported_epochs.explain_database_behind(keyed.vault.id)
    guarded_group_changes.delete_group(actor=keyed.actor, group=signing_group)
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""


def test_epoch_of_a_running_ceremony_does_not_mark_the_database_as_behind(
    keyed: SimulatedCoordinator,
) -> None:
    """The nodes may have the certificate before it is here."""
    ceremony = keyed.started(type="Refresh")
    keyed.run(ceremony)
    reported_epochs.compare_epochs(keyed.signers[0].row, {str(keyed.group.id): 2})
    assert reported_epochs.explain_database_behind(keyed.vault.id) == ""


def test_r28_replaced_node_receives_the_certificate_of_the_recovery(keyed: SimulatedCoordinator) -> None:
    recovery = keyed.new_group(type="RecoveryGroup", signers=keyed.join("E", "F"))
    keyed.succeeded(recovery, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    lost, [spare] = keyed.signers[2], keyed.join("Spare")
    holder = keyed.group.holders.get(node=lost.node_id)
    guarded_group_changes.replace_holder(actor=keyed.actor, holder=holder, new_tss_node_id=spare.node_id)
    keyed.succeeded(type="Recovery", source_group_id=str(recovery.id))
    *_, certificate = certificates_sent(lost, {str(keyed.group.id): 1})
    assert certificate.hash() == active_set_hash(keyed.group)

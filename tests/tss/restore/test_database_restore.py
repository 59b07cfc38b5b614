"""A database that was restored from an old dump recovers the lost history from the nodes.

The rows are rolled back to a savepoint, and the real nodes are not.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from django.db import transaction

from foundation.audit import services as audit
from foundation.audit.sequencer import current_rows
from mpc.certificate import Certificate
from signers.coordinator.responses import HistoryDocuments
from signers.coordinator.transport import TransportError
from signers.workflow.history.policy_sync import PolicySync
from tests.tss.consistency import assert_records_agree
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import SIGN, coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import proved_vault, unproved_vault
from tests.tss.simulation import SYSTEM, earlier_release
from tss import services
from tss.models import Ceremony, State, TssRequest
from tss.reports.explanation import explain_request
from vaults import services as vaults
from vaults.models import Group, Node, Vault
from vaults.policies import current_policy
from vaults.services import HolderChoice
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, REJECT, NodeApproval

__all__ = ["coordinator", "proved_vault", "unproved_vault"]


def sync_with_sign(coordinator: CoordinatorWithRealNodes, **changes: Any) -> TssRequest:
    """Create a Sign that the nodes verify, through which they learn the earlier decisions."""
    request = coordinator.ask("Sign", group_that_signs(coordinator), batch=SIGN, **changes)
    for node in coordinator.nodes.values():
        node.sync_once(0)
    return request


def group_that_signs(coordinator: CoordinatorWithRealNodes) -> Group:
    groups = Group.objects.filter(vault=coordinator.vault, status="Valid", retired_at=None)
    return groups.filter(type="SigningGroup").first() or current_main_group(coordinator)


@pytest.mark.story
def test_one_node_restores_the_holder_policy_and_group_changes_that_a_dump_lacks(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    """Another holder, a policy, a group, another Main group: one node has it all, and the vault goes on."""
    old_main = current_main_group(coordinator)
    dump = transaction.savepoint_create()
    coordinator.join("Dave")
    dave, alice = coordinator.nodes["Dave"], coordinator.nodes["Alice"]
    dave.pin_anchor(alice.anchor(str(coordinator.vault.id)), checked_how="test", pinned_by="Dave")
    holders = [HolderChoice(coordinator.nodes[name].identity.node_id) for name in ("Alice", "Dave", "Bob")]
    coordinator.succeed("Reshare", old_main, holders=holders, threshold=2)
    coordinator.succeed("PolicyChange", policy={"erase_grace": 0})
    desk = coordinator.group("Alice", "Bob", type="SigningGroup")
    coordinator.succeed("KeyGenFromKeyGroup", desk, source_group_id=str(old_main.id))
    lost = coordinator.succeed("RoleChange", desk, original_main="signing")
    sync_with_sign(coordinator)
    transaction.savepoint_rollback(dump)

    assert not Group.objects.filter(pk=desk.pk).exists()
    assert upload_history(coordinator, "Bob") == []
    assert (current_main_group(coordinator), group_that_signs(coordinator)) == (desk, old_main)
    coordinator.vault.refresh_from_db()
    assert VaultPolicy.parse(coordinator.vault.policy.encode()).erase_grace == 0
    assert_records_agree(TssRequest.objects.get(pk=lost.pk))
    # Dave enrolled since: it is known again by its shares, and by name once it enrols again.
    assert [each.name[:8] for each in old_main.holders.order_by("index")] == ["Alice", "Restored", "Bob"]
    dave.sync_once(0)
    coordinator.enrol("Dave")
    assert Node.objects.get(pk=dave.identity.node_id).name == "Dave"
    coordinator.succeed("Sign", old_main, batch=SIGN)
    coordinator.succeed("Refresh", old_main)


def test_nodes_restore_a_policy_change_that_the_dump_lacks(coordinator: CoordinatorWithRealNodes) -> None:
    dump = transaction.savepoint_create()
    coordinator.succeed("PolicyChange", policy={"required_approvals": 3})
    sync_with_sign(coordinator)
    transaction.savepoint_rollback(dump)
    asked = sync_with_sign(coordinator)
    coordinator.nodes["Alice"].sync_once(0)
    told = explain_request(asked)
    assert [each.get("refusal_code") for each in told["waiting_for"]][-1] == "unknown_policy"
    assert "recovers the missing data from the nodes" in told["next"]
    assert upload_history(coordinator) == []
    coordinator.vault.refresh_from_db()
    assert VaultPolicy.parse(coordinator.vault.policy.encode()).required_approvals == 3
    asked.refresh_from_db()
    assert asked.state == "Unsatisfiable"
    assert coordinator.run(sync_with_sign(coordinator)).approvals.count() == 3


def test_policy_change_that_no_node_has_verified_is_lost(
    coordinator: CoordinatorWithRealNodes, monkeypatch
) -> None:
    # The database goes back before the nodes have fetched the change.
    monkeypatch.setattr(PolicySync, "exchange", lambda *arguments: False)
    request = coordinator.ask("PolicyChange", policy={"required_approvals": 3})
    dump = transaction.savepoint_create()
    assert coordinator.run(request).state == "Succeeded"
    alice = coordinator.nodes["Alice"]
    for node in coordinator.nodes.values():
        node.sync_once(0)
    assert alice.store.requests.open_digests() == []
    transaction.savepoint_rollback(dump)
    # The request is sent once and is then known again, so the coordinator has nothing new to return.
    alice.sync_once(0)
    assert alice.store.requests.open_digests() == [request.digest]
    alice.sync_once(0)
    assert not alice.sync_once(0)
    request.refresh_from_db()
    words = [each["message"] for each in explain_request(request)["waiting_for"]]
    assert any("has already ended (Succeeded)" in each for each in words), words
    assert upload_history(coordinator) == []
    request.refresh_from_db()
    assert request.state == "AwaitingApproval"
    services.cancel_request(actor=SYSTEM, request=request)
    assert coordinator.run(sync_with_sign(coordinator)).state == "Succeeded"


@pytest.mark.core
def test_nodes_restore_a_first_key_only_if_its_group_is_in_the_dump(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    """Its group is in the dump: else nobody whom these rows know would prove it."""
    coordinator.vault = vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="Second", type="Org-Controlled"
    )
    before = transaction.savepoint_create()
    group = coordinator.group("Alice", "Bob")
    dump = transaction.savepoint_create()
    coordinator.succeed("KeyGen", group)
    transaction.savepoint_rollback(dump)
    assert coordinator.vault.root_keys.count() == 0
    assert upload_history(coordinator) == []
    assert (coordinator.vault.root_keys.count(), current_main_group(coordinator)) == (2, group)
    # The organisation's default entered the policy after the dump.
    assert current_policy(Vault.objects.get(name="Second")).erase_after_backup
    transaction.savepoint_rollback(before)
    assert set(upload_history(coordinator)) == {"unknown_group"}


def test_ceremony_that_was_open_in_the_dump_is_completed_from_node_history(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    request = coordinator.ask("Refresh", current_main_group(coordinator))
    while not Ceremony.objects.filter(state="open").exists():
        coordinator.step(request)
    dump = transaction.savepoint_create()
    alice = coordinator.nodes["Alice"]
    while alice.store.shares.epochs() != {str(current_main_group(coordinator).id): 2}:
        for node in coordinator.nodes.values():
            node.sync_once(0)
    # The nodes have the certificate, and no worker has looked yet: this is no loss.
    assert upload_history(coordinator, "Alice") == ["not_yet"]
    assert coordinator.run(request).state == "Succeeded"
    for node in coordinator.nodes.values():
        node.sync_once(0)
    transaction.savepoint_rollback(dump)
    alice.sync_once(0)
    assert [each.digest for each in alice.store.sessions.not_closed()] == [request.digest]
    assert upload_history(coordinator) == []
    assert not Ceremony.objects.filter(state="open").exists()
    assert current_main_group(coordinator).epoch == 2
    alice.sync_once(0)
    assert alice.store.sessions.not_closed() == []


@pytest.mark.security
def test_a_cancelled_request_stays_cancelled(proved_vault: CoordinatorWithRealNodes) -> None:
    """R13: a holder submits its late approval as part of a past request."""
    coordinator = proved_vault
    request = coordinator.ask("PolicyChange", policy={"required_approvals": 3})
    nodes = list(coordinator.nodes.values())
    for node in nodes:
        node.fetch_requests()
    approvals = [node.store.requests.own_decision(request.digest, node.identity.node_id) for node in nodes]
    services.cancel_request(actor=SYSTEM, request=request)
    texts = {name: getattr(request, name) for name in ("intent", "manifest", "source_manifest", "policy")}
    made = HistoryDocuments(
        **texts,
        new_policy=request.new_policy,
        decisions=tuple(each.to_json() for each in approvals if each),
        certificate=b"",
        named=(bytes(current_main_group(coordinator).share_sets.get().certificate),),
    )
    assert len(made.decisions) == 3
    transport = nodes[0].transport
    for _ in range(2):
        assert transport.history([request.digest], [made]) == (request.digest,)
    assert [error["code"] for error in transport.refused] == ["refused_here"] * 2
    # If t holders report success, one of them is honest, so the request was cancelled after the restore.
    assert nodes[1].transport.history([request.digest], [made]) == ()
    assert_records_agree(request)


@pytest.mark.security
def test_uploaded_history_is_refused_if_its_voters_do_not_hold_the_shares(
    unproved_vault: CoordinatorWithRealNodes,
) -> None:
    """A holder that names itself and its friends the roster has every vote, and changes nothing."""
    coordinator = unproved_vault
    with earlier_release():
        honest = coordinator.ask("PolicyChange", policy={"required_approvals": 3})
    coordinator.join("Mallory")
    coordinator.join("Friend")
    crew = [coordinator.nodes[name] for name in ("Alice", "Mallory", "Friend")]
    roster = replace(
        Manifest.parse(honest.manifest.encode()), holders=tuple(each.store.card() for each in crew)
    )
    intent = Intent.parse(honest.intent.encode())
    assert intent.source is not None
    group = replace(intent.source, manifest_hash=roster.hash())
    eligible = tuple(each.identity.node_id for each in crew)
    transport, manifest = crew[0].transport, roster.encode().decode()

    def refused(new_policy: str, source_manifest: str, **changes: Any) -> str:
        """Return why the coordinator refuses a governance change that only the crew has signed."""
        forged = replace(intent, request_id="1", target=group, eligible=eligible, **changes)
        said = NodeApproval(digest=forged.digest(), decision=APPROVE, node_id="", time=forged.not_before)
        decisions = tuple(
            replace(said, node_id=each.identity.node_id).signed_by(each.identity.sign).to_json()
            for each in crew
        )
        texts = (forged.encode().decode(), manifest, source_manifest, honest.policy, new_policy)
        transport.history([], [HistoryDocuments(*texts, decisions, b"")])
        return str(transport.refused.pop()["message"])

    words = refused(honest.new_policy, manifest, source=group)
    assert words == "the roster does not match the holders of the share set"
    # Or it is in a group that would be Main, and votes for the Main group as well.
    role = {"type": "RoleChange", "new_policy_hash": b"", "original_main": "signing"}
    assert "not a holder of the source group" in refused("", honest.manifest, **role)


def with_later_epoch(certificate: bytes) -> bytes:
    """The same certificate, but of another epoch."""
    made = Certificate.parse(certificate)
    context = replace(made.statement.context, epoch=7)
    return replace(made, statement=replace(made.statement, context=context)).encode()


Change = Callable[[HistoryDocuments, HistoryDocuments], HistoryDocuments]
FORGED: dict[str, Change] = {
    "missing_approval": lambda lost, first: replace(lost, decisions=lost.decisions[:2]),
    "documents_mismatch": lambda lost, first: replace(lost, manifest=first.manifest),
    "foreign_certificate": lambda lost, first: replace(lost, certificate=with_later_epoch(lost.certificate)),
    "no_certificate": lambda lost, first: replace(lost, certificate=b""),
    "invalid_certificate": lambda lost, first: replace(
        lost, certificate=lost.certificate[:-1] + bytes([lost.certificate[-1] ^ 1])
    ),
    "malformed": lambda lost, first: replace(lost, intent=lost.intent[:-1]),
}


def test_uploaded_history_is_accepted_only_with_valid_proof_and_only_once(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    current_main_group(coordinator).holders.filter(index=1).update(name="Treasurer", signer=True)
    dump = transaction.savepoint_create()
    request = coordinator.succeed("Refresh", current_main_group(coordinator))
    transaction.savepoint_rollback(dump)
    again = coordinator.ask("Refresh", current_main_group(coordinator))
    coordinator.join("Mallory")
    alice, mallory, rows = (
        coordinator.nodes["Alice"],
        coordinator.nodes["Mallory"].transport,
        current_rows().count(),
    )
    lost, first = alice.store.history.get(alice.store.history.digests())
    for code, change in FORGED.items():
        assert alice.transport.history([request.digest], [change(lost, first)]) == (request.digest,)
        assert [error["code"] for error in alice.transport.refused] == [code]
        alice.transport.refused.clear()
    mallory.history([], [lost])
    assert [error["code"] for error in mallory.refused] == ["foreign_node"]
    coordinator.nodes.pop("Mallory").store.close()
    assert (current_main_group(coordinator).epoch, current_rows().count()) == (1, rows)

    assert upload_history(coordinator, "Alice") == []
    assert (current_main_group(coordinator).epoch, audit.verify()) == (2, None)
    assert current_main_group(coordinator).holders.filter(name="Treasurer", signer=True).count() == 1
    again.refresh_from_db()
    assert again.state == "Unsatisfiable"
    # A coordinator that lacks nothing stays as it is, whatever is shown again.
    rows = current_rows().count()
    assert alice.transport.history([request.digest], [lost, first]) == ()
    assert upload_history(coordinator) == []
    assert current_rows().count() == rows


def test_decision_that_the_dump_lacks_is_submitted_again(coordinator: CoordinatorWithRealNodes) -> None:
    request = coordinator.ask("Refresh", current_main_group(coordinator))
    dump = transaction.savepoint_create()
    alice = coordinator.nodes["Alice"]
    alice.sync_once(0)
    alice.reject(alice.store.requests.get(request.digest), "not now")
    alice.sync_once(0)
    transaction.savepoint_rollback(dump)
    upload_history(coordinator, "Alice")
    alice.sync_once(0)
    alice.sync_once(0)
    request.refresh_from_db()
    assert request.state == State.REJECTED
    assert request.approvals.get().decision == REJECT


@pytest.mark.core
def test_node_tolerates_a_missing_or_failing_history_endpoint(
    coordinator: CoordinatorWithRealNodes, monkeypatch: Any
) -> None:
    alice = coordinator.nodes["Alice"]

    def unknown(*_: object) -> None:
        raise TransportError("bad_answer", "status 404, and no JSON", 404)

    def broken(*_: object) -> None:
        raise TransportError("bad_answer", "status 500", 500)

    monkeypatch.setattr(alice.transport, "history", unknown)
    assert not alice.restore_uploader.upload_if_due(alice.transport)
    monkeypatch.undo()
    # It has looked, and looks again once a call has failed.
    monkeypatch.setattr(alice.transport, "history", None)
    assert not alice.restore_uploader.upload_if_due(alice.transport)
    monkeypatch.undo()
    monkeypatch.setattr(alice.transport, "history", broken)
    alice.restore_uploader.note_connection_failure()
    assert not alice.restore_uploader.upload_if_due(alice.transport)

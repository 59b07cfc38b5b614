"""Passkey votes with a real node: from adding the passkey to its card to the vote that the node accepts."""

import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from django.utils import timezone

from foundation.audit import throttle
from product import VERSION
from signers.store.tables.pins import Pin
from signers.workflow.node import SignerNode, create_node, open_store
from tests.quorate.accounts.conftest import BrowserUser, create_logged_in_user
from tests.quorate.accounts.voting import vote
from tests.quorate.webhooks.receiver import Receiver
from tests.signers.holder_actions import PASSKEY_ALONE_POLICY
from tests.signers.world import ASK_POLICY, CHEAP, SECRET, now_ms
from tests.tss.real_nodes import CoordinatorWithRealNodes, InProcessTransport
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.models import Freeze, TssRequest
from tss.reports.explanation import explain_request
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group
from vaults.models import Node as NodeRow
from vaults.services import HolderChoice
from wire.intents.intent import RetiredSets
from wire.intents.sign_batch import BatchItem, SignBatch

INVOICE = SignBatch("ed25519", "none", (BatchItem(b"Invoice 17"),))


@pytest.fixture
def node(coordinator: SimulatedCoordinator, tmp_path: Path) -> Iterator[SignerNode]:
    """An enrolled node that has pinned the other signers."""
    store = open_store(tmp_path / "node")
    create_node(store, SECRET, "api", CHEAP)
    (tmp_path / "node" / "policy.toml").write_text(ASK_POLICY)
    made = SignerNode.unlock(store, SECRET, tmp_path / "node")
    made._transport = InProcessTransport(made.identity)
    store.set_setting("coordinator", "http://127.0.0.1:1")
    store.set_setting("organisation_id", str(coordinator.organisation.id))
    code = vaults.create_enrolment_code(actor=SYSTEM, organisation=coordinator.organisation, name="Real")
    vaults.enrol_node(code=code, holder_card=store.card().to_json(), software=VERSION)
    for each in coordinator.signers:
        keys = each.card.signing_key, each.card.encryption_key
        made.store.pins.add(
            Pin(each.node_id, *keys, "api", each.name, "test", "tester", now_ms()), made.data_key
        )
    yield made
    store.close()


def _owner_and_request(coordinator: SimulatedCoordinator, node: SignerNode) -> tuple[BrowserUser, TssRequest]:
    """Create the node's owner, whose passkey is on its card, and a KeyGen that needs both their approvals."""
    own_id = node.identity.node_id
    alice: BrowserUser = create_logged_in_user(coordinator, "alice")
    vaults.assign_node_owner(actor=SYSTEM, node=NodeRow.objects.get(pk=own_id), owner=alice.member)
    assert alice.register(alice.device)[0] == 200
    node.add_passkey(alice.device.credential("blue key"))
    node.set_method("passkey")
    node.sync_once(0)
    assert NodeRow.objects.get(pk=own_id).card_version == 3
    members = [own_id, *(each.node_id for each in coordinator.signers[:2])]
    # The simulation's own vault does not wait for backups, and that alarm would need approval on the node.
    coordinator.vault = vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="Usual", type="Org-Controlled"
    )
    group = vaults.create_group(
        actor=coordinator.actor,
        vault=coordinator.vault,
        type="MainGroup",
        participants=3,
        threshold=2,
        holders=[HolderChoice(tss_node_id=each) for each in members],
    )
    return alice, coordinator.request(group)


def test_r33_a_node_approves_once_the_code_from_its_notification_is_entered_on_the_page(
    coordinator: SimulatedCoordinator, node: SignerNode
) -> None:
    alice, request = _owner_and_request(coordinator, node)
    with closing(Receiver()) as phone:
        node.notifier.address = phone.url
        node.sync_once(0)
        node.sync_once(0)
        found = re.search(r"Code (\d{3} \d{3})", phone.wait(1)[0].body.decode())
    assert found
    assert vote(alice, request)[0] == 200
    node.sync_once(0)
    assert not request.approvals.filter(kind="node").exists()
    url, typed = f"/account/requests/{request.id}/code", found[1]
    wrong = "000000" if typed != "000 000" else "000001"
    assert alice.call(url, {"code": wrong})[0] == 200
    node.sync_once(0)
    node.sync_once(0)
    assert "attempts left: 2" in str(explain_request(request)["waiting_for"])
    assert alice.call(url, {"code": typed})[0] == 200
    node.sync_once(0)
    node.sync_once(0)
    assert sorted(request.approvals.values_list("kind", flat=True)) == ["node", "passkey"]
    assert "attempts left" not in str(explain_request(reload_request(request))["waiting_for"])


def test_r10_a_node_adds_its_own_approval_after_the_passkey_vote_of_its_owner(
    coordinator: SimulatedCoordinator, node: SignerNode
) -> None:
    own_id = node.identity.node_id
    node.policy_path.write_text(PASSKEY_ALONE_POLICY)
    alice, request = _owner_and_request(coordinator, node)
    node.sync_once(0)
    assert [each.node_id for each in request.approvals.all()] == []
    for signer in coordinator.signers[:2]:
        signer.decide(request)
    status, done = vote(alice, request)
    assert (status, done["state"]) == (200, "AwaitingApproval")
    # It hears of the vote, and its own signature goes with the next call.
    node.sync_once(0)
    node.sync_once(0)
    assert reload_request(request).state == "Approved"
    kinds = request.approvals.filter(node=own_id).values_list("kind", flat=True)
    assert sorted(kinds) == ["node", "passkey"]
    ceremony = coordinator.start(reload_request(request))
    node.sync_once(0)
    # All checks of the start passed: the first message is in the mailbox.
    node.sync_once(0)
    assert ceremony.messages.filter(round=0).count() == 1, node.store.log_entries()


def test_r33_a_passkey_added_after_key_generation_needs_the_confirmation_code_to_sign(
    db: None, template: Path, tmp_path: Path
) -> None:
    real = CoordinatorWithRealNodes.keyed(template, tmp_path / "real")
    node, other = real.nodes["Alice"], real.nodes["Bob"]
    alice = create_logged_in_user(real, "alice")
    vaults.assign_node_owner(
        actor=SYSTEM, node=NodeRow.objects.get(pk=node.identity.node_id), owner=alice.member
    )
    assert alice.register(alice.device)[0] == 200
    node.add_passkey(alice.device.credential("blue key"))
    node.policy_path.write_text(ASK_POLICY)
    with closing(Receiver()) as phone:
        node.notifier.address = phone.url
        signers = tuple(each.identity.node_id for each in (node, other))
        request = real.ask("Sign", batch=INVOICE, source_node_ids=signers)
        real.step(request)
        real.step(request)
        text = phone.wait(1)[0].body.decode()
    assert "> Invoice 17" in text
    found = re.search(r"Code (\d{3} \d{3})", text)
    assert found
    status, said = vote(alice, request)
    assert (status, "Enter the confirmation code" in said["error"]) == (400, True)
    assert vote(alice, request, code=found[1])[0] == 200
    # Other nodes could not check it, and are not shown it.
    assert not request.approvals.filter(kind="passkey").exists()
    assert real.run(request).state == "Succeeded"
    real.close()


def test_any_holder_can_freeze_a_vault_and_a_vote_of_the_main_group_unfreezes_it(
    db: None, template: Path, tmp_path: Path
) -> None:
    real = CoordinatorWithRealNodes.keyed(template, tmp_path / "real")
    alice_node, bob = real.nodes["Alice"], real.nodes["Bob"]
    alice = create_logged_in_user(real, "alice")
    row = NodeRow.objects.get(pk=alice_node.identity.node_id)
    vaults.assign_node_owner(actor=SYSTEM, node=row, owner=alice.member)
    assert alice.register(alice.device)[0] == 200
    alice_node.add_passkey(alice.device.credential("blue key"))
    real.step(waiting := real.ask("Sign", batch=INVOICE))
    url = f"/account/vaults/{real.vault.id}/freeze"
    _, options = alice.call(f"{url}/options", {"decision": "approve"})
    said = {"time": options["time"], "node_id": options["node_id"]}
    other = {**said, "time": options["time"] - 1, "credential": alice.device.get(options)}
    assert alice.call(url, other)[0] == 403
    assert alice.call(url, {**said, "credential": alice.device.get(options)})[0] == 200
    assert reload_request(waiting).state == "Unsatisfiable"
    assert reload_request(waiting).state_reason == "Alice has frozen the vault"
    with pytest.raises(ServiceError, match="The vault was frozen by Alice"):
        real.ask("Sign", batch=INVOICE)
    # Each node checks the signed freeze itself, whatever the coordinator has stored.
    Freeze.objects.update(lifted_at=timezone.now())
    assert bob.store.freezes.active(str(real.vault.id)) == []
    Freeze.objects.update(lifted_at=None)
    for node in real.nodes.values():
        node.sync_once(0)
    (heard,) = bob.store.freezes.active(str(real.vault.id))
    assert heard.passkey is not None
    Freeze.objects.update(lifted_at=timezone.now())
    refused = real.ask("Sign", batch=INVOICE)
    real.step(refused)
    real.step(refused)
    assert set(refused.refusals.values_list("code", flat=True)) == {"frozen"}
    # What heals the vault goes on, and a vote lifts the freeze.
    Freeze.objects.update(lifted_at=None)
    real.succeed("Refresh", Group.objects.get(vault=real.vault))
    assert Freeze.objects.get().lifted_at is None
    real.succeed("PolicyChange", policy={})
    assert Freeze.objects.get().lifted_at is not None
    real.succeed("Sign", batch=INVOICE)
    # Who holds a share of a former group only has no say.
    group = Group.objects.get(vault=real.vault)
    Group.objects.filter(pk=group.pk).update(retired_at=timezone.now())
    assert alice.call(f"{url}/options", {"decision": "approve"})[0] == 404
    Group.objects.update(retired_at=None)
    known, vault_id = bob.store.anchors, str(real.vault.id)
    assert row.pk in known.holders(vault_id, bob.data_key)
    newest = known.newest(str(group.id))
    assert newest is not None
    known.retire(vault_id, [RetiredSets(str(group.id), newest.epoch, newest.certificate_hash)])
    assert known.holders(vault_id, bob.data_key) == set()
    # The same word, shown again, stops nothing.
    Freeze.objects.update(lifted_at=None)
    throttle.reset()
    for node in real.nodes.values():
        node.sync_once(0)
        assert node.store.freezes.active(str(real.vault.id)) == []
    real.close()

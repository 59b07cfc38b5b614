"""Vaults on real nodes whose database goes back to a savepoint, and uploads in a chosen order."""

import json
import shutil
from contextlib import contextmanager
from io import StringIO

import pytest
from django.core.management import call_command

from foundation.audit import throttle
from tests.tss.real_nodes import CoordinatorWithRealNodes, InProcessTransport
from tests.tss.real_vaults import SIGN, current_main_group, upload_history
from tests.tss.simulation import building_past
from vaults import policies, row_counts, selectors
from vaults.models import Group, Vault
from vaults.services import HolderChoice


def _open(template, tmp_path, proved):
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", proved=proved)
    yield made
    made.close()


@pytest.fixture
def unproved_vault(db, template, tmp_path):
    yield from _open(template, tmp_path, proved=False)


@pytest.fixture
def proved_vault(db, template, tmp_path):
    yield from _open(template, tmp_path, proved=True)


def sync(coordinator, *names):
    for _ in range(2):
        for name in names or coordinator.nodes:
            coordinator.nodes[name].sync_once(0)


def filter_responses(patch, change):
    real = InProcessTransport.sync
    patch.setattr(
        InProcessTransport, "sync", lambda self, *args: change(real(self, *args), self._identity.node_id)
    )


def add_nodes(coordinator, *names, kind="api"):
    anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id))
    for name in names:
        coordinator.join(name, kind=kind)
        coordinator.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by=name)


def copy_node_folder(coordinator, name, source, target):
    """Stop a node, copy its folder to or from a snapshot, and start it again."""
    coordinator.nodes[name].store.close()
    shutil.rmtree(coordinator.folder / target, ignore_errors=True)
    shutil.copytree(coordinator.folder / source, coordinator.folder / target)
    coordinator.open(name)


def reshare(coordinator, *names):
    holders = [HolderChoice(coordinator.nodes[name].identity.node_id) for name in names]
    return coordinator.succeed("Reshare", current_main_group(coordinator), holders=holders, threshold=2)


def deal_group(coordinator, *names, type="SigningGroup"):
    """Return the request with which the Main group has created another group."""
    main = str(current_main_group(coordinator).id)
    return coordinator.succeed(
        "KeyGenFromKeyGroup", coordinator.group(*names, type=type), source_group_id=main
    )


def change_policy(coordinator, erase_grace, **fields):
    return coordinator.succeed("PolicyChange", policy={"erase_grace": erase_grace}, **fields)


def settle(coordinator, erase_grace):
    """Run a PolicyChange that every holder who is asked approves on the node."""
    return succeed_with_consent(coordinator, "PolicyChange", policy={"erase_grace": erase_grace})


def succeed_with_consent(coordinator, type, group=None, **fields):
    with building_past(coordinator.vault.pk, {"type": type, **fields}):
        request = run_with_consent(coordinator, coordinator.ask(type, group, **fields))
    coordinator.learn_if_unproved(request)
    return request


def run_with_consent(coordinator, request):
    sync(coordinator)
    for node in coordinator.nodes.values():
        record = node.store.requests.get(request.digest)
        is_open = not node.store.requests.own_decision(request.digest, node.identity.node_id)
        if record and record.verdict == "ask" and is_open:
            node.approve(record)
    assert coordinator.run(request).state == "Succeeded", (request.state_reason, coordinator.logs())
    sync(coordinator)
    return request


def erase_grace(coordinator):
    return policies.current_policy(Vault.objects.get(pk=coordinator.vault.pk)).erase_grace


def upload(coordinator, name, *requests, stored_on=""):
    """Upload these requests, each in its own call, and return the coordinator's error codes."""
    entries = (stored_entry(coordinator, stored_on or name, request) for request in requests)
    return [code for documents in entries for code in send(coordinator, name, documents)]


def stored_entry(coordinator, name, request):
    [documents] = coordinator.nodes[name].store.history.get([request.digest])
    return documents


def send(coordinator, name, documents):
    transport = coordinator.nodes[name].transport
    transport.history([], [documents])
    codes = [error["code"] for error in transport.refused]
    transport.refused.clear()
    return codes


@contextmanager
def only(coordinator, *names):
    """Keep all other nodes offline."""
    nodes = coordinator.nodes
    coordinator.nodes = {name: nodes[name] for name in names}
    try:
        yield
    finally:
        coordinator.nodes = nodes


def vault_history(coordinator, *options):
    output = StringIO()
    call_command("vault_history", str(coordinator.vault.id), *options, stdout=output)
    return json.loads(output.getvalue())


def restore_accepted(coordinator, name, documents):
    """Upload a switch or an unproved request, accept it as the operator, and upload it again."""
    assert send(coordinator, name, documents) == ["not_yet"]
    vault_history(coordinator, "--accept", documents.digest)
    assert send(coordinator, name, documents) == []


def assert_vault_works(coordinator):
    """Assert that the vault signs and changes its policy, and that the list totals are right."""
    sync(coordinator)
    groups = Group.objects.filter(vault=coordinator.vault, retired_at=None)
    signing = groups.filter(type="SigningGroup").first() or current_main_group(coordinator)
    coordinator.succeed("Sign", signing, batch=SIGN)
    change_policy(coordinator, 777_000)
    assert row_counts.get_total(selectors.groups_scope(coordinator.vault.pk)) == groups.count()
    holders = sum(group.holders.count() for group in groups)
    assert row_counts.get_total(selectors.holders_scope(coordinator.vault.pk)) == holders


def accept_uploads(coordinator, *names):
    """Let the nodes upload their history, and accept as the operator what waits, until nothing does."""
    while upload_history(coordinator, *names) and (waiting := vault_history(coordinator)["unconfirmed"]):
        assert not all(each["accepted"] for each in waiting), waiting
        for each in waiting:
            vault_history(coordinator, "--accept", each["digest"])

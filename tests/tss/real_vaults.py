"""A vault with a key on real nodes, batches for it to sign, and helpers that sync its nodes."""

import pytest

from foundation.audit import throttle
from tests.chains.evm_builders import ETH, PAYEE
from tests.chains.evm_builders import transaction as evm_transaction
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.wire.batch_builders import evm_batch
from vaults.models import Group
from wire.intents.sign_batch import BatchItem, SignBatch

PAYMENT = evm_batch(evm_transaction(PAYEE, value=ETH))
SIGN = SignBatch("bip340", "sha256", (BatchItem(b"pay nobody"),))


def wants_proved_history(request):
    """Return True unless the test uses the fixture `unproved`."""
    return "unproved" not in request.fixturenames


@pytest.fixture
def coordinator(db, template, tmp_path, request):
    """A coordinator with three real nodes that hold a key, 2 of 3."""
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", proved=wants_proved_history(request))
    yield made
    made.close()


def record_on(coordinator, name, request):
    coordinator.nodes[name].sync_once(0)
    return coordinator.nodes[name].store.requests.get(request.digest)


def current_main_group(coordinator: CoordinatorWithRealNodes) -> Group:
    return Group.objects.get(vault=coordinator.vault, type="MainGroup", status="Valid", retired_at=None)


def upload_history(coordinator: CoordinatorWithRealNodes, *names: str) -> list[str]:
    """Let the nodes compare histories, as after a failed request, and return the coordinator's errors."""
    refused = []
    for name in names or coordinator.nodes:
        node = coordinator.nodes[name]
        node.restore_uploader.upload_missing(node.transport)
        refused += [error["code"] for error in node.transport.refused]
        node.transport.refused.clear()
    return refused

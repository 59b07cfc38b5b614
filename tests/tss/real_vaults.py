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


@pytest.fixture
def site(db, template, tmp_path):
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    yield made
    made.close()


def record_on(site, name, request):
    site.nodes[name].sync_once(0)
    return site.nodes[name].store.requests.get(request.digest)


def current_main_group(site: CoordinatorWithRealNodes) -> Group:
    return Group.objects.get(vault=site.vault, type="MainGroup", status="Valid", retired_at=None)


def upload_history(site: CoordinatorWithRealNodes, *names: str) -> list[str]:
    """Let the nodes compare histories, as after a failed request, and return the coordinator's errors."""
    refused = []
    for name in names or site.nodes:
        node = site.nodes[name]
        node.restore_uploader.upload_missing(node.transport)
        refused += [error["code"] for error in node.transport.refused]
        node.transport.refused.clear()
    return refused

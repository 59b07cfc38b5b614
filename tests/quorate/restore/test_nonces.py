"""The comparison with the chain finds the payments of addresses that had no transfer in the backup."""

from datetime import UTC, datetime

import httpx2
import pytest
from django.conf import settings
from django.utils import timezone

from quorate.deposits.models import Outflow
from quorate.evm import accounts
from quorate.evm.transfers.restore.nonces import explain_unknown_nonces
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import AddressCounter, VaultRestore
from tests.quorate.payments.fake_chain import RpcFailure
from wire.signing.transfer_request import EvmCall


@pytest.fixture(autouse=True)
def _one_chain(pipeline):
    del settings.QUORATE["ETHEREUM_NODES"][5]


def explain(pipeline):
    return explain_unknown_nonces(
        VaultRestore(vault=pipeline.coordinator.vault, complete_until=timezone.now())
    )


def spend(pipeline, index, nonce=0):
    sender = accounts.sender_at(pipeline.coordinator.vault, index)
    pipeline.chain.send_foreign(sender.address, nonce, EvmCall(bytes(20), 1, b""))
    return sender


def record_outflow(pipeline, sender):
    """Record the newest block's nonce 0, as the deposit scan does."""
    vault, blocks = pipeline.coordinator.vault, pipeline.chain.blocks
    (address := accounts.as_watched(vault, sender)).save()
    Outflow.objects.create(
        address=address,
        vault_id=vault.pk,
        chain_id=1,
        decimals=18,
        amount=1,
        first_nonce=0,
        last_nonce=0,
        block_number=len(blocks) - 1,
        mined_at=datetime.fromtimestamp(blocks[-1].time, UTC),
    )


def mine_earlier(pipeline, seconds):
    pipeline.chain.mine()
    for block in pipeline.chain.blocks:
        block.time -= seconds


@pytest.mark.security
def test_the_first_payment_of_an_address_is_found_in_a_block_and_in_the_mempool(pipeline):
    AddressCounter.objects.update(next_index=5000)
    own, scanned = spend(pipeline, 99), spend(pipeline, 2000)
    # The block's time is a little before the backup's, because the two clocks differ.
    mine_earlier(pipeline, 60)
    record_outflow(pipeline, scanned)
    newest, lost = spend(pipeline, 4999), spend(pipeline, 5000)
    assert explain(pipeline) == " ".join(
        f"{each.address} on chain 1 has used nonce 0, for which no node has reported a transfer."
        for each in (own, newest, lost, scanned)
    )


def test_nonces_from_before_the_backup_need_no_transfer_if_the_provider_or_the_scan_can_date_them(pipeline):
    def prune(method, parameters):
        if method == "eth_getTransactionCount" and parameters[1] != "pending":
            raise RpcFailure("missing trie node")

    sender = spend(pipeline, 3)
    mine_earlier(pipeline, 86_400)
    assert explain(pipeline) == ""
    pipeline.chain.intercept = prune
    assert "has used nonce 0," in explain(pipeline)
    record_outflow(pipeline, sender)
    assert explain(pipeline) == ""
    pipeline.chain.intercept = lambda method, parameters: None
    spend(pipeline, 3, nonce=1)
    assert "has used nonce 1," in explain(pipeline)


@pytest.mark.security
def test_a_chain_that_cannot_be_read_is_named_even_if_the_vault_has_never_used_it(pipeline):
    # The provider of chain 5 serves another chain.
    settings.QUORATE["ETHEREUM_NODES"][5] = "https://five.example"
    with pytest.raises(ProviderUnavailable, match="chain 5"):
        explain(pipeline)
    del settings.QUORATE["ETHEREUM_NODES"][5]
    pipeline.chain.intercept = lambda method, parameters: httpx2.Response(502)
    with pytest.raises(ProviderUnavailable):
        explain(pipeline)

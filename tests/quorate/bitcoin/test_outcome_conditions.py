"""Each condition under which a mined transaction pays a transfer, or ends it, matters by itself."""

import httpx2
import pytest
from django.db import transaction

from chains.bitcoin.transaction import BitcoinTransaction, TxInput
from quorate.bitcoin.models import BitcoinTransfer, MinedTransaction
from quorate.bitcoin.transfers.restore import release_transfers
from quorate.bitcoin.transfers.tracking import _pays
from quorate.payments.models import AttemptState, RestoreCause, RestoreFinding
from quorate.restore import state
from tests.tss.simulation import SYSTEM
from wire.intents.sign_batch import MAX_PSBT_BYTES

pytestmark = pytest.mark.paired

HASH, OTHER_HASH = "11" * 32, "22" * 32
CONFIRMED = {"included_hash": HASH, "outcome": "Confirmed"}
SIGNED = {"transaction_hash": HASH, "state": AttemptState.SIGNED}


def test_an_output_pays_a_transfer_unless_an_equal_transfer_has_a_better_claim(bitcoin):
    @transaction.atomic
    def pays(columns=(), attempt=(), *, of=None, is_own=False, copies=1):
        BitcoinTransfer.objects.filter(pk=(of or rival).pk).update(**dict(columns))
        rival.attempts.update(**dict(attempt))
        spender = MinedTransaction(transaction_hash=HASH)
        spender.transaction = BitcoinTransaction(2, (TxInput(bytes(32), 0),), rival.payments * copies, 0)
        result = _pays(transfer, spender, is_own=is_own)
        transaction.set_rollback(True)
        return result

    bitcoin.fund("1", "1")
    transfer, rival = bitcoin.create(), bitcoin.create()
    assert (pays(), pays(copies=0)) == (True, False)
    assert (pays(CONFIRMED, copies=2), pays(CONFIRMED), pays(CONFIRMED, is_own=True)) == (True, False, False)
    assert pays(CONFIRMED, of=transfer)
    assert pays(CONFIRMED | {"included_hash": OTHER_HASH})
    assert pays(CONFIRMED | {"outcome": "Replaced"})
    assert (pays(attempt=SIGNED, is_own=True), pays(attempt=SIGNED)) == (True, False)
    for change in ({"transaction_hash": OTHER_HASH}, {"cancels": True}, {"state": AttemptState.PENDING}):
        assert pays(attempt=SIGNED | change)
    assert pays({"state": "Cancelled"}, SIGNED)
    # A restore can leave a transfer with nothing but its cancellation.
    transfer.outputs = []
    assert not pays()


def test_a_restored_vault_confirms_a_paid_transfer_but_ends_none_as_unpaid(bitcoin):
    bitcoin.fund("1", "1")
    paid, doubtful = bitcoin.send(), bitcoin.send()
    bitcoin.mine(1)
    assert bitcoin.state(paid) == "Mined"
    BitcoinTransfer.objects.filter(pk=doubtful.pk).update(state="Broadcast", outcome="Replaced")
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    bitcoin.mine()
    assert [bitcoin.state(paid), bitcoin.state(doubtful)] == ["Confirmed", "Broadcast"]


def test_no_replacement_is_built_while_a_reorg_has_removed_the_anchor(bitcoin):
    bitcoin.fund("1", "2")
    transfer = bitcoin.send()
    bitcoin.account.coins.filter(outpoint=transfer.anchor).delete()
    for action in ("speed_up", "cancel"):
        assert f"The anchor {transfer.anchor}" in bitcoin.change(transfer, action).json["error_message"]
    assert transfer.attempts.count() == 1


def test_a_transaction_is_announced_once_however_often_it_is_sent(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.send()
    first, events = transfer.attempts.get().broadcast_at, bitcoin.events("transfer")
    bitcoin.follow()
    assert first is not None
    assert (transfer.attempts.get().broadcast_at, bitcoin.events("transfer")) == (first, events)


def test_a_signature_that_only_the_chain_has_is_stored(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.send()
    signed = transfer.attempts.get().signed
    transfer.attempts.update(signed="", state=AttemptState.LOST, finding=RestoreFinding.SIGNED)
    bitcoin.mine(1)
    assert transfer.attempts.get().signed == signed


def test_a_repeated_id_requests_no_second_signature_on_any_network(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.create(external_id="june")
    release_transfers([transfer], bitcoin.pipeline.coordinator.actor, "")
    # The answer must not depend on the other network's provider.
    bitcoin.pipeline.chain.intercept = lambda *_: httpx2.Response(503)
    assert bitcoin.pipeline.post(external_id="june").json["error_code"] == 2040
    assert transfer.attempts.count() == 1


def test_the_outputs_and_the_chosen_coins_count_towards_the_size_of_the_psbt(bitcoin):
    bitcoin.fund("1", "1")
    # Two such inputs fit into a PSBT, but not beside its outputs.
    MinedTransaction.objects.update(size=MAX_PSBT_BYTES // 2 - 200)
    assert "fewer if large transactions paid them" in bitcoin.post(amount="1.5").json["error_message"]

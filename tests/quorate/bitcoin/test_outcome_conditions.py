"""Each condition under which a mined transaction pays a transfer, or ends it, matters by itself."""

import pytest
from django.db import transaction

from chains.bitcoin.transaction import BitcoinTransaction, TxInput
from quorate.bitcoin.models import BitcoinTransfer, MinedTransaction
from quorate.bitcoin.transfers.tracking import _pays
from quorate.payments.models import AttemptState, RestoreCause
from quorate.payments.restore import state
from tests.tss.simulation import SYSTEM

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

"""Single conditions of the nonces, fees, broadcasts and replacements of EVM transfers."""

import pytest
from django.db import connection, transaction

from foundation.events.models import OutboxEvent
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import queue
from quorate.evm.transfers.fees import MarketFees
from quorate.evm.transfers.preparation import TransferOrder, _build_transaction
from quorate.evm.transfers.tracking.broadcast import _send
from quorate.evm.transfers.tracking.inclusion import _find_transaction
from quorate.payments import attempts
from quorate.payments.models import Account, AttemptState, Transfer
from tests.quorate.payments.conftest import RECIPIENT
from vaults.models import Group, GroupStatus, GroupType
from wire.signing.transfer_request import EvmCall

pytestmark = pytest.mark.paired


def test_events_announce_a_broadcast_but_never_carry_the_signed_transaction(pipeline):
    transfer = pipeline.broadcast()
    signed = transfer.attempts.get().signed
    assert signed in str(pipeline.get(transfer))
    assert signed not in str([each.data for each in OutboxEvent.objects.all()])
    assert pipeline.payment_events() == ["sent"]


def test_a_nonce_is_unused_while_its_transaction_is_only_in_the_mempool(pipeline):
    transfer = pipeline.broadcast()
    assert queue.first_unused_nonce(transfer.account, transfer.nonce) == transfer.nonce


def test_the_lowest_gas_limit_and_a_named_tip_are_used_unchanged(pipeline):
    built = pipeline.create(gas=21_000, max_priority_fee_per_gas="7").attempts.get().transaction
    assert (built.gas, built.tip) == (21_000, 7)


def test_a_blocked_queue_says_whether_the_first_transfer_is_unsigned_or_held(pipeline):
    first = pipeline.create()
    pipeline.sign(pipeline.create())
    for is_held, text in ((False, "is not approved and signed yet"), (True, "is held after a restore")):
        Transfer.objects.filter(pk=first.pk).update(held=is_held)
        pipeline.track()
        assert text in Account.objects.get().blocked_reason


def test_a_held_transfer_that_may_be_signed_can_be_outbid(pipeline):
    transfer = pipeline.create()
    transfer.attempts.update(state=AttemptState.LOST)
    transfer.held = True
    assert attempts.list_replaced(transfer, cancels=True) == [transfer.attempts.get()]


def test_a_replacement_stays_with_its_group_if_that_is_a_signing_group(pipeline):
    main, vault = pipeline.coordinator.group, pipeline.coordinator.vault
    columns = {
        "type": GroupType.SIGNING,
        "status": GroupStatus.VALID,
        "threshold": 2,
        "participants": 2,
        "epoch": 1,
    }
    older, newer = (Group.objects.create(vault=vault, **columns) for _ in range(2))
    assert [attempts.usable_group_id(vault, each) for each in (newer, main)] == [str(newer.pk), str(older.pk)]


def test_an_account_stays_locked_until_the_end_of_the_transaction(pipeline):
    def count_locks():
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
            )
            return cursor.fetchone()[0]

    vault, before = pipeline.coordinator.vault, count_locks()
    with transaction.atomic():
        accounts.lock_account(vault, 1, accounts.find_sender(vault, None))
        assert count_locks() == before + 1
    assert count_locks() == before


def test_a_contract_creation_from_elsewhere_is_found_although_it_has_no_recipient():
    fields = {
        "from": RECIPIENT,
        "nonce": "0x1",
        "to": None,
        "input": "0x60",
        "value": "0x0",
        "hash": f"0x{'11' * 32}",
    }
    _, call, _ = _find_transaction(RECIPIENT, 1, {"transactions": [fields]})
    assert (call.to, call.data) == (b"", b"\x60")


def test_an_access_list_gets_its_own_transaction_type_on_a_chain_without_a_base_fee():
    order = TransferOrder(EvmCall(bytes(20), 1, b""), access_list=([bytes(20), []],))
    assert _build_transaction(order, 1, 0, MarketFees(None, 1)).type == 1


def test_a_used_nonce_is_no_refusal_because_the_transfer_itself_may_have_used_it(pipeline):
    transfer = pipeline.broadcast()
    pipeline.chain.mine()
    _send(transfer.attempts.get(), RpcProvider(1))
    assert transfer.attempts.get().refusal == ""


def test_a_receipt_from_a_block_that_a_reorg_has_replaced_is_not_believed(pipeline):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.mine()
    read_receipt, stale = (
        chain.eth_getTransactionReceipt,
        chain.eth_getTransactionReceipt(transfer.transaction_hash),
    )
    chain.reorg()
    chain.send_foreign(pipeline.sender, transfer.nonce, EvmCall(bytes(20), 1, b""))
    chain.eth_getTransactionReceipt = lambda hash: read_receipt(hash) or stale
    chain.mine()
    pipeline.settle()
    assert (pipeline.state(transfer), chain.paid_to(RECIPIENT)) == ("Replaced", 0)

"""The signatures and the fees that account for what has left an address."""

from dataclasses import replace

import pytest
from coincurve import PrivateKey

from chains.addresses import evm_account
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from mpc.signing import Signature
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.scanning.reading.signatures import verify_terms
from quorate.evm.transfers.queue import COIN
from quorate.evm.transfers.receipts import Receipt, parse_receipt
from quorate.payments.models import WatchedAddress
from tests.chains.evm_builders import abi_call
from tests.quorate.deposits.rows import block_hash, header

KEY, ACCOUNT, WORD = PrivateKey(b"\1" * 32), b"\2" * 20, b"\3" * 32
ADDRESS, HASH = f"0x{ACCOUNT.hex()}", f"0x{WORD.hex()}"
TRANSACTION = EvmTransaction(
    *(2, 1, 10, 50_000, ACCOUNT, 0, abi_call("transfer(address,uint256)", 1, 7)),
    chain_id=1,
    access_list=((ACCOUNT, (WORD,)),),
    blobs=(WORD,),
    authorizations=((b"\1", ACCOUNT, *[b"\1"] * 4),),
)


def sign(**changes):
    transaction = replace(TRANSACTION, **changes)
    signature = KEY.sign_recoverable(hash_message("keccak256", transaction.encode()), hasher=None)
    raw = transaction.signed(Signature(signature[:64], b"", signature[64]))
    authorization = dict.fromkeys(("chainId", "nonce", "yParity", "r", "s"), "0x1") | {"address": ADDRESS}
    return {
        "type": hex(transaction.type),
        "chainId": "0x1",
        "nonce": "0x1",
        "gasPrice" if transaction.type < 2 else "maxFeePerGas": "0xa",
        "gas": hex(50_000),
        "to": ADDRESS,
        "input": f"0x{transaction.data.hex()}",
        "accessList": [{"address": ADDRESS, "storageKeys": [HASH]}],
        "blobVersionedHashes": [HASH],
        "authorizationList": [authorization],
        "r": f"0x{signature[:32].hex()}",
        "s": f"0x{signature[32:64].hex()}",
        "v": hex(signature[64] + (0 if transaction.type else 37 if transaction.chain_id else 27)),
        "from": f"0x{evm_account(KEY.public_key.format()).hex()}",
        "hash": f"0x{hash_message('keccak256', raw).hex()}",
    }


@pytest.mark.parametrize("changes", [*({"type": each} for each in range(5)), {"type": 0, "chain_id": None}])
def test_each_type_of_transaction_states_its_fee_and_its_token_amount(changes):
    assert verify_terms(sign(**changes), 1) == (1, 50_000, 10, 10 if changes["type"] < 2 else 0, 7)


@pytest.mark.parametrize(
    "changes", [{"from": ADDRESS}, {"hash": HASH}, {"value": "0x1"}, {"type": "0x7e"}, {"r": None}, {"v": 1}]
)
def test_an_altered_transaction_accounts_for_nothing(changes):
    assert verify_terms(sign() | changes, 1) is None


@pytest.mark.core
def test_a_transaction_of_another_chain_accounts_for_nothing():
    assert verify_terms(sign(), 10) is None


@pytest.mark.parametrize(("fields", "scaled"), [({}, 6), ({"daFootprintGasScalar": "0x190"}, 600_000_000)])
def test_a_fee_includes_the_operator_fee_of_isthmus_or_jovian(fields, scaled):
    numbers = {"status": 1, "blockNumber": 1, "gasUsed": 30_000, "effectiveGasPrice": 1, "l1Fee": 50}
    numbers |= {"operatorFeeScalar": 200, "operatorFeeConstant": 700}
    receipt = {name: hex(each) for name, each in numbers.items()} | {
        "blockHash": HASH,
        "transactionHash": HASH,
    }
    assert parse_receipt(HASH, receipt | fields).fee == 30_750 + scaled


@pytest.mark.core
def test_only_a_signed_outflow_needs_a_proof_and_only_an_internal_call_needs_a_trace(rows):
    fields = sign()
    sender, own = fields["from"], fields["hash"]
    WatchedAddress.objects.create(vault=rows.vault, index=101, address=sender)
    block = BlockContents(
        header(5),
        0,
        [Movement(own, COIN, sender, ADDRESS, 0, is_transaction_value=True)],
        receipts={own: Receipt(own, 5, block_hash(5), succeeded=True, fee=30, events=(), gas_used=3)},
        inner=[Movement(own, COIN, rows.address.address, ADDRESS, 7)],
        fields={own: fields},
        rules=get_rules(1),
    )
    found = {
        each.address.address: (each.amount, each.signed_amount, each.traced_amount, each.lacks_proof)
        for each in Matcher(1, [block], None).list_outflows()
    }
    assert found == {sender: (30, 30, 0, True), rows.address.address: (7, 0, 7, False)}


@pytest.mark.core
def test_a_transaction_whose_internal_call_pays_a_watched_address_needs_its_receipt(rows):
    outer = Movement(HASH, COIN, ADDRESS, ADDRESS, 0, is_transaction_value=True)
    block = BlockContents(
        header(5), 0, [outer], inner=[Movement(HASH, COIN, ADDRESS, rows.address.address, 7)]
    )
    assert Matcher(1, [block], None).list_missing_receipts() == [(block, HASH)]

"""Neither a false receipt nor a repeated transaction of an address covers a false deposit to it."""

import pytest

from chains.decoders import rlp
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning.reading import networks
from quorate.evm.scanning.reading.blocks import read_transactions
from quorate.evm.scanning.reading.logs import LogReader
from quorate.evm.scanning.reading.receipt_root import encode_receipt, matches_root
from tests.live.deposits.exchange import CUSTOMER, TRACE_METHODS, UNLISTED_TOKEN
from tests.live.differential.anvil import anvil
from tests.quorate.payments.conftest import BOOK
from tests.quorate.payments.fake_chain import ETHER, TOKEN, transfer_log
from tests.tss.request_helpers import overwrite_policy

RECEIPT, RECEIPTS, BLOCK = "eth_getTransactionReceipt", "eth_getBlockReceipts", "eth_getBlockByNumber"


@pytest.fixture(autouse=True)
def funded(exchange):
    exchange.use_signing_address()
    exchange.send(value=ETHER)
    exchange.confirm()


@pytest.fixture
def without_root(monkeypatch):
    monkeypatch.setitem(networks.RULES, 1, networks.ReadingRules())


def pay(exchange, to=CUSTOMER, **fields):
    return exchange.send(to, ETHER // 4, sender=exchange.address, **fields)


def alter_receipts(exchange, change):
    exchange.distortions[RECEIPTS] = lambda rows, _: [row | change(row) for row in rows]
    exchange.distortions[RECEIPT] = lambda row, _: row | change(row)


def invent_deposit(exchange, wei):
    call = {"type": "CALL", "from": TOKEN, "to": exchange.address, "value": hex(wei)}
    top = {"from": exchange.address, "calls": [call]}
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, _: [{"result": top} for _ in rows]


def assert_held(exchange, reason):
    exchange.confirm()
    exchange.retry(3)
    assert exchange.deposits("state", "hold_reason") == [("Confirmed", None), ("Mined", reason)]


@pytest.mark.security
def test_a_failed_payment_that_is_reported_as_paid_covers_nothing(exchange):
    pay(exchange, UNLISTED_TOKEN)
    alter_receipts(exchange, lambda _: {"status": "0x1"})
    invent_deposit(exchange, ETHER // 4)
    assert_held(exchange, "unreadable")


@pytest.mark.parametrize("fields", [("gasUsed",), ("gasUsed", "cumulativeGasUsed")])
def test_overstated_gas_within_the_signed_limit_covers_nothing(exchange, fields):
    pay(exchange)
    alter_receipts(exchange, lambda _: dict.fromkeys(fields, hex(22_000)))
    invent_deposit(exchange, 1000 * 10**10)
    assert_held(exchange, "unreadable")


def test_an_overstated_price_within_the_signed_maximum_covers_nothing(exchange):
    pay(exchange, maxFeePerGas=hex(10**10), maxPriorityFeePerGas="0x1")
    alter_receipts(exchange, lambda row: {"effectiveGasPrice": hex(int(row["effectiveGasPrice"], 16) + 1)})
    invent_deposit(exchange, 21_000)
    assert_held(exchange, "balance_too_low")


@pytest.mark.parametrize("is_in_own_receipt", [True, False])
def test_a_token_transfer_that_moved_nothing_covers_nothing(exchange, is_in_own_receipt):
    # This token answers every call with 6, which are its decimals.
    exchange.chain.ask("anvil_setCode", TOKEN, "0x600660005260206000f3")
    exchange.call("transfer", 5, to=CUSTOMER, sender=exchange.address)
    parties = CUSTOMER, exchange.address
    logs = {"logs": [transfer_log(TOKEN, *parties, 5), transfer_log(TOKEN, *parties[::-1], 5)]}
    alter_receipts(exchange, lambda _: logs)
    if not is_in_own_receipt:
        other = logs | {"transactionHash": f"0x{'11' * 32}"}
        exchange.distortions = {RECEIPTS: lambda rows, _: [*rows, rows[0] | other]}
    assert_held(exchange, "unreadable" if is_in_own_receipt else "balance_too_low")


@pytest.mark.security
@pytest.mark.parametrize("place", ["next block", "later pass", "earlier block"])
def test_a_repeated_transaction_covers_nothing(exchange, without_root, place):
    hashes = {}
    for is_decoy in (True, False) if place == "earlier block" else (False, True):
        hashes[is_decoy] = exchange.send(CUSTOMER) if is_decoy else pay(exchange)
        exchange.mine()
        if not is_decoy and place != "next block":
            exchange.confirm()
    repeated = exchange.chain.ask("eth_getTransactionByHash", hashes[False])
    decoy = exchange.chain.ask(RECEIPT, hashes[True])
    alter_receipts(exchange, lambda _: {"transactionHash": hashes[False]})
    invent_deposit(exchange, ETHER // 4 + 21_000 * 10**10)
    invent = exchange.distortions[TRACE_METHODS[0]]
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, asked: (
        invent(rows, asked) if asked[0] == decoy["blockHash"] else rows
    )
    exchange.distortions[BLOCK] = lambda block, asked: (
        block | {"transactions": [repeated]} if asked == [decoy["blockNumber"], True] else block
    )
    if place == "earlier block":
        number = int(decoy["blockNumber"], 16)
        exchange.rescan(from_block=number, to_block=number)
    assert_held(exchange, "balance_too_low")


@pytest.mark.parametrize("mode", ["selective"])
@pytest.mark.parametrize("has_block_receipts", [True, False])
def test_all_receipts_of_a_payment_are_read_only_if_a_deposit_depends_on_it(exchange, has_block_receipts):
    if not has_block_receipts:
        exchange.lack(RECEIPTS)
    exchange.prune_state()
    for has_deposit in (False, True):
        assert not exchange.calls[RECEIPTS]
        exchange.send(value=ETHER * has_deposit)
        exchange.mine()
        exchange.send(CUSTOMER)
        exchange.call("issue", 5, to=CUSTOMER)
        pay(exchange)
        for _ in range(2):
            exchange.confirm()
        exchange.retry()
    assert exchange.events() == [("confirmed",), ("mined",), ("confirmed",)]


def test_a_false_fee_leaves_the_ledger_although_the_trace_is_gone(exchange):
    exchange.lack(*TRACE_METHODS)
    pay(exchange)
    alter_receipts(exchange, lambda _: {"gasUsed": hex(22_000)})
    exchange.scan(1)
    alter_receipts(exchange, lambda _: {})
    exchange.confirm()
    assert exchange.totals()["ETH"][1] == "0"


def test_the_receipts_of_blocks_of_any_size_match_their_root(exchange):
    # From index 128 on, the keys are longer, and the trie has an extension node.
    for size in (1, 2, 17, 131):
        for number in range(size):
            exchange.call(("issueTwice", "transfer")[number % 2], 5)
        exchange.mine()
        block = read_transactions(provider := RpcProvider(1), provider.latest_block().number)
        assert (len(block.transactions), block.lacks_proof()) == (size, True)
        LogReader(provider, block).add_events()
        assert not block.lacks_proof()


def test_the_receipt_of_a_deposit_transaction_of_the_op_stack_matches_its_root(tmp_path):
    with anvil(tmp_path / "op.log", "--optimism") as chain:
        account, gas = bytes.fromhex(CUSTOMER[2:]), rlp.encode_integer(50_000)
        raw = rlp.encode((b"\1" * 32, account, account, b"\1", b"", gas, b"", b""))
        receipt = chain.ask("eth_sendRawTransactionSync", f"0x7e{raw.hex()}")
        root = chain.ask(BLOCK, receipt["blockNumber"], False)["receiptsRoot"]
    assert matches_root([encode_receipt(receipt, [], 0)], root), receipt


@pytest.mark.parametrize("mode", ["selective"])
def test_a_payment_is_proved_although_its_token_has_left_the_address_book(exchange):
    exchange.call("issue", 10**6)
    exchange.call("transfer", 10**6, to=CUSTOMER, sender=exchange.address)
    exchange.send(CUSTOMER)
    exchange.scan(1)
    other = BOOK["tokens"][0] | {"contract": CUSTOMER}
    overwrite_policy(exchange.pipeline.coordinator, book=BOOK | {"tokens": [other]})
    exchange.confirm()
    exchange.retry(4)
    assert exchange.deposits("state", "hold_reason") == [("Confirmed", None)] * 2

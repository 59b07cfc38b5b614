"""A provider cannot pass off an incomplete or cheap block."""

from itertools import count

import pytest

from quorate.bitcoin.blocks import CONSENSUS, Header, InvalidBlock, parse_block
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE
from tests.quorate.bitcoin.simulated_node import SimulatedNode

MAINNET_GENESIS = bytes.fromhex(
    f"01000000{'00' * 32}3ba3edfd7a7b12b27ac72c3e67768f617fc81bc3888a51323a9fb8aa4b1e5e4a"
    "29ab5f49ffff001d1dac2b7c"
)
EASIEST = 0x207FFFFF


def make_header(parent, bits, *, has_work=True):
    start = bytes(4) + bytes.fromhex(parent.hash)[::-1] + bytes(36) + bits.to_bytes(4, "little")
    headers = (Header(start + nonce.to_bytes(4)) for nonce in count())
    return next(each for each in headers if (int(each.hash, 16) <= each.target) == has_work)


def test_a_block_must_have_exactly_the_transactions_of_its_header():
    node = SimulatedNode()
    for amount in (1000, 2000):
        node.pay({PAYEE: amount})
    node.mine()
    block = node.blocks[-1]
    reward, first, second = (each.serialize() for each in block.transactions.values())
    parsed = parse_block(9, block.raw).transactions
    assert [(each.hash, each.raw) for each in parsed] == list(
        zip(block.transactions, (reward, first, second), strict=True)
    )
    for transactions, problem in (
        ([reward, first], "Merkle"),
        (
            [reward, first, second.replace((2000).to_bytes(8, "little"), (9000).to_bytes(8, "little"))],
            "Merkle",
        ),
        ([reward, first, second, second], "malformed"),
        ([first, second], "malformed"),
        ([reward, first, second[:-1]], "malformed"),
        ([reward, first, second + b"\0"], "malformed"),
        ([reward, first, second[:-7] + b"\0" + second[-4:]], "malformed"),
        ([], "malformed"),
    ):
        with pytest.raises(InvalidBlock, match=problem):
            parse_block(9, block.raw[:80] + bytes([len(transactions)]) + b"".join(transactions))


def test_a_header_needs_its_link_and_the_work_that_its_network_demands():
    genesis, regtest = Header(MAINNET_GENESIS), CONSENSUS[NETWORK]
    assert (genesis.hash, genesis.target) == (CONSENSUS["btc"].genesis, 0xFFFF << 208)
    genesis.check(CONSENSUS["btc"], 0, None)
    parent, steady = make_header(genesis, 0x20100000), regtest._replace(keeps_target=True)
    for rules, number, bits in ((regtest, 5, EASIEST), (steady, 5, 0x20100000), (steady, 2016, 0x20400000)):
        make_header(parent, bits).check(rules, number, parent)
    for rules, number, header, problem in (
        (regtest, 5, make_header(genesis, EASIEST), "does not follow"),
        (regtest, 5, make_header(parent, EASIEST, has_work=False), "work"),
        (CONSENSUS["btc"], 5, make_header(parent, 0x20100000), "work"),
        (steady, 5, make_header(parent, 0x20100001), "work"),
        (steady, 2016, make_header(parent, 0x20400001), "work"),
    ):
        with pytest.raises(InvalidBlock, match=problem):
            header.check(rules, number, parent)

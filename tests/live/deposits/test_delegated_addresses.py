"""Coins that pass through a delegated address (EIP-7702) change no balance, and are reported all the same."""

import pytest
from coincurve import PrivateKey

from chains.addresses import evm_account
from chains.decoders import rlp
from foundation.runtime import db_clock
from mpc.message_hash import hash_message
from quorate.deposits.models import ChainCursor
from quorate.evm.address_list import describe_usage
from quorate.payments.models import WatchedAddress
from tests.live.deposits.exchange import CUSTOMER, TRACE_METHODS, fail
from tests.quorate.payments.fake_chain import ETHER

KEY = PrivateKey(b"\1" * 32)
ADDRESS = f"0x{evm_account(KEY.public_key.format()).hex()}"
WALLET, FORWARDER, NOBODY = (f"0x{byte * 20}" for byte in ("a1", "a2", "00"))
HELD = [("1", "balance_too_low")]


@pytest.fixture
def mode():
    return "selective"


@pytest.fixture(autouse=True)
def contracts(exchange):
    """Both contracts pass on the value of each call."""
    for contract, recipient in ((WALLET, ADDRESS), (FORWARDER, CUSTOMER)):
        exchange.chain.ask("anvil_setCode", contract, f"0x5f5f5f5f3473{recipient[2:]}5af1")


def watch():
    WatchedAddress.objects.filter(external_id="customer-1").update(address=ADDRESS)


def delegate(exchange, contract, nonce):
    message = b"\5" + rlp.encode((b"\1", bytes.fromhex(contract[2:]), rlp.encode_integer(nonce)))
    signature = KEY.sign_recoverable(hash_message("keccak256", message), hasher=None)
    parts = {"r": signature[:32], "s": signature[32:64], "yParity": signature[64:]}
    fields = {name: hex(int.from_bytes(each)) for name, each in parts.items()}
    fields |= {"chainId": "0x1", "address": contract, "nonce": hex(nonce)}
    exchange.send(CUSTOMER, maxFeePerGas=hex(10**10), maxPriorityFeePerGas="0x1", authorizationList=[fields])
    exchange.mine()


def test_an_address_that_delegated_before_it_was_watched_turns_on_the_full_reading(exchange):
    delegate(exchange, FORWARDER, 0)
    exchange.confirm()
    assert not exchange.calls[TRACE_METHODS[0]]
    watch()
    for count in (1, 2, 3):
        if count == 3:
            ChainCursor.objects.update(full_until=db_clock.now_for_write())
        exchange.send(WALLET, ETHER)
        exchange.confirm()
        exchange.scan()
        assert exchange.deposits("amount", "hold_reason") == HELD * count
    assert "delegates" in describe_usage()


def test_a_delegation_between_two_passes_is_noticed_and_the_selective_reading_returns(exchange):
    watch()
    delegate(exchange, FORWARDER, 0)
    exchange.send(WALLET, ETHER)
    exchange.mine()
    delegate(exchange, NOBODY, 1)
    exchange.confirm()
    exchange.scan()
    assert exchange.deposits("amount", "hold_reason") == HELD
    ChainCursor.objects.update(full_until=db_clock.now_for_write())
    exchange.confirm()
    exchange.calls.clear()
    exchange.send(CUSTOMER)
    exchange.confirm()
    assert not exchange.calls[TRACE_METHODS[0]]


@pytest.mark.parametrize(("nonce", "has_state"), [(0, True), (5, True), (0, False)])
def test_a_stranger_cannot_turn_on_the_full_reading_with_a_void_authorization(exchange, nonce, has_state):
    delegate(exchange, FORWARDER, 0)
    delegate(exchange, NOBODY, 1)
    exchange.confirm()
    watch()
    if not has_state:
        exchange.distortions["eth_getTransactionCount"] = fail("missing trie node")
    delegate(exchange, FORWARDER, nonce)
    exchange.confirm()
    assert ("delegates" in describe_usage()) != has_state

"""A transfer's status is true on geth. bin/campaign geth runs these tests."""

from decimal import Decimal

import pytest

from chains.decoders.ethereum import EvmTransaction
from client import ApiError
from tests.live.chains.conftest import LiveVault
from tests.live.geth.conftest import COIN, PAYS_SILENTLY, RETURNS_FALSE, REVERTS, TAKES_FEE, TOKEN, TOKEN_UNIT
from tests.live.geth.node import CHAIN_ID, ETHER, GWEI, MINED_TIP

# The first run also builds geth.
pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1800)]

STUCK = {"max_priority_fee_per_gas": "1", "max_fee_per_gas": str(2 * GWEI)}


def is_broadcast(transfer):
    return transfer["state"] == "Broadcast"


def is_refused(transfer):
    return "refuses" in transfer["state_reason"]


def test_the_test_geth_has_no_peers(geth):
    assert (geth.ask("net_peerCount"), int(geth.ask("eth_chainId"), 16)) == ("0x0", CHAIN_ID)


def test_coin_and_token_are_confirmed_once_their_block_is_final(payer, geth):
    transfers = [payer.final(each) for each in (payer.pay(COIN, "1.5"), payer.pay(TOKEN, "12.5"))]
    finalized = int(geth.ask("eth_getBlockByNumber", "finalized", False)["number"], 16)
    for transfer in transfers:
        receipt = geth.ask("eth_getTransactionReceipt", transfer["transaction_hash"])
        assert (transfer["state"], transfer["block_hash"]) == ("Confirmed", receipt["blockHash"])
        assert transfer["block_number"] <= finalized
    assert transfers[1]["amount_received"] == "12.5"
    assert payer.received() == (15 * ETHER // 10, 125 * TOKEN_UNIT // 10)
    left = 100 - Decimal("1.5") - sum(Decimal(each["fee_paid"]) for each in transfers)
    assert geth.balance(payer.address) == left * ETHER
    (balances,) = payer.stack.api.get(f"/vaults/{payer.vault_id}/balances", address=payer.address)["data"]
    assert [Decimal(each["balance"]) for each in balances["assets"]] == [left, Decimal("987.5")]


def test_a_stuck_transfer_is_rebroadcast_without_error_and_paid_once_after_a_speed_up(payer, geth):
    stuck = payer.wait(payer.pay(TOKEN, "7", **STUCK), is_broadcast)
    resent = "SELECT 1 FROM payments_attempt WHERE transaction_hash = %s AND sends > 1"
    payer.stack.wait_for(lambda: payer.stack.sql(resent, stuck["transaction_hash"]), "a second broadcast")
    assert geth.pending_hashes(payer.address) == [stuck["transaction_hash"]]
    assert (payer.read(stuck)["state_reason"], payer.read(stuck)["provider_error"]) == ("", None)
    payer.act(stuck, "speed_up")
    paid = payer.final(stuck)
    assert (paid["state"], paid["transaction_hash"]) == ("Confirmed", paid["attempts"][1]["transaction_hash"])
    assert payer.received() == (0, 7 * TOKEN_UNIT)


def test_a_stuck_transfer_is_cancelled_and_the_next_one_is_paid(payer, geth):
    stuck = payer.wait(payer.pay(COIN, "1", **STUCK), is_broadcast)
    later = payer.pay(COIN, "2")
    payer.act(stuck, "cancel")
    assert [payer.final(each)["state"] for each in (stuck, later)] == ["Cancelled", "Confirmed"]
    assert (payer.received(), geth.pending_hashes(payer.address)) == ((2 * ETHER, 0), [])


@pytest.mark.parametrize(
    ("mode", "fields", "words"),
    [
        (REVERTS, {}, "transfers are paused"),
        (RETURNS_FALSE, {}, "returns false"),
        (PAYS_SILENTLY, {"gas": 25_000}, "gas"),
    ],
    ids=["revert", "false", "too little gas"],
)
def test_a_failed_simulation_is_refused_with_its_reason(payer, mode, fields, words):
    payer.set_token_mode(mode)
    with pytest.raises(ApiError, match=words) as caught:
        payer.pay(TOKEN, "1", **fields)
    assert caught.value.status == 400
    assert payer.stack.api.get("/transfers", **{"from": payer.address})["data"] == []


def test_a_tip_that_geth_refuses_is_reported_until_a_speed_up(payer):
    refused = payer.wait(payer.pay(COIN, "1", max_priority_fee_per_gas="0"), is_refused)
    assert refused["state"] == "Signed"
    assert "gas price below minimum" in refused["state_reason"]
    payer.act(refused, "speed_up")
    assert (payer.final(refused)["state"], payer.received()) == ("Confirmed", (ETHER, 0))


def test_a_transfer_above_geths_fee_cap_keeps_its_nonce_until_it_is_cancelled(payer):
    refused = payer.wait(payer.pay(COIN, "1", gas=6_000_000, max_fee_per_gas=str(2 * GWEI)), is_refused)
    assert (refused["state"], "exceeds the configured cap" in refused["state_reason"]) == ("Signed", True)
    later = payer.pay(COIN, "2")
    assert later["nonce"] == 1
    payer.act(refused, "cancel")
    assert [payer.final(each)["state"] for each in (refused, later)] == ["Cancelled", "Confirmed"]
    assert payer.received() == (2 * ETHER, 0)


def sign_elsewhere(payer, tip, value=0):
    """Return a transaction with nonce 0 that the pipeline does not track."""
    recipient = bytes.fromhex(payer.recipient[2:])
    # A replacement must raise the fee limit as well as the tip.
    other = EvmTransaction(2, 0, 4 * GWEI + tip, 300_000, recipient, value, b"", chain_id=CHAIN_ID, tip=tip)
    items = [{"message": other.encode().hex(), "path": payer.path}]
    (signed,) = LiveVault(payer.stack, payer.vault_id).sign(scheme="ecdsa", hash="keccak256", items=items)
    return bytes.fromhex(signed["transaction"])


def test_a_transfer_that_another_transaction_outbids_is_replaced(payer, geth):
    rival, winner = sign_elsewhere(payer, tip=1000), sign_elsewhere(payer, tip=MINED_TIP, value=5)
    geth.broadcast(rival)
    refused = payer.wait(payer.pay(COIN, "1", nonce=0, **STUCK), is_refused)
    assert "replacement transaction underpriced" in refused["state_reason"]
    mined = geth.send(winner)["transactionHash"]
    assert (payer.final(refused)["state"], payer.received()) == ("Replaced", (5, 0))
    assert payer.read(refused)["replaced_by_hash"] == mined


def test_a_transfer_whose_funds_have_left_is_reported_until_they_return(payer, geth):
    drain = sign_elsewhere(payer, tip=MINED_TIP, value=99 * ETHER)
    transfer = payer.pay(COIN, "50", nonce=1)
    geth.send(drain)
    assert "insufficient funds" in payer.wait(transfer, is_refused)["state_reason"]
    geth.fund(payer.address)
    assert (payer.final(transfer)["state"], payer.received()) == ("Confirmed", (149 * ETHER, 0))


@pytest.mark.parametrize(
    ("mode", "status", "cause"),
    [(REVERTS, "0x0", "The transaction failed."), (RETURNS_FALSE, "0x1", "The token returned false.")],
    ids=["revert", "false"],
)
def test_a_token_that_fails_after_the_simulation_is_reverted(payer, geth, approvers, mode, status, cause):
    transfer = payer.pay(TOKEN, "3")
    payer.set_token_mode(mode)
    approvers.approve(transfer["tss_request_id"])
    ended = payer.final(transfer)
    assert geth.ask("eth_getTransactionReceipt", ended["transaction_hash"])["status"] == status
    assert (ended["state"], payer.received()) == ("Reverted", (0, 0))
    assert ended["state_reason"].startswith(cause)


def test_a_token_with_a_fee_is_confirmed_with_the_amount_that_arrived(payer):
    payer.set_token_mode(TAKES_FEE)
    paid = payer.final(payer.pay(TOKEN, "100"))
    assert (paid["state"], paid["amount_received"]) == ("Confirmed", "98")
    assert paid["state_reason"].startswith("Only 98 of 100 TOK arrived")
    assert payer.received() == (0, 98 * TOKEN_UNIT)


def test_a_token_that_pays_without_its_event_stays_mined_and_holds_up_nothing(payer):
    payer.set_token_mode(PAYS_SILENTLY)
    silent = payer.pay(TOKEN, "3")
    assert payer.final(payer.pay(COIN, "1"))["state"] == "Confirmed"
    # The later transfer is final, so the block of the silent one is final too.
    unproven = payer.read(silent)
    assert ("Do not pay again" in unproven["state_reason"], unproven["amount_received"]) == (True, None)
    assert (unproven["state"], payer.received()) == ("Mined", (ETHER, 3 * TOKEN_UNIT))

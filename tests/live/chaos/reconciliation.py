"""The comparison of the API's records with the chain, once every transfer should be final."""

from collections import Counter, defaultdict

from tests.live.chaos.payments import SCENARIOS, Payment
from tests.live.chaos.treasury import COIN, DECIMALS, FUNDS, OPEN_STATES, Treasury, base_units


def reconcile(treasury: Treasury, payments: list[Payment], transfers: list[dict]) -> None:
    """Assert that nothing is stuck or paid twice, and that the records explain every wei and token."""
    assert not [each for each in transfers if each["state"] in OPEN_STATES]
    _check_recipients(treasury, payments, transfers)
    for address in treasury.accounts:
        own = [each for each in transfers if each["from"] == address]
        _check_transactions(treasury, address, own)
        _check_balances(treasury, address, own)


def _check_recipients(treasury: Treasury, payments: list[Payment], transfers: list[dict]) -> None:
    by_recipient = defaultdict(list)
    for transfer in transfers:
        if not transfer["fills_gap"]:
            by_recipient[transfer["to"].lower()].append(transfer)
    assert set(by_recipient) == {payment.recipient for payment in payments}
    for payment in payments:
        transfer, *duplicates = by_recipient[payment.recipient]
        assert not duplicates, (payment, transfer, duplicates)
        assert transfer["state"] in SCENARIOS[payment.scenario][1], (payment, transfer)
        expected = payment.units_after_fee if transfer["state"] == "Confirmed" else 0
        received = treasury.balance(payment.recipient, payment.asset)
        assert received == expected, (received, payment, transfer)
        assert base_units(transfer["amount_received"] or 0, payment.asset) == received, (received, transfer)


def _check_transactions(treasury: Treasury, address: str, transfers: list[dict]) -> None:
    """Assert that each used nonce is recorded exactly once, with the chain's hash, block and fee."""
    mined = [each for each in transfers if each["fee_paid"] is not None]
    assert sorted(each["nonce"] for each in mined) == list(range(treasury.nonce(address))), address
    for transfer in mined:
        mined_hash = transfer["replaced_by_hash"] or transfer["transaction_hash"]
        receipt = treasury.chain.ask("eth_getTransactionReceipt", mined_hash)
        assert receipt, transfer
        number, gas, price = (int(receipt[n], 16) for n in ("blockNumber", "gasUsed", "effectiveGasPrice"))
        recorded = transfer["block_number"], transfer["block_hash"], base_units(transfer["fee_paid"], COIN)
        assert recorded == (number, receipt["blockHash"], gas * price), (transfer, receipt)
        returned_false = (
            transfer["token_contract"] and not transfer["replaced_by_hash"] and not receipt["logs"]
        )
        has_failed = receipt["status"] == "0x0" or bool(returned_false)
        assert (transfer["state"] == "Reverted") == has_failed, (transfer, receipt)


def _check_balances(treasury: Treasury, address: str, transfers: list[dict]) -> None:
    spent = Counter()
    for transfer in transfers:
        spent[COIN] += base_units(transfer["fee_paid"] or 0, COIN)
        if transfer["state"] == "Confirmed":
            spent[transfer["asset"]] += base_units(transfer["amount"], transfer["asset"])
    on_chain = {asset: treasury.balance(address, asset) for asset in DECIMALS}
    recorded = {asset: base_units(FUNDS, asset) - spent[asset] for asset in DECIMALS}
    assert recorded == on_chain, (address, recorded, on_chain)
    (shown,) = treasury.stack.api.get(f"/vaults/{treasury.vault_id}/balances", address=address)["data"]
    available = {each["asset"]: base_units(each["available"], each["asset"]) for each in shown["assets"]}
    assert available == on_chain, (shown, on_chain)

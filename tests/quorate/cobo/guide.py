"""The calls of Cobo's guide "Integrate MPC Wallets (Organization-Controlled Wallets)", on regtest."""

from decimal import Decimal

import pytest

from tests.live.sdk_bridge import SdkError
from tests.wire.cobo_bodies import output

CHAIN = "REGTEST_BTC"


def follow_guide(sdk, vault_id, payee, deposit, wait_for):
    """Run the guide. `deposit` pays 1 BTC to an address, and `wait_for` returns a probe's true result."""
    kind = {"wallet_type": "MPC", "wallet_subtype": "Org-Controlled"}
    wallet = sdk.create_wallet(CreateWalletParams=kind | {"name": "Guide", "vault_id": vault_id})["wallet_id"]
    wanted = {"chain_id": CHAIN, "count": 2, "encoding": "ENCODING_BECH32"}
    for name, value in (("encoding", "ENCODING_P2TR"), ("chain_id", "XTN")):
        with pytest.raises(SdkError, match=f'{value}"? is not'):
            sdk.create_address(wallet, CreateAddressRequest=wanted | {name: value})
    _, made = sdk.create_address(wallet, CreateAddressRequest=wanted)
    deposit(made["address"])
    filters = {"types": "Deposit", "statuses": "Confirming, Completed", "wallet_ids": wallet}
    (received,) = wait_for(lambda: sdk.list_transactions(**filters)["data"])
    assert (received["destination"]["address"], received["destination"]["amount"]) == (made["address"], "1")

    source = {"source_type": "Org-Controlled", "wallet_id": wallet}
    body = {"request_id": wallet, "source": source, "token_id": CHAIN, "destination": output(payee, "0.25")}
    estimate = sdk.estimate_fee(EstimateFeeParams=body | {"request_type": "Transfer"})["recommended"]
    body |= {"category_names": ["Suppliers"], "description": "Invoice 17"}
    key = sdk.create_transfer_transaction(TransferParams=body)["transaction_id"]
    wait_for(lambda: sdk.get_transaction_by_id(key)["status"] == "Completed")
    assert (fee := sdk.get_transaction_by_id(key)["fee"]["fee_used"]) == estimate["fee_amount"]
    balances = {
        each["token_id"]: each["balance"] for each in sdk.list_token_balances_for_wallet(wallet)["data"]
    }
    assert Decimal(balances[CHAIN]["available"]) == Decimal("0.75") - Decimal(fee)

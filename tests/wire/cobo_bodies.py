"""Request bodies as Cobo's SDKs send them."""

GWEI = 10**9
TEXT = {"destination_type": "EVM_EIP_191_Signature", "message": "SGVsbG8="}


def source(wallet_id, address, **more):
    return {"source_type": "Org-Controlled", "wallet_id": wallet_id, "address": address, **more}


def group(group_id):
    return {"mpc_used_key_share_holder_group": {"used_key_share_holder_group_id": group_id}}


def output(address, amount="1", **more):
    return {"destination_type": "Address", "account_output": {"address": address, "amount": amount, **more}}


def contract(address, calldata="0x1234", **more):
    return {"destination_type": "EVM_Contract", "address": address, "calldata": calldata, **more}


def fee(price, tip=None, **more):
    """Return a fee with these prices in gwei. Without a tip, it is a legacy fee."""
    if tip is None:
        return {"fee_type": "EVM_Legacy", "token_id": "ETH", "gas_price": str(price * GWEI), **more}
    prices = {"max_fee_per_gas": str(price * GWEI), "max_priority_fee_per_gas": str(tip * GWEI)}
    return {"fee_type": "EVM_EIP_1559", "token_id": "ETH", **prices, **more}


def typed(text="Hello", chain_id=1):
    types = {
        "EIP712Domain": [{"name": "chainId", "type": "uint256"}],
        "Note": [{"name": "text", "type": "string"}],
    }
    data = {"types": types, "primaryType": "Note", "domain": {"chainId": chain_id}, "message": {"text": text}}
    return {"destination_type": "EVM_EIP_712_Signature", "structured_data": data}

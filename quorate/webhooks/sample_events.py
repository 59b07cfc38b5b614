"""Sample data for test events. It has the shape of real events but describes objects that do not exist."""

from typing import Any

# The statuses of a request and of a transaction that fit the last word of an event's type.
_STATUSES = {
    "created": ("PendingKeyHolderConfirmation", "Submitted"),
    "updated": ("KeyGenerating", "Broadcasting"),
    "succeeded": ("Success", "Completed"),
    "failed": ("KeyGeneratingFailed", "Failed"),
}
_TSS_REQUEST: dict[str, Any] = {
    "data_type": "TSSRequest",
    "tss_request_id": "20240711114129000132315000003970",
    "source_key_share_holder_group": None,
    "target_key_share_holder_group_id": "00000000-0000-4000-8000-000000000002",
    "description": "test event",
    "created_timestamp": 1720690000000,
}
_VAULT: dict[str, Any] = {
    "data_type": "MPCVault",
    "vault_id": "00000000-0000-4000-8000-000000000001",
    "project_id": None,
    "name": "test event",
    "type": "Org-Controlled",
    "root_pubkeys": [],
    "created_timestamp": 1720690000000,
}
_TRANSACTION: dict[str, Any] = {
    "data_type": "Transaction",
    "transaction_id": "00000000-0000-4000-8000-000000000003",
    "wallet_id": "00000000-0000-4000-8000-000000000004",
    "type": "Withdrawal",
    "creditable": False,
    "chain_id": "SETH",
    "token_id": "SETH",
    "source": {"source_type": "Org-Controlled", "wallet_id": "00000000-0000-4000-8000-000000000004"},
    "destination": {
        "destination_type": "Address",
        "account_output": {"address": f"0x{0:040}", "amount": "0"},
    },
    "initiator_type": "API",
    "created_timestamp": 1720690000000,
    "updated_timestamp": 1720690000000,
}


def sample_data(type: str) -> dict[str, Any]:
    """Return the data for a test event of the given type. The field `test` marks it as a test."""
    action = type.rpartition(".")[2]
    if ".tss_request." in type:
        kind = "Refresh" if type.startswith("quorate.") else "KeyGen"
        data = _TSS_REQUEST | {"type": kind, "status": _STATUSES[action][0]}
    elif type.startswith("mpc_vaults."):
        data = _VAULT
    elif type.startswith("wallets.transaction."):
        data = _TRANSACTION | {"status": _STATUSES[action][1]}
    else:
        data = {"data_type": "Test"}
    return data | {"test": True}

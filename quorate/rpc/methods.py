"""The supported JSON-RPC methods: those that are handled here, and those that are proxied to the provider."""

import json
import re
from collections.abc import Callable, Mapping
from typing import Any

from chains.addresses import evm_checksum_address
from chains.decoders.effects import DecodeError
from chains.decoders.eip712 import TypedData
from chains.schemes import ECDSA
from chains.wallet_chains import personal_sign_message
from product import VERSION
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider, parse_quantity
from quorate.evm.transfers import queue
from quorate.rpc import deduplication, signing_requests, transactions
from quorate.rpc.context import RpcContext
from quorate.rpc.errors import INVALID_PARAMS, NO_METHOD, RpcError
from quorate.rpc.payments import PendingPayment
from quorate.rpc.signing_requests import PendingSignature
from tss.nodes import key_risk
from vaults.errors import as_api_errors
from wire.address_list import DEFAULT_COUNT
from wire.intents.sign_batch import EVM_TYPED, RAW, SignBatch, SignPayload
from wire.signing.transfer_request import parse_address

# These methods are read-only and reveal nothing about the RPC provider itself.
_PROXIED_METHODS = frozenset({
    "eth_blobBaseFee", "eth_blockNumber", "eth_call", "eth_createAccessList", "eth_estimateGas",
    "eth_feeHistory", "eth_gasPrice", "eth_getBalance", "eth_getBlockByHash", "eth_getBlockByNumber",
    "eth_getBlockReceipts", "eth_getBlockTransactionCountByHash", "eth_getBlockTransactionCountByNumber",
    "eth_getCode", "eth_getLogs", "eth_getProof", "eth_getStorageAt",
    "eth_getTransactionByBlockHashAndIndex", "eth_getTransactionByBlockNumberAndIndex",
    "eth_getTransactionByHash", "eth_getTransactionReceipt",
    "eth_maxPriorityFeePerGas",
})  # fmt: skip
_ADDRESS = re.compile("0[xX]([0-9a-fA-F]{40})")
Parameters = list[Any]


def dispatch(context: RpcContext, method: str, parameters: Parameters) -> Any:
    """Run a method, and return its result or a `PendingResult`. Raises `RpcError` or ServiceError."""
    if method in _LOCAL_METHODS:
        required, handler = _LOCAL_METHODS[method]
        if len(parameters) < required:
            raise RpcError(INVALID_PARAMS, f"Too few parameters: the method {method} requires {required}.")
        return handler(context, parameters)
    if method not in _PROXIED_METHODS:
        raise RpcError(NO_METHOD, f"The method {method} does not exist or is not supported.")
    # An API client chooses these requests, so their failures must not pause a URL for transfers.
    result = RpcProvider(context.chain_id, "clients").forward(lambda result: result, method, parameters)
    if method == "eth_getTransactionReceipt" and result:
        deduplication.mark_receipt_read(context, str(parameters[0]))
    return result


def _accounts(context: RpcContext, _: Parameters) -> list[str]:
    key_risk.release_addresses(context.key.vault)
    return [sender.address for sender in accounts.list_senders(context.key.vault, DEFAULT_COUNT)]


def _transaction_count(context: RpcContext, parameters: Parameters) -> str:
    """Handle eth_getTransactionCount. The pending count includes the transfers in the coordinator's queue.

    Clients take their next nonce from it, and the provider knows nothing of transfers that await approval.
    """
    count = RpcProvider(context.chain_id).forward(parse_quantity, "eth_getTransactionCount", parameters)
    if parameters[1:] == ["pending"] and (digits := _ADDRESS.fullmatch(str(parameters[0]))):
        address = evm_checksum_address(bytes.fromhex(digits[1]))
        rows = context.key.vault.evm_accounts.filter(chain_id=context.chain_id)
        count = queue.next_free_nonce(rows.filter(address=address).first(), count)
    return hex(count)


def _personal_sign(context: RpcContext, parameters: Parameters) -> PendingSignature:
    """Handle personal_sign, whose parameters are the message and then the address."""
    return _sign_text(context, parameters[0], parameters[1])


def _eth_sign(context: RpcContext, parameters: Parameters) -> PendingSignature:
    """Handle eth_sign, whose parameters are the address and then the message."""
    return _sign_text(context, parameters[1], parameters[0])


def _sign_text(context: RpcContext, text: Any, address: Any) -> PendingSignature:
    """Request the EIP-191 signature of `text`, which is hex if it starts with 0x and plain text otherwise."""
    if not isinstance(text, str):
        raise RpcError(INVALID_PARAMS, "The message must be a string.")
    data = transactions.parse_hex(text, "message") if text.startswith("0x") else text.encode()
    return _request_signature(context, RAW, personal_sign_message(data), address, "keccak256")


def _sign_typed_data(context: RpcContext, parameters: Parameters) -> PendingSignature:
    """Request the signature of EIP-712 typed data, which clients send as an object or as a JSON string."""
    document = parameters[1]
    text = document if isinstance(document, str) else json.dumps(document)
    try:
        chain_id = TypedData.parse(text.encode()).domain.get("chainId", context.chain_id)
    except DecodeError as error:
        raise RpcError(INVALID_PARAMS, f"The typed data is invalid: {error}.") from None
    # EIP-712 tells a wallet to refuse this. A signature for a test chain must not be valid on a real one.
    if chain_id != context.chain_id:
        message = f"The typed data is for chain {chain_id!r}, but the URL is for chain {context.chain_id}."
        raise RpcError(INVALID_PARAMS, message)
    return _request_signature(context, EVM_TYPED, text.encode(), parameters[0])


def _request_signature(
    context: RpcContext, kind: str, data: bytes, address: Any, hash: str = ""
) -> PendingSignature:
    with as_api_errors():
        signer = accounts.find_sender(context.key.vault, parse_address(address, "address"), "address")
    batch = SignBatch(ECDSA, hash, (), (SignPayload(kind, data, signer.path),))
    return PendingSignature(signing_requests.request_signature(context, batch))


def _sign_transaction(context: RpcContext, parameters: Parameters) -> PendingSignature:
    return PendingSignature(signing_requests.request_signed_transaction(context, parameters[0]))


# The number of required parameters and the handler of each method.
_LOCAL_METHODS: Mapping[str, tuple[int, Callable[[RpcContext, Parameters], Any]]] = {
    "eth_accounts": (0, _accounts),
    "eth_requestAccounts": (0, _accounts),
    "eth_chainId": (0, lambda context, _: hex(context.chain_id)),
    "net_version": (0, lambda context, _: str(context.chain_id)),
    "web3_clientVersion": (0, lambda *_: f"Quorate/{VERSION}"),
    "eth_getTransactionCount": (1, _transaction_count),
    "eth_sendTransaction": (1, lambda context, parameters: PendingPayment(context, parameters[0])),
    "eth_signTransaction": (1, _sign_transaction),
    "personal_sign": (2, _personal_sign),
    "eth_sign": (2, _eth_sign),
    "eth_signTypedData": (2, _sign_typed_data),
    "eth_signTypedData_v4": (2, _sign_typed_data),
}

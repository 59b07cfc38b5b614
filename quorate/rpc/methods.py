"""The supported JSON-RPC methods: those that are handled here, and those that are proxied to the provider."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from chains.schemes import ECDSA
from chains.wallet_chains import evm_text
from product import VERSION
from quorate.rpc import submissions, transactions
from quorate.rpc.errors import INVALID_PARAMS, NO_METHOD, RpcError
from quorate.rpc.models import Asked
from quorate.rpc.provider import Chain
from quorate.rpc.submissions import Call
from wire.address_list import DEFAULT_COUNT
from wire.sign_batch import EVM_TYPED, RAW, Batch, Payload

# These methods are read-only and reveal nothing about the RPC provider itself.
_PASSED_ON = frozenset({
    "eth_blobBaseFee", "eth_blockNumber", "eth_call", "eth_createAccessList", "eth_estimateGas",
    "eth_feeHistory", "eth_gasPrice", "eth_getBalance", "eth_getBlockByHash", "eth_getBlockByNumber",
    "eth_getBlockReceipts", "eth_getBlockTransactionCountByHash", "eth_getBlockTransactionCountByNumber",
    "eth_getCode", "eth_getLogs", "eth_getProof", "eth_getStorageAt",
    "eth_getTransactionByBlockHashAndIndex", "eth_getTransactionByBlockNumberAndIndex",
    "eth_getTransactionByHash", "eth_getTransactionCount", "eth_getTransactionReceipt",
    "eth_maxPriorityFeePerGas",
})  # fmt: skip
Parameters = list[Any]


def answer(context: Call, method: str, parameters: Parameters) -> Any:
    """Run a JSON-RPC method, and return its result or an `Asked` record to wait for. Raises `RpcError`."""
    if method in _OWN:
        required, handler = _OWN[method]
        if len(parameters) < required:
            raise RpcError(INVALID_PARAMS, f"{method} needs {required} parameters")
        return handler(context, parameters)
    if method not in _PASSED_ON:
        raise RpcError(NO_METHOD, f"{method} does not exist here")
    result = Chain(context.chain_id).ask(method, parameters)
    if method == "eth_getTransactionReceipt" and result:
        submissions.learnt(context, str(parameters[0]))
    return result


def _accounts(context: Call, _: Parameters) -> list[str]:
    return [each.address for each in transactions.accounts(context.key.vault, DEFAULT_COUNT)]


def _personal_sign(context: Call, parameters: Parameters) -> Asked:
    return _sign_text(context, parameters[0], parameters[1])


def _sign(context: Call, parameters: Parameters) -> Asked:
    return _sign_text(context, parameters[1], parameters[0])


def _sign_text(context: Call, text: Any, address: Any) -> Asked:
    """Request the EIP-191 signature of `text`, which is hex if it starts with 0x and plain text otherwise."""
    if not isinstance(text, str):
        raise RpcError(INVALID_PARAMS, "the message must be text")
    data = transactions.content(text, "message") if text.startswith("0x") else text.encode()
    return _signed(context, RAW, evm_text(data), address, "keccak256")


def _sign_typed(context: Call, parameters: Parameters) -> Asked:
    """Request the signature of EIP-712 typed data, which clients send as an object or as a JSON string."""
    document = parameters[1]
    text = document if isinstance(document, str) else json.dumps(document)
    return _signed(context, EVM_TYPED, text.encode(), parameters[0])


def _signed(context: Call, kind: str, data: bytes, address: Any, hash: str = "") -> Asked:
    path = transactions.account(context.key.vault, str(address)).path
    return submissions.sign(context, Batch(ECDSA, hash, (), (Payload(kind, data, path),)))


# The number of required parameters and the handler of each method.
_OWN: Mapping[str, tuple[int, Callable[[Call, Parameters], Any]]] = {
    "eth_accounts": (0, _accounts),
    "eth_requestAccounts": (0, _accounts),
    "eth_chainId": (0, lambda call, _: hex(call.chain_id)),
    "net_version": (0, lambda call, _: str(call.chain_id)),
    "web3_clientVersion": (0, lambda *_: f"Quorate/{VERSION}"),
    "eth_sendTransaction": (1, lambda call, parameters: submissions.pay(call, parameters[0])),
    "eth_signTransaction": (1, lambda call, parameters: submissions.sign_payment(call, parameters[0])),
    "personal_sign": (2, _personal_sign),
    "eth_sign": (2, _sign),
    "eth_signTypedData": (2, _sign_typed),
    "eth_signTypedData_v4": (2, _sign_typed),
}

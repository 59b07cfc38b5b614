"""The methods of JSON-RPC that are answered here, and those that are passed on to the chain's node."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from product import VERSION
from rpc import asking, payment
from rpc.asking import Call
from rpc.chain import Chain
from rpc.errors import INVALID_PARAMS, NO_METHOD, RpcError
from rpc.models import Asked
from wire.address_list import DEFAULT_COUNT
from wire.batch import EVM_TYPED, RAW, Batch, Payload
from wire.chains import evm_text
from wire.schemes import ECDSA

# None of them changes anything, or tells of the node itself.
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


def answer(call: Call, method: str, parameters: Parameters) -> Any:
    """The result, or what was Asked for and has to be waited for. Raises RpcError."""
    if method in _OWN:
        needed, act = _OWN[method]
        if len(parameters) < needed:
            raise RpcError(INVALID_PARAMS, f"{method} needs {needed} parameters")
        return act(call, parameters)
    if method not in _PASSED_ON:
        raise RpcError(NO_METHOD, f"{method} does not exist here")
    result = Chain(call.chain_id).ask(method, parameters)
    if method == "eth_getTransactionReceipt" and result:
        asking.learnt(call, str(parameters[0]))
    return result


def _accounts(call: Call, _: Parameters) -> list[str]:
    return [each.address for each in payment.accounts(call.key.vault, DEFAULT_COUNT)]


def _personal_sign(call: Call, parameters: Parameters) -> Asked:
    return _sign_text(call, parameters[0], parameters[1])


def _sign(call: Call, parameters: Parameters) -> Asked:
    return _sign_text(call, parameters[1], parameters[0])


def _sign_text(call: Call, text: Any, address: Any) -> Asked:
    """text: hex after 0x, else as it stands."""
    if not isinstance(text, str):
        raise RpcError(INVALID_PARAMS, "the message must be text")
    data = payment.content(text, "message") if text.startswith("0x") else text.encode()
    return _signed(call, RAW, evm_text(data), address, "keccak256")


def _sign_typed(call: Call, parameters: Parameters) -> Asked:
    """Some send the document as an object, others as its text."""
    document = parameters[1]
    text = document if isinstance(document, str) else json.dumps(document)
    return _signed(call, EVM_TYPED, text.encode(), parameters[0])


def _signed(call: Call, kind: str, data: bytes, address: Any, hash: str = "") -> Asked:
    path = payment.account(call.key.vault, str(address)).path
    return asking.sign(call, Batch(ECDSA, hash, (), (Payload(kind, data, path),)))


# How many parameters each needs, and what answers it.
_OWN: Mapping[str, tuple[int, Callable[[Call, Parameters], Any]]] = {
    "eth_accounts": (0, _accounts),
    "eth_requestAccounts": (0, _accounts),
    "eth_chainId": (0, lambda call, _: hex(call.chain_id)),
    "net_version": (0, lambda call, _: str(call.chain_id)),
    "web3_clientVersion": (0, lambda *_: f"Quorate/{VERSION}"),
    "eth_sendTransaction": (1, lambda call, parameters: asking.pay(call, parameters[0])),
    "eth_signTransaction": (1, lambda call, parameters: asking.sign_payment(call, parameters[0])),
    "personal_sign": (2, _personal_sign),
    "eth_sign": (2, _sign),
    "eth_signTypedData": (2, _sign_typed),
    "eth_signTypedData_v4": (2, _sign_typed),
}

"""Builders for contract calls, user operations and logins, and an address book that lists their contracts."""

import json
from dataclasses import replace

from chains.addresses import ethereum_address, evm_checksum_address
from chains.decoders.abi_types import ARRAY, TUPLE, AbiFunction
from chains.decoders.smart_accounts import ENTRY_POINT_07
from tests.chains.evm_builders import BOOK as PAYMENT_BOOK
from tests.chains.evm_builders import ETH, PAYEE_TEXT, USDC_TEXT, transaction
from tests.wire.builders import EXPECTED
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.policy.address_book import NamedContract, NamedRecipient, NamedToken

PATH = (0, 1)
OWN = ethereum_address(EXPECTED[0].extended().derive(PATH).key)
WETH = "0xC02aaA39b223FE8D0A0e5C4F27eAD9083C756Cc2"
SAVINGS, POOL, ACCOUNT, PAYMASTER, STRANGER = (evm_checksum_address(bytes([each]) * 20) for each in b"abcde")
BOOK = replace(
    PAYMENT_BOOK,
    payees=(*PAYMENT_BOOK.payees, NamedRecipient("operations", "chain 1", ACCOUNT)),
    tokens=(*PAYMENT_BOOK.tokens, NamedToken("chain 1", SAVINGS, "sUSDC", 6)),
    contracts=(
        NamedContract("WETH", "chain 1", WETH),
        NamedContract("Savings", "chain 1", SAVINGS, asset="USDC"),
        NamedContract("Pool", "chain 1", POOL),
        NamedContract("Sponsor", "chain 1", PAYMASTER),
    ),
)
SUPPLY = "supply(address asset, uint256 amount, address onBehalfOf, uint16 referralCode)"
SUPPLY_ENTRY = {
    "contract": "Pool",
    "function": SUPPLY,
    "arguments": {
        "asset": "token",
        "amount": "amount in argument asset",
        "onBehalfOf": "vault",
        "referralCode": "any",
    },
}
SPONSORED = {
    "paymaster": PAYMASTER,
    "paymasterVerificationGasLimit": 60_000,
    "paymasterPostOpGasLimit": 40_000,
}


def encode(signature, *arguments):
    """Encode call data with the Solidity ABI. Addresses are hex or bytes."""
    function = AbiFunction.parse(signature)
    return function.selector + _encode_value(function.parameters, arguments)


def _encode_value(type, value):
    prefix = len(value).to_bytes(32) if type.kind in ("bytes", ARRAY) and type.length is None else b""
    if type.kind.startswith("bytes"):
        return prefix + value + bytes(-len(value) % 32)
    if type.kind not in (ARRAY, TUPLE):
        number = int(value, 16) if isinstance(value, str) else value
        return number.rjust(32, b"\0") if isinstance(number, bytes) else (number % 2**256).to_bytes(32)
    types = [type.element] * len(value) if type.kind == ARRAY else [each for _, each in type.members]
    head, tail, size = b"", b"", sum(each.head_size for each in types)
    for each, member in zip(types, value, strict=True):
        encoded = _encode_value(each, member)
        head += (size + len(tail)).to_bytes(32) if each.is_dynamic else encoded
        tail += encoded * each.is_dynamic
    return prefix + head + tail


def call(contract, signature, *arguments, value=0, suffix=b"", **options):
    """Return a transaction that calls a function."""
    return transaction(bytes.fromhex(contract[2:]), encode(signature, *arguments) + suffix, value, **options)


def supply(amount=100, receiver=OWN, token=USDC_TEXT, **options):
    return call(POOL, SUPPLY, token, amount * 10**6, receiver, 0, **options)


def execute(target, value=0, data=b""):
    """Return the call data with which a smart account makes one call."""
    return encode("execute(address,uint256,bytes)", target, value, data)


def user_operation(data=None, entry_point=ENTRY_POINT_07, **fields):
    """Return a user operation whose fee is at most 0.004 ETH. By default, it pays 1 ETH to the payee."""
    operation = {
        "sender": ACCOUNT,
        "nonce": "0x7",
        "callData": f"0x{(execute(PAYEE_TEXT, 10**18) if data is None else data).hex()}",
        "callGasLimit": hex(100_000),
        "verificationGasLimit": hex(250_000),
        "preVerificationGas": hex(50_000),
        "maxFeePerGas": hex(10**10),
        "maxPriorityFeePerGas": hex(10**9),
    }
    return {"chainId": 1, "entryPoint": entry_point, "userOperation": operation | fields}


def login(origin="app.example.com", account=OWN, uri="https://app.example.com/login", more=""):
    """Return a Sign-In with Ethereum text."""
    return (
        f"{origin} wants you to sign in with your Ethereum account:\n{account}\n\nWelcome back.\n\n"
        f"URI: {uri}\nVersion: 1\nChain ID: 1\nNonce: 32891756\nIssued At: 2026-09-30T16:25:24Z{more}"
    )


def batch_of(*contents):
    """Return a batch of messages (bytes), personal messages (str), typed data and user operations (dict)."""

    def to_payload(content):
        if isinstance(content, dict):
            return SignPayload(
                "evm-typed" if "types" in content else "evm-userop", json.dumps(content).encode(), PATH
            )
        if isinstance(content, str):
            content = b"\x19Ethereum Signed Message:\n%d%s" % (len(content.encode()), content.encode())
        return SignPayload("raw", content, PATH)

    batch = SignBatch("ecdsa", "keccak256", (), tuple(map(to_payload, contents)))
    return complete_new_batch(batch, EXPECTED[0].extended())


WRAP, UNWRAP = call(WETH, "deposit()", value=ETH), call(WETH, "withdraw(uint256)", 5 * ETH)


def savings(function, amount=100, receiver=OWN, **options):
    owner = [OWN] * (function in ("withdraw", "redeem"))
    signature = f"{function}(uint256,address{',address' * len(owner)})"
    return call(SAVINGS, signature, amount * 10**6, receiver, *owner, **options)

"""Builders for Ethereum transactions as wallets make them, for tests that display or check transactions."""

from collections.abc import Sequence

from chains.decoders import rlp
from mpc.message_hash import hash_message
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

USDC = bytes.fromhex("a0b86991c6218b36c1d19d4a2e9eb0ce3606eb48")
USDC_TEXT = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"
PAYEE = bytes.fromhex("52908400098527886e0f7030069857d2e4169ee7")
PAYEE_TEXT = "0x52908400098527886E0F7030069857D2E4169EE7"


# An address book that names these addresses.
BOOK = AddressBook(
    (NamedRecipient("payroll", "chain 1", PAYEE_TEXT),), (NamedToken("chain 1", USDC_TEXT, "USDC", 6),)
)
SIGNED_TRANSACTION = (
    "f86c098504a817c800825208943535353535353535353535353535353535353535880de0b6b3a76400008025"
    "a028ef61340bd939bc2195fe537567866003e1a15d3c71ff63e1590620aa636276"
    "a067cbe9d8997f761aecb703304b3800ccf555c9f3dc64214b297fb1966a3b6d83"
)
ETH, GWEI = 10**18, 10**9


def transaction(to: bytes, data: bytes = b"", value: int = 0, chain: int = 1, nonce: int = 7) -> bytes:
    """Return a type 2 transaction with 100,000 gas at a maximum of 40 gwei."""
    numbers = [chain, nonce, 10**9, 40 * 10**9, 100_000]
    return b"\x02" + rlp.encode([*map(rlp.encode_integer, numbers), to, rlp.encode_integer(value), data, []])


def abi_call(signature: str, *arguments: int | bytes | Sequence[int]) -> bytes:
    """Encode call data with the Solidity ABI. Addresses are given as integers."""
    head, tail = b"", b""
    for each in arguments:
        if isinstance(each, int):
            head += each.to_bytes(32)
            continue
        head += (32 * len(arguments) + len(tail)).to_bytes(32)
        if isinstance(each, bytes):
            tail += len(each).to_bytes(32) + each + bytes(-len(each) % 32)
        else:
            tail += b"".join(number.to_bytes(32) for number in (len(each), *each))
    return hash_message("keccak256", signature.encode())[:4] + head + tail


def usdc_transfer(amount: int = 12_500_000_000) -> bytes:
    """Return a transfer of USDC, which has 6 decimals."""
    return transaction(USDC, abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), amount))


def transaction_with_fee(fee, chain=1, nonce=7):
    """Pay nothing to payroll, with this fee for whoever builds the block."""
    price = fee // 100_000
    return b"\x02" + rlp.encode(
        [*map(rlp.encode_integer, (chain, nonce, price, price, 100_000)), PAYEE, b"", b"", []]
    )


def token_transfer(to, amount=10**6):
    return transaction(USDC, abi_call("transfer(address,uint256)", int(to, 16), amount))

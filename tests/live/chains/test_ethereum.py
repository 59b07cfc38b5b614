"""Ethereum (anvil) accepts the transactions that a vault signs."""

from dataclasses import replace
from hashlib import sha256
from typing import Any

import pytest

from chains.decoders import rlp
from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, abi_call
from tests.live.chains.conftest import LiveVault
from tests.live.chains.ethereum import AnvilChain

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

# Commitment to a blob of zeros, and each proof of it: the curve's point at infinity.
NOTHING = b"\xc0" + bytes(47)
GWEI, ETHER = 10**9, 10**18
TOKEN = "@openzeppelin/contracts/build/contracts/ERC20PresetFixedSupply.json"


class EthereumPayer:
    """The vault's account, with money."""

    def __init__(self, vault: LiveVault, ethereum: AnvilChain) -> None:
        self._vault, self._ethereum = vault, ethereum
        shown = vault.address("eth")
        self.path, self.address = shown["path"], shown["address"]
        self.account = bytes.fromhex(self.address[2:])
        ethereum.fund(self.address)

    def payment(self, type: int = 2, **changes: Any) -> EvmTransaction:
        """0.01 ETH, with the account's next nonce."""
        nonce = int(self._ethereum.ask("eth_getTransactionCount", self.address, "latest"), 16)
        payment = EvmTransaction(type, nonce, 40 * GWEI, 100_000, PAYEE, ETHER // 100, b"", chain_id=1)
        return replace(payment, **changes)

    def signed(self, *payments: EvmTransaction) -> list[bytes]:
        """Ready to send."""
        items = [{"message": each.encode().hex(), "path": self.path} for each in payments]
        signed = self._vault.sign(scheme="ecdsa", hash="keccak256", items=items)
        return [bytes.fromhex(each["transaction"]) for each in signed]


@pytest.fixture(scope="module")
def payer(vault: LiveVault, ethereum: AnvilChain) -> EthereumPayer:
    return EthereumPayer(vault, ethereum)


def test_a_payment_of_each_type_is_mined(payer: EthereumPayer, ethereum: AnvilChain) -> None:
    """But for type 3, below."""
    from eth_account import Account

    stranger = Account.create()
    handed = stranger.sign_authorization({"chainId": 1, "address": PAYEE, "nonce": 0})
    numbers = handed.chain_id, handed.nonce, handed.y_parity, handed.r, handed.s
    chain, *rest = map(rlp.encode_integer, numbers)
    first = payer.payment()
    payments = [
        replace(first, type=0, chain_id=None),
        replace(first, type=0),
        replace(first, type=1, access_list=((PAYEE, (bytes(32),)),)),
        replace(first, type=2, tip=GWEI),
        replace(first, type=4, authorizations=((chain, PAYEE, *rest),)),
    ]
    payments = [replace(each, nonce=first.nonce + number) for number, each in enumerate(payments)]
    before = ethereum.balance(PAYEE_TEXT)
    for payment, transaction in zip(payments, payer.signed(*payments), strict=True):
        receipt = ethereum.send(transaction)
        assert (receipt["type"], receipt["from"]) == (hex(payment.type), payer.address.lower())
    assert ethereum.balance(PAYEE_TEXT) - before == len(payments) * first.value
    assert ethereum.ask("eth_getCode", stranger.address, "latest") == f"0xef0100{PAYEE.hex()}"


@pytest.mark.campaign  # anvil computes for ten seconds before it looks at its first blob
def test_a_payment_with_a_blob_is_mined(payer: EthereumPayer, ethereum: AnvilChain) -> None:
    hashes = (b"\1" + sha256(NOTHING).digest()[1:],)
    (transaction,) = payer.signed(payer.payment(type=3, blob_price=GWEI, blobs=hashes))
    # As nodes pass it on (EIP-7594): version, blobs, commitments, proofs of their cells.
    blob = b"\1", [bytes(4096 * 32)], [NOTHING], [NOTHING] * 128
    receipt = ethereum.send(b"\3" + rlp.encode([rlp.decode(transaction[1:]), *blob]))
    assert receipt["type"] == "0x3"


def test_a_signed_erc20_transfer_credits_its_recipient(payer: EthereumPayer, ethereum: AnvilChain) -> None:
    token = ethereum.deploy(TOKEN, b"Token", b"TKN", 10**9, int.from_bytes(payer.account))
    transfer = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 12_500)
    (transaction,) = payer.signed(payer.payment(to=token, value=0, data=transfer))
    ethereum.send(transaction)
    assert ethereum.read(token, "balanceOf(address)", int.from_bytes(PAYEE)) == 12_500


def test_a_stuck_payment_is_cancelled_by_a_replacement_and_pays_nothing(
    vault: LiveVault, payer: EthereumPayer, ethereum: AnvilChain
) -> None:
    items = [{"message": payer.payment().encode().hex(), "path": payer.path}]
    paid = vault.ask("Sign", sign={"scheme": "ecdsa", "hash": "keccak256", "items": items})
    before = ethereum.balance(PAYEE_TEXT)
    ethereum.ask("evm_setAutomine", False)
    try:
        stuck = ethereum.broadcast(bytes.fromhex(paid["signed"][0]["transaction"]))
        path = f"/requests/{paid['tss_request_id']}/replace"
        made = vault.finished(vault.stack.api.post(path, {"call_off": True, "rise": 10}))
        nothing = ethereum.broadcast(bytes.fromhex(made["signed"][0]["transaction"]))
        ethereum.ask("evm_mine")
    finally:
        ethereum.ask("evm_setAutomine", True)
    assert ethereum.ask("eth_getTransactionReceipt", stuck) is None
    assert ethereum.ask("eth_getTransactionReceipt", nothing)["status"] == "0x1"
    assert ethereum.balance(PAYEE_TEXT) == before

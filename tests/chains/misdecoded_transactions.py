"""Transactions that release 0.2.0 decoded wrongly, for tests of decoders, spending tiers and the verifier."""

import json
from dataclasses import replace

from chains.decoders.solana import SolanaMessage
from chains.decoders.solana_message import Instruction
from mpc.base58 import b58decode
from tests.chains.decoders.solana_samples import NEWEST, TRANSFER
from tests.chains.evm_builders import abi_call, transaction
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.chains.safe_builders import SAFE, TO, multi_send_entry, safe_exec_call
from tests.wire.builders import EXPECTED
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload
from wire.policy.address_book import AddressBook, NamedToken
from wire.policy.vault_policy import SpendingTier

BTC = 10**8
MULTI_SEND_150 = 0xA83C336B20401AF773B6219BA5027174338D1836
SENDER, RECIPIENT = (
    "cosmos150rtrmj2f8vl9tem8qpfw36ylw5jg9j2nr2fee",
    "cosmos1rnl0x4c644dlzct5a8fej29drft3va5n37fvru",
)
# Three approvals above 10 of any coin.
TIERS = {
    "book": AddressBook((), (NamedToken("cosmoshub-4 (Cosmos)", "uatom", "ATOM", 6),)),
    "spending": (SpendingTier(dict.fromkeys(("ATOM", "BTC", "ETH", "SOL"), 10 * 10**36), 3),),
}


def with_budget(*instructions: tuple[bytes, bytes], transfer: bytes = TRANSFER) -> bytes:
    """Return a transfer of 1.5 SOL after compute budget instructions, each given as accounts and data."""
    plain = SolanaMessage.parse(transfer)
    budget = (Instruction(3, accounts, data) for accounts, data in instructions)
    accounts = (*plain.accounts, b58decode("ComputeBudget111111111111111111111111111111"))
    changes = {"read_only": b"\0\2", "accounts": accounts, "instructions": (*budget, *plain.instructions)}
    return replace(plain, **changes).encode()


def amino(amount: str = "900000000000", **changes: object) -> bytes:
    """Return a payment in SIGN_MODE_LEGACY_AMINO_JSON. `changes` override members of the document."""
    sent = {"amount": [{"amount": amount, "denom": "uatom"}], "from_address": SENDER, "to_address": RECIPIENT}
    document = {
        "account_number": "12",
        "chain_id": "cosmoshub-4",
        "fee": {"amount": [{"amount": "5000", "denom": "uatom"}], "gas": "200000"},
        "memo": "",
        "msgs": [{"type": "cosmos-sdk/MsgSend", "value": sent}],
        "sequence": "3",
    }
    return json.dumps(document | changes, separators=(",", ":"), sort_keys=True).encode()


def single_item_batch(message: bytes, scheme: str = "ecdsa", hash: str = "keccak256") -> SignBatch:
    return SignBatch(scheme, hash, (BatchItem(message, (0, 1)),))


def bitcoin_batch(coins: list[Coin], change: Coin) -> SignBatch:
    """Return a payment of 1 BTC."""
    root = EXPECTED[0].extended()
    psbt = payment(root, coins, [(BTC, PAYEE), change])
    return complete_new_batch(SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize()),)), root)


def multi_send_call(*steps: bytes, library: int = MULTI_SEND_150) -> bytes:
    """Return the call data that makes a Safe run these packed calls."""
    return safe_exec_call(library, abi_call("multiSend(bytes)", b"".join(steps)), operation=1)


# 1,400 SOL at the highest unit limit.
PRICE = b"\3" + (10**12).to_bytes(8, "little")
_NO_ITEMS = abi_call("safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)", TO, TO, [], [], b"")
# Release 0.2.0 put these below the tier, and they are above it.
UNDERSTATED = {
    "priority fee": single_item_batch(with_budget((b"", PRICE + b"\0")), "ed25519", "none"),
    "price in version 1": single_item_batch(with_budget((b"", PRICE), transfer=NEWEST), "ed25519", "none"),
    "budget instruction": single_item_batch(with_budget((b"", b"\x09")), "ed25519", "none"),
    "amino": single_item_batch(amino(), hash="sha256"),
    "dust": bitcoin_batch(
        [Coin(50 * BTC), Coin(600, path="m/84/0/7/0/0")], Coin(49 * BTC, path="m/84/0/7/1/0")
    ),
    "far index": bitcoin_batch([Coin(50 * BTC)], Coin(49 * BTC, place="1/999999")),
    "no items": single_item_batch(transaction(SAFE, _NO_ITEMS)),
    "empty batch": single_item_batch(
        transaction(SAFE, multi_send_call(library=0x9641D764FC13C8B624C04430C7356C1C7C8102E2))
    ),
}
# Release 0.2.0 put these above the tier, and they are below it.
OVERSTATED = {
    "Core's change": bitcoin_batch([Coin(50 * BTC)], Coin(49 * BTC, "p2sh-p2wpkh", "1/0")),
    "Safe 1.5.0": single_item_batch(transaction(SAFE, multi_send_call(multi_send_entry(0, TO, 10**18, b"")))),
}


def tier_approvals(policy, intent):
    tiers = policy.list_exceeded_tiers(
        each for payload in intent.decoded_payloads for each in payload.effects
    )
    return max((tier.approvals for tier in tiers), default=0)

"""The sender and the nonce of a payload that is signed.

The sender is derived from the intent's root key and the signing path, which every node checks against its own
share. An address that the payload only claims is never shown as the sender.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from chains import addresses
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders import cosmos_amino
from chains.decoders.cosmos import CosmosTransaction
from chains.decoders.effects import OperationEffect, PaymentEffect
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import parse_transaction
from chains.decoders.solana import SolanaMessage
from chains.decoders.tron import TronTransaction
from chains.schemes import ECDSA
from mpc.base58 import b58encode
from mpc.bip445 import tweaked_key
from mpc.xpub import path_text
from wire.intents.intent import ExpectedKey
from wire.intents.payloads import DecodedMessage, DecodedPayload
from wire.intents.sign_batch import SignBatch
from wire.summaries.facts import Fact

THIS_VAULT = "This vault"


@dataclass(frozen=True)
class Origin:
    """The rows that say who signs a payload, and the row of its nonce if its chain has nonces."""

    senders: tuple[Fact, ...]
    nonce: Fact | None = None

    @property
    def address(self) -> str:
        """Return the address of the first sender, which on an EVM chain is the only one."""
        return self.senders[0].address if self.senders else ""

    def is_sender(self, address: str) -> bool:
        return any(sender.address == address for sender in self.senders)


def find_origin(batch: SignBatch, root: ExpectedKey, payload: DecodedPayload) -> Origin:
    """Return the sender and the nonce of a payload. Raises `MPCError` for an invalid tweak."""
    if isinstance(payload, BitcoinSpend):
        return Origin(tuple(map(_sender, dict.fromkeys(_input_addresses(payload)))))
    (item,) = payload.items
    key = root.child_key(item.path, batch.derivation_rule)
    is_message = isinstance(payload, DecodedMessage)
    match parse_transaction(batch.scheme, batch.hash, item.message) if is_message else None:
        case EvmTransaction(nonce=nonce):
            return Origin((_sender(addresses.ethereum_address(key)),), Fact("Nonce", str(nonce)))
        case SolanaMessage() as message:
            return Origin((_sender(b58encode(key)),), _solana_nonce(message))
        case TronTransaction():
            return Origin((_sender(addresses.tron_address(key)),))
        case CosmosTransaction(sequence=sequence):
            if origin := _cosmos_origin(key, payload, sequence):
                return origin
        case None if is_message and batch.scheme == ECDSA:
            # The only message that has a payer without being a binary transaction is amino JSON.
            if origin := _cosmos_origin(key, payload, cosmos_amino.find_sequence(payload.data)):
                return origin
    if (batch.scheme, batch.hash) == (ECDSA, "keccak256"):
        return Origin((Fact("Signer", THIS_VAULT, addresses.ethereum_address(key)),))
    name = f"{THIS_VAULT}, {path_text(item.path)}"
    if item.tweaks:
        tweaked = tweaked_key(key, item.tweaks).Q.encoded.hex()
        return Origin((Fact("Signing key", name, tweaked, "Tweaked, so it may be another key of the vault"),))
    return Origin((Fact("Signing key", name, key.hex()),))


def _sender(address: str) -> Fact:
    return Fact("Sender", THIS_VAULT, address)


def _input_addresses(spend: BitcoinSpend) -> Iterator[str]:
    """Yield the addresses of the inputs whose scripts the decoder has derived from the vault's key."""
    return (spend.address(output) for output, key in zip(spend.spent, spend.keys, strict=True) if key)


def _solana_nonce(message: SolanaMessage) -> Fact:
    if message.durable_nonce:
        return Fact("Nonce", "Durable nonce account", message.durable_nonce)
    return Fact("Nonce", "Recent blockhash", b58encode(message.blockhash))


def _cosmos_origin(key: bytes, payload: DecodedPayload, sequence: int | None) -> Origin | None:
    """Return the origin of a Cosmos transaction, or None if no payer shows the prefix that the chain uses."""
    payers = (
        each.payer if isinstance(each, PaymentEffect) else each.account
        for each in payload.effects
        if isinstance(each, PaymentEffect | OperationEffect)
    )
    if not (payer := next(filter(None, payers), "")):
        return None
    sender = _sender(addresses.cosmos_address(key, payer.rpartition("1")[0]))
    return Origin((sender,), None if sequence is None else Fact("Nonce", str(sequence)))

"""Recognition and decoding of a transaction in hex, signed or not, of a PSBT, and of EIP-712 typed data."""

import re
from base64 import b64decode
from contextlib import suppress
from dataclasses import dataclass

from coincurve import PublicKey

from chains.addresses import ethereum_address, evm_checksum_address
from chains.bitcoin.psbt_input import parse_psbt_input
from chains.bitcoin.spend import list_outputs
from chains.decoders import eip712_effects, registry
from chains.decoders.effects import DecodeError, Effect, with_signer
from chains.decoders.eip712 import TypedData
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.memos import is_memo
from chains.decoders.user_operation import UserOperation
from chains.erc7730.formats import Directory, format_raw
from chains.erc7730.rendering import Container, Description, describe_call, describe_message
from mpc.message_hash import hash_message
from wire.user_input import UserInputError, read_text

MAX_BYTES = 1 << 20
# This is the magic number in binary, Base64 or hex, after any byte order mark, quote or white space.
_PSBT_START = re.compile(rb"[^0-9A-Za-z{]*(psbt\xff|cHNidP|(?i:(0x)?70736274ff))")
_TRON_OR_COSMOS, _SOLANA = ("ecdsa", "sha256"), ("ed25519", "none")
_SOLANA_SIGNATURE = 64


@dataclass(frozen=True)
class DecodedFile:
    """What the built-in decoders find, and what a descriptor adds. `facts` are labelled values for people."""

    kind: str
    effects: tuple[Effect, ...]
    description: Description | None = None
    facts: tuple[tuple[str, str], ...] = ()


def decode_file(data: bytes, directory: Directory, sender: str | None = None) -> DecodedFile:
    """Decode the content of a file. `sender` is the EVM account that is to sign it. Raises `DecodeError`."""
    decoded = _decode(data, directory, sender)
    if sender and ("Sender", sender) not in decoded.facts:
        raise DecodeError(f"it is signed by another account than {sender}, or is not for an EVM chain")
    return decoded


def _decode(data: bytes, directory: Directory, sender: str | None) -> DecodedFile:
    if len(data) > MAX_BYTES:
        raise DecodeError(f"it is larger than {MAX_BYTES:,} bytes")
    if _PSBT_START.match(data[:256]):
        return DecodedFile("Bitcoin PSBT", list_outputs(parse_psbt_input(data, MAX_BYTES)))
    try:
        text = read_text(data).strip()
    except UserInputError as error:
        raise DecodeError(f"it {error}") from None
    if text.startswith("{") and '"entryPoint"' in text and '"primaryType"' not in text:
        return _decode_user_operation(UserOperation.parse(text.encode()), sender)
    if text.startswith("{"):
        return _decode_typed_data(TypedData.parse(text.encode()), directory, sender)
    return _decode_transaction(_parse_bytes("".join(text.split()).strip("\"'")), directory, sender)


def _parse_bytes(text: str) -> bytes:
    """Parse hex, or else Base64, in which Solana's and Cosmos's tools print transactions."""
    with suppress(ValueError):
        return bytes.fromhex(text.lower().removeprefix("0x"))
    with suppress(ValueError):
        return b64decode(text, validate=True)
    raise DecodeError("it is not a transaction in hex, a PSBT or typed data in JSON")


def _decode_typed_data(typed_data: TypedData, directory: Directory, sender: str | None) -> DecodedFile:
    effects = tuple(eip712_effects.decode_effects(typed_data, sender or "the signer"))
    facts = tuple((f"Domain {name}", format_raw(value)) for name, value in typed_data.domain.items())
    description = describe_message(typed_data, sender, directory)
    return DecodedFile("EIP-712 message", effects, description, (*_sender_facts(sender), *facts))


def _decode_user_operation(operation: UserOperation, sender: str | None) -> DecodedFile:
    effects = with_signer(operation.effects(sender or ""), lambda: sender or "")
    facts = ("Account", operation.packed["sender"]), ("Nonce", str(operation.packed["nonce"]))
    return DecodedFile("ERC-4337 user operation", effects, None, (*_sender_facts(sender), *facts))


def _sender_facts(sender: str | None) -> tuple[tuple[str, str], ...]:
    return (("Sender", sender),) if sender else ()


def _decode_transaction(data: bytes, directory: Directory, sender: str | None) -> DecodedFile:
    with suppress(DecodeError):
        return _decode_evm(EvmTransaction.parse(data), sender, directory)
    with suppress(DecodeError):
        transaction, signature = EvmTransaction.parse_signed(data)
        return _decode_evm(transaction, _recover_sender(transaction, signature) or sender, directory)
    # A whole Solana transaction has the number of its signatures, the signatures, and then the message.
    solana_message = data[1 + _SOLANA_SIGNATURE * data[0] :] if data else b""
    for (scheme, hash), message in ((_TRON_OR_COSMOS, data), (_SOLANA, data), (_SOLANA, solana_message)):
        if registry.parse_transaction(scheme, hash, message):
            effects = registry.decode_effects(scheme, hash, message)
            memos = (line for each in effects if is_memo(each) for line in each.text.split("\n"))
            return DecodedFile("Transaction", effects, facts=tuple(("Memo", line) for line in memos))
    raise DecodeError("it is not a complete transaction of an EVM chain, Solana, Tron or Cosmos")


def _recover_sender(transaction: EvmTransaction, signature: bytes) -> str | None:
    """Return the account that signed the transaction, or None if the signature is a placeholder."""
    digest = hash_message("keccak256", transaction.encode())
    try:
        return ethereum_address(PublicKey.from_signature_and_message(signature, digest, hasher=None).format())
    except ValueError:
        return None


def _decode_evm(transaction: EvmTransaction, sender: str | None, directory: Directory) -> DecodedFile:
    description = None
    if transaction.to:
        to = evm_checksum_address(transaction.to)
        container = Container(transaction.chain_id, to, transaction.value, sender)
        description = describe_call(container, transaction.data, directory)
    facts = (*_sender_facts(sender), ("Nonce", str(transaction.nonce)))
    effects = with_signer(transaction.effects(), lambda: sender or "")
    return DecodedFile("EVM transaction", effects, description, facts)

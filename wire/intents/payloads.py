"""Decoding of the payloads and messages of a Sign request, by every node and by the coordinator (R34).

A payload arrives in the format of its chain. One parse yields both its effects and the items to sign, so that
nobody has to trust a digest from another party.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from typing import Protocol

from chains.addresses import ethereum_address, tron_address
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders import eip712_effects, registry, solana_stake
from chains.decoders.effects import DecodeError, DetailEffect, Effect, TextEffect, with_signer
from chains.decoders.eip712 import TypedData
from chains.decoders.signed_output import build_signed_output, build_wallet_signature
from chains.decoders.user_operation import UserOperation
from chains.schemes import BIP340, ECDSA, ED25519, ED25519_COBO
from mpc.base58 import b58encode
from mpc.message_hash import NO_HASH
from mpc.signing import Signature
from mpc.xpub import ExtendedPublicKey
from wire.codec.fields import WireError
from wire.intents.sign_batch import (
    DIGEST_KINDS,
    EVM,
    EVM_TYPED,
    EVM_USER_OPERATION,
    PROTOCOLS,
    PSBT,
    RAW,
    SOLANA,
    BatchItem,
    SignBatch,
    SignPayload,
)

_KECCAK = "keccak256"


class DecodedPayload(Protocol):
    """A decoded payload or message.

    `data` is the original input, and `text` is its human-readable content, or None if it has none. `items`
    are the items that are signed for it, and `effects` is everything that the signatures would do, at least
    one effect.
    """

    @property
    def data(self) -> bytes: ...

    @property
    def text(self) -> str | None: ...

    @property
    def items(self) -> tuple[BatchItem, ...]: ...

    @property
    def effects(self) -> tuple[Effect, ...]: ...

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        """Return the signed transaction or wallet signature, as result fields of the API.

        `signatures` has one entry for each item. The result is empty for an unknown format.
        """


@dataclass(frozen=True)
class DecodedMessage:
    """A message that is signed as it is, so that its effects can be decoded from the signed bytes."""

    scheme: str
    hash: str
    item: BatchItem
    root: ExtendedPublicKey

    @property
    def data(self) -> bytes:
        return self.item.message

    @property
    def text(self) -> str | None:
        texts = [each.text for each in self.effects if isinstance(each, TextEffect)]
        return "\n".join(texts) if texts else None

    @property
    def items(self) -> tuple[BatchItem, ...]:
        return (self.item,)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        effects = with_signer(self._decoded, lambda: self._signer)
        return *solana_stake.find_takeovers(effects), *effects

    @property
    def _decoded(self) -> tuple[Effect, ...]:
        return registry.decode_effects(self.scheme, self.hash, self.item.message)

    @cached_property
    def _signer(self) -> str:
        """Return the key's address on Solana, Tron or an EVM chain. Cosmos effects need none."""
        key = self.root.derive(self.item.path).key
        if self.scheme in (ED25519, ED25519_COBO):
            return b58encode(key)
        return tron_address(key) if self.hash == "sha256" else ethereum_address(key)

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        return build_signed_output(self.scheme, self.hash, self.item.message, *signatures)


@dataclass(frozen=True)
class CosignedMessage(DecodedMessage):
    """A Solana message that several keys of one batch sign. It runs once, so only its first item counts.

    `repeats` is the number of that first item, counted from 1, or is 0 for the first item itself.
    """

    repeats: int

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        takeovers = solana_stake.find_takeovers(with_signer(self._decoded, lambda: self._signer))
        if self.repeats:
            return *takeovers, DetailEffect("further signature for message", str(self.repeats))
        # No party is marked as the acting account, because one signer could be paying another.
        return *takeovers, *self._decoded


def is_repeated(payload: DecodedPayload) -> bool:
    """Return whether a payload only adds a signature to an earlier message of its batch."""
    return isinstance(payload, CosignedMessage) and payload.repeats > 0


@dataclass(frozen=True)
class DecodedTypedData:
    """EIP-712 typed data, together with the path and root of the key that signs it."""

    data: bytes
    typed_data: TypedData
    path: tuple[int, ...]
    root: ExtendedPublicKey

    @property
    def text(self) -> str | None:
        return "\n".join(self.typed_data.lines)

    @property
    def items(self) -> tuple[BatchItem, ...]:
        return (BatchItem(self.typed_data.signed, self.path),)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        return with_signer(eip712_effects.decode_effects(self.typed_data, self._signer), lambda: self._signer)

    @cached_property
    def _signer(self) -> str:
        return ethereum_address(self.root.derive(self.path).key)

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        return build_signed_output(ECDSA, _KECCAK, self.typed_data.signed, *signatures)


@dataclass(frozen=True)
class DecodedUserOperation:
    """An ERC-4337 user operation, together with the path and root of the key that signs it."""

    data: bytes
    operation: UserOperation
    path: tuple[int, ...]
    root: ExtendedPublicKey

    @property
    def text(self) -> str | None:
        return "\n".join(self.operation.lines)

    @property
    def items(self) -> tuple[BatchItem, ...]:
        return (BatchItem(self.operation.signed, self.path),)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        signer = ethereum_address(self.root.derive(self.path).key)
        return with_signer(self.operation.effects(signer), lambda: signer)

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        return build_wallet_signature(*signatures)


class DecodedPsbt(BitcoinSpend):
    """A decoded PSBT whose signature hashes are available as batch items."""

    @cached_property
    def items(self) -> tuple[BatchItem, ...]:
        return tuple(BatchItem(item.message, item.path, item.tweaks) for item in self.signing_items)


_PayloadDecoder = Callable[[SignPayload, SignBatch, ExtendedPublicKey], DecodedPayload]


@dataclass(frozen=True)
class _PayloadKind:
    """The rules for one kind of payload.

    `schemes` are the signature schemes that its chain accepts. `hash` is the chain's hash function, or "" if
    the requester chooses it. `decode` raises `DecodeError` for invalid data.
    """

    schemes: Collection[str]
    hash: str
    decode: _PayloadDecoder


def _decode_message(payload: SignPayload, batch: SignBatch, root: ExtendedPublicKey) -> DecodedPayload:
    return DecodedMessage(batch.scheme, batch.hash, BatchItem(payload.data, payload.path), root)


def _decode_transaction(payload: SignPayload, batch: SignBatch, root: ExtendedPublicKey) -> DecodedPayload:
    if registry.parse_transaction(batch.scheme, batch.hash, payload.data) is None:
        raise DecodeError(f"the data is not an unsigned transaction of type {payload.kind}")
    return _decode_message(payload, batch, root)


def _decode_typed_data(payload: SignPayload, batch: SignBatch, root: ExtendedPublicKey) -> DecodedPayload:
    return DecodedTypedData(payload.data, TypedData.parse(payload.data), payload.path, root)


def _decode_user_operation(payload: SignPayload, batch: SignBatch, root: ExtendedPublicKey) -> DecodedPayload:
    return DecodedUserOperation(payload.data, UserOperation.parse(payload.data), payload.path, root)


def _decode_psbt(payload: SignPayload, batch: SignBatch, root: ExtendedPublicKey) -> DecodedPayload:
    if payload.path:
        raise DecodeError("a PSBT contains the derivation paths of its keys: omit the path")
    return DecodedPsbt.decode(payload.data, root, batch.scheme)


_KINDS: Mapping[str, _PayloadKind] = {
    EVM: _PayloadKind((ECDSA,), _KECCAK, _decode_transaction),
    EVM_TYPED: _PayloadKind((ECDSA,), _KECCAK, _decode_typed_data),
    EVM_USER_OPERATION: _PayloadKind((ECDSA,), _KECCAK, _decode_user_operation),
    PSBT: _PayloadKind((ECDSA, BIP340), NO_HASH, _decode_psbt),
    SOLANA: _PayloadKind((ED25519, ED25519_COBO), NO_HASH, _decode_transaction),
    RAW: _PayloadKind(tuple(PROTOCOLS), "", _decode_message),
}


# The result is cached, because an intent's payloads are decoded first to validate it and then to show its
# effects.
@lru_cache(maxsize=4)
def decode_payloads(batch: SignBatch, root: ExtendedPublicKey) -> tuple[DecodedPayload, ...]:
    """Decode each payload of the batch. `root` is the root key on the batch's curve.

    Raises `WireError` if a payload is not valid for its kind or for the batch's scheme.
    """
    decoded = []
    for position, payload in enumerate(batch.payloads):
        kind, field = _KINDS[payload.kind], f"payloads[{position}]"
        if batch.scheme not in kind.schemes:
            raise WireError(f"{field}.as", f"requires the scheme {' or '.join(kind.schemes)}")
        try:
            decoded.append(kind.decode(payload, batch, root))
        except DecodeError as error:
            raise WireError(f"{field}.data", str(error)) from None
    return tuple(decoded)


def decode_batch(batch: SignBatch, root: ExtendedPublicKey) -> tuple[DecodedPayload, ...]:
    """Decode the batch's payloads, or its items if it has no payloads. Raises as `decode_payloads` does."""
    if batch.payloads:
        return decode_payloads(batch, root)
    return tuple(_decode_item(batch, position, root) for position in range(len(batch.items)))


def _decode_item(batch: SignBatch, position: int, root: ExtendedPublicKey) -> DecodedMessage:
    item = batch.items[position]
    if batch.scheme in (ED25519, ED25519_COBO):
        paths = {index: each.path for index, each in enumerate(batch.items) if each.message == item.message}
        if len({*paths.values()}) > 1 and registry.parse_transaction(batch.scheme, batch.hash, item.message):
            first = min(paths)
            return CosignedMessage(batch.scheme, batch.hash, item, root, first + 1 if first < position else 0)
    return DecodedMessage(batch.scheme, batch.hash, item, root)


def complete_new_batch(batch: SignBatch, root: ExtendedPublicKey) -> SignBatch:
    """Derive the items of a new request with `derive_items`, and apply `check_networks`.

    Raises `WireError`.
    """
    batch = derive_items(batch, root)
    check_networks(decode_payloads(batch, root))
    return batch


def check_networks(payloads: Sequence[DecodedPayload]) -> None:
    """Raise `WireError` for a PSBT that mixes the derivation paths of test networks and mainnet.

    The check is not part of parsing, because intents that release 0.2.0 stored must still be readable.
    """
    for position, payload in enumerate(payloads):
        if isinstance(payload, BitcoinSpend) and payload.mixes_networks:
            raise WireError(
                f"payloads[{position}].data",
                "the PSBT mixes the vault's testnet paths (such as m/84/1/...) with its mainnet paths:"
                " spend the coins of each network in a separate PSBT, with change on the same network",
            )


def derive_items(batch: SignBatch, root: ExtendedPublicKey) -> SignBatch:
    """Return the batch as an intent stores it, with the hash and items that follow from its payloads.

    The payloads are retained only if the items alone do not show all effects. Raises `WireError`.
    """
    hashes = {batch.hash, *(_KINDS[payload.kind].hash for payload in batch.payloads)} - {""}
    if len(hashes) != 1:
        raise WireError(
            "hash", "is missing" if not hashes else "must be the hash function that all payloads use"
        )
    batch = replace(batch, hash=hashes.pop())
    items = tuple(item for payload in decode_payloads(batch, root) for item in payload.items)
    needs_payloads = any(payload.kind in DIGEST_KINDS for payload in batch.payloads)
    return replace(batch, items=items, payloads=batch.payloads if needs_payloads else ())

"""Decoding of the payloads and messages of a Sign request, by every node and by the coordinator (R34).

A payload arrives in the format of its chain. One parse yields both its effects and the items to sign, so that
nobody has to trust a digest from another party.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from typing import Protocol

from chains.addresses import ethereum
from chains.bitcoin.spend import Spend
from chains.decoders import eip712_effects, registry
from chains.decoders.effects import Effect, Text, Unreadable
from chains.decoders.eip712 import TypedData
from chains.decoders.signed_output import finished
from chains.schemes import BIP340, ECDSA, ED25519, ED25519_COBO
from mpc.message_hash import NO_HASH
from mpc.signing import Signature
from mpc.xpub import ExtendedPublicKey
from wire.fields import WireError
from wire.sign_batch import EVM, EVM_TYPED, HIDDEN, PROTOCOLS, PSBT, RAW, SOLANA, Batch, BatchItem, Payload

_KECCAK = "keccak256"


class Reading(Protocol):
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

    @property
    def legacy_effects(self) -> tuple[Effect, ...]:
        """Return the effects with the amounts that release 0.2.0 found (see chains.decoders)."""

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        """Return the signed transaction or wallet signature, as result fields of the API.

        `signatures` has one entry for each item. The result is empty for an unknown format.
        """


@dataclass(frozen=True)
class Message:
    """A message that is signed as it is, so that its effects can be decoded from the signed bytes."""

    scheme: str
    hash: str
    item: BatchItem

    @property
    def data(self) -> bytes:
        return self.item.message

    @property
    def text(self) -> str | None:
        return next((each.text for each in self.effects if isinstance(each, Text)), None)

    @property
    def items(self) -> tuple[BatchItem, ...]:
        return (self.item,)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        return registry.effects(self.scheme, self.hash, self.item.message)

    @property
    def legacy_effects(self) -> tuple[Effect, ...]:
        return registry.effects(self.scheme, self.hash, self.item.message, legacy=True)

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        return finished(self.scheme, self.hash, self.item.message, *signatures)


@dataclass(frozen=True)
class TypedMessage:
    """EIP-712 typed data, together with the path and root of the key that signs it."""

    data: bytes
    read: TypedData
    path: tuple[int, ...]
    root: ExtendedPublicKey

    @property
    def text(self) -> str | None:
        return "\n".join(self.read.lines)

    @property
    def items(self) -> tuple[BatchItem, ...]:
        return (BatchItem(self.read.signed, self.path),)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        return tuple(eip712_effects.effects(self.read, self._signer))

    @property
    def legacy_effects(self) -> tuple[Effect, ...]:
        return tuple(eip712_effects.effects(self.read, self._signer, legacy=True))

    @cached_property
    def _signer(self) -> str:
        return ethereum(self.root.derive(self.path).key)

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        return finished(ECDSA, _KECCAK, self.read.signed, *signatures)


class DecodedPsbt(Spend):
    """A decoded PSBT whose signature hashes are available as batch items."""

    @cached_property
    def items(self) -> tuple[BatchItem, ...]:
        return tuple(BatchItem(item.message, item.path, item.tweaks) for item in self.signing_items)


_Read = Callable[[Payload, Batch, ExtendedPublicKey], Reading]


@dataclass(frozen=True)
class _Kind:
    """The rules for one kind of payload.

    `schemes` are the signature schemes that its chain accepts. `hash` is the chain's hash function, or "" if
    the requester chooses it. `_Kind.read` raises `Unreadable` for invalid data.
    """

    schemes: Collection[str]
    hash: str
    read: _Read


def _message(payload: Payload, batch: Batch, root: ExtendedPublicKey) -> Reading:
    return Message(batch.scheme, batch.hash, BatchItem(payload.data, payload.path))


def _transaction(payload: Payload, batch: Batch, root: ExtendedPublicKey) -> Reading:
    if registry.transaction(batch.scheme, batch.hash, payload.data) is None:
        raise Unreadable(f"no transaction of kind {payload.kind} that waits for its signature")
    return _message(payload, batch, root)


def _typed(payload: Payload, batch: Batch, root: ExtendedPublicKey) -> Reading:
    return TypedMessage(payload.data, TypedData.parse(payload.data), payload.path, root)


def _psbt(payload: Payload, batch: Batch, root: ExtendedPublicKey) -> Reading:
    if payload.path:
        raise Unreadable("a PSBT, which says itself where its keys are: leave out the path")
    return DecodedPsbt.read(payload.data, root, batch.scheme)


_KINDS: Mapping[str, _Kind] = {
    EVM: _Kind((ECDSA,), _KECCAK, _transaction),
    EVM_TYPED: _Kind((ECDSA,), _KECCAK, _typed),
    PSBT: _Kind((ECDSA, BIP340), NO_HASH, _psbt),
    SOLANA: _Kind((ED25519, ED25519_COBO), NO_HASH, _transaction),
    RAW: _Kind(tuple(PROTOCOLS), "", _message),
}


# The result is cached, because an intent's payloads are decoded first to validate it and then to show its
# effects.
@lru_cache(maxsize=4)
def readings(batch: Batch, root: ExtendedPublicKey) -> tuple[Reading, ...]:
    """Decode each payload of the batch. `root` is the root key on the batch's curve.

    Raises `WireError` if a payload is not valid for its kind or for the batch's scheme.
    """
    decoded = []
    for position, payload in enumerate(batch.payloads):
        kind, field = _KINDS[payload.kind], f"payloads[{position}]"
        if batch.scheme not in kind.schemes:
            raise WireError(f"{field}.as", f"needs the scheme {' or '.join(kind.schemes)}")
        try:
            decoded.append(kind.read(payload, batch, root))
        except Unreadable as error:
            raise WireError(f"{field}.data", str(error)) from None
    return tuple(decoded)


def read(batch: Batch, root: ExtendedPublicKey) -> tuple[Reading, ...]:
    """Decode the batch's payloads, or its items if it has no payloads. Raises as `readings` does."""
    if batch.payloads:
        return readings(batch, root)
    return tuple(Message(batch.scheme, batch.hash, item) for item in batch.items)


def completed(batch: Batch, root: ExtendedPublicKey) -> Batch:
    """Derive the items of a new request with `derived`, and apply `check_networks`. Raises `WireError`."""
    batch = derived(batch, root)
    check_networks(readings(batch, root))
    return batch


def check_networks(payloads: Sequence[Reading]) -> None:
    """Raise WireError for a PSBT that mixes test and main paths.

    The check is not part of parsing, because intents that release 0.2.0 stored must still open.
    """
    for position, payload in enumerate(payloads):
        if isinstance(payload, Spend) and payload.mixes_networks:
            raise WireError(
                f"payloads[{position}].data",
                "the PSBT mixes the vault's test paths (m/84/1/... and the like) with its main paths: spend"
                " the coins of each network in a separate PSBT, with change on the same network",
            )


def derived(batch: Batch, root: ExtendedPublicKey) -> Batch:
    """Return the batch as an intent stores it, with the hash and items that follow from its payloads.

    The payloads are retained only if the items alone do not show all effects. Raises `WireError`.
    """
    hashes = {batch.hash, *(_KINDS[each.kind].hash for each in batch.payloads)} - {""}
    if len(hashes) != 1:
        raise WireError("hash", "is missing" if not hashes else "must be that of all payloads")
    batch = replace(batch, hash=hashes.pop())
    items = tuple(item for each in readings(batch, root) for item in each.items)
    needs_payloads = any(each.kind in HIDDEN for each in batch.payloads)
    return replace(batch, items=items, payloads=batch.payloads if needs_payloads else ())

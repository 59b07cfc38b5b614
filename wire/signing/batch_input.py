"""Parser for the `sign` field of an API request, which it converts to the batch of an intent.

The coordinator uses this module to build an intent. A node uses it to check that the intent matches what the
API client signed.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Annotated

from chains.bitcoin.psbt_input import parse_psbt_input
from chains.bitcoin.psbt_updater import add_key_paths, first_scheme
from chains.decoders.effects import DecodeError
from chains.schemes import ECDSA
from mpc.errors import InvalidParameters
from mpc.message_hash import MESSAGE_HASHES
from mpc.signing import MAX_ITEMS, MAX_STEPS, MAX_TWEAKS, Tweak
from mpc.xpub import ExtendedPublicKey, parse_path
from wire.codec.canonical_json import Json
from wire.codec.client_fields import ClientFields, MissingField
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, HexHash, Record, list_of, text
from wire.intents.intent import ExpectedKey
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import (
    EVM_TYPED,
    EVM_USER_OPERATION,
    MAX_PSBT_BYTES,
    PAYLOAD_KINDS,
    PROTOCOLS,
    PSBT,
    BatchItem,
    SignBatch,
    SignPayload,
)

# The longest step, "/2147483647", has 11 characters.
_MAX_PATH = 11 * (MAX_STEPS + 1)
# This is more than an intent can hold, because PSBTs are reduced in size before they enter the intent.
_MAX_TEXT = 1 << 20


def _parse_path(fields: FieldReader, name: str) -> tuple[int, ...]:
    """Parse a field that holds a derivation path as text, such as m/0/7."""
    try:
        return parse_path(fields.text(name, max_length=_MAX_PATH, empty=True) or "m")
    except InvalidParameters as error:
        raise WireError(fields.path(name), error.detail) from None


@dataclass(frozen=True)
class _TweakInput(Record):
    ALLOW_DEFAULTS = True

    scalar: HexHash
    x_only: bool = False


@dataclass(frozen=True)
class _ItemInput(BatchItem):
    """A batch item as an API client sends it.

    Omitted fields take their defaults. `message` has no default, because an empty message can be signed too.
    """

    ALLOW_DEFAULTS = True

    path: Annotated[tuple[int, ...], Codec(_parse_path, list)] = ()
    tweaks: Annotated[tuple[Tweak, ...], list_of(_TweakInput, MAX_TWEAKS)] = ()


@dataclass(frozen=True)
class BatchInput(SignBatch):
    items: Annotated[tuple[BatchItem, ...], list_of(_ItemInput, MAX_ITEMS)]


@dataclass(frozen=True)
class _PayloadInput(Record):
    """A payload as an API client sends it.

    `data` is hex, with or without 0x. A PSBT may also be Base64, and typed data and user operations may
    also be JSON, because wallets produce these formats.
    """

    ALLOW_DEFAULTS = True

    kind: Annotated[str, replace(text(choices=PAYLOAD_KINDS), name="as")]
    data: Annotated[str, text(max_length=_MAX_TEXT, empty=True)]
    path: Annotated[tuple[int, ...], Codec(_parse_path, list)] = ()

    def to_payload(self, path: str) -> SignPayload:
        """Convert the input to the payload of an intent. `path` locates this object in error messages."""
        data = self.data.removeprefix("0x")
        if self.kind == PSBT:
            try:
                data = parse_psbt_input(data.encode(), MAX_PSBT_BYTES).hex()
            except DecodeError as error:
                raise WireError(f"{path}.data", str(error)) from None
        elif self.kind in (EVM_TYPED, EVM_USER_OPERATION) and data.lstrip().startswith("{"):
            data = data.encode().hex()
        return SignPayload.from_json({"as": self.kind, "data": data, "path": [*self.path]}, path)


@dataclass(frozen=True)
class PayloadListInput(Record):
    """A list of payloads as an API client sends it.

    `scheme` may be empty if all payloads are PSBTs, which imply it. `hash` is needed only for raw payloads,
    because the other kinds use the hash function of their chain.
    """

    ALLOW_DEFAULTS = True

    payloads: Annotated[tuple[_PayloadInput, ...], list_of(_PayloadInput, MAX_ITEMS)]
    scheme: Annotated[str, text(choices=tuple(PROTOCOLS))] = ""
    hash: Annotated[str, text(choices=tuple(MESSAGE_HASHES))] = ""

    def check(self, fields: FieldReader) -> None:
        if not self.payloads:
            raise WireError(fields.path("payloads"), f"must have 1 to {MAX_ITEMS} entries")
        if not self.scheme and any(each.kind != PSBT for each in self.payloads):
            raise MissingField(fields.path("scheme"))


def parse_batch_input(value: Json) -> SignBatch:
    """Parse the `sign` field of an API request, which has either items or payloads. Raises `WireError`."""
    fields = ClientFields(value, "sign")
    if not fields.has("payloads"):
        return SignBatch.from_json(BatchInput.from_fields(fields).to_json(), "sign")
    parsed = PayloadListInput.from_fields(fields)
    payloads = (
        payload.to_payload(f"sign.payloads[{index}]") for index, payload in enumerate(parsed.payloads)
    )
    return SignBatch(parsed.scheme, parsed.hash, (), tuple(payloads))


def resolve_batch(requested: SignBatch, expected: Iterable[ExpectedKey]) -> SignBatch:
    """Return the batch with the items that are derived from its payloads and these root keys.

    Raises `WireError`.
    """
    batch = _complete_psbts(requested, expected)
    root = find_root_key(expected, batch)
    if not batch.payloads:
        return batch
    try:
        return SignBatch.from_json(complete_new_batch(batch, root).to_json())
    except WireError as error:
        raise WireError(f"sign.{error.field}", error.message) from None


def find_root_key(expected: Iterable[ExpectedKey], batch: SignBatch) -> ExtendedPublicKey:
    """Return the root key that signs the batch. Raises WireError."""
    root = next((key.extended(batch.derivation_rule) for key in expected if key.curve == batch.curve), None)
    if root is None:
        raise WireError("sign.scheme", f"the vault has no {batch.curve} key")
    return root


def _complete_psbts(batch: SignBatch, expected: Iterable[ExpectedKey]) -> SignBatch:
    """Add what PSBT payloads may omit: the paths of the vault's keys, and the signature scheme.

    If the batch has no scheme, the first PSBT determines it.
    """
    scheme, payloads = batch.scheme, [*batch.payloads]
    for index, payload in enumerate(payloads):
        if payload.kind != PSBT:
            continue
        root = find_root_key(expected, replace(batch, scheme=ECDSA))
        try:
            payloads[index] = replace(payload, data=add_key_paths(payload.data, root))
            scheme = scheme or first_scheme(payloads[index].data, root)
        except DecodeError as error:
            raise WireError(f"sign.payloads[{index}].data", str(error)) from None
    return replace(batch, scheme=scheme, payloads=tuple(payloads))

"""The batch of messages that a Sign request signs, which is the `sign` field of its intent (R8, R18)."""

from dataclasses import dataclass, replace
from typing import Annotated

from chains.decoders.blind_signing import blind_signing_reason
from chains.schemes import BIP340, ECDSA, ED25519, ED25519_COBO
from mpc.curves import SCALAR_SIZE
from mpc.encoding import HASH_SIZE
from mpc.message_hash import MESSAGE_HASHES, NO_HASH
from mpc.signing import (
    MAX_ITEMS,
    MAX_STEPS,
    MAX_TWEAKS,
    SCHEMES,
    SIGN_BIP340,
    SIGN_ECDSA,
    SIGN_ED25519,
    SIGN_ED25519_COBO,
    Tweak,
)
from mpc.xpub import HARDENED
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record, data, integers, list_of, text

PROTOCOLS = {
    ECDSA: SIGN_ECDSA,
    BIP340: SIGN_BIP340,
    ED25519: SIGN_ED25519,
    ED25519_COBO: SIGN_ED25519_COBO,
}
# This limit applies to all messages of a batch together, and separately to all its payloads. Approvers must
# be able to review them.
MAX_MESSAGE_BYTES = 96 * 1024
# PSBTs contain the parents of their coins, which the payers choose. A standard one has up to 100,000 bytes.
MAX_PSBT_BYTES = 224 * 1024

EVM, EVM_TYPED, PSBT, SOLANA, RAW = "evm", "evm-typed", "psbt", "solana", "raw"
EVM_USER_OPERATION = "evm-userop"
PAYLOAD_KINDS = (EVM, EVM_TYPED, EVM_USER_OPERATION, PSBT, SOLANA, RAW)
# For these kinds the signed bytes are only a digest, so the intent must carry the payload too.
DIGEST_KINDS = (EVM_TYPED, EVM_USER_OPERATION, PSBT)


def _parse_tweak(fields: FieldReader) -> Tweak:
    tweak = Tweak(scalar=fields.hex("scalar", SCALAR_SIZE), x_only=fields.boolean("x_only"))
    fields.end()
    return tweak


_TWEAKS = Codec(
    lambda fields, name: tuple(map(_parse_tweak, fields.objects(name, max_length=MAX_TWEAKS))),
    lambda tweaks: [{"scalar": each.scalar.hex(), "x_only": each.x_only} for each in tweaks],
)


@dataclass(frozen=True)
class BatchItem(Record):
    """One signature to produce.

    `message` is the full message before hashing. `path` holds the non-hardened derivation steps from the root
    key. `tweaks` are for BIP340 only and are applied after the path (BIP 445).
    """

    message: Annotated[bytes, data(high=MAX_MESSAGE_BYTES)]
    path: Annotated[tuple[int, ...], integers(high=HARDENED - 1, max_length=MAX_STEPS)] = ()
    tweaks: Annotated[tuple[Tweak, ...], _TWEAKS] = ()


@dataclass(frozen=True)
class SignPayload(Record):
    """A complete transaction or message in the format of its chain.

    `wire.intents.payloads` derives the items that are signed for it. `kind` is one of `PAYLOAD_KINDS`. `path`
    is the derivation path of the signing key, and is empty if the data itself names the keys.
    """

    kind: Annotated[str, replace(text(choices=PAYLOAD_KINDS), name="as")]
    data: Annotated[bytes, data(high=MAX_PSBT_BYTES)]
    path: Annotated[tuple[int, ...], integers(high=HARDENED - 1, max_length=MAX_STEPS)] = ()

    def check(self, fields: FieldReader) -> None:
        if self.kind != PSBT and len(self.data) > MAX_MESSAGE_BYTES:
            raise WireError(fields.path("data"), f"must not exceed {MAX_MESSAGE_BYTES} bytes")


@dataclass(frozen=True)
class SignBatch(Record):
    """The 1 to 64 items that are signed under one approval.

    `scheme` is a key of `PROTOCOLS`. `hash` is a key of `MESSAGE_HASHES`, and each node applies that hash
    function itself (R18). `payloads` lists everything that the items were derived from, and is present only
    if some item alone does not show what its signature authorizes. Parsing an intent checks the items against
    the payloads.
    """

    scheme: Annotated[str, text(choices=tuple(PROTOCOLS))]
    hash: Annotated[str, text(choices=tuple(MESSAGE_HASHES))]
    items: Annotated[tuple[BatchItem, ...], list_of(BatchItem, MAX_ITEMS)]
    payloads: Annotated[tuple[SignPayload, ...], replace(list_of(SignPayload, MAX_ITEMS), sparse=True)] = ()

    @property
    def protocol(self) -> str:
        """Return the name of the signing protocol for the batch's scheme."""
        return PROTOCOLS[self.scheme]

    @property
    def curve(self) -> str:
        return SCHEMES[self.protocol].curve

    @property
    def derivation_rule(self) -> str:
        """Return the rule by which the keys at the items' paths are derived (`mpc.xpub`)."""
        return SCHEMES[self.protocol].rule

    @property
    def blind_signing_reasons(self) -> tuple[str, ...]:
        """Return one description for each kind of message in the batch that needs blind signing (R18)."""
        plain_payloads = [payload.data for payload in self.payloads if payload.kind not in DIGEST_KINDS]
        messages = plain_payloads if self.payloads else [item.message for item in self.items]
        reasons = (blind_signing_reason(message, self.hash) for message in messages)
        return tuple(dict.fromkeys(filter(None, reasons)))

    def check(self, fields: FieldReader) -> None:
        path = fields.path("items")
        if not self.items:
            raise WireError(path, f"must have 1 to {MAX_ITEMS} entries")
        if sum(len(item.message) for item in self.items) > MAX_MESSAGE_BYTES:
            raise WireError(path, f"the messages must not exceed {MAX_MESSAGE_BYTES} bytes in total")
        limit = MAX_PSBT_BYTES if all(each.kind == PSBT for each in self.payloads) else MAX_MESSAGE_BYTES
        if sum(len(each.data) for each in self.payloads) > limit:
            raise WireError(fields.path("payloads"), f"must not exceed {limit} bytes in total")
        for position, item in enumerate(self.items):
            if self.scheme == ECDSA and self.hash == NO_HASH and len(item.message) != HASH_SIZE:
                raise WireError(
                    f"{path}[{position}].message", "must be 32 bytes if no hash function is applied"
                )
            if item.tweaks and self.scheme != BIP340:
                raise WireError(f"{path}[{position}].tweaks", "are allowed only with the scheme bip340")

"""The signatures of a Sign request: combining them from the public messages, storing and serializing them."""

from collections.abc import Sequence
from typing import Any, cast

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from chains.decoders.solana import SolanaMessage
from mpc import schemes
from mpc.signing import SCHEMES, Signature
from mpc.xpub import path_text
from tss import responses
from tss.ceremonies import rounds
from tss.documents import get_signing_context, load_source_statement, parse_intent
from tss.models import Ceremony, SigningResult, State, TssRequest
from tss.requests.writes import defer_insert
from wire.codec.fields import WireError
from wire.intents.payloads import CosignedMessage


def combine_signatures(ceremony: Ceremony, broadcasts: Sequence[bytes] = ()) -> tuple[Signature, ...]:
    """Combine the messages of a complete ceremony into one verified signature for each item.

    Raises ProtocolAbort if they yield no valid signature, or FaultyParticipant if they prove who is at fault.
    Also raises the errors of `get_signing_context`.
    """
    statement = load_source_statement(ceremony)
    if statement is None:
        raise WireError("intent.source", "is missing")
    return schemes.combine(
        get_signing_context(ceremony), statement, rounds.load_transcript(ceremony, broadcasts)
    )


def store_signatures(request: TssRequest, signatures: tuple[Signature, ...]) -> None:
    """Store the signatures in the transaction that marks the request Succeeded. An Export has none."""
    if not signatures:
        return
    ecdsa = SCHEMES[parse_intent(request.intent).protocol].paired
    rows = [
        {"signature": each.signature.hex(), "public_key": each.public_key.hex()}
        | ({"recovery_id": each.recovery_id, "der": encode_der(each.signature).hex()} if ecdsa else {})
        for each in signatures
    ]
    defer_insert(SigningResult(request=request, signatures=rows))


def serialize_signatures(
    request: TssRequest, stored: Sequence[dict[str, Any]] | None = None
) -> list[responses.Signature]:
    """Return the request's signatures, each with its derivation path, or [] if it has none yet.

    `stored` is `SigningResult.signatures`, if the caller has read it after the request.
    """
    if request.state != State.SUCCEEDED:
        return []
    if stored is None:
        stored = SigningResult.objects.filter(request=request).values_list("signatures", flat=True).first()
    if not stored or (batch := parse_intent(request.intent).sign) is None:
        return []
    return [
        cast(responses.Signature, {"path": path_text(item.path), **signature})
        for item, signature in zip(batch.items, stored, strict=True)
    ]


def assemble_signed_payloads(
    request: TssRequest, signatures: list[responses.Signature]
) -> list[dict[str, str]]:
    """Apply the signatures to the request's messages or payloads, and return one entry for each of them.

    `signatures` is the result of `serialize_signatures`.
    """
    remaining = map(_parse_signature, signatures)
    payloads = parse_intent(request.intent).decoded_payloads if signatures else ()
    signed = [(payload, [next(remaining) for _ in payload.items]) for payload in payloads]
    outputs = []
    for payload, own in signed:
        if isinstance(payload, CosignedMessage):
            together = (each[0] for other, each in signed if other.data == payload.data)
            complete = SolanaMessage.parse(payload.data).signed(*together)
            outputs.append({"transaction": complete.hex()} if complete else {})
        else:
            outputs.append(dict(payload.signed(own)))
    return outputs


def find_incomplete_psbt(request: TssRequest) -> str:
    """Return, in Base64, the first PSBT that still needs this vault's signatures of another scheme, or ""."""
    return next(
        (
            each["psbt"]
            for each in assemble_signed_payloads(request, serialize_signatures(request))
            if "next_scheme" in each
        ),
        "",
    )


def _parse_signature(stored: responses.Signature) -> Signature:
    signature, public_key = bytes.fromhex(stored["signature"]), bytes.fromhex(stored["public_key"])
    return Signature(signature, public_key, stored.get("recovery_id", 0))


def encode_der(signature: bytes) -> bytes:
    """Encode a 64-byte ECDSA signature (r || s) in DER, as Bitcoin and X.509 require."""
    return encode_dss_signature(int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big"))

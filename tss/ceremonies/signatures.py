"""The signatures of a Sign request: combining them from the public messages, storing and serializing them."""

from typing import cast

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from mpc import schemes
from mpc.signing import SCHEMES, Signature
from mpc.xpub import path_text
from quorate.db import BoundQuery, CompiledQuery
from tss import responses
from tss.ceremonies import rounds
from tss.documents import intent_of, signing_context_of, source_statement
from tss.models import Ceremony, SigningResult, State, TssRequest
from tss.requests.lifecycle import add
from wire.fields import WireError

_RESULT = CompiledQuery(lambda request: SigningResult.objects.filter(request=request))


def combined(ceremony: Ceremony) -> tuple[Signature, ...]:
    """Combine the messages of a complete ceremony into one verified signature for each item.

    Raises ProtocolAbort if they yield no valid signature, or FaultyParticipant if they prove who is at fault.
    Also raises the errors of `signing_context_of`.
    """
    statement = source_statement(ceremony)
    if statement is None:
        raise WireError("intent.source", "is missing")
    return schemes.combine(signing_context_of(ceremony), statement, rounds.transcript(ceremony))


def keep(request: TssRequest, signatures: tuple[Signature, ...]) -> None:
    """Store the signatures in the transaction that marks the request Succeeded. An Export has none."""
    if not signatures:
        return
    ecdsa = SCHEMES[intent_of(request.intent).protocol].paired
    rows = [
        {"signature": each.signature.hex(), "public_key": each.public_key.hex()}
        | ({"recovery_id": each.recovery_id, "der": der(each.signature).hex()} if ecdsa else {})
        for each in signatures
    ]
    add(SigningResult(request=request, signatures=rows))


def query(request_id: str) -> BoundQuery:
    """Return the query that `represent` runs. Preload it after the query for the request."""
    return _RESULT.bind(request=request_id)


def represent(request: TssRequest) -> list[responses.Signature]:
    """Return the request's signatures, each with its derivation path, or [] if it has none yet."""
    if request.state != State.SUCCEEDED:
        return []
    result = next(iter(_RESULT(request=request.pk)), None)
    batch = intent_of(request.intent).sign if result else None
    if result is None or batch is None:
        return []
    return [
        cast(responses.Signature, {"path": path_text(item.path), **signature})
        for item, signature in zip(batch.items, result.signatures, strict=True)
    ]


def signed(request: TssRequest, signatures: list[responses.Signature]) -> list[dict[str, str]]:
    """Apply the signatures to the request's messages or payloads, and return one entry for each of them.

    `signatures` is the result of `represent`.
    """
    remaining = map(_signature, signatures)
    payloads = intent_of(request.intent).readings if signatures else ()
    return [dict(payload.signed([next(remaining) for _ in payload.items])) for payload in payloads]


def unfinished(request: TssRequest) -> str:
    """Return, in Base64, the first PSBT that still needs this vault's signatures of another scheme, or ""."""
    return next((each["psbt"] for each in signed(request, represent(request)) if "next_scheme" in each), "")


def _signature(stored: responses.Signature) -> Signature:
    signature, public_key = bytes.fromhex(stored["signature"]), bytes.fromhex(stored["public_key"])
    return Signature(signature, public_key, stored.get("recovery_id", 0))


def der(signature: bytes) -> bytes:
    """Encode a 64-byte ECDSA signature (r || s) in DER, as Bitcoin and X.509 require."""
    return encode_dss_signature(int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big"))

"""What a Sign request ends with: signatures that the mailbox's public messages amount to, each verified."""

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
    """One signature for each item, from complete rounds.

    Raises ProtocolAbort where there is none, FaultyParticipant if it proves who is at fault; and what
    `signing_context_of` raises.
    """
    statement = source_statement(ceremony)
    if statement is None:
        raise WireError("intent.source", "is missing")
    return schemes.combine(signing_context_of(ceremony), statement, rounds.transcript(ceremony))


def keep(request: TssRequest, signatures: tuple[Signature, ...]) -> None:
    """Store the signatures, in the transaction of the request's success; an Export has none."""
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
    """The signatures with the path of the key of each; none while there are none."""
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


def signed(request: TssRequest, made: list[responses.Signature]) -> list[dict[str, str]]:
    """What these signatures, as `represent` has them, were made for: an entry for each message or payload."""
    rest = map(_signature, made)
    readings = intent_of(request.intent).readings if made else ()
    return [dict(each.signed([next(rest) for _ in each.items])) for each in readings]


def unfinished(request: TssRequest) -> str:
    """The first PSBT, in Base64, that lacks signatures of this vault by another scheme; "" for none."""
    return next((each["psbt"] for each in signed(request, represent(request)) if "next_scheme" in each), "")


def _signature(made: responses.Signature) -> Signature:
    signature, public_key = bytes.fromhex(made["signature"]), bytes.fromhex(made["public_key"])
    return Signature(signature, public_key, made.get("recovery_id", 0))


def der(signature: bytes) -> bytes:
    """r || s, 64 bytes, in the form that Bitcoin and X.509 want."""
    return encode_dss_signature(int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big"))

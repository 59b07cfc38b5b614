"""A signed request runs once: an exact repeat gets the stored answer (docs/api.md).

The same request is told by its signature and, where the caller sends one, by the Idempotency-Key header: then
another signature and another connection still mean the same request. The header is not signed, so it adds to
the signature and never replaces it: a captured call with another header is still the same call.
"""

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import sha256
from http import HTTPStatus

from django.conf import settings
from django.core.handlers.asgi import ASGIRequest
from django.db import transaction
from django.utils import timezone

from mpc.encoding import tagged_hash
from quorate.db import BoundQuery, execute_batch, insert_sql, preload, update_sql
from vaults.api import denials
from vaults.api.authentication import Credential
from vaults.api.errors import Answer, as_service_error, error_answer, where
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import ApiKey, SignedRequest

logger = logging.getLogger("quorate.api")


IDEMPOTENCY_HEADER = "Idempotency-Key"
_MAX_IDEMPOTENCY_KEY = 255
# Beyond two windows the clock check refuses a signed request before its stored answer is looked up; the third
# is for clocks that differ between the site's machines.
_REPLAY_WINDOWS = 3
_MAX_TRIES = 6


class _Repeated(Exception):
    """The request was made before."""


@dataclass(frozen=True)
class _Claim:
    """What names a request of an API key, and how long it is remembered."""

    api_key: ApiKey
    once_key: str
    fingerprint: str
    keep_until: datetime

    @classmethod
    def signed(cls, credential: Credential) -> "_Claim":
        kept = timedelta(milliseconds=_REPLAY_WINDOWS * settings.QUORATE["API_CLOCK_SKEW_MS"])
        return cls(credential.api_key, credential.signature_hash, "", timezone.now() + kept)

    @classmethod
    def named(cls, request: ASGIRequest, credential: Credential) -> "_Claim | None":
        """Raises ServiceError 2006 for an Idempotency-Key that is not 1 to 255 printable ASCII characters."""
        key = request.headers.get(IDEMPOTENCY_HEADER)
        if key is None:
            return None
        if not (0 < len(key) <= _MAX_IDEMPOTENCY_KEY and key.isascii() and key.isprintable()):
            raise invalid(
                IDEMPOTENCY_HEADER, f"must be 1 to {_MAX_IDEMPOTENCY_KEY} printable ASCII characters"
            )
        asked = ((request.method or "").encode(), request.get_full_path().encode())
        return cls(
            credential.api_key,
            # Never equal to a signature's hash, whatever the caller chooses.
            tagged_hash("quorate/idempotency-key/v1", key.encode()).hex(),
            tagged_hash("quorate/idempotent-request/v1", *asked, sha256(request.body).digest()).hex(),
            timezone.now() + timedelta(seconds=settings.QUORATE["IDEMPOTENCY_S"]),
        )


def once(
    request: ASGIRequest,
    credential: Credential,
    act: Callable[[], Answer],
    check: Callable[[], None],
    asking: Sequence[BoundQuery] = (),
) -> Answer:
    """Run `act` in one transaction together with its stored answer, or give the answer stored before.

    check: raises where the caller may not make the call; a stored answer is given to who still may (A15).
    asking: what `act` asks first.
    A repeat that arrives while the first still runs waits for it at the unique constraint. An error answer is
    stored as well: a refused call must not come to life when it is repeated after something has changed. Only
    of an internal error nothing is stored; it left nothing behind, so a repeat may try again. Answers 12009
    when an Idempotency-Key comes back with another request.
    """
    for tries in range(_MAX_TRIES):
        try:
            return _once(request, credential, act, check, asking, repeated=tries > 0)
        except _Repeated:  # the same request was there before; its answer is stored by now
            continue
    raise ServiceError(ErrorCode.INTERNAL, "the request is being repeated too fast")


def _once(
    request: ASGIRequest,
    credential: Credential,
    act: Callable[[], Answer],
    check: Callable[[], None],
    asking: Sequence[BoundQuery],
    *,
    repeated: bool,
) -> Answer:
    """repeated: whether to look for a stored answer. Most calls are new, and taking their rows tells."""
    signed = _Claim.signed(credential)
    earlier = _stored(signed) if repeated else None
    claims = [] if earlier else [signed]
    try:
        if earlier is None and (named := _Claim.named(request, credential)):
            earlier = _stored(named) if repeated else None
            claims += [] if earlier else [named]
        # A refusal says nothing that the caller was not told; what was refused stays so in the same words.
        if earlier and earlier.status < HTTPStatus.BAD_REQUEST:
            check()
        if earlier and not claims:
            return earlier
        with transaction.atomic(), _taken(claims, earlier or Answer(0, b""), asking) as rows:
            if earlier is None:
                answer = act()
                stored = {"status": answer.status, "body": answer.body}
                execute_batch(*(update_sql(SignedRequest, {"id": row}, stored) for row in rows))
        return earlier or answer
    except _Repeated:
        raise
    except Exception as cause:
        error = as_service_error(cause)
        if error.status >= 500:
            raise
        answer = error_answer(error, where=where(request))
        with transaction.atomic(), _taken(claims, answer):
            if denials.is_denial(error):
                denials.record(credential.api_key, request, error)
        return answer


@contextmanager
def _taken(
    claims: Sequence[_Claim], answer: Answer, asking: Sequence[BoundQuery] = ()
) -> Iterator[list[int]]:
    """The ids of their rows. Raises _Repeated where somebody has taken one."""
    rows = [SignedRequest(**vars(claim), status=answer.status, body=answer.body) for claim in claims]
    taking = [insert_sql(rows, "ON CONFLICT DO NOTHING RETURNING id")] if rows else []
    with preload(*asking, first=taking) as found:
        taken = [row for each in found for (row,) in each]
        if len(taken) < len(rows):
            raise _Repeated
        yield taken


def _stored(claim: _Claim) -> Answer | None:
    row = SignedRequest.objects.filter(api_key=claim.api_key, once_key=claim.once_key).first()
    if row is None:
        return None
    if row.fingerprint != claim.fingerprint:
        raise ServiceError(
            ErrorCode.IDEMPOTENCY_MISMATCH,
            f"this {IDEMPOTENCY_HEADER} came with another request before: its fingerprint differs",
            IDEMPOTENCY_HEADER,
        )
    return Answer(row.status, bytes(row.body))

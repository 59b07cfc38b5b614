"""Replay protection and idempotency: a repeated request gets the stored response
(docs/reference/rest-api.md).

A request is identified by its signature and, if present, by its Idempotency-Key header. With that header, a
retry with a new signature still counts as the same request. The header is not signed, so it adds to the
signature check and never replaces it: a captured request with a different header is still a replay.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import sha256
from http import HTTPStatus

from django.core.handlers.asgi import ASGIRequest
from django.db import transaction
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.db import (
    Batched,
    execute_deferred,
    gather,
    insert_sql,
    run_batched,
    update_sql,
)
from mpc.encoding import tagged_hash
from vaults.api import denial_audit
from vaults.api.authentication import ApiCredential
from vaults.api.errors import SerializedResponse, as_service_error, describe_request, serialize_error
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import ApiKey, SignedRequest
from wire.signing.signed_request import EXPECTED_GROUP

IDEMPOTENCY_HEADER = "Idempotency-Key"
_MAX_IDEMPOTENCY_KEY = 255
# A response is stored under its Idempotency-Key for the setting IDEMPOTENCY_S, and under its request
# signature for this many windows of API_CLOCK_SKEW_MS. After two windows the nonce check rejects the request
# anyway. The third allows for clock differences between the coordinator's machines.
_SIGNATURE_REPLAY_WINDOWS = 3
_MAX_TRIES = 6


class _DuplicateRequest(Exception):
    """Another request with the same signature or Idempotency-Key has already been recorded."""


@dataclass(frozen=True)
class _RequestClaim:
    """The unique key that identifies a request of an API key, and the time until which it is stored."""

    api_key: ApiKey
    once_key: str
    fingerprint: str
    keep_until: datetime

    @classmethod
    def for_signature(cls, credential: ApiCredential) -> _RequestClaim:
        retention = timedelta(milliseconds=_SIGNATURE_REPLAY_WINDOWS * app_settings.API_CLOCK_SKEW_MS)
        return cls(credential.api_key, credential.signature_hash, "", timezone.now() + retention)

    @classmethod
    def for_idempotency_key(cls, request: ASGIRequest, credential: ApiCredential) -> _RequestClaim | None:
        """Return the claim for the request's Idempotency-Key, or None if the header is missing.

        Raises ServiceError 2006 unless the header has 1 to 255 printable ASCII characters.
        """
        key = request.headers.get(IDEMPOTENCY_HEADER)
        if key is None:
            return None
        if not (0 < len(key) <= _MAX_IDEMPOTENCY_KEY and key.isascii() and key.isprintable()):
            raise invalid(
                IDEMPOTENCY_HEADER, f"must be 1 to {_MAX_IDEMPOTENCY_KEY} printable ASCII characters"
            )
        # The client adds this parameter by itself, and its value may change between two tries.
        target = request.path if list(request.GET) == [EXPECTED_GROUP] else request.get_full_path()
        method_and_path = ((request.method or "").encode(), target.encode())
        return cls(
            credential.api_key,
            # The tag ensures that no header value can produce the hash of a signature.
            tagged_hash("quorate/idempotency-key/v1", key.encode()).hex(),
            tagged_hash(
                "quorate/idempotent-request/v1", *method_and_path, sha256(request.body).digest()
            ).hex(),
            timezone.now() + timedelta(seconds=app_settings.IDEMPOTENCY_S),
        )


def run_once[T](
    request: ASGIRequest,
    credential: ApiCredential,
    handler: Callable[[T], SerializedResponse],
    check: Callable[[], None],
    read: Callable[[], Batched[T]],
) -> SerializedResponse:
    """Run `handler` and store its response in the same transaction, or return the response stored earlier.

    `check` raises an exception if the client lacks permission, so that only a client that still has it gets a
    stored response. `handler` receives the result of `read`, which runs in the first round trip.

    A repeat that arrives while the first request is running waits for it at the unique constraint. Error
    responses are stored too, so that a rejected request cannot succeed when it is replayed after something
    has changed. The exception is an internal error, which changed nothing and may be retried. If an
    Idempotency-Key is reused for a different request, the response is error 12009.
    """
    for attempt in range(_MAX_TRIES):
        try:
            return _try_run_once(request, credential, handler, check, read, repeated=attempt > 0)
        except _DuplicateRequest:  # an identical request came first, and its response is stored by now
            continue
    raise ServiceError(ErrorCode.INTERNAL, "Too many identical requests arrived at once. Retry later.")


def _try_run_once[T](
    request: ASGIRequest,
    credential: ApiCredential,
    handler: Callable[[T], SerializedResponse],
    check: Callable[[], None],
    read: Callable[[], Batched[T]],
    *,
    repeated: bool,
) -> SerializedResponse:
    """Make one attempt of `run_once`. Raises `_DuplicateRequest` if an identical request was recorded first.

    Only with `repeated` is a stored response looked up first. Most requests are new, and inserting their
    claims detects the others.
    """
    signature_claim = _RequestClaim.for_signature(credential)
    stored_response = _load_stored_response(signature_claim) if repeated else None
    claims = [] if stored_response else [signature_claim]
    try:
        if stored_response is None and (key_claim := _RequestClaim.for_idempotency_key(request, credential)):
            stored_response = _load_stored_response(key_claim) if repeated else None
            claims += [] if stored_response else [key_claim]
        # A stored error needs no permission check. It reveals nothing new, and the client gets the same error
        # again.
        if stored_response and stored_response.status < HTTPStatus.BAD_REQUEST:
            check()
        if stored_response and not claims:
            return stored_response
        with transaction.atomic():
            insert = _insert_claims(claims, stored_response or SerializedResponse(0, b""))
            rows, loaded = run_batched(gather(insert, read()))
            if stored_response is None:
                response = handler(loaded)
                _store_response(dict(zip(rows, claims, strict=True)), response)
        return stored_response or response
    except _DuplicateRequest:
        raise
    except Exception as cause:
        error = as_service_error(cause)
        if error.status >= 500:
            raise
        response = serialize_error(error, where=describe_request(request))
        with transaction.atomic():
            run_batched(_insert_claims(claims, response))
            if denial_audit.is_denial(error):
                denial_audit.record(credential.api_key, request, error)
        return response


def _insert_claims(claims: Sequence[_RequestClaim], response: SerializedResponse) -> Batched[list[int]]:
    """Insert a row for each claim, and return the row ids. Raises `_DuplicateRequest` if a claim exists."""
    if not claims:
        return []
    rows = [SignedRequest(**vars(claim), status=response.status, body=response.body) for claim in claims]
    [inserted] = yield [insert_sql(rows, "ON CONFLICT DO NOTHING RETURNING id")]
    if len(inserted) < len(rows):
        raise _DuplicateRequest
    return [row_id for (row_id,) in inserted]


def _store_response(claims: Mapping[int, _RequestClaim], response: SerializedResponse) -> None:
    """Write the response to the claims' rows, given by id. Only the row kept longest gets the body."""
    longest = max(claims, key=lambda row: claims[row].keep_until)
    for row in claims:
        body = {"body": response.body} if row == longest else {"body_in": longest}
        execute_deferred(update_sql(SignedRequest, {"id": row}, {"status": response.status, **body}))


def _load_stored_response(claim: _RequestClaim) -> SerializedResponse | None:
    """Return the response stored for the claim, or None. Raises ServiceError 12009 if the request differs."""
    rows = SignedRequest.objects.select_related("body_in")
    row = rows.filter(api_key=claim.api_key, once_key=claim.once_key).first()
    if row is None:
        return None
    if row.fingerprint != claim.fingerprint:
        raise ServiceError(
            ErrorCode.IDEMPOTENCY_MISMATCH,
            f"This {IDEMPOTENCY_HEADER} was already used for a different request. Use a new value.",
            IDEMPOTENCY_HEADER,
        )
    return SerializedResponse(row.status, bytes((row.body_in or row).body))

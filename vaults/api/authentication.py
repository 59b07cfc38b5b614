"""Authentication of /v2 requests, each of which is signed with an API key or has a read-only token.

Every signed request causes the same work, whether or not its key is registered: the signature is
verified against the public key in the header, then the key is looked up, and only then is the request
accepted or rejected.
"""

import ipaddress
import re
import time
from dataclasses import dataclass, field
from hashlib import sha256

from django.core.handlers.asgi import ASGIRequest
from django.utils import timezone
from rest_framework.authentication import BaseAuthentication
from rest_framework.request import Request

from foundation.app_settings import app_settings
from foundation.db import Batched, CompiledQuery, run_batched
from vaults.actors import Actor
from vaults.api import callers, denial_audit, read_tokens
from vaults.api.signatures import SignedRequestParts, find_signed_message
from vaults.errors import ErrorCode, ServiceError
from vaults.models import ApiKey, ReadToken
from wire.signing.signed_request import SignedHttpRequest

KEY_HEADER = "BIZ-API-KEY"
NONCE_HEADER = "BIZ-API-NONCE"
SIGNATURE_HEADER = "BIZ-API-SIGNATURE"

_PUBLIC_KEY = re.compile(r"[0-9a-f]{64}|[0-9a-f]{66}")
_NONCE = re.compile(r"[0-9]{1,16}")
_SECONDS_DIGITS = 10
_SIGNATURE = re.compile(r"(?:[0-9a-f]{2}){8,72}")
_API_KEY_QUERY = CompiledQuery(
    lambda public_key: ApiKey.objects.select_related(
        "organisation", "member__organisation", "member__user"
    ).filter(public_key=public_key)
)


@dataclass(frozen=True)
class ApiCredential:
    """The proof of an authenticated request: its API key and its signature.

    `signature_hash` identifies the request and is the same for every exact replay. `signed_request` holds the
    signed bytes and the signature, which the nodes verify again (R35).
    """

    api_key: ApiKey
    signature_hash: str
    signed_request: SignedHttpRequest = field(repr=False)


class SignedRequestAuthentication(BaseAuthentication):
    """DRF authentication that sets `request.user` to the actor and `request.auth` to the credential."""

    def authenticate(self, request: Request) -> tuple[Actor, ApiCredential | ReadToken]:
        scheme, _, secret = request.headers.get("Authorization", "").partition(" ")
        # The Authorization header of a signed request is meant for a proxy.
        if scheme.lower() == "bearer" and KEY_HEADER not in request.headers:
            token = read_tokens.authenticate(get_asgi_request(request), secret.strip())
            return Actor.of_read_token(token), token
        credential = authenticate(get_asgi_request(request))
        return Actor.of_api_key(credential.api_key), credential

    def authenticate_header(self, request: Request) -> str:
        return "Biz-Api-Signature"


def authenticate(request: ASGIRequest) -> ApiCredential:
    """Verify the request's signature and API key, and return its credential. Async views call this directly.

    Raises ServiceError 2022 (missing header), 2023 (invalid signature or clock skew) or 2024 (unusable key).
    """
    key = _require_header(request, KEY_HEADER).lower()
    nonce = _require_header(request, NONCE_HEADER)
    signature_text = _require_header(request, SIGNATURE_HEADER).lower()
    if not _PUBLIC_KEY.fullmatch(key):
        raise ServiceError(
            ErrorCode.KEY_UNKNOWN, f"{KEY_HEADER} must be 64 (ED25519) or 66 (SECP256K1) hex digits."
        )
    if not _NONCE.fullmatch(nonce):
        raise _bad_signature(f"{NONCE_HEADER} must be the Unix time in milliseconds.")
    if not _SIGNATURE.fullmatch(signature_text):
        raise _bad_signature(f"{SIGNATURE_HEADER} must be a signature in hex.")
    signature = bytes.fromhex(signature_text)
    parts = _signed_parts(request, nonce)
    message = b"" if parts.is_ambiguous() else find_signed_message(bytes.fromhex(key), signature, parts)
    signature_valid = bool(message)
    api_key = callers.look_up(request.scope, lambda: find_api_key(key))
    try:
        _check_request(request, signature_valid, nonce, api_key)
    except ServiceError as error:
        if api_key is not None:
            denial_audit.record_unauthenticated(api_key, request, error, verified=signature_valid)
        raise
    if api_key is None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The API key is not registered.")
    return ApiCredential(api_key, sha256(signature).hexdigest(), SignedHttpRequest(message, signature))


def find_api_key(public_key: str) -> ApiKey | None:
    """Return the API key that a header names, whether or not it is usable."""
    if not _PUBLIC_KEY.fullmatch(public_key):
        return None
    return next(iter(_API_KEY_QUERY(public_key=public_key)), None)


def reload_api_key(api_key: ApiKey, request: ASGIRequest) -> ApiKey:
    """Reload the API key during a long-running request. Raises ServiceError 2024 if it is now unusable."""
    return run_batched(read_api_key(api_key, request))


def read_api_key(api_key: ApiKey, request: ASGIRequest) -> Batched[ApiKey]:
    """Read the API key's current row. Raises ServiceError 2024 if the key is now unusable."""
    [found] = yield [_API_KEY_QUERY.bind(public_key=api_key.public_key)]
    current: ApiKey | None = next(iter(found), None)
    if current is None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The API key is not registered.")
    _check_usable(current, request)
    return current


def get_asgi_request(request: Request) -> ASGIRequest:
    """Return the Django request that DRF's request wraps. The coordinator runs only under ASGI."""
    inner = request._request
    if not isinstance(inner, ASGIRequest):
        raise TypeError("the API runs under ASGI only")
    return inner


def get_credential(request: Request) -> ApiCredential:
    """Return the credential of a signed DRF request."""
    credential: object = request.auth
    if not isinstance(credential, ApiCredential):
        raise TypeError("the request is not signed")
    return credential


def get_caller(request: Request) -> ApiKey | ReadToken:
    """Return the API key or the read-only token of an authenticated DRF request."""
    credential: object = request.auth
    return credential if isinstance(credential, ReadToken) else get_credential(request).api_key


def _require_header(request: ASGIRequest, name: str) -> str:
    value = request.headers.get(name, "")
    if not value:
        raise ServiceError(ErrorCode.HEADERS_MISSING, f"The {name} header is missing.")
    return value


def _signed_parts(request: ASGIRequest, nonce: str) -> SignedRequestParts:
    raw_path = request.scope.get("raw_path") or request.path.encode()
    return SignedRequestParts(
        method=request.method or "",
        raw_path=raw_path.split(b"?", 1)[0],
        path=request.path,
        nonce=nonce,
        query=request.scope.get("query_string", b""),
        body=request.body,
    )


def _check_request(request: ASGIRequest, signature_valid: bool, nonce: str, api_key: ApiKey | None) -> None:
    """Raise ServiceError for an invalid signature, a nonce that is too far from now, or an unusable key."""
    if not signature_valid:
        raise _bad_signature(
            f"{SIGNATURE_HEADER} is not the API key's signature of this method, path, nonce, query and body."
        )
    skew = int(nonce) - time.time_ns() // 1_000_000
    max_skew = app_settings.API_CLOCK_SKEW_MS
    if abs(skew) > max_skew:
        if len(nonce) == _SECONDS_DIGITS:
            raise _bad_signature(f"{NONCE_HEADER} is in seconds, but must be in Unix milliseconds.")
        direction = "ahead of" if skew > 0 else "behind"
        raise _bad_signature(
            f"{NONCE_HEADER} is {abs(skew)} ms {direction} the coordinator's clock, but the limit is "
            f"{max_skew} ms. Correct your clock and sign the request again."
        )
    if api_key is not None:
        _check_usable(api_key, request)


def _check_usable(api_key: ApiKey, request: ASGIRequest) -> None:
    """Raise ServiceError 2024 if the API key may not be used for this request.

    That is the case if it is revoked or expired, if the client's IP address is not allowed, or if its member
    is disabled. Reads `member` and the member's user.
    """
    check_not_disabled(api_key)
    if api_key.valid_ips and not _is_allowed_ip(request.META.get("REMOTE_ADDR", ""), api_key.valid_ips):
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The API key may not be used from this IP address.")


def check_not_disabled(api_key: ApiKey) -> None:
    """Raise ServiceError 2024 if the API key is revoked or expired, or if its member is disabled."""
    if api_key.revoked_at is not None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The API key has been revoked.")
    if api_key.member is not None and not api_key.member.user.is_active:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The member who owns the API key is disabled.")
    if api_key.expires_at is not None and api_key.expires_at <= timezone.now():
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The API key has expired.")


def _is_allowed_ip(text: str, networks: list[str]) -> bool:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return False
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        address = address.ipv4_mapped
    return any(address in ipaddress.ip_network(network) for network in networks)


def _bad_signature(message: str) -> ServiceError:
    return ServiceError(ErrorCode.BAD_SIGNATURE, message)

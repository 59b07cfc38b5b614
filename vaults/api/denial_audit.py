"""Audit events for denied API requests. Each is written in its own transaction."""

from django.core.handlers.asgi import ASGIRequest
from django.db import transaction

from foundation.audit import throttle
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import ApiKey, ReadToken


def is_denial(error: ServiceError) -> bool:
    """Return whether the error is audited as a denial: a 403, or a 404 for an object.

    The audit event is the same whether the object belongs to another organisation or does not exist.
    """
    return error.code in (ErrorCode.FORBIDDEN, ErrorCode.NOT_FOUND)


def record(caller: ApiKey | ReadToken, request: ASGIRequest, error: ServiceError) -> None:
    """Record in the audit log that a request with this API key or token was denied."""
    raw_path: bytes = request.scope.get("raw_path") or request.path.encode()
    endpoint = f"{request.method} {raw_path.decode('ascii', 'backslashreplace')}"
    if isinstance(caller, ApiKey):
        record_for_actor(Actor.of_api_key(caller), endpoint, error)
    elif throttle.should_record((caller.pk, error.code)):  # A dashboard repeats a denied request for ever.
        record_for_actor(Actor.of_read_token(caller), endpoint, error)


def record_for_actor(actor: Actor, endpoint: str, error: ServiceError) -> None:
    """Record a denial for any actor, even one without an API key. `endpoint` is the method and the path."""
    detail = {"error_code": int(error.code), "status": error.status, "reason": error.message}
    organisation = actor.organisation
    with transaction.atomic():
        actor.record_audit_event("api.denied", endpoint, detail, organisation.pk if organisation else None)


def record_unauthenticated(
    api_key: ApiKey, request: ASGIRequest, error: ServiceError, *, verified: bool
) -> None:
    """Record a 401 for a registered API key. `verified` says whether the signature was valid.

    These events are throttled. Anybody can send invalid signatures for a public key, and can replay a
    captured request for ever after it has expired.
    """
    if throttle.should_record((api_key.id, error.code, verified)):
        record(api_key, request, error)

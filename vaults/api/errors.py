"""Error responses of the API: {error_code, error_message, error_id}, and `field` if one field is invalid."""

import json
import logging
import uuid
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.core.exceptions import PermissionDenied as DjangoPermissionDenied
from django.core.exceptions import TooManyFieldsSent
from django.core.handlers.asgi import ASGIRequest
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase
from django.urls import Resolver404, resolve
from django.views import defaults
from rest_framework import exceptions

from vaults.api.converters import is_id
from vaults.errors import ErrorCode, RateLimitError, ServiceError
from vaults.responses import Error
from wire.codec.canonical_json import CanonicalError

logger = logging.getLogger("quorate.api")

API_PREFIXES = ("/v2", "/node/v1")


@dataclass(frozen=True)
class SerializedResponse:
    """An HTTP status and a JSON body in bytes, as they are sent and as they are stored for replays."""

    status: int
    body: bytes

    @classmethod
    def from_json(cls, status: int, value: Any) -> SerializedResponse:
        return cls(status, json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode())

    def to_http_response(self) -> HttpResponse:
        return HttpResponse(self.body, status=self.status, content_type="application/json")


def is_api_path(path: str) -> bool:
    """Return whether errors under this decoded path are sent as JSON."""
    return any(path == prefix or path.startswith(f"{prefix}/") for prefix in API_PREFIXES)


def serialize_error(
    error: ServiceError, *, where: str, cause: BaseException | None = None
) -> SerializedResponse:
    """Log the error under a new error_id, and return the response that carries the same id.

    `where` is the HTTP method and the path, for the log. The traceback of `cause` is logged for server
    errors.
    """
    error_id = uuid.uuid4().hex
    if error.status >= 500:
        # A provider's outage is no fault in the code, and would log a traceback for every request.
        is_outage = error.code == ErrorCode.PROVIDER_UNAVAILABLE
        logger.error("%s %s: %s", error_id, where, error.message, exc_info=None if is_outage else cause)
    else:
        logger.info("%s %s: %d/%d %s", error_id, where, error.status, error.code, error.message)
    body: Error = {"error_code": int(error.code), "error_message": error.message, "error_id": error_id}
    if error.field:
        body["field"] = error.field
    return SerializedResponse.from_json(error.status, body)


def as_service_error(error: Exception) -> ServiceError:
    """Convert an exception to the error that the client may see. Unexpected errors reveal no details."""
    match error:
        case ServiceError():
            return error
        case CanonicalError():
            return ServiceError(
                ErrorCode.INVALID, f"The request body is not acceptable JSON: {error}.", error.field
            )
        case TooManyFieldsSent():
            limit = settings.DATA_UPLOAD_MAX_NUMBER_FIELDS
            return ServiceError(ErrorCode.INVALID, f"The query has more than {limit:,} values. Send fewer.")
        case exceptions.MethodNotAllowed():
            return ServiceError(ErrorCode.METHOD_UNSUPPORTED, str(error.detail))
        case exceptions.UnsupportedMediaType():
            return ServiceError(ErrorCode.INVALID, "Content-Type must be application/json.")
        case exceptions.PermissionDenied() | DjangoPermissionDenied():
            return ServiceError(ErrorCode.FORBIDDEN, str(error) or "Permission denied.")
        case Http404():
            return ServiceError(ErrorCode.NOT_FOUND, "The object was not found.")
        case _:
            message = "An internal error occurred. Search the coordinator's log for the error_id."
            return ServiceError(ErrorCode.INTERNAL, message)


def describe_request(request: HttpRequest) -> str:
    """Return the request's method and path for the log, with unprintable characters escaped."""
    return f"{request.method} {ascii(request.path)[1:-1]}"


def _explain_unsupported(request: HttpRequest) -> str:
    return f"Quorate does not support {describe_request(request)[:200]}."


def exception_handler(error: Exception, context: dict[str, Any]) -> HttpResponse:
    """Convert an exception from a DRF view to its response. This is DRF's EXCEPTION_HANDLER."""
    return error_response(error, context["request"]._request, allowed=context["view"].allowed_methods)


def error_response(error: Exception, request: HttpRequest, *, allowed: Collection[str]) -> HttpResponse:
    """Return the response for an exception from a view. `allowed` lists the methods for the Allow header."""
    shown = as_service_error(error)
    if isinstance(error, exceptions.MethodNotAllowed):
        shown.message += f" {_explain_unsupported(request)}"
    response = serialize_error(shown, where=describe_request(request), cause=error).to_http_response()
    if isinstance(error, exceptions.MethodNotAllowed):
        response["Allow"] = ", ".join(allowed)
    if isinstance(error, RateLimitError):
        response["Retry-After"] = str(error.retry_after)
    return response


def _has_malformed_id(request: HttpRequest) -> bool:
    """Return whether the path would match an endpoint if its ids were well-formed, as with /vaults/a%2Fb."""
    raw_path = (request.scope.get("raw_path") or b"") if isinstance(request, ASGIRequest) else b""
    segments = raw_path.split(b"?", 1)[0].decode("latin-1").split("/")
    try:
        resolve("/".join(part if is_id(part) or not part else "x" for part in segments))
    except Resolver404:
        return False
    return True


# The following functions are Django's error handlers, which `config.views.error_pages` calls.


def bad_request(request: HttpRequest, exception: Exception) -> HttpResponseBase:
    if not is_api_path(request.path):
        return defaults.bad_request(request, exception)
    error = ServiceError(ErrorCode.INVALID, "The request is malformed.")
    return serialize_error(error, where=describe_request(request)).to_http_response()


def permission_denied(request: HttpRequest, exception: Exception) -> HttpResponseBase:
    if not is_api_path(request.path):
        return defaults.permission_denied(request, exception)
    return serialize_error(
        ServiceError(ErrorCode.FORBIDDEN, "Permission denied."), where=describe_request(request)
    ).to_http_response()


def page_not_found(request: HttpRequest, exception: Exception) -> HttpResponseBase:
    if not is_api_path(request.path):
        return defaults.page_not_found(request, exception)
    error = ServiceError(
        ErrorCode.NO_ENDPOINT, f"There is no API endpoint at this path. {_explain_unsupported(request)}"
    )
    if _has_malformed_id(request):
        error = ServiceError(ErrorCode.NOT_FOUND, "The object was not found.")
    return serialize_error(error, where=describe_request(request)).to_http_response()


def server_error(request: HttpRequest) -> HttpResponseBase:
    if not is_api_path(request.path):
        return defaults.server_error(request)
    return serialize_error(as_service_error(Exception()), where=describe_request(request)).to_http_response()

"""ETags and conditional GET requests, which avoid resending a response that is cached (RFC 9110, 13.1.2)."""

from hashlib import sha256

from django.core.handlers.asgi import ASGIRequest
from django.http import HttpResponse
from django.utils.http import parse_etags

from vaults.api.errors import SerializedResponse

# This is long enough for all versions of one response that a client is likely to cache.
_MAX_HEADER = 1024


def conditional_response(request: ASGIRequest, serialized: SerializedResponse) -> HttpResponse:
    """Return the response with its ETag, or a 304 if If-None-Match contains that ETag.

    The ETag is a hash of the body, so it changes whenever the body does.
    """
    etag = f'"{sha256(serialized.body).hexdigest()[:32]}"'
    client_etags = parse_etags(request.headers.get("If-None-Match", "")[:_MAX_HEADER])
    # If-None-Match requires weak comparison.
    matches = "*" in client_etags or etag in {tag.removeprefix("W/") for tag in client_etags}
    response = HttpResponse(status=304) if matches else serialized.to_http_response()
    response["ETag"] = etag
    # The response depends on the API key, so only the client may cache it, and must revalidate it each time.
    response["Cache-Control"] = "private, no-cache"
    return response

"""The rate limit for web pages: per user, or per IP address before login.

The limit leaves room for a person who reads, votes and keeps a few live pages open. Guesses of passwords and
TOTP codes are counted separately, in `quorate.accounts.services.lockout`.
"""

from asgiref.sync import sync_to_async
from django.http import HttpRequest, JsonResponse
from django.http.response import HttpResponseBase
from django.shortcuts import render

from foundation.app_settings import app_settings
from foundation.runtime import rate_limiter
from foundation.runtime.async_middleware import AsyncMiddleware

PAGE_PREFIXES = ("/account/", "/admin/")


class PageRateLimitMiddleware(AsyncMiddleware):
    """Middleware that responds with 429 and Retry-After, before the view runs, above the rate limit."""

    async def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if request.path.startswith(PAGE_PREFIXES) and (
            seconds := await sync_to_async(_retry_after_s)(request)
        ):
            return _too_many_requests(request, seconds)
        return await self._next(request)


def _retry_after_s(request: HttpRequest) -> int:
    """Count the request and return how many seconds the client must wait, or 0 if the request is allowed."""
    bucket = f"user:{request.user.pk}" if request.user.is_authenticated else f"address:{_client_ip(request)}"
    per_second, burst = app_settings.PAGE_RATE, app_settings.PAGE_BURST
    return rate_limiter.consume(f"pages:{bucket}", per_second=per_second, burst=burst)


def _client_ip(request: HttpRequest) -> str:
    return str(request.META.get("REMOTE_ADDR", ""))


def _too_many_requests(request: HttpRequest, seconds: int) -> HttpResponseBase:
    message = f"You have sent too many requests. Wait {seconds} s."
    response: HttpResponseBase
    if request.method == "POST" and request.content_type == "application/json":
        response = JsonResponse({"error": message, "field": ""}, status=429)
    else:
        response = render(request, "accounts/busy.html", {"message": message}, status=429)
    response["Retry-After"] = str(seconds)
    response["Cache-Control"] = "no-store"
    return response

"""Middleware that sets the Content-Security-Policy: no inline code, no other origins and no frames.

Django's own middleware for this would cost each API request two thread switches.
"""

from django.http import HttpRequest, HttpResponseBase

from foundation.runtime.async_middleware import AsyncMiddleware

HEADER = "Content-Security-Policy"
POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "form-action 'self'; frame-ancestors 'none'; base-uri 'none'"
)


class ContentSecurityPolicyMiddleware(AsyncMiddleware):
    async def __call__(self, request: HttpRequest) -> HttpResponseBase:
        response = await self._next(request)
        response.headers.setdefault(HEADER, POLICY)
        return response

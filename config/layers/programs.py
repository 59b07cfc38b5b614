"""Calls of programs pass by the middleware that is for pages.

They sign what they ask and have no session, and each of Django's own middlewares costs a call two changes of
thread. Health checks and Prometheus ask by address, whose Host need not be in ALLOWED_HOSTS: a page of
somebody else that had its name lead here could not send that.
"""

from collections.abc import Awaitable, Callable
from functools import lru_cache, partial
from http import HTTPStatus
from typing import Any

from asgiref.sync import iscoroutinefunction, sync_to_async
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.http.request import split_domain_port
from django.http.response import HttpResponseBase
from django.middleware.security import SecurityMiddleware
from django.urls import ResolverMatch, resolve
from django.utils.decorators import async_only_middleware

from config.addresses import is_ip
from runtime import patience
from runtime.threads import in_thread

_PREFIXES = ("/v2/", "/node/", "/relay/", "/api/v0/", "/rpc/", "/v1/transit/")
_SHARES = "_shares_threads"
_STATUS = ("/livez", "/readyz", "/metrics")
Answer = Callable[[HttpRequest], Awaitable[HttpResponseBase]]


@async_only_middleware
def answer_programs(get_response: Answer) -> Answer:
    """Answer what is under the programs' prefixes, with the security headers that pages have."""
    security = SecurityMiddleware(get_response)

    async def answer(request: HttpRequest) -> HttpResponseBase:
        if not is_of_program(request.path_info):
            return await get_response(request)
        if request.path_info not in _STATUS or not _asks_by_address(request):
            request.get_host()  # raises DisallowedHost, which is a 400
        match = request.resolver_match = _resolved(request.path_info, settings.ROOT_URLCONF)
        response: Any = await _answered(match, request)
        if isinstance(response, HttpResponse) and response.status_code != HTTPStatus.NO_CONTENT:
            response.headers.setdefault("Content-Length", str(len(response.content)))
        answered: HttpResponseBase = security.process_response(request, response)
        return answered

    return answer


# Django tries one pattern after the other, and most calls go to a few paths.
_resolved = lru_cache(maxsize=256)(resolve)


def is_of_program(path: str) -> bool:
    return path in _STATUS or path.startswith(_PREFIXES)


def share_threads(request: HttpRequest) -> None:
    """Let its view run in any thread, and not in the one that Django's handler made for this call."""
    setattr(request, _SHARES, True)


async def _answered(match: ResolverMatch, request: HttpRequest) -> Any:
    view = match.func
    if iscoroutinefunction(view):
        return await view(request, *match.args, **match.kwargs)
    work = partial(view, request, *match.args, **match.kwargs)
    run = partial(in_thread, work) if hasattr(request, _SHARES) else sync_to_async(work)
    return await patience.answered(request, run)


def _asks_by_address(request: HttpRequest) -> bool:
    host = split_domain_port(request.META.get("HTTP_HOST", ""))[0]
    return host == "localhost" or is_ip(host)

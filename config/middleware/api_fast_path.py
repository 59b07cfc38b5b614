"""Middleware that lets API requests and health checks skip the middleware that only web pages need.

API clients sign their requests and have no session, and each of Django's own middleware classes costs a
request two thread switches. Health checks and Prometheus connect by IP address, so their Host header need not
be in ALLOWED_HOSTS. That does not permit DNS rebinding, in which the browser sends the attacker's host name.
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

from config.url_parsing import is_ip
from foundation.runtime import prefer_wait
from foundation.runtime.concurrency_limit import run_limited
from foundation.runtime.thread_pool import run_in_thread

_API_PREFIXES = ("/v2/", "/node/", "/relay/", "/api/v0/", "/rpc/", "/v1/transit/")
_USES_THREAD_POOL = "_shares_threads"
_HEALTH_PATHS = ("/livez", "/readyz", "/metrics")
AsyncGetResponse = Callable[[HttpRequest], Awaitable[HttpResponseBase]]


@async_only_middleware
def api_fast_path(get_response: AsyncGetResponse) -> AsyncGetResponse:
    """Call the views of API requests and health checks directly, and add the usual security headers."""
    security = SecurityMiddleware(get_response)

    async def middleware(request: HttpRequest) -> HttpResponseBase:
        if not is_api_or_health_path(request.path_info):
            return await get_response(request)
        if request.path_info not in _HEALTH_PATHS or not _host_is_ip_or_localhost(request):
            request.get_host()  # raises DisallowedHost, which becomes a 400 response
        match = request.resolver_match = _cached_resolve(request.path_info, settings.ROOT_URLCONF)
        response: Any = await _call_view(match, request)
        if isinstance(response, HttpResponse) and response.status_code != HTTPStatus.NO_CONTENT:
            response.headers.setdefault("Content-Length", str(len(response.content)))
        secured: HttpResponseBase = security.process_response(request, response)
        return secured

    return middleware


# Resolving is cached because Django tries the URL patterns one by one, and most requests go to a few paths.
_cached_resolve = lru_cache(maxsize=256)(resolve)


def is_api_or_health_path(path: str) -> bool:
    """Return whether `path` belongs to one of the APIs, a health check or the metrics."""
    return path in _HEALTH_PATHS or path.startswith(_API_PREFIXES)


def use_thread_pool(request: HttpRequest) -> None:
    """Mark the request so that its view runs in the shared thread pool, not in a thread of its own."""
    setattr(request, _USES_THREAD_POOL, True)


async def _call_view(match: ResolverMatch, request: HttpRequest) -> Any:
    """Call the resolved view. A synchronous view runs in a thread and may use `Prefer: wait`.

    A view class with `concurrency_key` limits how many of its requests with the same key run at once.
    """
    view = match.func
    if iscoroutinefunction(view):
        return await view(request, *match.args, **match.kwargs)
    work = partial(view, request, *match.args, **match.kwargs)
    run = partial(run_in_thread, work) if hasattr(request, _USES_THREAD_POOL) else sync_to_async(work)
    if find_key := getattr(getattr(view, "view_class", None), "concurrency_key", None):
        return await prefer_wait.respond_or_wait(request, partial(run_limited, find_key(request), run))
    return await prefer_wait.respond_or_wait(request, run)


def _host_is_ip_or_localhost(request: HttpRequest) -> bool:
    host = split_domain_port(request.META.get("HTTP_HOST", ""))[0]
    return host == "localhost" or is_ip(host)

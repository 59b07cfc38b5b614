"""Middleware that shows every web page in its organisation's time zone. The APIs stay in UTC."""

from collections.abc import Awaitable, Callable

from asgiref.sync import markcoroutinefunction, sync_to_async
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.utils import timezone

from config.middleware.page_rate_limit import PAGE_PREFIXES
from quorate.console.display.page_time_zone import find_time_zone


class TimeZoneMiddleware:
    async_capable = True
    sync_capable = False

    def __init__(self, get_response: Callable[[HttpRequest], Awaitable[HttpResponseBase]]) -> None:
        self._next = get_response
        markcoroutinefunction(self)

    async def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if not request.path.startswith(PAGE_PREFIXES):
            return await self._next(request)
        with timezone.override(await sync_to_async(find_time_zone)(request)):
            return await self._next(request)

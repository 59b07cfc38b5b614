"""Middleware that shows every web page in its organisation's time zone. The APIs stay in UTC."""

from asgiref.sync import sync_to_async
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.utils import timezone

from config.middleware.page_rate_limit import PAGE_PREFIXES
from foundation.runtime.async_middleware import AsyncMiddleware
from quorate.console.display.page_time_zone import find_time_zone


class TimeZoneMiddleware(AsyncMiddleware):
    async def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if not request.path.startswith(PAGE_PREFIXES):
            return await self._next(request)
        with timezone.override(await sync_to_async(find_time_zone)(request)):
            return await self._next(request)

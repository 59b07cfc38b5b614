"""The coordinator's ASGI application: Django inside the ASGI middleware.

From the outside in, the middleware adds request ids and CORS headers, signs responses and limits the body
size. The order matters: the rejection of an oversized body must be signed and get CORS headers like any other
response.
"""

import asyncio
import gc
import logging
import os
from typing import Any

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")
# Django's logging setup would undo `--no-access-log`, and every request of every node would be logged.
_access_log = logging.getLogger("uvicorn.access")
_access_log_enabled = _access_log.hasHandlers()
# This must run before any import that reads settings.
django.setup(set_prefix=False)
_access_log.propagate = _access_log_enabled
# The embedded worker repeats the logging setup, which resets `propagate` but keeps filters.
_access_log.addFilter(lambda _: _access_log_enabled)

from django.apps import apps  # noqa: E402
from django.urls import get_resolver  # noqa: E402

from config.asgi_handler import FastPathHandler  # noqa: E402
from config.middleware.api_fast_path import is_api_or_health_path  # noqa: E402
from config.middleware.asgi_types import App, Receive, Scope, Send, is_under  # noqa: E402
from config.middleware.body_limit import BodyLimitMiddleware  # noqa: E402
from config.middleware.cors import CorsMiddleware  # noqa: E402
from config.middleware.request_ids import RequestIdMiddleware  # noqa: E402
from config.middleware.response_signing import ResponseSigningMiddleware  # noqa: E402
from foundation.app_settings import app_settings  # noqa: E402
from foundation.runtime import heartbeats, shutdown  # noqa: E402


class CoordinatorApp:
    """The outermost ASGI application, which routes by connection type and handles startup and shutdown."""

    def __init__(self, http: App) -> None:
        self._http = http

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            await self._http(scope, receive, send)
        elif scope["type"] == "lifespan":
            await _lifespan(receive, send)
        else:
            # Quorate does not implement Cobo's WebSocket stream (docs/reference/rest-api.md). The client sees
            # a 403 or a 404.
            await receive()
            await send({"type": "websocket.close", "code": 1008})


def _preload_views() -> None:
    """Import all views and exempt them from garbage collection, which paused every request for 0.1 s."""
    _ = get_resolver().url_patterns
    gc.freeze()


async def _warm_up_readiness() -> None:
    # The import is local because a standalone relay has no readiness checks, nor the tables that they read.
    if apps.is_installed("tss"):
        from config.views import readiness

        await readiness.warm_up()


async def _write_heartbeats() -> None:
    while app_settings.WAKEUPS == "redis" and apps.is_installed("tss"):
        await asyncio.to_thread(heartbeats.record, heartbeats.WEB)
        await asyncio.sleep(heartbeats.INTERVAL_S)


async def _lifespan(receive: Receive, send: Send) -> None:
    """Handle the ASGI lifespan protocol, and start and stop the embedded worker if it is enabled."""
    embedded, beating = app_settings.EMBEDDED_WORKER, asyncio.create_task(_write_heartbeats())
    while True:
        message = await receive()
        if message["type"] == "lifespan.startup":
            shutdown.install_signal_handlers()
            _preload_views()
            await _warm_up_readiness()
            try:
                if embedded:
                    # The import is local because production has no embedded worker and never loads the
                    # module.
                    from config import embedded_worker

                    await asyncio.to_thread(embedded_worker.start)
            except Exception as error:
                await send({"type": "lifespan.startup.failed", "message": f"{type(error).__name__}: {error}"})
                raise
            await send({"type": "lifespan.startup.complete"})
        elif message["type"] == "lifespan.shutdown":
            beating.cancel()
            if embedded:
                from config import embedded_worker

                await asyncio.to_thread(embedded_worker.stop)
            await send({"type": "lifespan.shutdown.complete"})
            return


# The handler is typed as Any because Django's annotations are narrower than the ASGI types.
_django: Any = FastPathHandler()
# Requests under these paths wait for events. Their view is cancelled when the client disconnects.
_LONG_POLL_PREFIXES = (
    *("/node/v1/stream", "/node/v1/sync", "/node/v1/wallets"),
    *("/relay", "/rpc", "/v1/transit", "/v2/events/stream"),
)


async def _dispatch(scope: Scope, receive: Receive, send: Send) -> None:
    """Pass the request to Django's handler, on the fast path if it is an API request that does not wait."""
    if any(is_under(scope, prefix) for prefix in _LONG_POLL_PREFIXES):
        await _django.handle(scope, receive, send)
    elif is_api_or_health_path(scope["path"]):
        await _django.handle_fast(scope, receive, send)
    else:
        await _django(scope, receive, send)


application = CoordinatorApp(
    RequestIdMiddleware(CorsMiddleware(ResponseSigningMiddleware(BodyLimitMiddleware(_dispatch))))
)

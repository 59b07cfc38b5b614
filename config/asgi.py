"""The site as an ASGI application: Django inside, body cap, response signing and request ids around it.

The order matters: an answer of the body cap is signed like any other, and read by the same pages.
"""

import asyncio
import gc
import logging
import os
from typing import Any

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")
# Django's set-up of logging would undo `--no-access-log`: a line for every call of every node.
_calls = logging.getLogger("uvicorn.access")
_logs_calls = _calls.hasHandlers()
# Comes before anything that reads settings.
django.setup(set_prefix=False)
_calls.propagate = _logs_calls

from django.conf import settings  # noqa: E402
from django.urls import get_resolver  # noqa: E402

from config.handler import Handler  # noqa: E402
from config.layers.any_origin import AnyOrigin  # noqa: E402
from config.layers.asgi_types import App, Receive, Scope, Send, is_under  # noqa: E402
from config.layers.body_cap import BodyCap  # noqa: E402
from config.layers.programs import is_of_program  # noqa: E402
from config.layers.request_ids import RequestIds  # noqa: E402
from config.layers.response_signing import ResponseSigning  # noqa: E402
from runtime import stopping  # noqa: E402


class Site:
    """Routes by connection type; starts and stops the embedded worker with the process."""

    def __init__(self, http: App) -> None:
        self._http = http

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            await self._http(scope, receive, send)
        elif scope["type"] == "lifespan":
            await _lifespan(receive, send)
        else:
            # The vendor's WebSocket stream does not exist here (docs/api.md); refusing is a 403 or 404.
            await receive()
            await send({"type": "websocket.close", "code": 1008})


def _load_for_good() -> None:
    """Load all views, and let the garbage collector pass over them: it stopped every call for 0.1 s."""
    _ = get_resolver().url_patterns
    gc.freeze()


async def _lifespan(receive: Receive, send: Send) -> None:
    embedded = settings.QUORATE.get("EMBEDDED_WORKER", False)
    while True:
        message = await receive()
        if message["type"] == "lifespan.startup":
            stopping.watch()
            _load_for_good()
            try:
                if embedded:
                    # Production has no embedded worker and never loads it.
                    from config import embedded_worker

                    await asyncio.to_thread(embedded_worker.start)
            except Exception as error:
                await send({"type": "lifespan.startup.failed", "message": f"{type(error).__name__}: {error}"})
                raise
            await send({"type": "lifespan.startup.complete"})
        elif message["type"] == "lifespan.shutdown":
            if embedded:
                from config import embedded_worker

                await asyncio.to_thread(embedded_worker.stop)
            await send({"type": "lifespan.shutdown.complete"})
            return


# Its types are narrower than ASGI's.
_django: Any = Handler()
# Whoever hangs up while it waits for news is waited for no longer.
_WAITING = (
    *("/node/v1/stream", "/node/v1/sync", "/node/v1/wallets"),
    *("/relay", "/rpc", "/v1/transit", "/v2/events/stream"),
)


async def _answer(scope: Scope, receive: Receive, send: Send) -> None:
    if any(is_under(scope, prefix) for prefix in _WAITING):
        await _django.handle(scope, receive, send)
    elif is_of_program(scope["path"]):
        await _django.at_once(scope, receive, send)
    else:
        await _django(scope, receive, send)


application = Site(RequestIds(AnyOrigin(ResponseSigning(BodyCap(_answer)))))

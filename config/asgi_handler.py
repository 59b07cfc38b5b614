"""Django's ASGI handler, with a shorter path for API requests that do not wait for events.

For each request Django's handler creates a thread, two tasks and a temporary file, and sends signals in other
threads. That took a third of the processor time of reading a TSS request, and two thirds of a health check.

The short path sends neither `request_started` nor `request_finished`, so no receiver of these signals sees
such a request. Django does not close its database connection either; `foundation.runtime.thread_pool` does.
The path calls undocumented methods of ASGIHandler, so requirements/run.in pins Django's minor version.
"""

from io import BytesIO
from typing import Any

from django.core.handlers.asgi import ASGIHandler, get_script_prefix
from django.urls import set_script_prefix

from config.middleware.api_fast_path import use_thread_pool
from config.middleware.asgi_types import Receive, Scope, Send


class FastPathHandler(ASGIHandler):
    """Django's ASGI handler with an additional fast path for API requests."""

    async def handle_fast(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Respond to an API request on the short path. A client's disconnect does not cancel the view."""
        message = await receive()  # `BodyLimitMiddleware` delivers the whole body in one message
        if message["type"] != "http.request":
            return
        set_script_prefix(get_script_prefix(scope))
        created: tuple[Any, Any] = self.create_request(scope, BytesIO(message["body"]))
        request, error_response = created
        if request is not None:
            use_thread_pool(request)
        send_response: Any = self.send_response  # typed as Any: its annotations are narrower than ASGI's
        await send_response(error_response or await self.get_response_async(request), send)

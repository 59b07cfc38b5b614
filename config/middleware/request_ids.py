"""Middleware that gives each HTTP request an id, which appears in its response and in its log lines."""

import uuid

from config.middleware.asgi_types import App, Message, Receive, Scope, Send
from foundation.audit import log_context


class RequestIdMiddleware:
    """The outermost ASGI middleware, which sets X-Request-Id.

    The id is always generated here. With an id of its own choice, a client could forge the log lines of
    another request.
    """

    def __init__(self, app: App) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request_id = uuid.uuid4().hex

        async def send_with_id(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = [*message["headers"], (b"x-request-id", request_id.encode())]
                message = {**message, "headers": headers}
            await send(message)

        with log_context.bind_ids(request_id=request_id):
            await self._app(scope, receive, send_with_id)

"""Middleware that serves no request while a restored database may have brought withdrawn access back."""

import time

from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.utils.decorators import async_only_middleware

from config.middleware.api_fast_path import AsyncGetResponse
from config.middleware.asgi_types import WALLETS_PREFIX
from foundation.runtime.thread_pool import run_in_thread
from quorate.restore import access
from quorate.waas.api import errors as wallet_errors
from quorate.waas.errors import WalletError
from vaults.api import errors
from vaults.errors import ErrorCode, ServiceError

# A restore keeps the database unusable for longer than this, so no result outlives a restore.
_VALID_S = 0.25
# No credential that the database stores opens these paths.
_UNGATED = ("/livez", "/readyz", "/metrics", "/static/", "/.well-known/", "/relay/", "/v2/openapi.json")
# A node's own key is never withdrawn. Only these of its requests use credentials that may have been.
_NODE_API, _WITH_CREDENTIALS = "/node/v1/", ("/node/v1/enrol", "/node/v1/passkeys")
_open_until = 0.0


@async_only_middleware
def access_gate(get_response: AsyncGetResponse) -> AsyncGetResponse:
    """Respond with HTTP 503 while `access.find_obstacle` names a reason."""

    async def middleware(request: HttpRequest) -> HttpResponseBase:
        global _open_until
        if (now := time.monotonic()) >= _open_until and not request.path_info.startswith(_UNGATED):
            if obstacle := await run_in_thread(access.find_obstacle):
                if not _is_exempt(request.path_info, obstacle):
                    return _refuse(request, obstacle)
            else:
                _open_until = now + _VALID_S
        return await get_response(request)

    return middleware


def _is_exempt(path: str, obstacle: str) -> bool:
    """Return whether this is a node's request that is safe in spite of the obstacle."""
    if obstacle == access.UNREADABLE:
        return path.startswith(_NODE_API) and path not in _WITH_CREDENTIALS
    # Nodes would end the state Restored before the review. An unfinished load would lose even a freeze.
    return obstacle == access.UNREVIEWED and path == f"{_NODE_API}freeze"


def _refuse(request: HttpRequest, obstacle: str) -> HttpResponse:
    if request.path.startswith(f"{WALLETS_PREFIX}/"):
        return wallet_errors.error_response(WalletError(503, "unavailable", obstacle), request)
    if errors.is_api_path(request.path):
        error = ServiceError(ErrorCode.PROVIDER_UNAVAILABLE, obstacle)
        return errors.error_response(error, request, allowed=())
    return HttpResponse(obstacle, status=503, content_type="text/plain; charset=utf-8")

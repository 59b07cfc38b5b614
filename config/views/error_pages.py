"""Django's error handlers (400, 403, 404, 500), which respond in the error format of the requested API."""

from collections.abc import Callable

from django.core.exceptions import TooManyFilesSent
from django.http import HttpRequest, HttpResponseBadRequest
from django.http.response import HttpResponseBase
from django.template.loader import render_to_string

from config.middleware.asgi_types import WALLETS_PREFIX
from quorate.waas.api.errors import error_response
from quorate.waas.errors import WalletError, not_found
from vaults.api import errors
from vaults.descriptor_input import MAX_FILES

ErrorView = Callable[..., HttpResponseBase]


def _error_view(wallet_error: WalletError, fallback: ErrorView) -> ErrorView:
    """Return a view that responds with `wallet_error` under the wallet API and calls `fallback` elsewhere."""

    def page(request: HttpRequest, exception: Exception | None = None) -> HttpResponseBase:
        if request.path.startswith(f"{WALLETS_PREFIX}/"):
            return error_response(wallet_error, request)
        return fallback(request, *([exception] if exception else []))

    return page


def _bad_request(request: HttpRequest, exception: Exception) -> HttpResponseBase:
    if isinstance(exception, TooManyFilesSent) and not errors.is_api_path(request.path):
        # Only the form for a contract's descriptors takes several files.
        reason = f"You chose too many files. Go back, and choose at most {MAX_FILES}."
        return HttpResponseBadRequest(render_to_string("400.html", {"reason": reason}))
    return errors.bad_request(request, exception)


bad_request = _error_view(WalletError(400, "malformed", "The request is malformed."), _bad_request)
permission_denied = _error_view(WalletError(403, "denied", "Permission denied."), errors.permission_denied)
page_not_found = _error_view(not_found("path"), errors.page_not_found)
server_error = _error_view(WalletError(500, "internal", "An internal error occurred."), errors.server_error)

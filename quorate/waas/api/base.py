"""The base view of the wallet API: token authentication, rate limiting, JSON parsing and error handling."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

from django.conf import settings
from django.core.handlers.asgi import ASGIRequest
from django.http import HttpResponse, JsonResponse
from django.http.response import HttpResponseBase
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.csrf import csrf_exempt

from foundation.app_settings import app_settings
from foundation.audit import throttle
from foundation.runtime import rate_limiter
from foundation.runtime.thread_pool import run_in_thread
from quorate.waas.api import ceremony_responses
from quorate.waas.api.errors import error_response
from quorate.waas.authentication import WalletCaller, authenticate, authenticate_backup
from quorate.waas.errors import WalletError, malformed, not_found
from quorate.waas.models import Ceremony, Wallet
from quorate.waas.selectors import get_wallet, parse_uuid
from quorate.waas.services.backups import ActivationUnseenError, CeremonyUnreportedError
from vaults.api.body import RequestBody
from vaults.api.errors import describe_request
from vaults.errors import RateLimitError
from wire.codec.canonical_json import parse_json

_DENIALS = (403, 404)
_MAX_IDEMPOTENCY_KEY = 255


@dataclass(frozen=True)
class WalletApiRequest:
    """A request of an authenticated wallet user. `ids` holds the parameters of the URL path."""

    caller: WalletCaller
    request: ASGIRequest
    ids: dict[str, str]

    @cached_property
    def wallet(self) -> Wallet:
        """Return the caller's wallet that the URL path names. Raises `WalletError` 400 or 404."""
        return get_wallet(self.caller, self.ids["wallet_id"])

    @cached_property
    def body(self) -> RequestBody:
        """Return the JSON body, whatever its content type says, or an empty object if there is no body.

        Clients send a missing body as an empty one with a JSON or form content type. Raises `CanonicalError`
        or `ServiceError`.
        """
        data = self.request.body
        return RequestBody(parse_json(data, max_bytes=settings.MAX_API_BODY_BYTES) if data.strip() else {})

    @property
    def idempotency_key(self) -> str:
        """Return the X-Idempotency-Key header, or "" if it is absent."""
        key = self.request.headers.get("X-Idempotency-Key", "")
        if len(key) > _MAX_IDEMPOTENCY_KEY:
            raise malformed("X-Idempotency-Key", f"must have at most {_MAX_IDEMPOTENCY_KEY} characters")
        return key


# A handler for one HTTP method of a path. It runs in a thread, and returns JSON, None or a `Ceremony`.
WalletHandler = Callable[[WalletApiRequest], Any]


class WalletView(View):
    """The view for one path of the wallet API.

    `handlers` maps each HTTP method to its handler. `backup_tokens` tells whether a backup token is accepted
    too.
    """

    handlers: Mapping[str, WalletHandler] = {}
    backup_tokens = False

    @method_decorator(csrf_exempt)  # Cookies never authenticate these requests.
    async def dispatch(  # type: ignore[override] # Django also returns a coroutine for async views
        self, request: ASGIRequest, *args: Any, **ids: str
    ) -> HttpResponseBase:
        try:
            response = await self._response(request, ids)
        except Exception as error:  # noqa: BLE001 - unexpected errors get Dynamic's format too
            response = error_response(error, request)
        response["Cache-Control"] = "no-store"
        return response

    async def _response(self, request: ASGIRequest, ids: dict[str, str]) -> HttpResponseBase:
        allowed = ", ".join(sorted({*self.handlers, "OPTIONS"}))
        if request.method == "OPTIONS":
            response = HttpResponse(status=204)
            response["Allow"] = allowed
            return response
        handler = self.handlers.get(request.method or "")
        if handler is None:
            raise WalletError(405, "method_unsupported", f"This path supports only these methods: {allowed}.")
        authenticator = authenticate_backup if self.backup_tokens else authenticate
        run = partial(_authenticate_and_run, handler, authenticator, request, ids)
        result = await _run_after_signer(run)
        if isinstance(result, Ceremony):
            return await ceremony_responses.respond(
                result, request, check=lambda: authenticator(_bearer_token(request))
            )
        return HttpResponse(status=204) if result is None else JsonResponse(result)


async def _run_after_signer(run: Callable[[], Any]) -> Any:
    """Run a handler, and repeat it after each report of the wallet signer that it has to wait for."""
    try:
        try:
            return await run_in_thread(run)
        except CeremonyUnreportedError as error:
            # The user's party can finish the ceremony before the wallet signer has reported that.
            await ceremony_responses.wait_for_end(error.ceremony)
            return await run_in_thread(run)
    except ActivationUnseenError as error:
        await ceremony_responses.wait_for_activation(error.share_set)
        return await run_in_thread(run)


def _authenticate_and_run(
    handler: WalletHandler,
    authenticator: Callable[[str], WalletCaller],
    request: ASGIRequest,
    ids: dict[str, str],
) -> Any:
    """Authenticate and rate-limit the caller, run `handler`, and audit a 403 or 404 that it raises."""
    caller = authenticator(_bearer_token(request))
    _enforce_rate_limit(caller)
    try:
        if parse_uuid(ids["environment_id"], "environmentId") != caller.environment.pk:
            # This is not a 401, because the token is valid and clients would log the user out.
            raise not_found("environment")
        return handler(WalletApiRequest(caller, request, ids))
    except WalletError as error:
        if error.status in _DENIALS:
            _record_denial(caller, request, error)
        raise


def _bearer_token(request: ASGIRequest) -> str:
    """Return the request's bearer token. Raises `WalletError` 401 if it is missing."""
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "bearer" or not token.strip():
        raise WalletError(
            401, "token_missing", "The Authorization header must have the form `Bearer <token>`."
        )
    return token.strip()


def _record_denial(caller: WalletCaller, request: ASGIRequest, error: WalletError) -> None:
    """Write a denied request to the audit log, throttled by user and error code."""
    if throttle.should_record((caller.environment.pk, caller.token.subject, error.code)):
        caller.actor.record_audit_event(
            "wallet.denied",
            describe_request(request),
            {"status": error.status, "reason": error.message},
            caller.environment.organisation_id,
        )


def _enforce_rate_limit(caller: WalletCaller) -> None:
    user = f"{caller.environment.pk}:{caller.token.issuer}:{caller.token.subject}"
    per_second, burst = app_settings.API_RATE, app_settings.API_BURST
    if seconds := rate_limiter.consume(user, per_second=per_second, burst=burst):
        raise RateLimitError(
            f"The rate limit of {per_second} requests per second per user was exceeded. "
            f"Retry in {seconds} s.",
            seconds,
        )

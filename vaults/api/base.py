"""The base view of the /v2 API, which handles authentication, rate limits, scopes, idempotency and ETags."""

from collections.abc import Callable, Collection
from functools import cached_property
from typing import Any
from uuid import UUID

from django.db.models import Q
from django.http import HttpResponse
from rest_framework.exceptions import MethodNotAllowed
from rest_framework.request import Request
from rest_framework.views import APIView

from foundation.db import Batched, gather, run_batched
from foundation.runtime import prefer_wait
from vaults import limits
from vaults.actors import Actor
from vaults.api import authentication, denial_audit, etags, idempotency, rate_limit, read_tokens
from vaults.api.authentication import ApiCredential, get_asgi_request, get_caller, get_credential
from vaults.api.body import RequestBody
from vaults.api.errors import SerializedResponse, as_service_error
from vaults.api.operations import OperationsMixin
from vaults.api.permissions import describe_missing
from vaults.api.unknown_input import refuse_unknown_input
from vaults.errors import ErrorCode, ServiceError, invalid, not_found
from vaults.models import ApiKey, Organisation, ReadToken, Vault
from vaults.scopes import has_scope
from vaults.selectors import read_vault

# A response body, and whether it is final.
Polled = tuple[Any, bool]

SUCCESS_STATUS = {"GET": 200, "HEAD": 200, "PUT": 200, "POST": 201}
# These filters must not be empty, or a backend that has lost a customer's id would get other customers' rows.
CUSTOMER_FILTERS = {
    *("external_id", "address", "to", "from", "index", "from_index"),
    *("request_id", "addresses", "wallet_ids"),  # These are in Cobo's API.
}


class ApiRequest:
    """An authenticated API request, with its actor and typed access to its body and query parameters.

    `vault` is the vault in the URL of a POST or PUT, as it was when the transaction began.
    """

    def __init__(self, request: Request, vault: Vault | None = None) -> None:
        self.vault = vault
        self._request = request
        caller = get_caller(request)
        owner = caller.member if isinstance(caller, ReadToken) else caller
        self.organisation: Organisation = owner.organisation

    @cached_property
    def vault_ids(self) -> limits.VaultIds:
        """Return the vaults that exist for this request: those that the client may read, or may change."""
        find = limits.find_visible if self._request.method in ("GET", "HEAD") else limits.find_managed
        return find(get_caller(self._request))

    @property
    def credential(self) -> ApiCredential:
        return get_credential(self._request)

    @property
    def actor(self) -> Actor:
        return Actor.of_api_key(self.credential.api_key)

    def in_vaults(self, path: str = "vault") -> Q:
        """Return the filter for `vault_ids`. `path` is the ORM lookup from a model to its vault."""
        return limits.in_vaults(self.vault_ids, path)

    def check_vault(self, vault_id: UUID, what: str) -> None:
        """Raise ServiceError 2028, as for an unknown `what`, if `vault_ids` excludes its vault."""
        if not limits.includes(self.vault_ids, vault_id):
            raise not_found(what)

    def require_scope(self, scope: str) -> None:
        """Raise ServiceError 2025 unless the API key has the scope."""
        if not has_scope(self.credential.api_key, scope):
            raise ServiceError(ErrorCode.FORBIDDEN, describe_missing(scope))

    def body(self) -> RequestBody:
        """Return the JSON object in the request body. Raises ServiceError 2003 or 2006."""
        if not self._request._request.body:
            raise ServiceError(ErrorCode.MISSING, "The request must have a JSON body.")
        return RequestBody(self._request.data)

    def optional_body(self) -> RequestBody:
        """Return the JSON object in the request body, or an empty object if there is no body."""
        return self.body() if self._request._request.body else RequestBody({})

    def query_values(self, name: str) -> list[str]:
        """Return the distinct, non-empty values of a filter. A repeated filter matches any.

        Raises ServiceError 2006 if one of `CUSTOMER_FILTERS` is empty.
        """
        values = self._request.query_params.getlist(name)
        if "" in values and name in CUSTOMER_FILTERS:
            raise invalid(name, "must not be empty; give it a value, or leave the parameter out")
        return list(dict.fromkeys(filter(None, values)))

    def query_choices(self, name: str, allowed: Collection[str]) -> list[str]:
        """Return the values of a query parameter. Raises ServiceError 2006 if a value is not in `allowed`."""
        values = self.query_values(name)
        if not set(values) <= set(allowed):
            raise invalid(name, f"must be one of {', '.join(allowed)}")
        return values

    def query_value(self, name: str) -> str:
        """Return the value of a query parameter, or "". Raises ServiceError 2006 if it has several."""
        values = self.query_values(name)
        if len(values) > 1:
            raise invalid(name, "must be given only once")
        return values[0] if values else ""

    def query_int(self, name: str, *, low: int = 0, high: int, default: int) -> int:
        """Return a query parameter as a decimal integer from `low` to `high`. Raises ServiceError 2006."""
        text = self.query_value(name)
        if not text:
            return default
        # The length is checked first, because int() rejects numbers with thousands of digits.
        if not (text.isascii() and text.isdigit() and len(text) <= 15 and low <= int(text) <= high):
            raise invalid(name, f"must be a whole number between {low} and {high}")
        return int(text)

    def listen(self, key: str) -> None:
        """Subscribe to the wake-up `key` if the client sent `Prefer: wait`."""
        if waiter := prefer_wait.get_prefer_wait(self._request._request):
            waiter.listen(key)

    def wait_until_final(self, scope: str, poll: Callable[[], Polled | Batched[Polled]]) -> None:
        """Delay the response until `poll` reports a final result, if the client sent `Prefer: wait`.

        The request waits only while the API key has `scope`. A request with a token never waits.
        """
        request, api_key = get_asgi_request(self._request), get_caller(self._request)
        waiter = prefer_wait.get_prefer_wait(request)
        if waiter is None or isinstance(api_key, ReadToken) or not has_scope(api_key, scope):
            return

        def poll_again() -> prefer_wait.PollResult | None:
            try:
                # The key is read last, so that a revoked key learns nothing newer.
                polled, read_key = poll(), authentication.read_api_key(api_key, request)
                if isinstance(polled, tuple):
                    (value, final), current_key = polled, run_batched(read_key)
                else:
                    (value, final), current_key = run_batched(gather(polled, read_key))
            except ServiceError:  # the client gets the error on its next request
                return None
            if not has_scope(current_key, scope):
                return None
            serialized = SerializedResponse.from_json(SUCCESS_STATUS[request.method or ""], value)
            response = (
                serialized.to_http_response()
                if request.method == "POST"
                else etags.conditional_response(request, serialized)
            )
            return prefer_wait.PollResult(response, final)

        waiter.wait(f"api_key:{api_key.pk}", poll_again)


class ApiView(OperationsMixin, APIView):
    """The base class of /v2 endpoints.

    Subclasses implement `handle_get`, `handle_post` or `handle_put`, each decorated with an `ApiOperation`. A
    POST or PUT runs only once per signature, in one transaction that also stores its response. A
    parameter or a field that the operation does not declare is refused (`vaults.api.unknown_input`).
    """

    @property
    def allowed_methods(self) -> list[str]:
        return sorted(self.operations)

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        # The method is checked before authentication, because a wrong method is an error for any client.
        if self._method(request) not in self.operations:
            raise MethodNotAllowed(request.method or "")
        self.perform_authentication(request)
        # The rate limit comes after authentication. Anybody can name a public key, so only requests that its
        # owner signed may count against it.
        if isinstance(caller := get_caller(request), ApiKey):
            rate_limit.check_rate_limit(caller)

    def get(self, request: Request, **ids: str) -> HttpResponse:
        try:
            return etags.conditional_response(get_asgi_request(request), self._run(request, ids))
        except Exception as cause:
            error = as_service_error(cause)
            if denial_audit.is_denial(error):
                denial_audit.record(get_caller(request), get_asgi_request(request), error)
            raise

    def post(self, request: Request, **ids: str) -> HttpResponse:
        serialized = idempotency.run_once(
            get_asgi_request(request),
            get_credential(request),
            lambda vault: self._run(request, ids, vault),
            check=lambda: self.check_permissions(request),
            read=lambda: read_vault(get_credential(request).api_key.organisation, ids.get("vault_id", "")),
        )
        return serialized.to_http_response()

    put = post
    head = get

    def _run(self, request: Request, ids: dict[str, str], vault: Vault | None = None) -> SerializedResponse:
        """Check the request, call the handler for the HTTP method and serialize its result."""
        self._check(request)
        method = self._method(request)
        handler = getattr(self, f"handle_{method.lower()}")
        value = handler(ApiRequest(request, vault), **ids)
        if isinstance(get_caller(request), ReadToken):
            value = read_tokens.filter_response(value)
        return SerializedResponse.from_json(SUCCESS_STATUS[method], value)

    def _check(self, request: Request) -> None:
        self.check_permissions(request)
        operation = self.operations[self._method(request)]
        if operation.unlimited:
            limits.check_unlimited(ApiRequest(request).actor)
        refuse_unknown_input(request._request, operation, lambda: request.data)

    @staticmethod
    def _method(request: Request) -> str:
        return "GET" if request.method == "HEAD" else request.method or ""


class PreparingApiView[T](ApiView):
    """An endpoint whose POST or PUT needs the network, which must not be used inside its transaction.

    `prepare` runs first and changes nothing. The handler gets its result, or its error, from `prepared`.
    The error is thereby stored for replays like any other, and a replay always gets its stored response.
    """

    _prepared: T | Exception

    def prepare(self, request: ApiRequest, **ids: str) -> T:
        raise NotImplementedError

    def prepared(self) -> T:
        if isinstance(self._prepared, Exception):
            raise self._prepared
        return self._prepared

    def post(self, request: Request, **ids: str) -> HttpResponse:
        try:
            self._check(request)
            self._prepared = self.prepare(ApiRequest(request), **ids)
        except Exception as error:  # noqa: BLE001 - `prepared` raises it
            self._prepared = error
        return super().post(request, **ids)

    put = post

"""What every view of the compatible API has in common: who may call, how it runs, what it answers."""

from collections.abc import Callable, Collection, Sequence
from typing import Any

from django.http import HttpResponse
from rest_framework.exceptions import MethodNotAllowed
from rest_framework.request import Request
from rest_framework.views import APIView

from quorate.db import BoundQuery, preload
from runtime import patience
from vaults.actors import Actor
from vaults.api import authentication, denials, etags, rate_limit, replay
from vaults.api.authentication import asgi_request, credential_of
from vaults.api.body import Body
from vaults.api.errors import Answer, as_service_error
from vaults.api.operations import OperationsMixin
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import Organisation
from vaults.scopes import allowed

STATUS = {"GET": 200, "HEAD": 200, "PUT": 200, "POST": 201}


class Call:
    """One authenticated call."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self.credential = credential_of(request)
        self.actor = Actor.of_api_key(self.credential.api_key)
        self.organisation: Organisation = self.credential.api_key.organisation

    def body(self) -> Body:
        """The JSON object that was sent. Raises ServiceError 2003, 2006."""
        if not self._request._request.body:
            raise ServiceError(ErrorCode.MISSING, "the request needs a JSON body")
        return Body(self._request.data)

    def optional_body(self) -> Body:
        """As `body`, an empty object where nothing was sent."""
        return self.body() if self._request._request.body else Body({})

    def queries(self, name: str) -> list[str]:
        """Each value of a query parameter: a filter that is given twice lets through what fits either."""
        return list(dict.fromkeys(filter(None, self._request.query_params.getlist(name))))

    def choices(self, name: str, allowed: Collection[str]) -> list[str]:
        """The same of a parameter with fixed values. Raises ServiceError 2006 for another one."""
        values = self.queries(name)
        if not set(values) <= set(allowed):
            raise invalid(name, f"must be one of {', '.join(allowed)}")
        return values

    def query(self, name: str) -> str:
        """A query parameter that has one value, "" where absent. Raises ServiceError 2006 for several."""
        values = self.queries(name)
        if len(values) > 1:
            raise invalid(name, "is given twice")
        return values[0] if values else ""

    def number(self, name: str, *, low: int = 0, high: int, default: int) -> int:
        """A query parameter in plain decimal. Raises ServiceError 2006."""
        text = self.query(name)
        if not text:
            return default
        # By length first: Python refuses to read numbers of thousands of digits.
        if not (text.isascii() and text.isdigit() and len(text) <= 15 and low <= int(text) <= high):
            raise invalid(name, f"must be a whole number between {low} and {high}")
        return int(text)

    def listen(self, key: str) -> None:
        """Where the caller would wait (runtime.patience), it is for this ring."""
        if waiting := patience.of(self._request._request):
            waiting.listen(key)

    def wait(self, scope: str, look: Callable[[], tuple[Any, bool]], asking: Sequence[BoundQuery]) -> None:
        """Where the caller would wait, and has the scope, it gets what `look` gives with True.

        asking: what that is going to ask.
        """
        request, api_key = asgi_request(self._request), self.credential.api_key
        waiting = patience.of(request)
        if waiting is None or not allowed(api_key, scope):
            return

        def again() -> patience.Look | None:
            try:
                with preload(*asking, authentication.query(api_key)):
                    value, final = look()
                    if not allowed(authentication.renewed(api_key, request), scope):
                        return None
            except ServiceError:  # its next call is told why
                return None
            answer = Answer.of(STATUS[request.method or ""], value)
            response = answer.response() if request.method == "POST" else etags.conditional(request, answer)
            return patience.Look(response, final)

        waiting.wait(f"api_key:{api_key.pk}", again)


class ApiView(OperationsMixin, APIView):
    """A path; subclasses answer in `answer_get`, `answer_post`, `answer_put`, each with its Operation.

    GET just runs. POST and PUT run once for a signature, in one transaction with their stored answer.
    """

    @property
    def allowed_methods(self) -> list[str]:
        return sorted(self.operations)

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        # Before authentication: a wrong method is the caller's bug, whoever it is.
        if self._method(request) not in self.operations:
            raise MethodNotAllowed(request.method or "")
        self.perform_authentication(request)
        # After it: a public key is public, so only what its owner signed may count against it.
        rate_limit.take(credential_of(request).api_key)

    def get(self, request: Request, **ids: str) -> HttpResponse:
        try:
            return etags.conditional(asgi_request(request), self._run(request, ids))
        except Exception as cause:
            error = as_service_error(cause)
            if denials.is_denial(error):
                denials.record(credential_of(request).api_key, asgi_request(request), error)
            raise

    def post(self, request: Request, **ids: str) -> HttpResponse:
        answer = replay.once(
            asgi_request(request),
            credential_of(request),
            lambda: self._run(request, ids),
            check=lambda: self.check_permissions(request),
            asking=self.asked_first(Call(request), **ids),
        )
        return answer.response()

    put = post
    head = get

    def asked_first(self, call: Call, **ids: str) -> Sequence[BoundQuery]:
        """What a POST or PUT is going to ask, and needs only as it was when the call began."""
        return ()

    def _run(self, request: Request, ids: dict[str, str]) -> Answer:
        self.check_permissions(request)
        method = self._method(request)
        answer = getattr(self, f"answer_{method.lower()}")
        return Answer.of(STATUS[method], answer(Call(request), **ids))

    @staticmethod
    def _method(request: Request) -> str:
        return "GET" if request.method == "HEAD" else request.method or ""

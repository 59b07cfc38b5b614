"""The base class for async views under /v2, which DRF does not support. Waiting holds no thread."""

from typing import Any

from django.core.handlers.asgi import ASGIRequest
from django.http.response import HttpResponseBase
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.csrf import csrf_exempt
from rest_framework.exceptions import MethodNotAllowed

from vaults.api.errors import error_response
from vaults.api.operations import OperationsMixin
from vaults.api.unknown_input import refuse_unknown_parameters


@method_decorator(csrf_exempt, name="dispatch")  # the API uses no cookies, and its errors must be JSON
class AsyncApiView(OperationsMixin, View):
    """An async GET endpoint with the same error format as DRF views. If `public`, it needs no API key."""

    public = False

    async def dispatch(  # type: ignore[override]  # Django's version is also async if `get` is
        self, request: ASGIRequest, *args: Any, **ids: str
    ) -> HttpResponseBase:
        try:
            if request.method != "GET":
                raise MethodNotAllowed(request.method or "")
            refuse_unknown_parameters(request, [each.name for each in self.operations["GET"].query])
            return await self.get(request, **ids)
        except Exception as error:  # noqa: BLE001 - like DRF, turn any exception into a response
            return error_response(error, request, allowed=["GET"])

    async def get(self, request: ASGIRequest, **ids: str) -> HttpResponseBase:
        raise NotImplementedError

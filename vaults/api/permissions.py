"""The DRF permission that checks an API key's scopes."""

from typing import TYPE_CHECKING

from rest_framework.permissions import BasePermission
from rest_framework.request import Request

from vaults.api.authentication import get_caller
from vaults.models import ReadToken
from vaults.scopes import describe_scope, has_scope, role_allows

if TYPE_CHECKING:
    # A runtime import would be circular, because DRF's views load this module while they are being imported.
    from rest_framework.views import APIView


class HasScope(BasePermission):
    """A permission that requires the scope of the view's operation. A scope of None allows any API key."""

    message = ""

    def has_permission(self, request: Request, view: APIView) -> bool:
        method = "GET" if request.method == "HEAD" else request.method
        operation = getattr(view, "operations", {}).get(method)
        if operation is None:
            return False
        scope: str | None = operation.scope
        if isinstance(caller := get_caller(request), ReadToken):
            self.message = f"The role of the token's member does not allow the scope {scope}."
            return scope is None or role_allows(caller.member.role, scope)
        if scope is None:
            return True
        self.message = describe_missing(scope)
        return has_scope(caller, scope) or has_scope(caller, operation.other_scope)


def describe_missing(scope: str) -> str:
    names = describe_scope(scope)
    return f"The API key does not have the scope {names}, or its member's role does not allow it."

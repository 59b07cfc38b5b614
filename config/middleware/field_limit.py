"""Middleware that measures the fields of a web page's query and form before any view works on them."""

from django.http import HttpRequest, HttpResponse, HttpResponseBadRequest
from django.template.loader import render_to_string
from django.utils.deprecation import MiddlewareMixin

from wire.user_input import UserInputError, check_length

# These fields take a pasted file or list, and their forms check a limit of their own first.
DOCUMENT_FIELDS = frozenset({"call_data", "data", "holders", "printed", "rows"})
# Stored passwords may have any length, and the identity provider decides on the length of its token.
_CREDENTIAL_FIELDS = frozenset({"again", "logout_token", "password", "present"})
# An edit form sends all its earlier values back in one field, whose signature is checked first.
_LONG_FIELDS = DOCUMENT_FIELDS | _CREDENTIAL_FIELDS | {"shown"}


class FieldLimitMiddleware(MiddlewareMixin):
    """Middleware that responds with 400 if a field is longer than anything that a person types."""

    def process_request(self, request: HttpRequest) -> HttpResponse | None:
        # Django cannot return the body after it has parsed a multipart form, and some views parse it as JSON.
        _ = request.body
        posted = (field for field in request.POST.lists() if field[0] not in _LONG_FIELDS)
        for name, values in (*request.GET.lists(), *posted):
            try:
                check_length(max(name, *values, key=len))
            except UserInputError as error:
                reason = f"The field “{name[:40]}” {error}."
                return HttpResponseBadRequest(render_to_string("400.html", {"reason": reason}))
        return None

"""Decorators and helpers for the views under /account/: headers, JSON bodies, errors and login checks."""

from collections.abc import Callable
from functools import wraps
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

from django.contrib.auth.models import User
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.shortcuts import render
from django.utils.http import url_has_allowed_host_and_scheme

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.services import lockout, login_methods
from wire.codec.canonical_json import CanonicalError, parse_json
from wire.codec.fields import FieldReader, WireError

View = Callable[..., HttpResponse]
_MAX_BODY = 16_384


def html_view(view: View) -> View:
    """Decorate an HTML view so that its response is not cached and its URL is not sent to other origins.

    The coordinator's general Content Security Policy applies to the page.
    """

    @wraps(view)
    def wrapped(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        response = _add_common_headers(view(request, *args, **kwargs))
        response["Referrer-Policy"] = "same-origin"
        return response

    return wrapped


def json_view(view: View) -> View:
    """Decorate a JSON view that the pages' scripts call. A refusal becomes an `{error, field}` response."""

    @wraps(view)
    def wrapped(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        try:
            response = view(request, *args, **kwargs)
        except AccountError as error:
            response = JsonResponse({"error": error.message, "field": error.field}, status=error.status)
        except WireError as error:
            field = error.field.removeprefix("body.")
            response = JsonResponse({"error": f"{field}: {error.message}", "field": field}, status=400)
        return _add_common_headers(response)

    return wrapped


def _add_common_headers(response: HttpResponse) -> HttpResponse:
    """Disable caching, and add a Retry-After header to a 429 response."""
    response["Cache-Control"] = "no-store"
    if response.status_code == HTTPStatus.TOO_MANY_REQUESTS:  # The lockout may end sooner than this.
        response["Retry-After"] = str(int(lockout.WINDOW.total_seconds()))
    return response


def login_required(view: View) -> View:
    """Decorate a view so that it redirects to the login page unless the user is logged in."""

    @wraps(view)
    def wrapped(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        if not sessions.is_logged_in(request):
            return HttpResponseRedirect(f"/account/login?{urlencode({'next': request.path})}")
        return view(request, *args, **kwargs)

    return wrapped


def require_login(request: HttpRequest) -> User:
    """Return the logged-in user. Raises AccountError 403 if there is none."""
    if not sessions.is_logged_in(request) or not isinstance(request.user, User):
        raise AccountError(403, "You are not logged in. Log in and try again.")
    return request.user


def lacks_login_method(request: HttpRequest) -> bool:
    """Return whether the user came in with a one-time link, and could not log in again."""
    return sessions.is_logged_in(request) and not login_methods.list_methods(require_login(request))


def require_recent_login(request: HttpRequest) -> User:
    """Return the user if they logged in recently enough to change their credentials (step-up authentication).

    Raises AccountError 403 otherwise.
    """
    user = require_login(request)
    if not sessions.may_change_credentials(request):
        raise AccountError(403, "Log in again to do this. Your last login was more than ten minutes ago.")
    return user


def parse_json_body(request: HttpRequest) -> FieldReader:
    """Parse the request body as a strict JSON object. Raises AccountError or WireError."""
    try:
        return FieldReader(parse_json(request.body, max_bytes=_MAX_BODY, compose=True), "body")
    except CanonicalError as error:
        raise AccountError(400, str(error), error.field or "body") from None


def optional_text(fields: FieldReader, name: str, max_length: int = 1024) -> str:
    """Return the text field `name`, or "" if it is missing."""
    try:
        return fields.text(name, max_length=max_length, empty=True)
    except WireError as error:
        if error.message == "is missing":
            return ""
        raise


def client_ip(request: HttpRequest) -> str:
    return str(request.META.get("REMOTE_ADDR", ""))


def safe_next_url(request: HttpRequest) -> str:
    """Return the `next` parameter if it points to this host, or else the account page."""
    url = request.POST.get("next") or request.GET.get("next", "")
    is_safe = url_has_allowed_host_and_scheme(url, {request.get_host()}, require_https=request.is_secure())
    return url if is_safe else "/account/"


def render_page(request: HttpRequest, name: str, status: int = 200, **context: Any) -> HttpResponse:
    """Render the template "accounts/`name`.html" with the given context."""
    context["lacks_login_method"] = lacks_login_method(request)
    return render(request, f"accounts/{name}.html", context, status=status)

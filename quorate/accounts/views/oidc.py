"""Views for single sign-on (SSO) with OpenID Connect: login, callback and back-channel logout."""

from typing import Any

from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.views.base import address, call, next_page, page, show

_NEXT = "provider_next"


def _provider() -> Any:
    """Import and return the SSO service module. Raises Http404 if SSO is not configured.

    The import is deferred because its libraries take longer to load than all other pages together.
    """
    from django.conf import settings

    if not settings.OIDC["ISSUER"]:
        raise Http404("provider")
    from quorate.accounts.services import oidc

    return oidc


@page
@require_http_methods(["GET"])
def begin(request: HttpRequest) -> HttpResponse:
    """Redirect the user to the identity provider.

    This is a GET behind a link, because the Content Security Policy does not let a form lead to another
    origin.
    """
    provider = _provider()
    request.session[_NEXT] = next_page(request)
    try:
        response: HttpResponse = provider.begin(request, request.build_absolute_uri(reverse("provider_back")))
    except AccountError as error:
        return show(request, "login", error.status, error=error.message)
    return response


@page
@require_http_methods(["GET"])
def back(request: HttpRequest) -> HttpResponse:
    """Complete the login when the identity provider redirects the user back."""
    provider = _provider()
    if _NEXT not in request.session and "again" not in request.GET:
        # The browser withholds the session cookie after a cross-site redirect (SameSite). It sends the cookie
        # when one of our own pages loads the URL again.
        return show(request, "oidc_callback", address=f"{request.get_full_path()}&again=1")
    try:
        sso_session = provider.came_back(request, address(request))
    except AccountError as error:
        return show(request, "login", error.status, error=error.message)
    next_url = request.session.pop(_NEXT, "/account/")
    sessions.begin(request, sso_session.account.user, provider_id=sso_session.pk)
    return HttpResponseRedirect(next_url)


@csrf_exempt
@call
@require_POST
def logged_out(request: HttpRequest) -> HttpResponse:
    """Handle a logout request from the identity provider. Its token is signed, so no CSRF check is needed."""
    _provider().logged_out(request.POST.get("logout_token", ""))
    return HttpResponse(status=200)

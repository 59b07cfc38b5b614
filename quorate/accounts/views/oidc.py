"""Views for single sign-on (SSO) with OpenID Connect: login, callback and back-channel logout."""

from typing import Any

from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.views.base import client_ip, html_view, json_view, render_page, safe_next_url

_NEXT = "provider_next"


def _load_oidc_service() -> Any:
    """Import and return the SSO service module. Raises Http404 if SSO is not configured.

    The import is deferred because its libraries take longer to load than all other pages together.
    """
    from django.conf import settings

    if not settings.OIDC["ISSUER"]:
        raise Http404("provider")
    from quorate.accounts.services import oidc

    return oidc


@html_view
@require_http_methods(["GET"])
def start_login(request: HttpRequest) -> HttpResponse:
    """Redirect the user to the identity provider.

    This is a GET behind a link, because the Content Security Policy does not let a form lead to another
    origin.
    """
    provider = _load_oidc_service()
    request.session[_NEXT] = safe_next_url(request)
    try:
        response: HttpResponse = provider.begin_login(
            request, request.build_absolute_uri(reverse("provider_back"))
        )
    except AccountError as error:
        return render_page(request, "login", error.status, error=error.message)
    return response


@html_view
@require_http_methods(["GET"])
def callback(request: HttpRequest) -> HttpResponse:
    """Complete the login when the identity provider redirects the user back."""
    provider = _load_oidc_service()
    if _NEXT not in request.session and "again" not in request.GET:
        # The browser withholds the session cookie after a cross-site redirect (SameSite). It sends the cookie
        # when one of our own pages loads the URL again.
        return render_page(request, "oidc_callback", address=f"{request.get_full_path()}&again=1")
    try:
        sso_session = provider.complete_login(request, client_ip(request))
    except AccountError as error:
        return render_page(request, "login", error.status, error=error.message)
    next_url = request.session.pop(_NEXT, "/account/")
    sessions.start_session(request, sso_session.account.user, provider_id=sso_session.pk)
    return HttpResponseRedirect(next_url)


@csrf_exempt
@json_view
@require_POST
def backchannel_logout(request: HttpRequest) -> HttpResponse:
    """Handle a logout request from the identity provider. Its token is signed, so no CSRF check is needed."""
    _load_oidc_service().handle_backchannel_logout(request.POST.get("logout_token", ""))
    return HttpResponse(status=200)

"""Views for single sign-on (SSO) with OpenID Connect: login, linking, callback and back-channel logout.

They import their services late, because those libraries take longer to load than all other pages together.
"""

from functools import wraps

from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.services import recovery
from quorate.accounts.views.base import (
    View,
    client_ip,
    html_view,
    json_view,
    login_required,
    render_page,
    require_recent_login,
    safe_next_url,
)
from quorate.accounts.views.login import render_home


def _requires_provider(view: View) -> View:
    """Decorate a view so that it responds with 404 unless SSO is configured."""

    @wraps(view)
    def wrapped(request: HttpRequest) -> HttpResponse:
        if not settings.OIDC["ISSUER"]:
            raise Http404("provider")
        return view(request)

    return wrapped


@html_view
@require_http_methods(["GET"])
@_requires_provider
def start_login(request: HttpRequest) -> HttpResponse:
    """Redirect the user to the identity provider."""
    from quorate.accounts.services.oidc.login import begin_login

    next_url = safe_next_url(request)
    try:
        return HttpResponseRedirect(begin_login(request, next_url))
    except AccountError as error:
        return render_page(request, "login", error.status, error=error.message, next=next_url)


@html_view
@sensitive_post_parameters("password", "code")
@require_POST
@_requires_provider
def start_with_code(request: HttpRequest) -> HttpResponse:
    """Start a login that links the user of an invitation or recovery code. The callback redeems the code."""
    from quorate.accounts.services.oidc.login import begin_login

    code = request.POST.get("code", "").strip()
    try:
        row = recovery.check_code(code=code, address=client_ip(request))
        return _continue_to(request, begin_login(request, "/account/passkeys", code_id=row.pk))
    except AccountError as error:
        # The user never saw a code that came from a link, and so could not type it for a second attempt.
        kept_code = "" if error.field == "code" else code
        return render_page(request, "recover", error.status, error=error.message, code=kept_code)


@html_view
@require_POST
@_requires_provider
@login_required
def start_linking(request: HttpRequest) -> HttpResponse:
    """Start a login that links the logged-in user. This requires a recent login."""
    from quorate.accounts.services.oidc.login import begin_login

    try:
        user = require_recent_login(request)
        return _continue_to(request, begin_login(request, "/account/", user_id=user.pk))
    except AccountError as error:
        return render_home(request, error)


@html_view
@require_http_methods(["GET"])
@_requires_provider
def callback(request: HttpRequest) -> HttpResponse:
    """Complete the login when the identity provider redirects the user back."""
    from quorate.accounts.services.oidc.linking import MustLinkError
    from quorate.accounts.services.oidc.login import complete_login, has_pending_login

    if not has_pending_login(request) and "again" not in request.GET:
        # The browser withholds the session cookie after a cross-site redirect (SameSite). It sends the cookie
        # when one of our own pages loads the URL again.
        return _continue_to(request, f"{request.path}?{request.GET.urlencode()}&again=1")
    try:
        sso_session, next_url = complete_login(request, client_ip(request))
    except AccountError as error:
        if sessions.is_logged_in(request):
            return render_home(request, error)
        next_url = "/account/" if isinstance(error, MustLinkError) else ""
        return render_page(request, "login", error.status, error=error.message, next=next_url)
    sessions.start_session(request, sso_session.account.user, provider_id=sso_session.pk)
    return HttpResponseRedirect(next_url)


@csrf_exempt
@json_view
@sensitive_post_parameters("logout_token")
@require_POST
@_requires_provider
def backchannel_logout(request: HttpRequest) -> HttpResponse:
    """Handle a logout request from the identity provider. Its token is signed, so no CSRF check is needed."""
    from quorate.accounts.services.oidc.provider_sessions import handle_backchannel_logout

    handle_backchannel_logout(request.POST.get("logout_token", ""))
    return HttpResponse(status=200)


def _continue_to(request: HttpRequest, url: str) -> HttpResponse:
    """Return a page that opens `url`. The Content Security Policy lets no form redirect to another origin."""
    return render_page(request, "oidc_redirect", address=url)

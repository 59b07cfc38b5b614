"""Views for login, logout and account recovery."""

from django.conf import settings
from django.contrib import auth
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.services import login as logins
from quorate.accounts.services import passwords, recovery
from quorate.accounts.services.audit_events import record_account_event
from quorate.accounts.views.base import (
    client_ip,
    html_view,
    json_view,
    lacks_login_method,
    login_required,
    parse_json_body,
    render_page,
    require_login,
    safe_next_url,
)
from vaults.revocations import changes


@html_view
@sensitive_post_parameters("password", "code")
@require_http_methods(["GET", "POST"])
def login(request: HttpRequest) -> HttpResponse:
    """Show the login page. A POST logs the user in with a password and a TOTP code."""
    next_url = safe_next_url(request)
    if request.method == "GET":
        must_confirm = lacks_login_method(request) and not sessions.is_recent_login(request)
        return render_page(request, "confirm" if must_confirm else "login", next=next_url)
    try:
        totp_device = logins.authenticate_with_password(
            username=request.POST.get("username", ""),
            password=request.POST.get("password", ""),
            code=request.POST.get("code", ""),
            address=client_ip(request),
        )
    except AccountError as error:
        return render_page(request, "login", error.status, error=error.message, next=next_url)
    sessions.start_session(request, totp_device.user, totp_id=totp_device.pk)
    return HttpResponseRedirect(next_url)


@html_view
@sensitive_post_parameters("password")
@require_POST
def confirm(request: HttpRequest) -> HttpResponse:
    """Let a logged-in user who has no second factor add one, by confirming the password."""
    next_url = safe_next_url(request)
    if not lacks_login_method(request):
        return render_page(request, "login", 403, error="Log in to continue.", next=next_url)
    user = require_login(request)
    try:
        passwords.confirm(user=user, password=request.POST.get("password", ""), address=client_ip(request))
    except AccountError as error:
        return render_page(request, "confirm", error.status, error=error.message, next=next_url)
    sessions.note_confirmation(request)
    record_account_event(user, "password.confirmed", address=client_ip(request))
    # The console accepts only a login, for which the user needs the second factor first.
    return HttpResponseRedirect(next_url if next_url.startswith("/account/") else "/account/passkeys")


@json_view
@require_POST
def options(request: HttpRequest) -> HttpResponse:
    """Return the WebAuthn options for a passkey login."""
    return JsonResponse(logins.request_options())


@json_view
@require_POST
def passkey(request: HttpRequest) -> HttpResponse:
    """Log the user in with the passkey assertion in the request body."""
    fields = parse_json_body(request)
    credential_json = fields.take("credential")
    fields.end()
    verified_passkey = logins.authenticate_with_passkey(
        credential_json=credential_json, address=client_ip(request)
    )
    sessions.start_session(request, verified_passkey.user, verified_passkey.credential_id)
    return JsonResponse({"next": safe_next_url(request)})


@html_view
@require_POST
def logout(request: HttpRequest) -> HttpResponse:
    """End the session. A user who could not log in again is asked first."""
    if lacks_login_method(request) and "anyway" not in request.POST:
        return render_page(request, "logout")
    if isinstance(request.user, auth.get_user_model()):
        record_account_event(request.user, "logout")
        changes.note("user.sessions", request.user)
    auth.logout(request)
    return HttpResponseRedirect("/account/login")


@html_view
@sensitive_post_parameters("password", "code")
@require_http_methods(["GET", "POST"])
def recover(request: HttpRequest) -> HttpResponse:
    """Show the recovery page. A POST redeems a recovery code, sets a new password and logs the user in."""
    if request.method == "GET":
        return render_page(request, "recover")
    code = request.POST.get("code", "").strip()
    try:
        user = recovery.recover(
            code=code, password=request.POST.get("password", ""), address=client_ip(request)
        )
    except AccountError as error:
        # The user never saw a code that came from a link, and so could not type it for a second attempt.
        valid_code = code if error.field == "password" else ""
        return render_page(request, "recover", error.status, error=error.message, code=valid_code)
    sessions.start_session(request, user)
    return HttpResponseRedirect("/account/passkeys")


@json_view
@require_POST
def check_link(request: HttpRequest) -> HttpResponse:
    """Return the username of a link's code, why the code is unusable, or where its user continues."""
    fields = parse_json_body(request)
    code = fields.text("code")
    fields.end()
    if request.user.pk and recovery.is_used_code_of(request.user.pk, code):
        return JsonResponse({"next": "/account/passkeys"})
    try:
        row = recovery.check_code(code=code, address=client_ip(request))
    except AccountError as error:
        return JsonResponse({"error": error.message})
    return JsonResponse({"username": row.user.username})


@html_view
@login_required
@require_http_methods(["GET"])
def home(request: HttpRequest) -> HttpResponse:
    """Show the user's account page."""
    return render_home(request)


def render_home(request: HttpRequest, error: AccountError | None = None) -> HttpResponse:
    """Render the account page of the logged-in user, with the refusal `error` if there is one."""
    links = require_login(request).provider_accounts.filter(issuer=settings.OIDC["ISSUER"])
    return render_page(
        request,
        "home",
        error.status if error else 200,
        is_linked=links.exists(),
        recent=sessions.may_change_credentials(request),
        error=error.message if error else "",
    )

"""Views for login, logout and account recovery."""

from django.contrib import auth
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_POST

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.services import login as logins
from quorate.accounts.services import recovery
from quorate.accounts.services.audit_events import record
from quorate.accounts.views.base import address, body, call, logged_in, next_page, page, show


@page
@sensitive_post_parameters("password", "code")
@require_http_methods(["GET", "POST"])
def login(request: HttpRequest) -> HttpResponse:
    """Show the login page. A POST logs the user in with a password and a TOTP code."""
    next_url = next_page(request)
    if request.method == "GET":
        return show(request, "login", next=next_url)
    try:
        totp_device = logins.with_password(
            username=request.POST.get("username", ""),
            password=request.POST.get("password", ""),
            code=request.POST.get("code", ""),
            address=address(request),
        )
    except AccountError as error:
        return show(request, "login", error.status, error=error.message, next=next_url)
    sessions.begin(request, totp_device.user, codes_id=totp_device.pk)
    return HttpResponseRedirect(next_url)


@call
@require_POST
def options(request: HttpRequest) -> HttpResponse:
    """Return the WebAuthn options for a passkey login."""
    return JsonResponse(logins.request_options())


@call
@require_POST
def passkey(request: HttpRequest) -> HttpResponse:
    """Log the user in with the passkey assertion in the request body."""
    fields = body(request)
    credential_json = fields.take("credential")
    fields.end()
    verified_passkey = logins.with_passkey(answer=credential_json, address=address(request))
    sessions.begin(request, verified_passkey.user, verified_passkey.credential_id)
    return JsonResponse({"next": next_page(request)})


@require_POST
def logout(request: HttpRequest) -> HttpResponse:
    if isinstance(request.user, auth.get_user_model()):
        record(request.user, "logout")
    auth.logout(request)
    return HttpResponseRedirect("/account/login")


@page
@sensitive_post_parameters("password", "code")
@require_http_methods(["GET", "POST"])
def recover(request: HttpRequest) -> HttpResponse:
    """Show the recovery page. A POST redeems a recovery code, sets a new password and logs the user in."""
    if request.method == "GET":
        return show(request, "recover")
    try:
        user = recovery.recover(
            code=request.POST.get("code", "").strip(),
            password=request.POST.get("password", ""),
            address=address(request),
        )
    except AccountError as error:
        return show(request, "recover", error.status, error=error.message)
    sessions.begin(request, user)
    return HttpResponseRedirect("/account/passkeys")


@page
@logged_in
@require_http_methods(["GET"])
def home(request: HttpRequest) -> HttpResponse:
    """Show the user's account page."""
    return show(request, "home")

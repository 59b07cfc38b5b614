"""The page on which users set up an authenticator app (TOTP) as the second factor for their password."""

import segno
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.safestring import mark_safe
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.models import OneTimeCodes
from quorate.accounts.services import totp
from quorate.accounts.views.base import (
    html_view,
    login_required,
    render_page,
    require_login,
    require_recent_login,
)
from quorate.accounts.views.submit_once import submit_once

# The session key of a new secret that has not been confirmed with its first code yet.
_PENDING_SESSION_ENTRY = "codes_begun"


@html_view
@login_required
@sensitive_post_parameters("code")
@require_http_methods(["GET", "POST"])
@submit_once
def totp_settings(request: HttpRequest) -> HttpResponse:
    """Show the user's TOTP status. A POST begins or confirms the setup, or removes the authenticator app."""
    if request.method == "GET":
        return _render_settings(request)
    try:
        user = require_recent_login(request)
        match request.POST.get("act"):
            case "begin":
                pending = totp.begin_setup(user=user)
                request.session[_PENDING_SESSION_ENTRY] = pending.sealed
                return _render_settings(request, provisioning_uri=pending.provisioning_uri)
            case "confirm":
                sealed, code = (
                    request.session.get(_PENDING_SESSION_ENTRY, ""),
                    request.POST.get("code", "").strip(),
                )
                row = totp.confirm_setup(user=user, sealed=sealed, code=code)
                del request.session[_PENDING_SESSION_ENTRY]
                sessions.rebind_totp(request, row.pk)
            case "remove":
                totp.remove(user=user)
            case _:
                raise AccountError(
                    400, "The form's action is not recognised. Reload the page and try again.", "act"
                )
    except AccountError as error:
        return _render_settings(request, error=error)
    return HttpResponseRedirect("/account/totp")


def _render_settings(
    request: HttpRequest, provisioning_uri: str = "", error: AccountError | None = None
) -> HttpResponse:
    """Render the TOTP page, with a QR code if `provisioning_uri` is given."""
    user = require_login(request)
    # The SVG is generated here from the URI alone, so it contains no markup from the user.
    svg = segno.make(provisioning_uri).svg_inline(scale=5, light="white") if provisioning_uri else ""
    qr_code = mark_safe(svg)  # noqa: S308
    return render_page(
        request,
        "totp",
        error.status if error else 200,
        row=OneTimeCodes.objects.filter(user=user, confirmed_at__isnull=False).first(),
        begun=_PENDING_SESSION_ENTRY in request.session,
        picture=qr_code,
        secret=provisioning_uri.partition("secret=")[2].partition("&")[0],
        recent=sessions.may_change_credentials(request),
        error=error.message if error else "",
    )

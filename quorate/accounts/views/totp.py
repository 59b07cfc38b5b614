"""The page on which users set up an authenticator app (TOTP) as the second factor for their password."""

import segno
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.safestring import mark_safe
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError
from quorate.accounts.models import OneTimeCodes
from quorate.accounts.services import totp as services_totp
from quorate.accounts.views.base import logged_in, page, require_login, require_recent, show

# The session key of a new secret that has not been confirmed with its first code yet.
_BEGUN = "codes_begun"


@page
@logged_in
@sensitive_post_parameters("code")
@require_http_methods(["GET", "POST"])
def totp(request: HttpRequest) -> HttpResponse:
    """Show the user's TOTP status. A POST begins or confirms the setup, or removes the authenticator app."""
    if request.method == "GET":
        return _show(request)
    try:
        user = require_recent(request)
        match request.POST.get("act"):
            case "begin":
                pending = services_totp.begin(user=user)
                request.session[_BEGUN] = pending.sealed
                return _show(request, address=pending.address)
            case "confirm":
                sealed, code = request.session.get(_BEGUN, ""), request.POST.get("code", "").strip()
                row = services_totp.confirm(user=user, sealed=sealed, code=code)
                del request.session[_BEGUN]
                sessions.codes_replaced(request, row.pk)
            case "remove":
                services_totp.remove(user=user)
            case _:
                raise AccountError(400, "unknown act", "act")
    except AccountError as error:
        return _show(request, error=error)
    return HttpResponseRedirect("/account/totp")


def _show(request: HttpRequest, address: str = "", error: AccountError | None = None) -> HttpResponse:
    """Render the TOTP page, with a QR code if `provisioning_uri` is given."""
    user = require_login(request)
    # The SVG is generated here from the URI alone, so it contains no markup from the user.
    svg = segno.make(address).svg_inline(scale=5, light="white") if address else ""
    qr_code = mark_safe(svg)  # noqa: S308
    return show(
        request,
        "totp",
        error.status if error else 200,
        row=OneTimeCodes.objects.filter(user=user, confirmed_at__isnull=False).first(),
        begun=_BEGUN in request.session,
        alone=not user.passkeys.exists(),
        picture=qr_code,
        secret=address.partition("secret=")[2].partition("&")[0],
        recent=sessions.is_recent(request),
        error=error.message if error else "",
    )

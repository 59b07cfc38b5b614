"""The password change page, which is the only place where logged-in users change their password."""

from django.contrib import auth
from django.http import HttpRequest, HttpResponse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError, field_error
from quorate.accounts.services import passwords
from quorate.accounts.views.base import (
    client_ip,
    html_view,
    login_required,
    render_page,
    require_recent_login,
)
from quorate.accounts.views.submit_once import show_once, submit_once


@html_view
@login_required
@sensitive_post_parameters("present", "password", "again")
@require_http_methods(["GET", "POST"])
@submit_once
def password(request: HttpRequest) -> HttpResponse:
    """Show the form. A POST changes the password and ends all of the user's other sessions."""
    recent = sessions.may_change_credentials(request)
    if request.method == "GET":
        return render_page(request, "password", recent=recent)
    try:
        user, new_password = require_recent_login(request), request.POST.get("password", "")
        if new_password != request.POST.get("again", ""):
            raise field_error("again", "The new passwords do not match.")
        current_password = request.POST.get("present", "")
        passwords.change(
            user=user, current_password=current_password, password=new_password, address=client_ip(request)
        )
    except AccountError as error:
        return render_page(request, "password", error.status, error=error.message, recent=recent)
    # Django binds each session to the password hash. Updating only this session invalidates the others.
    auth.update_session_auth_hash(request, user)
    return show_once(render_page(request, "password", changed=True), "/account/", "Your password is changed.")

"""The password change page, which is the only place where logged-in users change their password."""

from django.contrib import auth
from django.http import HttpRequest, HttpResponse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from quorate.accounts import sessions
from quorate.accounts.errors import AccountError, invalid
from quorate.accounts.services import passwords
from quorate.accounts.views.base import address, logged_in, page, require_recent, show


@page
@logged_in
@sensitive_post_parameters("present", "password", "again")
@require_http_methods(["GET", "POST"])
def password(request: HttpRequest) -> HttpResponse:
    """Show the form. A POST changes the password and ends all of the user's other sessions."""
    recent = sessions.is_recent(request)
    if request.method == "GET":
        return show(request, "password", recent=recent)
    try:
        user, new_password = require_recent(request), request.POST.get("password", "")
        if new_password != request.POST.get("again", ""):
            raise invalid("again", "the new passwords differ")
        current_password = request.POST.get("present", "")
        passwords.change(user=user, present=current_password, password=new_password, address=address(request))
    except AccountError as error:
        return show(request, "password", error.status, error=error.message, recent=recent)
    # Django binds each session to the password hash. Updating only this session invalidates the others.
    auth.update_session_auth_hash(request, user)
    return show(request, "password", changed=True)

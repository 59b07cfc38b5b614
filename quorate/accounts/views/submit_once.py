"""The guard that makes a repeated or reloaded submission of a form do nothing.

Django masks the CSRF token anew for each page, so the token identifies the page that was submitted. The same
values from the same page are one submission. A review passes on the token of the page that led to it.
"""

from functools import wraps
from hashlib import file_digest
from http import HTTPStatus
from typing import Any

from django.contrib import messages
from django.core.exceptions import BadRequest, PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.crypto import salted_hmac

from quorate.accounts.models import Submission
from quorate.accounts.views.base import View, render_page

CSRF_FIELD, REVIEW_FIELD = "csrfmiddlewaretoken", "review"


def read_origin(request: HttpRequest) -> str:
    """Return the token of the page on which the user has filled in the form."""
    return request.POST.get(REVIEW_FIELD, "").partition(":")[0] or request.POST.get(CSRF_FIELD, "")


def show_once[R: HttpResponse](response: R, location: str, advice: str) -> R:
    """Mark a page that shows a result, such as a new secret. A repetition leads to `location` instead."""
    response.repetition = location, advice  # type: ignore[attr-defined]
    return response


def submit_once(view: View) -> View:
    """Decorate a view that responds to a successful POST with a redirect, or with `show_once`."""

    @wraps(view)
    def guarded(request: HttpRequest, *args: Any, **ids: Any) -> HttpResponse:
        if not read_origin(request):
            return view(request, *args, **ids)
        # The row is committed first, because a view may call other servers outside any transaction. After a
        # crash it stays without a location, which means that the outcome is unknown.
        row, is_new = Submission.objects.get_or_create(key=_identify(request))
        if not is_new:
            return _respond_to_repetition(request, row)
        try:
            response = view(request, *args, **ids)
        except BadRequest, Http404, PermissionDenied:
            row.delete()
            raise
        if response.status_code == HTTPStatus.FOUND:
            row.location = response.headers["Location"]
        else:
            row.location, row.advice = getattr(response, "repetition", ("", ""))
        if row.location:
            row.save()
        else:
            row.delete()
        return response

    return guarded


def _identify(request: HttpRequest) -> str:
    values = sorted(each for each in request.POST.lists() if each[0] not in (CSRF_FIELD, REVIEW_FIELD))
    files = []
    for name, upload in request.FILES.items():
        files.append((name, file_digest(upload, "sha256").hexdigest()))  # type: ignore[arg-type]
        upload.seek(0)  # type: ignore[union-attr]
    parts = request.user.pk, request.get_full_path(), read_origin(request), values, files
    return salted_hmac("submission", ascii(parts), algorithm="sha256").hexdigest()


def _respond_to_repetition(request: HttpRequest, row: Submission) -> HttpResponse:
    if not row.location:
        return render_page(request, "submitting", HTTPStatus.CONFLICT)
    messages.warning(request, f"This form was already submitted, so nothing was done again. {row.advice}")
    return HttpResponseRedirect(row.location)

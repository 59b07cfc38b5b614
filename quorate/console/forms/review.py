"""The check that a submission does what the page before it has shown."""

from hashlib import sha256

from django import forms
from django.http import HttpRequest

from quorate.accounts.views.submit_once import REVIEW_FIELD, read_origin

# Network fees change with every block, so an exact match could send the user from one review to the next.
FEE_MARGIN_PERCENT = 25


def matches_review(request: HttpRequest, form: forms.Form, terms: object, fee: int = 0) -> bool:
    """Return whether the submitted page has shown these terms, and a fee that covers `fee`.

    This also sets `form.review`, which the next page must send back in the field `REVIEW_FIELD`.
    """
    digest = sha256(ascii(terms).encode()).hexdigest()
    form.review = f"{read_origin(request)}:{digest}:{fee}"  # type: ignore[attr-defined]
    match request.POST.get(REVIEW_FIELD, "").split(":"):
        case [_, shown, shown_fee] if shown == digest and shown_fee.isdecimal() and len(shown_fee) < 200:
            return fee * 100 <= int(shown_fee) * (100 + FEE_MARGIN_PERCENT)
    return False


def require_review(request: HttpRequest, form: forms.Form, terms: object) -> None:
    """Add an error to a form that is its own review, if the submitted page has shown other terms."""
    if not matches_review(request, form, terms) and form.is_bound:
        form.add_error(None, "This page has changed since you opened it, so nothing was done. Read it again.")

"""Forms that edit stored values, which somebody else may change while the page is open."""

from collections.abc import Collection
from typing import Any

from django import forms
from django.contrib import messages
from django.core import signing
from django.http import HttpRequest

_SHOWN = "shown"


def merge_edit(request: HttpRequest, form: forms.Form, together: Collection[str] = ()) -> None:
    """Make a form save only its user's own changes. Call this before the form is validated.

    The form's initial values must be the stored ones, as JSON's types. A field that the user has left alone
    gets its stored value. A field that somebody else has changed too gets an error, and the next submission
    replaces their change. The fields in `together` only make sense as a whole, and count as one.
    """
    stored = {name: form.get_initial_for_field(field, name) for name, field in form.fields.items()}
    signer = signing.Signer(salt=request.path)
    text = signer.sign_object(stored)
    form.fields[_SHOWN] = forms.CharField(widget=forms.HiddenInput, initial=text, required=False)
    if not form.is_bound:
        return
    data: Any = form.data.copy()  # type: ignore[attr-defined]
    try:
        shown = signer.unsign_object(data.get(_SHOWN, ""))
    except signing.BadSignature:
        shown = {}
    form.data, data[_SHOWN] = data, text
    if shown.keys() != stored.keys():
        form.add_error(None, "This page was out of date, so nothing was saved. Check it, and submit again.")
        return
    theirs = [name for name in stored if stored[name] != shown[name]]
    mine = {name for name in stored if form.fields[name].has_changed(shown[name], form[name].data)}
    if mine.intersection(together):
        mine.update(together)
    for name in (name for name in theirs if name not in mine):
        data.setlist(name, _list_values(stored[name]))
        messages.warning(request, f"Somebody else has changed {_describe(form[name], stored[name])}.")
    changed = form.changed_data
    for name in (name for name in theirs if name in mine and name in changed):
        form.add_error(
            None,
            f"Somebody else has changed {_describe(form[name], stored[name])}, so nothing was saved. Submit "
            "the form again to replace their change.",
        )


def _list_values(value: object) -> list[str]:
    """Return a stored value as a browser submits it."""
    values = value if isinstance(value, list) else [value]
    return [str(each) for each in values if each is not None and each is not False]


def _describe(field: forms.BoundField, value: object) -> str:
    labels = {str(key): str(label) for key, label in getattr(field.field, "choices", ())}
    text = ", ".join(labels.get(each, each) for each in _list_values(value))
    if isinstance(value, bool):
        text = "yes" if value else "no"
    return f"“{field.label}” to {f'“{text}”' if text else 'nothing'} meanwhile"

"""The base of the forms that filter a list by a range of days."""

from collections.abc import Mapping
from datetime import UTC, datetime, time
from typing import Any

from django import forms
from django.db.models import Q
from django.http import QueryDict


class DateRangeForm(forms.Form):
    """A filter form for a query string. Both days are optional, included in the range, and in UTC."""

    since = forms.DateField(label="From (UTC)", required=False, widget=forms.DateInput({"type": "date"}))
    until = forms.DateField(label="To (UTC)", required=False, widget=forms.DateInput({"type": "date"}))

    def __init__(self, query: QueryDict) -> None:
        super().__init__(query, label_suffix="")

    def clean(self) -> dict[str, Any]:
        since, until = self.cleaned_data.get("since"), self.cleaned_data.get("until")
        if since and until and until < since:
            self.add_error("until", "This day is before the first day. Swap the two dates.")
        return self.cleaned_data


class StrictDateRangeForm(DateRangeForm):
    """A filter form for a file, which refuses unknown and repeated filters."""

    data: QueryDict

    def clean(self) -> dict[str, Any]:
        # A file does not show that a filter was dropped, so its sums would be trusted.
        for name, values in self.data.lists():
            if name not in self.fields and any(values):
                raise forms.ValidationError(f"This form has no filter “{name}”. Use its fields.")
            if len(set(values)) > 1:
                self.add_error(name, "This filter was given more than once. Choose one value.")
        return super().clean()


def in_period(column: str, values: Mapping[str, Any]) -> Q:
    """Return the condition that a time is on one of the form's days. A cast to a date would use no index."""
    condition = Q()
    for name, lookup, moment in (("since", "gte", time.min), ("until", "lte", time.max)):
        if day := values.get(name):
            condition &= Q(**{f"{column}__{lookup}": datetime.combine(day, moment, UTC)})
    return condition

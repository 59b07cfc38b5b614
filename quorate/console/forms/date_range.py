"""The base of the forms that filter a list by a range of days."""

from collections.abc import Callable, Mapping
from datetime import date, datetime, timedelta
from typing import Any

from django import forms
from django.db.models import Q
from django.http import QueryDict

from vaults.time_zones import current_time_zone, list_time_zones, start_of_day


class TimeZoneField(forms.ChoiceField):
    def __init__(self, **options: Any) -> None:
        super().__init__(choices=lambda: [(each, each) for each in list_time_zones()], **options)


class DateRangeForm(forms.Form):
    """A filter form for a query string. Both days are optional, and included in the range.

    The days are in the page's time zone. The form of a file has a field `time_zone`, whose default is UTC.
    """

    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}))
    until = forms.DateField(label="To", required=False, widget=forms.DateInput({"type": "date"}))

    def __init__(self, query: QueryDict) -> None:
        super().__init__(query, label_suffix="")

    def clean(self) -> dict[str, Any]:
        if not self.cleaned_data.get("time_zone"):
            is_file = "time_zone" in self.fields
            self.cleaned_data["time_zone"] = "UTC" if is_file else current_time_zone()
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


def in_period(column: str, values: Mapping[str, Any], convert: Callable[[datetime], Any] | None = None) -> Q:
    """Return the condition that a time is on one of the form's days. A cast to a date would use no index.

    `convert` turns a time into the column's type.
    """
    condition = Q()
    for lookup, bound in zip(("gte", "lt"), list_bounds(values), strict=True):
        if bound:
            condition &= Q(**{f"{column}__{lookup}": convert(bound) if convert else bound})
    return condition


def list_bounds(values: Mapping[str, Any]) -> list[datetime | None]:
    """Return the first moment of the form's days and the first after them, or None for an open end."""
    days = enumerate((values.get("since"), values.get("until")))
    return [_start_of(day, values["time_zone"], later) if day else None for later, day in days]


def zone_of_period(query: QueryDict) -> dict[str, str]:
    """Return the query parameter with which a file covers the same days as the page's filter."""
    zone = current_time_zone()
    return {"time_zone": zone} if zone != "UTC" and (query.get("since") or query.get("until")) else {}


def end_of_day(day: date) -> datetime:
    """Return the last moment of a day in the page's time zone."""
    return _start_of(day, current_time_zone(), days_later=1) - timedelta.resolution


def _start_of(day: date, zone: str, days_later: int) -> datetime:
    # In some time zones, the first and the last days of the calendar exceed the range of `datetime`.
    return start_of_day(min(max(day, date(1, 1, 2)), date(9999, 12, 29)) + timedelta(days_later), zone)

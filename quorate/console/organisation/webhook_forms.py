"""The forms of the webhook pages: an endpoint's settings, a period to resend, and a secret's rotation."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from django import forms

from foundation.events import subscriptions
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import EndpointFormat, WebhookEndpoint
from quorate.webhooks import custom_headers, services
from quorate.webhooks.signing import MASK
from tss.reports.labels import as_sentence, humanize_sentence
from vaults.errors import ServiceError

# Each section has the patterns of its groups of event types, with their titles.
SECTIONS = {
    "Requests": {
        "wallets.mpc.tss_request.*": "Key generation, shares for a new group, and recovery",
        "quorate.tss_request.*": "All other requests, including Sign",
        "quorate.approval.*": "Approvals, rejections and objections",
        "quorate.reminder.*": "Reminders of waiting requests",
        "quorate.comment.*": "Comments",
    },
    "Money": {
        "quorate.transfer.*": "EVM transfers",
        "quorate.payment.*": "Transactions of EVM transfers",
        "quorate.deposit.*": "EVM deposits",
        "quorate.balance.*": "Unexplained EVM balances",
        "quorate.bitcoin_transfer.*": "Bitcoin transfers",
        "quorate.bitcoin_deposit.*": "Bitcoin deposits",
        "wallets.transaction.*": "Transactions in Cobo's format",
    },
    "Vaults and keys": {
        "mpc_vaults.*": "Vaults",
        "quorate.vault.*": "Policies and freezes",
        "quorate.group.*": "Groups and their holders",
        "quorate.share_set.*": "Key shares",
        "quorate.wallet.*": "Wallets of your users",
    },
    "Operations": {"quorate.node.*": "Nodes", "quorate.webhook_endpoint.*": "Disabled webhook endpoints"},
}
_GROUPS = [pattern for groups in SECTIONS.values() for pattern in groups]
PRESETS = {
    "Key requests": ["wallets.mpc.tss_request.*"],
    "Requests and approvals": [*SECTIONS["Requests"]],
    "Transfers and deposits": [each for each in _GROUPS if each.endswith(("transfer.*", "deposit.*"))],
    "Everything": _GROUPS,
    "Clear": [],
}
_EMPTY_HEADER_ROWS = 2


class EndpointForm(forms.Form):
    """The settings of a new or an existing endpoint. The stored values of its headers are never shown."""

    url = forms.CharField(
        label="Endpoint URL",
        widget=forms.URLInput,
        help_text="The URL must start with https:// and be reachable from the internet.",
    )
    format = forms.ChoiceField(
        label="Format",
        choices=EndpointFormat.choices,
        required=False,
        help_text="The format cannot be changed later. A chat URL is a secret, and is never shown again.",
    )
    description = forms.CharField(label="Description", required=False, max_length=services.MAX_DESCRIPTION)
    subscribed_events = forms.MultipleChoiceField(
        label="Events",
        choices=[(name, name) for name in subscriptions.SUBSCRIPTIONS],
        error_messages={"required": "Choose at least one event."},
    )
    presets = PRESETS

    def __init__(self, data: Mapping[str, Any] | None, endpoint: WebhookEndpoint | None = None) -> None:
        names = ("url", "description", "subscribed_events")
        super().__init__(data, initial={name: getattr(endpoint, name) for name in names if endpoint})
        if endpoint:
            del self.fields["format"]
        self._stored = sorted(endpoint.sealed_headers) if endpoint else []
        for row in range(custom_headers.MAX_HEADERS):
            name = self._stored[row] if row < len(self._stored) else ""
            self.fields[f"header_name_{row}"] = forms.CharField(label="Name", required=False, initial=name)
            hints = {"autocomplete": "new-password", "placeholder": "Unchanged" if name else ""}
            self.fields[f"header_value_{row}"] = forms.CharField(
                label="Value", required=False, widget=forms.PasswordInput(hints)
            )

    @property
    def header_rows(self) -> list[tuple[forms.BoundField, forms.BoundField]]:
        """Return the name and value fields to show: those in use, and some empty ones."""
        rows = self._list_header_fields()
        used = [number for number, (name, value) in enumerate(rows, 1) if name.value() or value.value()]
        return rows[: max([len(self._stored) + _EMPTY_HEADER_ROWS, *used])]

    @property
    def chosen(self) -> list[str]:
        return list(self["subscribed_events"].value() or ())

    @property
    def wider_patterns(self) -> list[str]:
        """Return the subscriptions that span several groups. They come from the API, and must survive."""
        known = {*self.initial.get("subscribed_events", ()), *self.chosen}
        return [each for each in subscriptions.PATTERNS if each in known and each not in _GROUPS]

    @property
    def sections(self) -> dict[str, list[dict[str, Any]]]:
        return {
            section: [self._describe_group(pattern, title) for pattern, title in groups.items()]
            for section, groups in SECTIONS.items()
        }

    def clean(self) -> dict[str, Any]:
        """Return the arguments of the services that create and update an endpoint."""
        values, headers = self.cleaned_data, {}
        for name_field, value_field in self._list_header_fields():
            name, value = values.pop(name_field.name, ""), values.pop(value_field.name, "")
            if name in headers:
                self.add_error(name_field.name, "This header is listed twice.")
            elif name:
                headers[name] = value or MASK
            elif value:
                self.add_error(name_field.name, "Enter the name of this header.")
        values.pop("shown", None)
        events, stored = values.get("subscribed_events", []), self.initial.get("subscribed_events", [])
        return values | {
            "headers": headers,
            "subscribed_events": stored if {*events} == {*stored} else events,
        }

    def add_header_error(self, error: ServiceError) -> None:
        """Show a service's error about the headers, beside the value if it concerns one."""
        text = error.message.removeprefix(f"{error.field}: ")
        for name, value in self._list_header_fields():
            if error.field == f"headers.{(name.value() or '').strip()}":
                self.add_error(value.name, as_sentence(f"The value {text}"))
                return
        self.add_error(None, as_sentence(f"The headers {text}"))

    def ask_for_values_again(self) -> None:
        """Mark the values that a refused form had. It comes back without them, which means "unchanged"."""
        for _, value in self._list_header_fields():
            if value.value() and not value.errors:
                value.field.widget.attrs["placeholder"] = ""
                self.add_error(value.name, "Enter this value again. It was not saved.")

    def _list_header_fields(self) -> list[tuple[forms.BoundField, forms.BoundField]]:
        rows = range(custom_headers.MAX_HEADERS)
        return [(self[f"header_name_{row}"], self[f"header_value_{row}"]) for row in rows]

    def _describe_group(self, pattern: str, title: str) -> dict[str, Any]:
        types = {name: humanize_sentence(EVENT_TYPES[name]) for name in subscriptions.expand([pattern])}
        return {"pattern": pattern, "title": title, "types": types, "is_open": types.keys() & self.chosen}


class _TimeField(forms.DateTimeField):
    """A time, which is returned in UTC because Postgres refuses some offsets that Python accepts."""

    widget = forms.DateTimeInput({"type": "datetime-local", "step": 1}, format="%Y-%m-%dT%H:%M:%S")

    def clean(self, value: Any) -> datetime | None:
        time: datetime | None = super().clean(value)
        if time and not 2000 <= time.year < 3000:
            raise forms.ValidationError("Enter a time between the years 2000 and 2999.")
        return time and time.astimezone(UTC)


class ResendForm(forms.Form):
    """A period in Django's current time zone."""

    since = _TimeField(label="Since")
    until = _TimeField(label="Until (optional)", required=False)


class RotateSecretForm(forms.Form):
    """The overlap of a rotation. `generation` is that of the secret which the user wants to replace."""

    generation = forms.IntegerField(widget=forms.HiddenInput, min_value=0, max_value=2**31 - 1)
    overlap_hours = forms.IntegerField(
        label="Hours for which the old secret also signs",
        help_text="Give your receiver the new secret within this time. Enter 0 if the old secret has leaked.",
        min_value=0,
        max_value=services.MAX_OVERLAP_HOURS,
        initial=24,
    )

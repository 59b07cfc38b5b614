"""A vault's Statement tab, and its CSV file."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import ROUND_HALF_UP, Decimal, localcontext
from itertools import islice
from typing import Any

from django import forms
from django.core.validators import MaxValueValidator, MinValueValidator
from django.http import HttpResponse, QueryDict
from django.utils import timezone

from chains.evm_networks import evm_chain
from quorate.console.exports.csv_writer import csv_file_response, format_id, name_owner
from quorate.console.forms.base import as_form_errors
from quorate.console.forms.date_range import StrictDateRangeForm, TimeZoneField
from quorate.console.payments.transfer_details import find_own_addresses
from quorate.deposits.representation import format_signed
from quorate.networks.statements.rates import parse_currency
from quorate.networks.statements.statement import Report, list_sources, snapshot
from vaults import policies
from vaults.errors import as_api_errors
from vaults.models import Vault
from vaults.time_zones import current_time_zone, load_time_zone, start_of_day
from wire.typed_input import parse_chain
from wire.user_input import UserInputError

MAX_SHOWN = 500
# `PaymentForm` gives such an external id to a payment that has none. It tells a reader nothing.
_ONE_TIME_ID = re.compile(r"console-[0-9a-f]{32}(-[0-9]+)?")
_DAY_LIMITS = MinValueValidator(date(2000, 1, 1)), MaxValueValidator(date(2999, 12, 31))
_LINES = {
    "opening": "Opening balance",
    "receipts": "Receipts",
    "payments": "Payments",
    "fees": "Fees",
    "internal_in": "Internal moves in",
    "internal_out": "Internal moves out",
    "adjustments": "Adjustments",
    "unexplained": "Unexplained",
    "closing": "Closing balance",
}
# Spreadsheets refer to columns by position, so new columns go at the end.
_COLUMNS = (
    *("time", "time zone", "network", "asset", "kind", "amount", "balance"),
    *("currency", "rate", "value", "balance value"),
    *("address", "counterparty", "hash", "block", "token contract", "external id", "note"),
    *("organisation", "vault", "vault id"),
)


class StatementForm(StrictDateRangeForm):
    """The choice of a statement. The default is the current month in the time zone `zone`."""

    since = forms.DateField(label="From", validators=_DAY_LIMITS, widget=forms.DateInput({"type": "date"}))
    until = forms.DateField(label="To", validators=_DAY_LIMITS, widget=forms.DateInput({"type": "date"}))
    time_zone = TimeZoneField()
    chain_id = forms.ChoiceField(label="Network", required=False)
    currency = forms.CharField(required=False, max_length=3, widget=forms.TextInput({"size": 5}))

    def __init__(self, query: QueryDict, vault: Vault, zone: str) -> None:
        filled, today = query.copy(), timezone.localdate(timezone=load_time_zone(zone))
        for name, value in {"since": today.replace(day=1), "until": today, "time_zone": zone}.items():
            filled.setdefault(name, str(value))
        super().__init__(filled)
        field: Any = self.fields["chain_id"]
        field.choices = [
            ("", "All"),
            *((each.chain_id or each.network, each.name) for each in list_sources(vault)),
        ]

    def build_report(self, vault: Vault) -> Report | None:
        """Return the chosen statement, or None if the form has an error."""
        if self.is_valid():
            values, zone = self.cleaned_data, self.cleaned_data["time_zone"]
            start = start_of_day(values["since"], zone)
            end = start_of_day(values["until"] + timedelta(days=1), zone)
            with as_form_errors(self), as_api_errors():
                currency = values["currency"] and parse_currency(values["currency"])
                network = evm_chain(choice) if (choice := values["chain_id"]).isdecimal() else choice
                return Report(vault, start, end, zone, currency, network=network)
        return None


@snapshot()
def load_context(vault: Vault, query: QueryDict) -> dict[str, Any]:
    form = StatementForm(query, vault, current_time_zone())
    last_month = timezone.localdate().replace(day=1) - timedelta(days=1)
    choice = {"filters": form, "last_month": (str(last_month.replace(day=1)), str(last_month))}
    if (report := form.build_report(vault)) is None:
        return choice
    statement: Any = report.summarise()
    names = {each["network"]: each["name"] for each in statement["networks"]}
    for network in statement["networks"]:
        network["coverage"] = _describe_coverage(report, network)
        for asset in network["assets"]:
            asset["lines"] = [{"label": text, **_format_figure(asset[key])} for key, text in _LINES.items()]
    movements = [
        {
            **each,
            **_format_figure(each),
            "time": _format_time(report, each["mined_timestamp"]),
            "kind": "internal move" if each["kind"].startswith("internal") else each["kind"],
            "network": names[each["network"]],
            "external_id": "" if _ONE_TIME_ID.fullmatch(each["external_id"] or "") else each["external_id"],
        }
        for each in islice(report.list_movements(), MAX_SHOWN + 1)
    ]
    _add_names(vault, movements)
    has_more = len(movements) > MAX_SHOWN
    return {**choice, "statement": statement, "movements": movements[:MAX_SHOWN], "has_more": has_more}


def _add_names(vault: Vault, movements: list[dict[str, Any]]) -> None:
    """Add the name that each shown address has today, in the address book or as one of the vault's."""
    book, shown = (
        policies.current_policy(vault).book,
        [x["counterparty"] or x["address"] or "" for x in movements],
    )
    own = find_own_addresses({*shown, *(each["address"] or "" for each in movements)})
    for each, address in zip(movements, shown, strict=True):
        each["name"] = own.get((vault.pk, address.lower()), "")
        # An address book need not know every kind of network.
        with suppress(UserInputError):
            if known := book.find_recipient(parse_chain(each["network"]), address):
                each["name"] = known.name
        if each["counterparty"] and each["kind"] == "receipt":
            each["customer"] = own.get((vault.pk, each["address"].lower()), "")


@snapshot()
def export_csv(vault: Vault, query: QueryDict) -> HttpResponse | None:
    """Return the CSV file, or None if the page must show an error."""
    form = StatementForm(query, vault, "UTC")
    if (report := form.build_report(vault)) is None:
        return None
    owner = {"organisation": vault.organisation.name, "vault": vault.name, "vault id": vault.pk}
    rows = ([row.get(column, owner.get(column, "")) for column in _COLUMNS] for row in _list_rows(report))
    period = "{since}-to-{until}".format_map(form.cleaned_data)
    return csv_file_response(f"statement-{name_owner(vault.organisation, vault)}-{period}", _COLUMNS, rows)


def _list_rows(report: Report) -> Iterator[dict[str, Any]]:
    """Yield the opening balances, the movements with their running balance, and the closing balances."""
    statement: Any = report.summarise()
    currency: str = statement["currency"] or ""
    assets = {
        (network["network"], asset["token_contract"]): (network, asset)
        for network in statement["networks"]
        for asset in network["assets"]
    }
    balances = {key: int(asset["opening"]["amount_base_units"]) for key, (_, asset) in assets.items()}

    def format_value(value: str | None) -> Decimal | str:
        return Decimal(value) if value else currency and "missing"

    def build_row(key: Any, timestamp: int, kind: str, amount: int) -> dict[str, Any]:
        network, asset = assets[key]
        balances[key] += amount
        return {
            "time": _format_time(report, timestamp),
            "time zone": statement["time_zone"],
            "network": network["name"],
            "asset": asset["asset"] or "coins",
            "kind": kind,
            # Text with a minus sign would be escaped as a formula.
            "amount": Decimal(format_signed(amount, asset["decimals"])),
            "balance": Decimal(format_signed(balances[key], asset["decimals"])),
            "currency": currency,
            "token contract": asset["token_contract"] or "",
        }

    def list_balances(kind: str, timestamp: int) -> Iterator[dict[str, Any]]:
        for key, (network, asset) in assets.items():
            yield build_row(key, timestamp, kind, 0) | {
                "balance value": format_value(asset[kind]["value"]),
                "note": " ".join([_describe_coverage(report, network), *network["warnings"]]),
            }

    yield from list_balances("opening", statement["start_timestamp"])
    for each in report.list_movements():
        key = each["network"], each["token_contract"]
        yield build_row(key, each["mined_timestamp"], each["kind"], int(each["amount_base_units"])) | {
            "rate": format_value(each["rate"]),
            "value": format_value(each["value"]),
            "address": each["address"],
            "counterparty": each["counterparty"] or "",
            "hash": each["transaction_hash"] or "",
            "block": each["block_number"],
            "external id": format_id(each["external_id"] or ""),
            "note": each["description"],
        }
    yield from list_balances("closing", statement["end_timestamp"] - 1)
    for network in statement["networks"]:
        if network["warnings"] and not network["assets"]:
            yield {"network": network["name"], "amount": 0, "note": " ".join(network["warnings"])}


def _describe_coverage(report: Report, network: Mapping[str, Any]) -> str:
    first, last = network["complete_from_timestamp"], network["scanned_timestamp"]
    scanned = f" The last scanned block is from {_format_time(report, last)}." if last else ""
    return f"The records are complete from {_format_time(report, first)}.{scanned}"


def _format_time(report: Report, timestamp: int) -> str:
    return f"{datetime.fromtimestamp(timestamp // 1000, report.zone):%Y-%m-%d %H:%M:%S}"


def _format_figure(figure: Mapping[str, Any]) -> dict[str, str]:
    """Format the exact amount, and the value with two decimals."""
    # Spreadsheets round a half away from zero.
    with localcontext(rounding=ROUND_HALF_UP):
        value = "No rate" if figure["value"] is None else f"{Decimal(figure['value']):z,.2f}"
    texts = {"amount": f"{Decimal(figure['amount']):,f}", "value": value}
    return {name: text.replace("-", "\N{MINUS SIGN}") for name, text in texts.items()}

"""The forms that upload a CSV file of daily rates, and that delete rates."""

from typing import Any

from django import forms
from django.contrib import messages
from django.db.models import Count, Max, Min
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import as_form_errors, form_view, require_member
from quorate.console.forms.csv_upload import CsvUploadForm, RowsField
from quorate.deposits.models import Rate
from quorate.networks.statements import rates
from vaults.errors import as_api_errors

_LISTED_RATES = 31


class RatesForm(CsvUploadForm):
    file = forms.FileField(
        label="CSV file",
        help_text="The header must name the columns date, asset, currency and rate. A row looks like"
        " 2026-01-31,ETH,USD,3120.55 and replaces an earlier rate of that day.",
        required=False,
    )
    rows = RowsField(rates.MAX_FILE_SIZE, "date,asset,currency,rate")
    field_order = ("file", "rows", "skipped_columns")

    def __init__(self, post_data: Any, files: Any) -> None:
        super().__init__(self.copy_file(post_data, files), label_suffix="")

    def clean(self) -> dict[str, Any]:
        return self.cleaned_data | {"rates": self.parse_rows(rates.parse_rates)}


@form_view
def upload_rates(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, rates.RATE_SCOPE)
    form = RatesForm(ctx.post_data, request.FILES)
    if form.is_valid():
        count = form.cleaned_data["rates"].save(ctx.actor, ctx.organisation)
        messages.success(request, f"{count:,} {'rate was' if count == 1 else 'rates were'} saved.")
        return HttpResponseRedirect(request.path)
    rows = Rate.objects.filter(organisation=ctx.organisation).order_by("currency", "asset")
    pairs = rows.values("currency", "asset").annotate(first=Min("day"), last=Max("day"), days=Count("pk"))
    lead = "Statements use these rates to show values in a currency. No approval or limit depends on them."
    return ctx.render_form(form, "rates", title="Daily rates", lead=lead, button="Upload", pairs=pairs)


class RateDeletionForm(forms.Form):
    asset = forms.CharField(label="Asset", max_length=16)
    currency = forms.CharField(label="Currency", max_length=3)
    first_day = forms.DateField(label="First day", widget=forms.DateInput({"type": "date"}))
    last_day = forms.DateField(
        label="Last day",
        help_text="To delete one rate, enter its day in both fields.",
        widget=forms.DateInput({"type": "date"}),
    )


@form_view
def delete_rates(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Delete the rates of some days. The query parameters `asset` and `currency` fill in those fields."""
    ctx = require_member(request, organisation_id, rates.RATE_SCOPE)
    pair = {name: request.GET.get(name, "") for name in ("asset", "currency")}
    form, back = RateDeletionForm(ctx.post_data, initial=pair), reverse("desk:rates", args=[organisation_id])
    if form.is_valid():
        with as_form_errors(form), as_api_errors():
            fields = {name: str(value) for name, value in form.cleaned_data.items()}
            if count := rates.delete_rates(ctx.actor, ctx.organisation, fields):
                messages.success(request, f"{count:,} {'rate was' if count == 1 else 'rates were'} deleted.")
                return HttpResponseRedirect(back)
            form.add_error(None, "No such rate is saved for these days. Check the fields.")
    rows = Rate.objects.filter(organisation=ctx.organisation, **pair).order_by("-day")
    return ctx.render_form(
        form,
        "delete_rates",
        title="Delete rates",
        lead="Statements will show “No rate” for these days, until you upload their rates again.",
        button="Delete",
        back=back,
        newest=list(rows[:_LISTED_RATES]) if all(map(str.isprintable, pair.values())) else [],
    )

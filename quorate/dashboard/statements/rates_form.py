"""The form that uploads a CSV file of daily rates."""

from typing import Any

from django import forms
from django.contrib import messages
from django.db.models import Count, Max, Min
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from quorate.dashboard.forms.base import form_view, require_member
from quorate.dashboard.payments.payout_form import PayoutForm
from quorate.deposits.models import Rate
from quorate.deposits.statements.rates import MAX_FILE_SIZE, RATE_SCOPE, parse_rates
from quorate.payments.csv_reader import CsvFileError, decode_csv


class RatesForm(forms.Form):
    file = forms.FileField(
        label="CSV file",
        help_text="The header must name the columns date, asset, currency and rate. A row looks like"
        " 2026-01-31,ETH,USD,3120.55 and replaces an earlier rate of that day.",
    )
    decimal_mark = PayoutForm.base_fields["decimal_mark"]

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if not self.errors:
            try:
                text = decode_csv(values["file"].read(MAX_FILE_SIZE + 1), MAX_FILE_SIZE)
                values["rates"] = parse_rates(text, values["decimal_mark"])
            except CsvFileError as error:
                self.add_error("file", forms.ValidationError(list(error.problems)))
        return values


@form_view
def upload_rates(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, RATE_SCOPE)
    form = RatesForm(ctx.post_data, request.FILES or None, label_suffix="")
    if form.is_valid():
        count = form.cleaned_data["rates"].save(ctx.actor, ctx.organisation)
        messages.success(request, f"{count:,} {'rate was' if count == 1 else 'rates were'} saved.")
        return HttpResponseRedirect(request.path)
    rows = Rate.objects.filter(organisation=ctx.organisation).order_by("currency", "asset")
    pairs = rows.values("currency", "asset").annotate(first=Min("day"), last=Max("day"), days=Count("pk"))
    lead = "Statements use these rates to show values in a currency. No approval or limit depends on them."
    return ctx.render_form(form, "rates", title="Daily rates", lead=lead, button="Upload", pairs=pairs)

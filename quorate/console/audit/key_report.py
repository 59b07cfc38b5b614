"""The key report for auditors, as a page and as a CSV file."""

from itertools import islice

from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from quorate.console.audit.key_report_rows import SIGNED, KeyReport
from quorate.console.exports.csv_writer import csv_response, name_owner
from quorate.console.exports.export_form import EXPORT_SCOPE, ExportForm
from quorate.console.forms.base import MemberContext, form_view, require_member

_COLUMNS = ("section", "time (UTC)", "until (UTC)", "vault", "who", "what", "evidence", "reference")
_SHOWN = 50


@form_view
def show(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, EXPORT_SCOPE, filters_vaults=True)
    return _render(ctx, ExportForm(request.GET, ctx))


@form_view
def download(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, EXPORT_SCOPE, filters_vaults=True)
    form = ExportForm(request.GET, ctx)
    if not form.is_valid():
        return _render(ctx, form)
    sections = KeyReport(ctx.organisation, form.cleaned_data).sections
    rows = (
        (title, row.time, row.until or "", *row[2:])
        for title, list_rows in sections.items()
        for row in list_rows()
    )
    owner = name_owner(ctx.organisation, form.cleaned_data["vault"])
    return csv_response(f"key-report-{owner}-{timezone.now():%Y-%m-%d}", _COLUMNS, rows)


def _render(ctx: MemberContext, form: ExportForm) -> HttpResponse:
    sections = KeyReport(ctx.organisation, form.cleaned_data, _SHOWN + 1).sections if form.is_valid() else {}
    first_rows = {title: list(islice(list_rows(), _SHOWN + 1)) for title, list_rows in sections.items()}
    shown = [(title, rows[:_SHOWN], len(rows) > _SHOWN) for title, rows in first_rows.items()]
    return ctx.render_form(form, "key_report", title="Key report", sections=shown, signed=SIGNED)

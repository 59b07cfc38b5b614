"""The form that limits the CSV export for accounting to a vault and a period."""

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse, QueryDict

from quorate.dashboard.forms.base import MemberContext, form_view, require_member
from quorate.dashboard.forms.date_range import DateRangeForm
from vaults.models import Organisation, Vault

EXPORT_SCOPE = "mpc_key_group.read"


class ExportForm(DateRangeForm):
    vault = forms.ModelChoiceField(
        label="Vault", required=False, queryset=Vault.objects.none(), empty_label="All vaults"
    )
    field_order = ("vault",)

    def __init__(self, query: QueryDict, organisation: Organisation) -> None:
        super().__init__(query)
        self._query = query
        field: Any = self.fields["vault"]
        field.queryset = Vault.objects.filter(organisation=organisation).order_by("name")

    def clean(self) -> dict[str, Any]:
        # A file does not show that a filter was dropped, so its sums would be trusted.
        for name, values in self._query.lists():
            if name not in self.fields and any(values):
                raise forms.ValidationError(f"The export has no filter “{name}”. Use the fields below.")
            if len(set(values)) > 1:
                self.add_error(name, "This filter was given more than once. Choose one value.")
        return super().clean()


@form_view
def choose_export(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, EXPORT_SCOPE)
    return render_export_form(ctx, ExportForm(request.GET, ctx.organisation))


def render_export_form(ctx: MemberContext, form: ExportForm) -> HttpResponse:
    return ctx.render_form(form, "export", title="Export payments and deposits")

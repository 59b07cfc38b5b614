"""The form that limits the CSV export for accounting to a vault and a period."""

from typing import Any

from django import forms
from django.db.models import Q
from django.http import HttpRequest, HttpResponse, QueryDict

from quorate.console.forms.base import MemberContext, form_view, require_member
from quorate.console.forms.date_range import StrictDateRangeForm, TimeZoneField
from vaults import limits
from vaults.models import Vault

EXPORT_SCOPE = "mpc_key_group.read"


class ExportForm(StrictDateRangeForm):
    vault = forms.ModelChoiceField(
        label="Vault", required=False, queryset=Vault.objects.none(), empty_label="All vaults"
    )
    time_zone = TimeZoneField(
        label="Time zone of these days", required=False, help_text="The times in the file are always in UTC."
    )
    field_order = ("vault",)

    def __init__(self, query: QueryDict, ctx: MemberContext) -> None:
        super().__init__(query)
        self._visible = limits.in_vaults(limits.find_visible(ctx.member))
        field: Any = self.fields["vault"]
        field.queryset = ctx.vaults.order_by("name")

    def clean(self) -> dict[str, Any]:
        """Add `in_vaults`, the condition for the rows of the chosen vault, or of all that the user sees."""
        values = super().clean() or self.cleaned_data
        return values | {"in_vaults": Q(vault=values["vault"]) if values.get("vault") else self._visible}


@form_view
def choose_export(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx = require_member(request, organisation_id, EXPORT_SCOPE, filters_vaults=True)
    return render_export_form(ctx, ExportForm(request.GET, ctx))


def render_export_form(ctx: MemberContext, form: ExportForm) -> HttpResponse:
    return ctx.render_form(form, "export", title="Export payments and deposits")

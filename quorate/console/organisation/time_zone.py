"""The form in which an administrator sets the organisation's time zone."""

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import form_view, require_member
from quorate.console.forms.date_range import TimeZoneField
from quorate.console.forms.edit_form import merge_edit
from vaults import services


class TimeZoneForm(forms.Form):
    time_zone = TimeZoneField()


@form_view
def edit_time_zone(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx, back = require_member(request, organisation_id), reverse("desk:home")
    form = TimeZoneForm(ctx.post_data, initial={"time_zone": ctx.organisation.time_zone})
    merge_edit(request, form)
    if form.is_valid():
        name = form.cleaned_data["time_zone"]
        services.set_time_zone(actor=ctx.actor, organisation=ctx.organisation, name=name)
        messages.success(request, f"The organisation's pages now show times in {name}.")
        return HttpResponseRedirect(back)
    return ctx.render_form(
        form,
        title=f"Time zone of {ctx.organisation.name}",
        lead="All members see the console and the admin in this time zone, and it is the default of "
        "statements. The API, e-mails and the other exports keep using UTC.",
        button="Save",
        back=back,
    )

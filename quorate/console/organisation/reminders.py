"""The form in which an administrator sets when the organisation sends reminders."""

from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import as_form_errors, form_view, require_member
from quorate.console.forms.edit_form import merge_edit
from vaults import services
from vaults.models import MAX_REMINDER_HOURS, REMINDER_FIELDS

_hours_field = partial(forms.IntegerField, min_value=0, max_value=MAX_REMINDER_HOURS)


class ReminderForm(forms.Form):
    remind_after_hours = _hours_field(
        label="Hours until holders are reminded",
        help_text="Holders also get a last reminder before the request expires. Enter 0 for no reminders.",
    )
    remind_every_hours = _hours_field(
        label="Hours between further reminders", help_text="Enter 0 for no further reminders."
    )
    escalate_after_hours = _hours_field(
        label="Hours until administrators are told",
        help_text="They are told once, with the names of the missing approvers. Enter 0 for never.",
    )


@form_view
def edit_reminders(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx, back = require_member(request, organisation_id), reverse("desk:home")
    form = ReminderForm(ctx.post_data, initial={x: getattr(ctx.organisation, x) for x in REMINDER_FIELDS})
    merge_edit(request, form)
    if form.is_valid():
        with as_form_errors(form):
            hours = {name: form.cleaned_data[name] for name in REMINDER_FIELDS}
            services.set_reminders(actor=ctx.actor, organisation=ctx.organisation, hours=hours)
            messages.success(request, "The reminders are saved.")
            return HttpResponseRedirect(back)
    return ctx.render_form(
        form,
        title=f"Reminders of {ctx.organisation.name}",
        lead="While a request awaits approval, Quorate sends reminders as e-mails and as webhook events. "
        "The hours count from the creation of the request, and also apply to the requests that wait now.",
        button="Save",
        back=back,
    )

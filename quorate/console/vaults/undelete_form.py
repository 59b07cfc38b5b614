"""The form with which an administrator puts a deleted group back."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import as_form_errors, form_view, get_or_404
from quorate.console.forms.holder_fields import group_label
from quorate.console.vaults.vault_forms import require_vault_member
from tss.reports.labels import label_for
from tss.services import guarded_group_changes
from vaults.models import GroupType


@form_view
def undelete_group(request: HttpRequest, vault_id: str, group_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, scope="")
    group = get_or_404(vault.groups.all(), group_id, "group")
    form, back = forms.Form(ctx.post_data), reverse("admin:group", args=[vault.pk, group.pk])
    if form.is_valid():
        with as_form_errors(form):
            guarded_group_changes.undelete_group(actor=ctx.actor, group=group)
            return HttpResponseRedirect(back)
    job = "sign payments instead of" if group.type == GroupType.SIGNING else "replace"
    return ctx.render_form(
        form,
        title=f"Put a {label_for(group.type)} of {vault.name} back",
        about=group_label(group),
        lead=f"Afterwards, this group can {job} the Main group again. If its key shares were rotated on a "
        "schedule, set that schedule again.",
        button="Put group back",
        back=back,
    )

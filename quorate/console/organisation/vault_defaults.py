"""The form in which an administrator sets the organisation's default of `erase_after_backup`."""

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import form_view, require_member
from vaults import services
from vaults.policies import OPTIONS_SINCE


class VaultDefaultsForm(forms.Form):
    erase_after_backup = forms.TypedChoiceField(
        label="Old key shares",
        choices=(
            (True, "Keep old shares until enough holders have saved their new shares (recommended)"),
            (False, "Erase old shares after the grace period, even if the new shares have no backup"),
        ),
        coerce=lambda value: value == "True",
        widget=forms.RadioSelect,
        help_text=f"Nodes and verifiers older than {OPTIONS_SINCE} cannot read a vault that waits for "
        "backups. A new vault does not wait if its key is unproved or if you still have such a node.",
    )


@form_view
def edit_vault_defaults(request: HttpRequest, organisation_id: str) -> HttpResponse:
    ctx, back = require_member(request, organisation_id), reverse("desk:home")
    form = VaultDefaultsForm(
        ctx.post_data, initial={"erase_after_backup": ctx.organisation.erase_after_backup}
    )
    if form.is_valid():
        enabled = form.cleaned_data["erase_after_backup"]
        services.set_backup_default(actor=ctx.actor, organisation=ctx.organisation, enabled=enabled)
        messages.success(request, f"New vaults {'now' if enabled else 'do not'} wait for backups by default.")
        return HttpResponseRedirect(back)
    return ctx.render_form(
        form,
        title=f"New vaults of {ctx.organisation.name}",
        lead="This default applies when a vault's key is requested, in the console or through the API, "
        "unless somebody has chosen in that vault's policy. Vaults that have a key do not change.",
        button="Save",
        back=back,
    )

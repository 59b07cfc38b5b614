"""The form with which an administrator accepts a vault that the restored database lacks."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import (
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.restore.lost_vaults import accept_vault
from tss.restore.first_keys import list_offers
from vaults.models import Organisation, Project


class LostVaultForm(forms.Form):
    root_key = forms.CharField(
        label="Root key, from a holder",
        help_text="Ask a holder whom you know for the vault's secp256k1 key, which starts with xpub. Their"
        " node shows it with the command quorate-signer keys. Do not copy it from this coordinator.",
        max_length=200,
    )
    name = forms.CharField(label="Name of the vault", max_length=30)
    project = forms.ModelChoiceField(
        Project.objects.none(), required=False, empty_label="None", label="Project, if it had one"
    )
    entry = forms.CharField(
        label="Entry",
        required=False,
        max_length=64,
        help_text="This is needed only if two offers have one key.",
    )


@form_view
def accept_lost_vault(request: HttpRequest, organisation_id: str) -> HttpResponse:
    organisation = get_or_404(Organisation.objects.all(), organisation_id, "organisation")
    ctx = require_member(request, organisation.pk, "")
    form = LostVaultForm(ctx.post_data)
    form.fields["project"].queryset = organisation.projects.order_by("name")  # type: ignore[attr-defined]
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            vault = accept_vault(actor=ctx.actor, organisation=organisation, **form.cleaned_data)
            return HttpResponseRedirect(reverse("desk:restore", args=[vault.pk]))
    return ctx.render_form(
        form,
        "lost_vault",
        title="Bring back a vault",
        offers=list_offers(organisation),
        button="Accept the vault",
        back=reverse("admin:index"),
        needs_recent=True,
    )

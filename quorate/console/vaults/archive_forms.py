"""The forms that archive a vault without a key, and that undo this."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import form_view
from quorate.console.vaults.vault_forms import require_vault_member
from quorate.vault_setup.archiving import archive_vault, unarchive_vault


@form_view
def archive(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, "")
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: archive_vault(actor=ctx.actor, vault=vault),
        done=f"{vault.name} is archived.",
        then=reverse("admin:vaults"),
        title=f"Archive {vault.name}",
        lead="A vault without a key can be archived. It leaves the overview and the list of vaults, and an "
        "unfinished set-up is cancelled. The vault returns if you unarchive it, or if its key is requested.",
        button="Archive",
        back=reverse("admin:vault", args=[vault.pk]),
    )


@form_view
def unarchive(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, "")
    form, back = forms.Form(ctx.post_data), reverse("admin:vault", args=[vault.pk])
    if form.is_valid():
        unarchive_vault(actor=ctx.actor, vault=vault)
        return HttpResponseRedirect(back)
    lead = "The vault returns to the overview and to the list of vaults."
    return ctx.render_form(form, title=f"Unarchive {vault.name}", lead=lead, button="Unarchive", back=back)

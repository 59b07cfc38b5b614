"""The form for a vault's labels, which decide who may use the vault (`vaults.limits`)."""

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import as_form_errors, check_recent_login, form_view, require_member
from quorate.console.forms.edit_form import merge_edit
from quorate.console.vaults.vault_forms import require_vault_member
from vaults import services
from vaults.text_validation import split_commas


class LabelForm(forms.Form):
    labels = forms.CharField(
        label="Labels",
        required=False,
        help_text="Separate them with commas, as in: treasury, europe. Members, API keys, tokens and "
        "webhooks that are limited to one of these labels can use this vault.",
    )


@form_view
def edit_labels(request: HttpRequest, vault_id: str) -> HttpResponse:
    _, vault = require_vault_member(request, vault_id, "")
    ctx, back = require_member(request, vault.organisation_id), reverse("admin:vault", args=[vault.pk])
    stored = ", ".join(vault.labels.order_by("name").values_list("name", flat=True))
    form = LabelForm(ctx.post_data, initial={"labels": stored})
    merge_edit(request, form)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            services.set_labels(
                actor=ctx.actor, vault=vault, labels=split_commas(form.cleaned_data["labels"])
            )
            messages.success(request, "The labels are saved.")
            return HttpResponseRedirect(back)
    return ctx.render_form(form, title=f"Labels of {vault.name}", button="Save", back=back, needs_recent=True)

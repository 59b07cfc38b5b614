"""The form for Bitcoin payments, which takes a PSBT that a watch-only wallet has built."""

from datetime import timedelta
from hashlib import sha256
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils import timezone

from chains.bitcoin.psbt_input import parse_psbt_input, psbt_as_text
from chains.decoders.effects import DecodeError
from quorate.console.forms.base import form_view
from quorate.console.forms.networks import list_networks
from quorate.console.requests.request_actions import preview_or_submit, redirect_to_earlier
from quorate.console.requests.sign_forms import PaymentForm, create_sign_request
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.console.views import get_request_or_404
from tss.ceremonies.signatures import find_incomplete_psbt
from tss.models import TssRequest
from vaults.models import Vault
from vaults.services import lock_vault
from wire.intents.sign_batch import MAX_PSBT_BYTES, PSBT, SignBatch, SignPayload

# The limit keeps the search short. A later repetition spends the same coins, so it cannot pay twice either.
_TOKEN_LIFETIME = timedelta(days=1)


class PsbtForm(PaymentForm):
    """The form for uploading or pasting a PSBT.

    An uploaded file is copied into `data` as text, because the submission after the preview sends no file.
    """

    file = forms.FileField(
        label="PSBT file",
        help_text="The file that your wallet saved (binary, Base64 or hex).",
        required=False,
    )
    # Django removes fields from the class, so this one does not clash with `Form.data`.
    data = forms.CharField(  # type: ignore[assignment]
        label="Or paste the PSBT",
        help_text="Base64 or hex. A file that you choose replaces this text.",
        required=False,
        widget=forms.Textarea(attrs={"rows": 4, "spellcheck": "false"}),
    )
    field_order = ("file", "data", "description")

    def __init__(self, post_data: Any, files: Any, data: str) -> None:
        self._has_file, self._file_error = "file" in files, ""
        if post_data is not None and self._has_file:
            try:
                post_data = {**post_data.dict(), "data": psbt_as_text(files["file"].read())}
            except DecodeError as error:
                self._file_error = f"The file cannot be decoded: {error}."
        super().__init__(post_data, initial={"data": data})

    def clean_data(self) -> bytes:
        if self._file_error:
            raise forms.ValidationError(self._file_error)
        if not self.cleaned_data["data"] and not self._has_file:
            raise forms.ValidationError("Choose a PSBT file, or paste the PSBT as text.")
        try:
            return parse_psbt_input(self.cleaned_data["data"].encode(), MAX_PSBT_BYTES)
        except DecodeError as error:
            raise forms.ValidationError(f"The PSBT cannot be decoded: {error}.") from None

    @property
    def one_time_id(self) -> str:
        """Return the external id, which differs if the user has gone back and chosen another PSBT."""
        return f"{super().one_time_id}-{sha256(self.cleaned_data['data']).hexdigest()[:16]}"


def _find_earlier_request(vault: Vault, form: PsbtForm) -> TssRequest | None:
    recent = vault.tss_requests.filter(created_at__gt=timezone.now() - _TOKEN_LIFETIME)
    return recent.filter(external_id=form.one_time_id).order_by("created_at").first()


@form_view
def pay_bitcoin(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Sign request from a PSBT.

    The `of` query parameter names an earlier request whose PSBT needs more of the vault's signatures.
    """
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault):
        return refusal
    earlier_id = request.GET.get("of", "")
    form = PsbtForm(
        ctx.post_data,
        request.FILES,
        find_incomplete_psbt(get_request_or_404(ctx.viewer, earlier_id)) if earlier_id else "",
    )
    form.add_group_field(vault)
    if form.is_valid() and (earlier := _find_earlier_request(vault, form)):
        return redirect_to_earlier(ctx, earlier)

    def create(values: dict[str, Any]) -> TssRequest:
        # The lock lets only one of two simultaneous submissions create the request.
        lock_vault(vault)
        batch = SignBatch("", "", (), (SignPayload(PSBT, values["data"]),))
        return _find_earlier_request(vault, form) or create_sign_request(
            ctx, vault, batch, values, form.one_time_id
        )

    return preview_or_submit(
        ctx,
        form,
        create,
        title=f"Send bitcoin from {vault.name}",
        lead="Create the transaction in a watch-only wallet, such as Sparrow or Bitcoin Core, with the "
        "descriptors from the vault's Receive tab. After the holders approve, the request's page shows the "
        "signed transaction.",
        caution="The Pay form needs no wallet software, and also broadcasts and tracks the payment."
        if list_networks() and ctx.post_data is None
        else "",
        back=reverse("admin:vault", args=[vault.id]),
    )

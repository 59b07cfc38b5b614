"""The form for Bitcoin payments, which takes a PSBT that a watch-only wallet has built."""

from base64 import b64encode
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from chains.bitcoin.psbt_input import read_saved
from chains.decoders.effects import Unreadable
from quorate.dashboard.forms.base import page
from quorate.dashboard.forms.payments import Signed, sign
from quorate.dashboard.forms.request_actions import ask
from quorate.dashboard.forms.vaults import vault_desk
from quorate.dashboard.views import found_request
from tss.ceremonies.signatures import unfinished
from tss.models import TssRequest
from wire.sign_batch import MAX_MESSAGE_BYTES, PSBT, Batch, Payload


class Built(Signed):
    """The form for uploading or pasting a PSBT.

    An uploaded file is copied into `data` as text, because the submission after the preview sends no file.
    """

    file = forms.FileField(
        label="File", help_text="A PSBT, as the wallet saves it (.psbt, or a text).", required=False
    )
    # Django removes fields from the class, so this one does not clash with `Form.data`.
    data = forms.CharField(  # type: ignore[assignment]
        label="Or its text",
        required=False,
        widget=forms.Textarea(attrs={"rows": 4, "spellcheck": "false"}),
    )
    field_order = ("file", "data", "description")

    def __init__(self, post_data: Any, files: Any, data: str) -> None:
        if post_data is not None and "file" in files:
            post_data = {**post_data.dict(), "data": b64encode(files["file"].read()).decode()}
        super().__init__(post_data, initial={"data": data})

    def clean_data(self) -> bytes:
        if not self.cleaned_data["data"]:
            raise forms.ValidationError("Choose a file, or paste its text.")
        try:
            return read_saved(self.cleaned_data["data"].encode(), MAX_MESSAGE_BYTES)
        except Unreadable as error:
            raise forms.ValidationError(f"This is {error}.") from None


@page
def bitcoins(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Sign request from a PSBT.

    The `of` query parameter names an earlier request whose PSBT needs more of the vault's signatures.
    """
    ctx, vault = vault_desk(request, vault_id)
    earlier_id = request.GET.get("of", "")
    form = Built(
        ctx.posted, request.FILES, unfinished(found_request(ctx.viewer, earlier_id)) if earlier_id else ""
    )
    form.choose_group(vault)

    def create(values: dict[str, Any]) -> TssRequest:
        return sign(ctx, vault, Batch("", "", (), (Payload(PSBT, values["data"]),)), values)

    return ask(
        ctx,
        form,
        create,
        title=f"Pay bitcoins from {vault.name}",
        lead="Build the payment in a wallet that watches this vault: the vault's page has what Sparrow and "
        "Bitcoin Core need for that. Once holders have approved it, the request's page has it signed.",
        back=reverse("admin:vault", args=[vault.id]),
    )

"""The base forms of Sign requests, and the form for signing a text message."""

import secrets
from typing import Any
from uuid import UUID

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from chains.address_types import ADDRESS_TYPES
from chains.schemes import ECDSA, ED25519
from chains.wallet_chains import personal_sign_message
from quorate.console.forms.base import MemberContext, form_view
from quorate.console.forms.typed_fields import VerbatimTextField
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.vault_forms import (
    GroupField,
    groups_with_shares,
    refuse_signing_form,
    require_vault_member,
)
from tss.models import RequestType, TssRequest
from vaults.models import GroupType, Vault
from wire.intents.sign_batch import BatchItem, SignBatch

_EVM, _SOLANA = ADDRESS_TYPES["eth"][ECDSA], ADDRESS_TYPES["sol"][ED25519]


class SignRequestForm(RequestForm):
    """The base form for Sign requests."""

    def add_group_field(self, vault: Vault) -> None:
        """Add a field for choosing the group that signs, if the vault has several Signing groups."""
        groups = groups_with_shares(vault, GroupType.SIGNING)
        if len(groups) > 1:
            self.fields["target_group_id"] = GroupField(groups, label="Signing group")


class PaymentForm(SignRequestForm):
    """The base form for payments. Its one-time token makes a repeated submission harmless."""

    token = forms.RegexField(r"\A[0-9a-f]{32}\Z", widget=forms.HiddenInput)

    def __init__(self, post_data: Any, initial: dict[str, Any] | None = None) -> None:
        # The token is created with the empty form, so it also survives going back and reloading the preview.
        initial = {**(initial or {}), "token": secrets.token_hex(16)}
        super().__init__(None if post_data is None else post_data.copy(), initial=initial)
        if self.is_bound and not self.data.get("token"):
            self.renew_token()

    def renew_token(self) -> None:
        """Make the form's next submission a new payment."""
        data: Any = self.data
        data["token"] = secrets.token_hex(16)

    def explain_reuse(self, transfer_id: UUID) -> str:
        """Return the message for a token that another transfer has, and renew the token."""
        self.renew_token()
        return (
            f"This form was already submitted with other values, as transfer {transfer_id}. Cancel that "
            "transfer if it was a mistake. To make this payment in addition, press Review again."
        )

    @property
    def one_time_id(self) -> str:
        """Return the external id of the payment that this form creates."""
        return f"console-{self.cleaned_data.get('token', '')}"


class SignMessageForm(SignRequestForm):
    """The form for signing a text message, which moves no funds."""

    text = VerbatimTextField(
        label="Message",
        help_text="It is signed exactly as typed, including spaces and line breaks at its start and end.",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 6, "spellcheck": "false"}),
    )
    chain = forms.ChoiceField(
        label="Chain",
        choices=(("eth", "Ethereum and other EVM chains"), ("sol", "Solana")),
        widget=forms.RadioSelect,
        initial="eth",
    )
    field_order = ("text", "chain", "description")


@form_view
def sign_message(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Sign request for a text message, signed by the vault's first EVM or Solana address."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault):
        return refusal
    form = SignMessageForm(ctx.post_data)
    form.add_group_field(vault)

    def create(values: dict[str, Any]) -> TssRequest:
        text = values["text"].encode()
        if values["chain"] == "eth":
            text = personal_sign_message(text)
            batch = SignBatch(ECDSA, "keccak256", (BatchItem(text, (*_EVM.path, 0)),))
        else:
            batch = SignBatch(ED25519, "none", (BatchItem(text, (*_SOLANA.path, 0)),))
        return create_sign_request(ctx, vault, batch, values)

    return preview_or_submit(
        ctx,
        form,
        create,
        title=f"Sign a message with {vault.name}",
        lead="Sign a message to prove that you own an address, or to log in to a service. The vault's first "
        "address signs it.",
        caution=_describe_outer_space(form.cleaned_data["text"]) if form.is_valid() else "",
        back=reverse("admin:vault", args=[vault.id]),
    )


def _describe_outer_space(text: str) -> str:
    """Return a caution if the text has white space at an end, which the preview cannot show, or ""."""
    ends = [name for name, end in (("starts", text[0]), ("ends", text[-1])) if end.isspace()]
    if not ends:
        return ""
    return (
        f"The message {' and '.join(ends)} with a space or a line break, which is signed too. Remove it if "
        "it is not part of the message."
    )


def create_sign_request(
    ctx: MemberContext, vault: Vault, batch: SignBatch, values: dict[str, Any], external_id: str = ""
) -> TssRequest:
    """Create a Sign request for `batch`, taking the group and the note from the form's cleaned data."""
    return ctx.create_request(
        vault,
        RequestType.SIGN,
        batch=batch,
        target_group_id=values.get("target_group_id", ""),
        description=values["description"],
        external_id=external_id,
    )

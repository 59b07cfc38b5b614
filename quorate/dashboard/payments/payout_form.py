"""The form for batch payouts: the rows of a CSV file become transfers under one approval."""

from dataclasses import replace
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from quorate.dashboard.forms.base import form_view
from quorate.dashboard.payments.pay_form import (
    TransferForm,
    chain_label,
    payable_chains,
    preview_or_transfer,
    read_from_index,
)
from quorate.dashboard.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.payments.csv_reader import CsvFileError, decode_csv
from quorate.payments.errors import RowError
from quorate.payments.evm.payout_csv import (
    MAX_FILE_SIZE,
    PayoutRow,
    parse_payouts,
)
from quorate.payments.evm.preparation import MAX_ROWS
from quorate.payments.models import Transfer
from vaults.errors import ServiceError
from vaults.models import Vault


class PayoutForm(TransferForm):
    """The form for uploading or pasting a payout file.

    An uploaded file is copied into `rows` as text, because the submission after the preview sends no file.
    """

    file = forms.FileField(
        label="CSV file",
        help_text="The header must name the columns recipient, asset and amount, and may name external id "
        "and note. A recipient is an address, or a name in the address book. An external id is paid only "
        "once, even if you upload the file again.",
        required=False,
    )
    rows = forms.CharField(
        label="Or paste the rows",
        help_text="A file that you choose replaces this text.",
        required=False,
        strip=False,
        max_length=MAX_FILE_SIZE,
        widget=forms.Textarea(
            attrs={"rows": 6, "spellcheck": "false", "placeholder": "recipient,asset,amount,external id,note"}
        ),
    )
    decimal_mark = forms.ChoiceField(
        label="Decimal separator",
        required=False,
        choices=(("", "Detect it from the amounts"), (".", "Point (1,250.50)"), (",", "Comma (1.250,50)")),
    )
    chain = forms.TypedChoiceField(label="Chain", coerce=int)
    field_order = ("file", "rows", "decimal_mark", "chain", "account", "description")

    def __init__(self, post_data: Any, files: Any, vault: Vault, from_index: int | None = None) -> None:
        self._file_problem = ""
        self._rows: list[PayoutRow] = []
        if post_data is not None and "file" in files:
            post_data = post_data.copy()
            try:
                post_data["rows"] = decode_csv(files["file"].read(MAX_FILE_SIZE + 1), MAX_FILE_SIZE)
            except CsvFileError as error:
                self._file_problem = str(error)
        super().__init__(post_data, vault, from_index)
        self.set_choices("chain", [(id, chain_label(id)) for id in payable_chains(self.book)])
        self.fields["nonce"].label = "Nonce of the first row"

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if self.errors.keys() & {"rows", "chain", "decimal_mark"}:
            return values
        if self._file_problem or not values["rows"].strip():
            self.add_error(
                "file", self._file_problem or "Choose a CSV file with payments, or paste its rows."
            )
            return values
        try:
            self._rows = parse_payouts(values["rows"], self.book, values["chain"], values["decimal_mark"])
        except CsvFileError as error:
            self.add_error("rows", forms.ValidationError(list(error.problems)))
            return values
        orders = [
            replace(row.order, external_id=row.order.external_id or f"{self.one_time_id}-{position}")
            for position, row in enumerate(self._rows, 1)
        ]
        self.set_orders(values["chain"], orders)
        return values

    def explain_error(self, error: ServiceError) -> ServiceError:
        explained = super().explain_error(error)
        if not isinstance(error, RowError) or explained.field in self.fields:
            return explained
        return ServiceError(error.code, f"Row {self._rows[error.position].number}: {explained.message}")

    def explain_duplicate(self, position: int, transfer: Transfer) -> str:
        row = self._rows[position]
        if row.order.external_id:
            return (
                f"Row {row.number}: the external id “{row.order.external_id}” already belongs to transfer "
                f"{transfer.pk}. Remove the row, or give a new payment a new id."
            )
        self.renew_token()
        return (
            "This form was already submitted with other rows. Check the vault's transfers. To pay these rows "
            "in addition, press Review again."
        )


@form_view
def pay_batch(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create one transfer for each row of a CSV file, and one Sign request for all of them."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault, needs_ecdsa=True):
        return refusal
    return preview_or_transfer(
        ctx,
        PayoutForm(ctx.post_data, request.FILES, vault, read_from_index(request)),
        title=f"Batch payout from {vault.name}",
        lead=f"One approval covers up to {MAX_ROWS} payments on one EVM chain.",
    )

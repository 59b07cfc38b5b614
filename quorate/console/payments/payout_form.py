"""The form for batch payouts: the rows of a CSV file become transfers under one approval."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from chains.bitcoin.transfers import MAX_PAYMENTS
from quorate.bitcoin.payout_csv import parse_outputs
from quorate.console.forms.base import form_view
from quorate.console.forms.networks import read_network
from quorate.console.forms.typed_fields import ExternalIdField
from quorate.console.payments.bitcoin_transfer_form import BitcoinTransferForm, preview_or_pay
from quorate.console.payments.pay_form import (
    TransferForm,
    chain_label,
    payable_chains,
    preview_or_transfer,
    read_from_index,
)
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.payments.csv_reader import CsvFileError, decode_csv
from quorate.payments.errors import RowError
from quorate.payments.evm.payout_csv import MAX_FILE_SIZE, PayoutRow, parse_payouts
from quorate.payments.evm.preparation import MAX_ROWS
from quorate.payments.models import Transfer
from quorate.payments.payout_rows import describe_identical_rows
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.policy.address_book import AddressBook


class PayoutFileForm(forms.Form):
    """The fields for uploading or pasting a payout file.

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

    _file_problem = ""
    # The review page shows these warnings.
    identical_rows: Sequence[str] = ()

    def copy_file(self, post_data: Any, files: Any) -> Any:
        """Return the data to bind the form to."""
        if post_data is not None and "file" in files:
            post_data = post_data.copy()
            try:
                post_data["rows"] = decode_csv(files["file"].read(MAX_FILE_SIZE + 1), MAX_FILE_SIZE)
            except CsvFileError as error:
                self._file_problem = str(error)
        return post_data

    def parse_file(self, parse: Callable[..., list[Any]], book: AddressBook, network: object) -> list[Any]:
        """Return the parsed rows, or none if the form has an error."""
        if self.errors.keys() & {"rows", "chain", "decimal_mark"}:
            return []
        if self._file_problem or not self.cleaned_data["rows"].strip():
            self.add_error(
                "file", self._file_problem or "Choose a CSV file with payments, or paste its rows."
            )
            return []
        try:
            return parse(self.cleaned_data["rows"], book, network, self.cleaned_data["decimal_mark"])
        except CsvFileError as error:
            self.add_error("rows", forms.ValidationError(list(error.problems)))
            return []


class BitcoinPayoutForm(PayoutFileForm, BitcoinTransferForm):
    external_id = ExternalIdField(
        help_text="Your id of the whole file, such as payroll-june. It is paid only once.", required=False
    )
    field_order = ("file", "rows", "decimal_mark", "external_id", "description")

    def __init__(self, post_data: Any, files: Any, vault: Vault, network: str) -> None:
        BitcoinTransferForm.__init__(self, self.copy_file(post_data, files), vault, network)
        self.fields["rows"].widget.attrs["placeholder"] = "recipient,amount,external id"
        self.fields["file"].help_text = (
            f"The header must name the columns recipient and amount, for up to {MAX_PAYMENTS} rows, and "
            "may name external id. A recipient is an address, or a name in the address book. Amounts are in "
            "BTC. An external id is paid only once, in whichever file or transfer."
        )

    def clean(self) -> dict[str, Any]:
        rows = self.parse_file(parse_outputs, self.book, self.network)
        self.payments, ids = [each.payment for each in rows], tuple(each.external_id for each in rows)
        self.output_ids = ids if any(ids) else ()
        self.identical_rows = list(describe_identical_rows(rows))
        if (own := self.cleaned_data.get("external_id")) and own in ids:
            self.add_error("external_id", f"Row {rows[ids.index(own)].number} has this id. Choose another.")
        return self.cleaned_data


class PayoutForm(PayoutFileForm, TransferForm):
    chain = forms.TypedChoiceField(label="Chain", coerce=int)
    field_order = ("file", "rows", "decimal_mark", "chain", "account", "description")

    def __init__(self, post_data: Any, files: Any, vault: Vault, from_index: int | None = None) -> None:
        TransferForm.__init__(self, self.copy_file(post_data, files), vault, from_index)
        self._rows: list[PayoutRow] = []
        self.set_choices("chain", [(id, chain_label(id)) for id in payable_chains(self.book)])
        self.fields["nonce"].label = "Nonce of the first row"

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        self._rows = self.parse_file(parse_payouts, self.book, values.get("chain"))
        if not self._rows:
            return values
        rows = ((row.number, row.order.call, row.order.external_id) for row in self._rows)
        self.identical_rows = list(describe_identical_rows(rows))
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
    """Create one Sign request for all payments in a CSV file."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault, needs_ecdsa=True):
        return refusal
    title = f"Batch payout from {vault.name}"
    if network := read_network(request):
        return preview_or_pay(ctx, BitcoinPayoutForm(ctx.post_data, request.FILES, vault, network), title)
    return preview_or_transfer(
        ctx,
        PayoutForm(ctx.post_data, request.FILES, vault, read_from_index(request)),
        title=title,
        lead=f"One approval covers up to {MAX_ROWS} payments on one EVM chain.",
    )

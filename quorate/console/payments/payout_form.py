"""The form for batch payouts: the rows of a CSV file become transfers under one approval."""

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from hashlib import sha256
from itertools import count
from typing import Any, ClassVar, NamedTuple
from uuid import UUID

from django import forms
from django.db.models import Max, Q, QuerySet
from django.http import HttpRequest, HttpResponse
from django.utils.html import format_html

from chains.bitcoin.transfers import MAX_PAYMENTS
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer
from quorate.bitcoin.payout_csv import parse_outputs
from quorate.console.forms.base import as_form_errors, form_view
from quorate.console.forms.csv_upload import CsvUploadForm, RowsField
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
from quorate.console.requests.request_actions import RequestForm, redirect_to_earlier
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.evm.payout_csv import MAX_FILE_SIZE, PayoutRow, parse_payouts
from quorate.evm.transfers.preparation import MAX_ROWS, describe_payment
from quorate.networks.files.payout_rows import describe_identical_rows
from quorate.payments import external_ids
from quorate.payments.errors import RowError
from quorate.payments.models import UNPAID_STATES, Attempt, BaseTransfer, Transfer, TransferState
from quorate.payments.payout_repeats import Repeat, check_file_id, find_repeats
from quorate.payments.resubmission import MAX_RETRIES, IdHistory, list_family, may_pay, trace_ids
from quorate.restore.state import require_not_restored
from tss.models import TssRequest
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.codec.client_fields import MAX_EXTERNAL_ID
from wire.policy.address_book import AddressBook

# A row's id needs room for a colon and the row's position.
_MAX_FILE_ID = MAX_EXTERNAL_ID - len(f":{MAX_ROWS}")


class EarlierRow(NamedTuple):
    """A row of a file that was submitted before. `new_id` is "" if the row is left out."""

    number: int
    transfer: BaseTransfer
    new_id: str
    first_used_at: datetime
    needs_tick: bool


class PayoutFileForm(CsvUploadForm, RequestForm):
    """The fields of a payout file, and the checks that it is paid once."""

    file = forms.FileField(
        label="CSV file",
        help_text="The header must name the columns recipient, asset and amount, and may name external id "
        "and note. A recipient is an address, or a name in the address book.",
        required=False,
    )
    rows = RowsField(MAX_FILE_SIZE, "recipient,asset,amount,external id,note")
    external_id = ExternalIdField(
        help_text="Your id of the whole file, such as payroll-june. It is required unless every row has its "
        "own. Each id is paid only once. To pay the rows that were cancelled or have reverted, upload the "
        "whole file again with the same id.",
        required=False,
    )

    attempt_model: ClassVar[type[Attempt | BitcoinAttempt]]
    advice_without_ids = "Upload the whole file unchanged, or give a new file a new id"
    vault: Vault
    # Each row is its number, its payment and its external id.
    _payments: Sequence[tuple[int, Hashable, str]] = ()
    # The review page shows these.
    identical_rows: Sequence[str] = ()
    repeats: Sequence[Repeat] = ()
    earlier_rows: Sequence[EarlierRow] = ()
    # This is the newest request of a file that has nothing left to submit again.
    earlier_request: TssRequest | None = None
    _file_history: IdHistory | None = None

    def parse_file(self, parse: Callable[..., list[Any]], book: AddressBook, network: object) -> list[Any]:
        """Return the parsed rows, or none if the form has an error."""
        if "chain" in self.errors:
            return []
        return self.parse_rows(lambda text, *choices: parse(text, book, network, *choices)) or []

    def check_rows(self, rows: Sequence[tuple[int, Hashable, str]]) -> None:
        """Store each row's number, payment and own id, and check the file's id against them."""
        self._payments, self.identical_rows = rows, list(describe_identical_rows(rows))
        if "external_id" in self.errors:
            return
        if len(file_id := self.cleaned_data["external_id"]) > _MAX_FILE_ID:
            self.add_error("external_id", f"Use at most {_MAX_FILE_ID} characters.")
        elif number := next((number for number, _, own in rows if own == file_id), None):
            problem = (
                "has this id. Choose another" if file_id else "has no id, so enter one for the whole file"
            )
            self.add_error("external_id", f"Row {number} {problem}.")

    def choose_ids(self, ids: Sequence[str]) -> dict[int, str]:
        """Return the id under which each row is submitted, by its number, given the id that covers each row.

        If the file was submitted before, its unpaid rows get new ids, and the other ones are left out.
        """
        chosen = {number: id for (number, _, _), id in zip(self._payments, ids, strict=True)}
        if self.errors:
            return chosen
        # One reading serves the rows and the file, so that a concurrent submission derives the same ids.
        file_id = self.cleaned_data["external_id"]
        histories = trace_ids(self.vault, [*ids, file_id])
        used = {number: histories[id] for number, id in chosen.items() if id in histories}
        if all(may_pay(each.transfer) and each.used_id == chosen[number] for number, each in used.items()):
            return chosen  # The pipeline returns the earlier transfers, or refuses the used ids.
        with as_form_errors(self):
            require_not_restored(self.vault.pk)
            self._file_history = histories.get(file_id)
            self._check_same_payments(used)
            unsure = self.vault.restores.filter(is_incomplete=True).aggregate(last=Max("entered_at"))["last"]
            self.earlier_rows = [self._decide_row(number, each, unsure) for number, each in used.items()]
        chosen |= {each.number: each.new_id for each in self.earlier_rows}
        self._payments = [each for each in self._payments if chosen[each[0]]]
        if not self._payments and not self.errors:
            self._explain_nothing_left([each.transfer for each in used.values()])
        return {number: id for number, id in chosen.items() if id}

    def _check_same_payments(self, used: dict[int, IdHistory]) -> None:
        """Refuse the rows whose ids stood for other payments, unless it is known that those were not made."""
        known = set(self.list_payments(Q(pk__in={each.transfer.pk for each in used.values()})))
        # A row without its own id is known only by its place, so a paid row could take an unpaid one's.
        is_partly_paid = self._select_file_attempts().exclude(transfer__state__in=UNPAID_STATES).exists()
        for number, payment, own in self._payments:
            if number not in used or ((transfer := used[number].transfer).pk, payment) in known:
                continue
            if may_pay(transfer) or (is_partly_paid and not own):
                advice = "Give a new payment a new id" if own else self.advice_without_ids
                self.add_error(
                    None,
                    f"Row {number}: the id “{used[number].used_id}” already belongs to transfer "
                    f"{transfer.pk}, which is for another payment and {transfer.fate}. {advice}.",
                )

    def _select_file_attempts(self) -> QuerySet[Any]:
        ids = list_family(file_id) if (file_id := self.cleaned_data["external_id"]) else []
        return self.attempt_model.objects.filter(request__vault=self.vault, request__external_id__in=ids)

    def _decide_row(self, number: int, history: IdHistory, unsure_before: datetime | None) -> EarlierRow:
        """Choose a row's new id. `unsure_before` is the time of the last restore that was ended by hand."""
        transfer, doubt = history.transfer, ""
        is_wanted = transfer.state in UNPAID_STATES
        if transfer.state == TransferState.REPLACED:
            doubt = format_html(
                'Its transfer was replaced by the transaction <span class="q-mono q-wrap">{}</span>. '
                "Check in a block explorer that this transaction did not make the payment.",
                transfer.included_hash,
            )
        if not may_pay(transfer) and unsure_before and transfer.created_at < unsure_before:
            doubt = format_html(
                "The database was restored, and may have lost a later payment of this row. Check in a "
                "block explorer that the recipient was not paid. {}",
                doubt,
            )
        if doubt:
            name = f"again_{number}_{transfer.pk.hex}"
            self.fields[name] = forms.BooleanField(
                label=f"Pay row {number} again", help_text=doubt, required=False
            )
            is_wanted = self.cleaned_data[name] = self[name].data
        if is_wanted and not history.next_id:
            self.add_error(None, f"Row {number} was submitted again {MAX_RETRIES} times. Give it a new id.")
        return EarlierRow(
            number, transfer, history.next_id if is_wanted else "", history.first_used_at, bool(doubt)
        )

    def _explain_nothing_left(self, transfers: Sequence[BaseTransfer]) -> None:
        if all(map(may_pay, transfers)):
            self.earlier_request = max(transfers, key=lambda x: x.created_at).attempts.earliest("id").request
        else:
            self.add_error(
                None,
                "Each row was paid, may still be paid, or needs your confirmation. Below, tick each row that "
                "you want to pay again.",
            )

    def list_ids(self) -> Sequence[str]:
        """Return the external ids that the new transfers and their outputs would have."""
        raise NotImplementedError

    def list_payments(self, condition: Q) -> Iterable[tuple[UUID, Hashable]]:
        """Return the payments of the network's transfers that match, in the form of those of the rows."""
        raise NotImplementedError

    def check_submission(self) -> bool:
        external_ids.lock_payout_files(self.vault)
        # With a used id, the pipeline returns the earlier transfers or refuses, and creates nothing.
        if external_ids.list_owners(self.vault, self.list_ids()):
            return True
        earlier = {each.transfer.pk for each in self.earlier_rows}
        is_same_file = earlier and self._select_file_attempts().filter(transfer__in=earlier).exists()
        if (file_id := self.cleaned_data["external_id"]) and not is_same_file:
            check_file_id(self.vault, file_id)
        payments = {number: payment for number, payment, _ in self._payments}
        # A replaced row that is submitted again has its own confirmation.
        confirmed = {each.transfer.pk for each in self.earlier_rows if each.new_id}
        attempts = self.attempt_model.objects.exclude(transfer__in=confirmed)
        times = [each.first_used_at for each in self.earlier_rows if each.new_id]
        self.repeats = find_repeats(self.vault, payments, self.list_payments, attempts, times)
        return not self.repeats or self.data.get("pay_again") == self.confirmation

    def list_terms(self) -> object:
        return [each.new_id for each in self.earlier_rows]

    @property
    def confirmation(self) -> str:
        """Return the value that confirms the repeats which the review names, for this file only."""
        named = [(each.request.pk, each.rows) for each in self.repeats]
        return sha256(repr((named, self._payments, self.cleaned_data["external_id"])).encode()).hexdigest()


class BitcoinPayoutForm(PayoutFileForm, BitcoinTransferForm):
    attempt_model = BitcoinAttempt
    # These rows share the file's id, which stays used once a part of them may be paid.
    advice_without_ids = "Upload only the rows that it does not pay, with a new id for the file"
    field_order = ("file", "rows", "skipped_columns", "decimal_mark", "external_id", "description")

    def __init__(self, post_data: Any, files: Any, vault: Vault, network: str) -> None:
        BitcoinTransferForm.__init__(self, self.copy_file(post_data, files), vault, network)
        self.fields["rows"].widget.attrs["placeholder"] = "recipient,amount,external id"
        self.fields["file"].help_text = (
            f"The header must name the columns recipient and amount, for up to {MAX_PAYMENTS} rows, and "
            "may name external id. A recipient is an address, or a name in the address book. Amounts are in "
            "BTC."
        )

    def clean(self) -> dict[str, Any]:
        rows = self.parse_file(parse_outputs, self.book, self.network)
        self.check_rows([(number, (each.script.hex(), each.amount), own) for number, each, own in rows])
        chosen = self.choose_ids(
            [each.external_id or self.cleaned_data.get("external_id", "") for each in rows]
        )
        rows = [each for each in rows if each.number in chosen]
        ids = tuple(each.external_id and chosen[each.number] for each in rows)
        self.payments, self.output_ids = [each.payment for each in rows], ids if any(ids) else ()
        return self.cleaned_data

    @property
    def order_id(self) -> str:
        return (self._file_history and self._file_history.next_id) or super().order_id

    def list_ids(self) -> Sequence[str]:
        return [self.order_id, *self.output_ids]

    def list_payments(self, condition: Q) -> Iterable[tuple[UUID, Hashable]]:
        transfers = BitcoinTransfer.objects.filter(condition, account__network=self.network)
        return (
            (id, tuple(each)) for id, outputs in transfers.values_list("pk", "outputs") for each in outputs
        )


class PayoutForm(PayoutFileForm, TransferForm):
    chain = forms.TypedChoiceField(label="Chain", coerce=int)
    attempt_model = Attempt
    field_order = (
        "file",
        "rows",
        "skipped_columns",
        "decimal_mark",
        "external_id",
        "chain",
        "account",
        "description",
    )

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
        paid = [describe_payment(row.order.call, self.book, values["chain"]) for row in self._rows]
        self.check_rows(
            [
                (row.number, (each.recipient, each.asset.contract, each.amount), row.order.external_id)
                for row, each in zip(self._rows, paid, strict=True)
            ]
        )
        # Only the rows without an id are counted, so that every version of a file has the id "FILE:1".
        derived = (f"{values.get('external_id')}:{position}" for position in count(1))
        chosen = self.choose_ids([row.order.external_id or next(derived) for row in self._rows])
        self._rows = [row for row in self._rows if row.number in chosen]
        orders = [replace(row.order, external_id=chosen[row.number]) for row in self._rows]
        self.set_orders(values["chain"], orders)
        return values

    def list_ids(self) -> Sequence[str]:
        return [order.external_id for order in self.orders]

    def list_payments(self, condition: Q) -> Iterable[tuple[UUID, Hashable]]:
        transfers = Transfer.objects.filter(
            condition, account__chain_id=(chain := self.cleaned_data["chain"])
        )
        recipients = [describe_payment(row.order.call, self.book, chain).recipient for row in self._rows]
        rows = transfers.filter(recipient__in=recipients).values_list("pk", "recipient", "token", "amount")
        return ((row[0], row[1:]) for row in rows)

    def explain_error(self, error: ServiceError) -> ServiceError:
        explained = super().explain_error(error)
        if not isinstance(error, RowError) or explained.field in self.fields.keys() - {"external_id"}:
            return explained
        return ServiceError(error.code, f"Row {self._rows[error.position].number}: {explained.message}")

    def explain_duplicate(self, position: int, transfer: Transfer) -> str:
        row = self._rows[position]
        if row.order.external_id:
            return (
                f"Row {row.number}: the external id “{row.order.external_id}” already belongs to transfer "
                f"{transfer.pk}, which {transfer.fate}. Remove the row, or give a new payment a new id."
            )
        return (
            f"The id “{self.cleaned_data['external_id']}” already belongs to a file that pays something "
            "else, or has its rows in another order. Give a new file a new id."
        )


@form_view
def pay_batch(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create one Sign request for all payments in a CSV file."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault, needs_ecdsa=True):
        return refusal
    title = f"Batch payout from {vault.name}"
    form: BitcoinPayoutForm | PayoutForm
    if network := read_network(request):
        form = BitcoinPayoutForm(ctx.post_data, request.FILES, vault, network)
    else:
        form = PayoutForm(ctx.post_data, request.FILES, vault, read_from_index(request))
    if form.is_valid() and form.earlier_request:
        return redirect_to_earlier(ctx, form.earlier_request)
    if isinstance(form, BitcoinPayoutForm):
        return preview_or_pay(ctx, form, title)
    return preview_or_transfer(
        ctx,
        form,
        title=title,
        lead=f"One approval covers up to {MAX_ROWS} payments on one EVM chain.",
    )

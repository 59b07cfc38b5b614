"""The parser of batch payout files: CSV as spreadsheets save it, with one transfer in each row."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from chains.evm_networks import evm_chain
from quorate.payments.csv_reader import CsvFileError, CsvLayout, parse_csv_amount, quote_cell, read_csv
from quorate.payments.evm.preparation import MAX_ROWS, TransferOrder
from quorate.payments.recipients import RecipientDirectory
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook
from wire.signing.transfer_request import build_transfer_call, find_asset
from wire.typed_input import parse_address
from wire.user_input import UserInputError

MAX_FILE_SIZE = 256 * 1024
_MAX_NOTE = 1000
# The keys are the field names that the validator uses in its errors. The first heading is the documented one.
_HEADINGS = {
    "to": ("recipient", "to", "address", "recipient address", "payee", "receiver"),
    "asset": ("asset", "currency", "token", "symbol"),
    "amount": ("amount",),
    "external_id": ("external id", "externalid"),
    "description": ("note", "notes", "description", "memo"),
}
_EXPONENT = re.compile(r"[0-9]+(?:[.,][0-9]+)?E[+-][0-9]+", re.IGNORECASE)
_LAYOUT = CsvLayout(_HEADINGS, required=("to", "asset", "amount"))


@dataclass(frozen=True)
class PayoutRow:
    """A transfer from a payout file. `number` is its row as a spreadsheet counts, starting at 1."""

    number: int
    order: TransferOrder


def parse_payouts(text: str, book: AddressBook, chain_id: int, decimal_mark: str = "") -> list[PayoutRow]:
    """Parse the transfers in a payout file. Raises `CsvFileError` with the faults of all rows.

    `decimal_mark` is "." or ",". If it is "", the file's amounts must show which one they use.
    """
    table = read_csv(text, _LAYOUT, MAX_ROWS)
    if not 0 < len(table.rows) <= MAX_ROWS:
        count = "more rows. Split it into smaller files" if table.rows else "0 rows below its header"
        raise CsvFileError(f"One approval covers 1 to {MAX_ROWS} payments, but the file has {count}.")
    mark = decimal_mark or table.detect_decimal_mark()
    recipients = RecipientDirectory(book)
    rows, problems = [], []
    first_use: dict[str, int] = {}
    for row in table.rows:
        number, record = row.number, row.cells
        if row.problem:
            problems.append(row.problem)
            continue
        if amount := row.find_split_amount(mark):
            problems.append(
                f"Row {number} can be read in two ways. If {quote_cell(amount)} is one amount, put it in"
                f" quotes. If the amount is {quote_cell(record['amount'])}, put only that in quotes, or write"
                " it with a decimal point."
            )
            continue
        try:
            order = _parse_order(record, recipients, chain_id, mark)
            if order.external_id and first_use.setdefault(order.external_id, number) != number:
                raise WireError("external_id", f"is already used in row {first_use[order.external_id]}")
            rows.append(PayoutRow(number, order))
        except WireError as error:
            value = quote_cell(record[error.field]) + " " if record.get(error.field) else ""
            problems.append(f"Row {number}: the {_HEADINGS[error.field][0]} {value}{error.message}.")
    if problems:
        raise CsvFileError(*problems)
    return rows


def _parse_order(
    record: Mapping[str, str], recipients: RecipientDirectory, chain_id: int, mark: str
) -> TransferOrder:
    for column in _LAYOUT.required:
        if not record.get(column):
            raise WireError(column, "is missing")
    chain = evm_chain(chain_id)
    try:
        recipient = bytes.fromhex(parse_address(recipients.resolve(record["to"], chain), chain)[2:])
    except UserInputError as error:
        raise WireError("to", str(error)) from None
    asset = find_asset(recipients.book, chain_id, record["asset"], "asset")
    try:
        amount = parse_csv_amount(record["amount"], asset.decimals, mark)
    except UserInputError as error:
        raise WireError("amount", str(error)) from None
    external_id, note = record.get("external_id", ""), record.get("description", "")
    if _EXPONENT.fullmatch(external_id):
        raise WireError("external_id", "was shortened by a spreadsheet; format the column as text")
    if external_id:
        read_external_id(ClientFields({"external_id": external_id}, ""))
    if len(note) > _MAX_NOTE:
        raise WireError("description", f"is longer than {_MAX_NOTE} characters")
    return TransferOrder(build_transfer_call(asset, recipient, amount), external_id, note)

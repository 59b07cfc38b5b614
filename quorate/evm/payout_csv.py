"""The parser of batch payout files: CSV as spreadsheets save it, with one transfer in each row."""

from collections.abc import Collection
from dataclasses import dataclass

from chains.evm_networks import evm_chain
from quorate.evm.transfers.preparation import MAX_ROWS, TransferOrder
from quorate.networks.files.csv_reader import CsvLayout, CsvRow
from quorate.networks.files.payout_rows import PAYMENT_HEADINGS, blame_column, parse_row_amount, parse_rows
from quorate.payments.recipients import RecipientDirectory
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook
from wire.signing.transfer_request import build_transfer_call, find_asset
from wire.typed_input import parse_address

MAX_FILE_SIZE = 256 * 1024
_MAX_NOTE = 1000
_HEADINGS = {
    **PAYMENT_HEADINGS,
    "description": ("note", "notes", "description", "memo"),
}
_LAYOUT = CsvLayout(_HEADINGS, required=("to", "asset", "amount"))


@dataclass(frozen=True)
class PayoutRow:
    """A transfer from a payout file. `number` is its row as a spreadsheet counts, starting at 1."""

    number: int
    order: TransferOrder


def parse_payouts(
    text: str, book: AddressBook, chain_id: int, decimal_mark: str = "", skipped: Collection[str] = ()
) -> list[PayoutRow]:
    """Parse the transfers in a payout file. Raises `CsvFileError` with the faults of all rows.

    `decimal_mark` is "." or ",". If it is "", the file's amounts must show which one they use.
    """
    recipients = RecipientDirectory(book)

    def parse(row: CsvRow, mark: str) -> PayoutRow:
        return PayoutRow(row.number, _parse_order(row, recipients, chain_id, mark))

    return parse_rows(text, _LAYOUT, MAX_ROWS, decimal_mark, skipped, parse)


def _parse_order(row: CsvRow, recipients: RecipientDirectory, chain_id: int, mark: str) -> TransferOrder:
    record, chain = row.cells, evm_chain(chain_id)
    with blame_column("to"):
        recipient = bytes.fromhex(parse_address(recipients.resolve(record["to"], chain), chain)[2:])
    asset = find_asset(recipients.book, chain_id, record["asset"], "asset")
    amount = parse_row_amount(row, asset.symbol, asset.decimals, mark)
    external_id, note = record.get("external_id", ""), record.get("description", "")
    if len(note) > _MAX_NOTE:
        raise WireError("description", f"is longer than {_MAX_NOTE} characters")
    return TransferOrder(build_transfer_call(asset, recipient, amount), external_id, note)

"""The parser of payout files. All rows become one transfer, so a row has no note of its own."""

from collections.abc import Collection
from typing import NamedTuple

from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import MAX_PAYMENTS
from quorate.bitcoin.naming import get_coin
from quorate.bitcoin.representation import format_btc
from quorate.networks.files.csv_reader import CsvLayout, CsvRow
from quorate.networks.files.payout_rows import PAYMENT_HEADINGS, blame_column, parse_row_amount, parse_rows
from quorate.payments.recipients import RecipientDirectory
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook
from wire.signing.bitcoin_request import parse_payment
from wire.typed_input import parse_address

_LAYOUT = CsvLayout(PAYMENT_HEADINGS | {"amount": ("amount", "amount (btc)")}, required=("to", "amount"))


class OutputRow(NamedTuple):
    """A payment from a payout file. `number` is its row as a spreadsheet counts, starting at 1."""

    number: int
    payment: TxOutput
    external_id: str


def parse_outputs(
    text: str, book: AddressBook, network: str, decimal_mark: str = "", skipped: Collection[str] = ()
) -> list[OutputRow]:
    """Parse the payments in a file. Raises `CsvFileError` with the faults of all rows."""
    recipients, coin = RecipientDirectory(book), get_coin(network)

    def parse(row: CsvRow, mark: str) -> OutputRow:
        amount = parse_row_amount(row, "BTC", coin.decimals, mark)
        if row.cells.get("asset", "BTC").upper() not in ("BTC", coin.symbol.upper()):
            raise WireError("asset", "must be BTC")
        with blame_column("to"):
            address = parse_address(recipients.resolve(row.cells["to"], coin.chain), coin.chain)
        payment = parse_payment(network, address, format_btc(amount))
        return OutputRow(row.number, payment, row.cells.get("external_id", ""))

    return parse_rows(text, _LAYOUT, MAX_PAYMENTS, decimal_mark, skipped, parse)

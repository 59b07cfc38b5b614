"""Payout files as spreadsheets save them."""

import pytest

from quorate.bitcoin.payout_csv import parse_outputs
from quorate.evm.payout_csv import MAX_FILE_SIZE, parse_payouts
from quorate.evm.transfers.preparation import describe_payment
from quorate.networks.files import csv_reader
from quorate.networks.files.csv_reader import CsvFileError, decode_csv
from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.quorate.payments.fake_chain import TOKEN

OTHER = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"
FILE = f"recipient,asset,amount,external id,note\npayroll,USDC,1250.5,0041,Löhne\n{OTHER},ETH,2,,\n"
PAYMENTS = [(PAYEE_TEXT, "USDC", 1_250_500_000, "0041", "Löhne"), (OTHER, "ETH", 2 * 10**18, "", "")]


def payments(content, mark=""):
    text = decode_csv(content if isinstance(content, bytes) else content.encode(), MAX_FILE_SIZE)
    orders = [row.order for row in parse_payouts(text, BOOK, 1, mark)]
    paid = [describe_payment(order.call, BOOK, 1) for order in orders]
    return [
        (each.recipient, each.asset.symbol, each.amount, order.external_id, order.description)
        for each, order in zip(paid, orders, strict=True)
    ]


def file_error(content, mark=""):
    with pytest.raises(CsvFileError) as caught:
        payments(content, mark)
    return str(caught.value)


def with_amounts(delimiter, *amounts):
    rows = (("recipient", "asset", "amount"), *(("payroll", "USDC", f'"{each}"') for each in amounts))
    return "\n".join(map(delimiter.join, rows))


VARIANTS = {
    "plain": FILE,
    "byte order mark and CRLF": FILE.replace("\n", "\r\n").encode("utf-8-sig"),
    "old Macintosh": FILE.replace("\n", "\r"),
    "tabs": FILE.replace(",", "\t"),
    "German": "sep=;\n" + FILE.replace(",", ";").replace("1250.5", "1.250,50"),
    "French": FILE.replace(",", ";").replace("1250.5", "1\u202f250,5"),
    "thousands": FILE.replace("1250.5", '"1,250.50"'),
    "title and empty rows": 'Payouts "May", final\n,,,,\n' + FILE.replace("\n", "\n\n,,,,\n"),
    "other case": FILE.replace("recipient,asset", " Recipient , ASSET").replace("external id", "External_ID"),
    "names in other case": FILE.replace("payroll,USDC", "Payroll,usdc"),
    "empty columns": "".join(f",{line},,\n" for line in FILE.splitlines()),
    "id kept as text": FILE.replace("0041", '"=""0041"""'),
    "invisible characters": FILE.replace("1250.5", "\u200e1250.5\u200b"),
    "pasted address": FILE.replace(OTHER, f"ethereum:{OTHER.lower()}@1\u200b"),
    "full-width letters": FILE.replace("payroll", "\uff50\uff41\uff59roll"),
    "short row": FILE.replace("2,,", "2"),
}


@pytest.mark.core
@pytest.mark.parametrize("name", VARIANTS)
def test_every_csv_variant_gives_the_same_payments(name):
    assert payments(VARIANTS[name]) == PAYMENTS


@pytest.mark.core
@pytest.mark.parametrize(
    ("delimiter", "amounts", "row"),
    [
        (",", ["5", "1,000"], 3),
        (";", ["1,000"], 2),
        (",", ["1.000"], 2),
        (",", ["1.000,5"], 2),
        (";", ["0.5", "0,5", "1.000"], 4),
    ],
)
def test_an_ambiguous_amount_is_refused_with_its_row(delimiter, amounts, row):
    message = file_error(with_amounts(delimiter, *amounts))
    assert message.startswith(f"Row {row}: the amount “{amounts[-1]}” is ambiguous")


@pytest.mark.parametrize(
    ("amounts", "mark", "millionths"),
    [
        (["0.25", "1,000"], "", 10**9),
        (["0,25", "1,000"], "", 10**6),
        (["0.125"], "", 125_000),
        (["1,000"], ".", 10**9),
        (["1,000"], ",", 10**6),
    ],
)
def test_the_other_amounts_or_the_user_settle_the_decimal_separator(amounts, mark, millionths):
    assert payments(with_amounts(";", *amounts), mark)[-1][2] == millionths


def test_an_amount_that_contradicts_the_chosen_separator_is_refused():
    assert "does not use the decimal point" in file_error(with_amounts(";", "2,5"), ".")


@pytest.mark.core
@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("ETH,2,,", "ETH,2,500,,", "Row 3 has 6 cells, but the header has 5. If “2,500” is one amount"),
        ("ETH,2,,", "ETH,2,500", "Row 3 has 4 cells"),
        ("Löhne", "Löhne,May", "Row 2 has “May” in a column without a heading"),
        ("Löhne", '"Löhne', "Row 2 has a quotation mark"),
        ("note", "chain", "the column “chain” is unknown"),
        ("note", "address", "two columns name the recipient"),
        ("recipient,", "who,", "no header"),
        ("recipient,", f"{OTHER},ETH,1\nrecipient,", "Row 1 is above the header"),
        ("recipient,", "payroll,ETH,1\nrecipient,", "Row 1 is above the header"),
        ("1250.5", "1.25E+11", "Row 2: the amount “1.25E+11” has an exponent"),
        ("1250.5", "-5", "must be a number without a sign"),
        ("1250.5", "0.0000001", "must have at most 6 decimals"),
        ("1250.5", "", "Row 2: the amount is missing"),
        ("0041", "1.23457E+17", "was shortened by a spreadsheet"),
        ("0041", "ä", "printable ASCII"),
        ("2,,", "2,0041,", "Row 3: the external id “0041” is already used in row 2"),
        ("payroll", "Total", "Row 2: the recipient “Total” is neither an address nor a name"),
        ("payroll", "payrol", "the most similar name is “payroll”"),
        ("payroll", f"ethereum:{OTHER}?value=5", "is a payment link with an amount or a token"),
        ("payroll", f"base:{OTHER}", "on Base, but the network is Ethereum"),
        ("payroll", TOKEN, "is the contract of USDC itself"),
        ("USDC", "USDT", "must be one of ETH, USDC"),
    ],
)
def test_a_malformed_payout_file_is_refused_with_its_reason(old, new, message):
    assert message in file_error(FILE.replace(old, new))


def test_a_note_keeps_its_zero_width_joiners():
    mechanic = "\U0001f468\u200d\U0001f527"
    assert payments(FILE.replace("Löhne", mechanic))[0][-1] == mechanic


def test_a_batch_has_at_most_64_rows():
    assert len(payments(with_amounts(",", *["1"] * 64))) == 64
    assert "64 payments, but the file has more rows" in file_error(with_amounts(",", *["1"] * 65))
    assert "the file has 0 rows" in file_error(with_amounts(","))


def test_a_name_is_valid_only_on_its_chain():
    with pytest.raises(CsvFileError, match="for Ethereum only"):
        parse_payouts("recipient,asset,amount\npayroll,ETH,1", BOOK, 10)


@pytest.mark.core
@pytest.mark.parametrize("encoding", ["cp1250", "cp1252", "mac_roman", "utf-16", "utf-16-le", "workbook"])
def test_anything_but_utf_8_is_refused_with_one_message(encoding):
    content = b"PK\3\4\x14\0" if encoding == "workbook" else FILE.encode(encoding)
    assert file_error(content) == "The file is not UTF-8 text. Save it as “CSV UTF-8”, and upload it again."


def test_a_skipped_column_cannot_hide_the_second_half_of_an_amount():
    with pytest.raises(CsvFileError, match="can be read in two ways"):
        parse_payouts("recipient,asset,amount,status\npayroll,USDC,12,500\n", BOOK, 1, ".", ["status"])


def with_last_cells(cells):
    return f"recipient,asset,amount,external id,note\npayroll,USDC,{cells}\n"


@pytest.mark.parametrize(
    ("cells", "mark", "amount"),
    [
        ("12,500.00,inv-1", "", "12,500.00"),
        ("12,500.00,", ".", "12,500.00"),
        ('12,500,"rent, May"', ".", "12,500"),
        ("1,250,000", ".", "1,250,000"),
        ("1,25,000", ".", "1,25,000"),
        ("12,500.00 USDC,inv-1", "", "12,500.00"),
        ("12,500.00 wstETH,inv-1", "", "12,500.00"),
        ("12,500.5 usdc,inv-1", "", "12,500.5"),
        ("12,500.00USDC.e,inv-1", "", "12,500.00"),
        ("12,500.-,inv-1", "", "12,500."),
        ("'12,500.00,inv-1", "", "12,500.00"),
        ("12,50€,inv-1", "", "12,50"),
        ("1234,567.00,inv-1", ".", "1234,567.00"),
        ("12,50,inv-1", "", "12,50"),
        ("1 250,5,inv-1", "", "1 250,5"),
        ("1.250,5000,inv-1", ",", "1.250,5000"),
        ("12,\u200e\uff1500,inv-1", "", "12,500"),
    ],
)
def test_a_row_that_can_be_read_in_two_ways_is_refused_with_its_number(cells, mark, amount):
    expected = f"Row 2 can be read in two ways. If “{amount}” is one amount, put it in quotes."
    assert file_error(with_last_cells(cells), mark).startswith(expected)


@pytest.mark.core
@pytest.mark.parametrize(
    "text",
    [
        "recipient,asset,amount,note\npayroll,USDC,12,500.00",
        'note,recipient,asset,amount,external id\n"a, ""b"",\nc",payroll,USDC,12,500',
    ],
)
def test_a_split_amount_is_found_in_any_order_of_columns(text):
    assert file_error(text).startswith("Row 2 can be read in two ways.")


def read_amounts(coin, columns, cells, mark="", second_row=""):
    """Parse a file whose rows have `cells` from the amount on. A second row can show the separator."""
    recipient = OTHER if coin == "ETH" else "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
    rows = [f"{recipient},{coin},{each}" for each in (cells, second_row) if each]
    text = "\n".join([f"recipient,asset,amount,{columns}", *rows])
    if coin == "ETH":
        return [row.order.call.value / 10**18 for row in parse_payouts(text, BOOK, 1, mark, ["status"])]
    return [row.payment.amount / 10**8 for row in parse_outputs(text, BOOK, "btc", mark, ["status"])]


@pytest.mark.security
@pytest.mark.parametrize("coin", ["ETH", "BTC"])
@pytest.mark.parametrize("amount", ["12,50", "12,5", "0,5", "1,234", "1.234,50", "1 234,50", "1234,567"])
def test_an_unquoted_comma_never_splits_an_amount_into_another_column(coin, amount):
    expected = f"Row 2 can be read in two ways. If “{amount}” is one amount, put it in quotes."
    for column in ("external id", "status", *(["note"] if coin == "ETH" else [])):
        for mark, second_row in (("", ""), (".", ""), (",", ""), ("", "0.5,"), ("", '"0,5",')):
            with pytest.raises(CsvFileError) as caught:
                read_amounts(coin, column, amount, mark, second_row)
            assert caught.value.problems[0].startswith(expected)


@pytest.mark.security
@pytest.mark.parametrize("coin", ["ETH", "BTC"])
@pytest.mark.parametrize("cells", ["1,2345", "0,00125", "12,34567891", "1\u2019234,50", "12,5{}", "12,5 {}"])
def test_long_fractions_apostrophes_and_units_do_not_hide_a_split_amount(coin, cells):
    with pytest.raises(CsvFileError, match="can be read in two ways"):
        read_amounts(coin, "external id", cells.format(coin.lower()))


@pytest.mark.parametrize("coin", ["ETH", "BTC"])
def test_a_long_id_follows_a_whole_amount_in_a_file_with_decimal_points(coin):
    assert read_amounts(coin, "external id", "1,2345", ".") == [1]
    assert read_amounts(coin, "external id", "1,2345", "", "0.5,2346") == [1, 0.5]


def test_commas_split_no_amount_in_a_file_with_semicolons():
    (paid,) = payments("note;recipient;asset;amount\n1,2,3;payroll;USDC;12")
    assert paid == (PAYEE_TEXT, "USDC", 12_000_000, "", "1,2,3")


@pytest.mark.security
def test_cents_are_no_id_even_before_a_required_column():
    assert "two ways" in file_error("recipient,amount,external id,asset\npayroll,12,50,USDC", ".")


@pytest.mark.parametrize(
    ("text", "mark", "paid"),
    [
        (with_last_cells('"12,500.00",inv-1'), "", (12_500, "inv-1")),
        (with_last_cells('"12",500,'), "", (12, "500")),
        (with_last_cells('"12",500'), "", (12, "500")),
        (with_last_cells('12,"500",'), "", (12, "500")),
        (with_last_cells("12.00,500,"), "", (12, "500")),
        (with_last_cells("12,1001,"), "", (12, "1001")),
        (with_last_cells("12,500ABC,"), "", (12, "500ABC")),
        (with_last_cells('"12",50,'), ".", (12, "50")),
        (with_last_cells("12.00,50,"), "", (12, "50")),
        (with_last_cells("0.125,50,"), "", (0.125, "50")),
        (with_last_cells("12,50,").replace(",", ";"), "", (12, "50")),
        (with_last_cells("12,500,").replace(",", ";"), "", (12, "500")),
        ("amount,external id,recipient,asset\n12,500,payroll,USDC", "", (12, "500")),
    ],
)
def test_a_number_after_the_amount_is_accepted_if_the_row_is_unambiguous(text, mark, paid):
    _, _, amount, external_id, _ = payments(text, mark)[0]
    assert (amount / 10**6, external_id) == paid


@pytest.mark.core
@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("payroll", "a" * 200_000, "Row 2 has a cell of more than 10,000 characters. Shorten it."),
        ("payroll", "a" * 10_001, "Row 2 has a cell of more than 10,000 characters. Shorten it."),
        ("recipient", "a" * 200_000, "Row 1 has a cell of more than 10,000 characters. Shorten it."),
        ("payroll", '"' + "a\n" * 100_000, "Shorten it, or close its quotation mark."),
        ("payroll", "a," * 97, "Row 2 has more than 100 cells."),
        ("recipient", "\n" * 200 + "recipient", "no header"),
    ],
    ids=["huge cell", "long cell", "long heading", "open quote", "wide row", "late header"],
)
def test_an_oversized_file_is_refused_by_its_cause(old, new, message):
    assert message in file_error(FILE.replace(old, new))


def test_a_file_at_the_limits_of_the_reader_is_accepted():
    assert payments("a" * 10_000 + "\n" + "a," * 100 + "\n" * 198 + FILE) == PAYMENTS


@pytest.mark.core
@pytest.mark.parametrize("header", ["", "recipient,asset,amount\n"])
def test_a_long_file_is_refused_without_reading_all_of_it(monkeypatch, header):
    read = []
    monkeypatch.setattr(csv_reader, "_clean_cell", lambda cell: read.append(cell) or cell)
    assert ("more rows" if header else "no header") in file_error(header + "a\n" * 100_000)
    assert len(read) < 1000


def test_only_text_that_a_spreadsheet_would_change_gets_an_apostrophe():
    assert [csv_reader.mark_as_text(each) for each in ("=1+1", "0041", "Acme")] == ["'=1+1", "'0041", "Acme"]

"""The address book's tables without their pages: merging edits, CSV files and presets."""

import csv
import io
import random
import unicodedata
from dataclasses import replace

import pytest

from chains import evm_networks
from quorate.console.address_book.csv_files import ImportMode, export_rows, import_rows
from quorate.console.address_book.drafts import Draft
from quorate.console.address_book.edits import Edit, EditedTable
from quorate.console.address_book.presets import PRESETS
from quorate.console.address_book.tables import RECIPIENTS, TIERS, TOKENS, ParseContext
from quorate.console.exports.csv_writer import csv_response
from quorate.dashboard.models import PolicyDraft
from quorate.networks.files.csv_reader import CsvFileError, decode_csv
from tests.chains.library_transactions import SOLANA
from tests.chains.sample_addresses import SEGWIT
from tests.quorate.console.address_book.book_pages import USDC, address
from vaults import policies
from vaults.models import Vault
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import SpendingTier

A, B = address(1), address(2)
POLICY = policies.initial_policy("6f1c1c1e-0000-4000-8000-000000000000")


def draft_with(table=RECIPIENTS, rows=()):
    return Draft(
        Vault(policy=POLICY.encode().decode()), PolicyDraft(edits={table.name: [((), r) for r in rows]})
    )


def imported(table, text, rows=(), mode=ImportMode.ADD, mark=""):
    text = decode_csv(text if isinstance(text, bytes) else text.encode(), 10**6)
    return import_rows(draft_with(table, rows), table, text, mode, mark)


def exported(table, rows):
    return b"".join(csv_response("x", [each.headings[0] for each in table.columns], export_rows(table, rows)))


@pytest.mark.parametrize(
    ("table", "line", "row"),
    [
        (TIERS, "0.50, ETH, 3", ("0.5", "ETH", "3")),
        (TIERS, "5, eth, 3", ("5", "ETH", "3")),
        (TIERS, "1.250,5;btc;3,00", ("1250.5", "BTC", "3")),
        (RECIPIENTS, f"acme, bitcoin, {SEGWIT}", ("acme", "Bitcoin", SEGWIT)),
        (RECIPIENTS, f"acme, Bitcoin, {SEGWIT.upper()}", ("acme", "Bitcoin", SEGWIT)),
        (RECIPIENTS, f"acme, Arbitrum, {A.lower()}", ("acme", "chain 42161", A)),
        (RECIPIENTS, f"acme\tEthereum\t{A}", ("acme", "chain 1", A)),
        (RECIPIENTS, f"Acme, Inc., Berlin\tholesky\t{A}", ("Acme, Inc., Berlin", "chain 17000", A)),
        (RECIPIENTS, f"O\u2019Neil, Ethereum, {A}", ("O'Neil", "chain 1", A)),
        (RECIPIENTS, f"株式会社サンプル, Ethereum, {A}", ("株式会社サンプル", "chain 1", A)),
        (RECIPIENTS, f"address,name,chainId\n{A},From Safe,100", ("From Safe", "chain 100", A)),
        (TOKENS, f"USDC, Ethereum, {USDC.lower()}, 6", ("USDC", "chain 1", USDC, "6")),
        (TOKENS, "testETH,Local chain,,18", ("testETH", "chain 31337", "", "18")),
    ],
)
def test_an_unambiguous_csv_line_is_normalised_and_accepted(table, line, row):
    assert imported(table, line) == [row]


FILE = f"name,network,address\nMüller,Ethereum,{A}\nMüller,Base,{A}\n"


@pytest.mark.parametrize(
    "content",
    [
        FILE.replace(",", ";").replace("\n", "\r\n").encode("utf-8-sig"),
        FILE.replace(",", "\t"),
        "Suppliers,,\n,,\n" + unicodedata.normalize("NFD", FILE).replace("network", " Chain "),
    ],
)
def test_an_import_gives_the_same_rows_for_each_delimiter(content):
    assert imported(RECIPIENTS, content) == [("Müller", "chain 1", A), ("Müller", "chain 8453", A)]


@pytest.mark.parametrize(
    ("table", "text", "message"),
    [
        (RECIPIENTS, FILE.replace("Base", "Bas"), "Row 3, column network: “Bas” is not a known network"),
        (RECIPIENTS, FILE.replace("Base", "1"), "Row 3, column name: “Müller” is already in row 2"),
        (
            RECIPIENTS,
            FILE.replace("Müller,B", "MÜLLER,B"),
            "Row 3, column name: “MÜLLER” looks like “Müller”",
        ),
        (RECIPIENTS, FILE.replace("Müller,B", ",B"), "Row 3, column name: the value is missing"),
        (RECIPIENTS, FILE.replace("address", "address,note"), "the column “note” is unknown"),
        (
            RECIPIENTS,
            FILE.replace("network", "place"),
            "no header with the columns name, network and address",
        ),
        (RECIPIENTS, "x,y,1\n" * 52, "not listed here: 2."),
        pytest.param(RECIPIENTS, "x,y,1\n" * 5001, "5,000 recipients, but the file has more", id="too long"),
        (TOKENS, f"ETH,Base,{A},18", "Row 1, column symbol: “ETH” "),
        (TOKENS, f"ABC,Base,{A},6.5", "Row 1, column decimals: “6.5” must be a whole number from 0 to 36"),
        (TIERS, "1.000;ETH;3", "Row 1, column amount: “1.000” is ambiguous"),
        (TIERS, "amount,asset,approvals\n20,000,ETH,3", "If “20,000” is one amount, put it in quotes"),
        (TIERS, "5,USDC,3", "Row 1, column asset: “USDC” must be one of"),
        (TIERS, f"{10**41},ETH,3", "must have at most 41 digits"),
    ],
)
def test_an_error_names_the_row_and_the_column(table, text, message):
    with pytest.raises(CsvFileError) as caught:
        imported(table, text)
    assert message in str(caught.value)


@pytest.mark.core
def test_an_import_overwrites_or_removes_entries_only_when_asked():
    rows, line, new = [("acme", "chain 1", A), ("acme", "chain 10", A)], f"acme,1,{B}", ("acme", "chain 1", B)
    with pytest.raises(CsvFileError, match="is already used by “acme on Ethereum”"):
        imported(RECIPIENTS, line, rows)
    assert imported(RECIPIENTS, line, rows, ImportMode.UPDATE) == [rows[1], new]
    assert imported(RECIPIENTS, line, rows, ImportMode.REPLACE) == [new]


NAMES = ["-2+3", "+1", "@home", "\uff0dx", "007", "'007", "'t Hooft", "true", "May 5", 'A, "B"', "1E5", "Zoë"]
AMOUNTS = ["1.125", "0.125", "1000", "0.00000001", "1" * 30, "0"]
AWKWARD = {
    RECIPIENTS: [(name, "chain 5042", address(number)) for number, name in enumerate(NAMES)],
    TOKENS: [
        ("1INCH", "chain 1", A, "18"),
        ("X", "7-x (Cosmos)", '="x"', "0"),
        ("testETH", "chain 97", "", "18"),
        *(
            (f"Y{at}", "7-x (Cosmos)", text, "0")
            for at, text in enumerate(["a;=1", "b;'=1", 'c;"@1', "d;'t"])
        ),
    ],
    TIERS: [(amount, "ETH", str(number)) for number, amount in enumerate(AMOUNTS, 2)],
}


@pytest.mark.core
@pytest.mark.parametrize("table", AWKWARD, ids=lambda table: table.name)
def test_an_export_is_safe_in_spreadsheets_and_imports_unchanged(table):
    content = exported(table, AWKWARD[table])
    text = content.decode("utf-8-sig")
    cells = {cell for each in ",;" for row in csv.reader(io.StringIO(text), delimiter=each) for cell in row}
    assert not any(cell.startswith(tuple("=+-@\uff0d")) for cell in cells)
    assert not cells & {"007", "true", "May 5", "1E5", "1" * 30, "0.00000001"}
    assert sorted(imported(table, content)) == sorted(AWKWARD[table])


def test_an_import_keeps_a_stored_name_in_another_normal_form():
    rows = [(unicodedata.normalize("NFD", "Zoë"), "chain 1", A)]
    assert imported(RECIPIENTS, exported(RECIPIENTS, rows), rows, ImportMode.REPLACE) == rows


def test_tiers_with_the_same_approvals_are_merged_without_loosening_them():
    one = 10**36
    tiers = SpendingTier({"ETH": 2 * one, "BTC": one}, 3), SpendingTier({"ETH": 5 * one}, 3)
    assert TIERS.rows_of(replace(POLICY, spending=tiers)) == [("2", "ETH", "3"), ("0", "BTC", "3")]


def test_no_draft_reverts_a_concurrent_change_or_makes_an_invalid_table():
    generator = random.Random(36)

    def random_rows():
        names, addresses = generator.sample("abcd", 3), generator.sample("1234", 3)
        rows = zip(names, addresses, strict=True)
        return [(name, "chain 1", each) for name, each in rows if generator.random() < 0.7]

    conflicts = 0
    for _ in range(1000):
        base, mine, theirs = random_rows(), random_rows(), random_rows()
        edits = EditedTable(RECIPIENTS, base, ()).changed(remove=base, add=mine)
        assert sorted(EditedTable(RECIPIENTS, base, edits).rows) == sorted(mine)
        merged = EditedTable(RECIPIENTS, theirs, edits)
        assert set(theirs) - set(base) <= set(merged.rows)
        assert not (set(base) - set(theirs)) & set(merged.rows)
        for _ in range(len(merged.conflicts)):
            if merged.conflicts:
                conflicts += 1
                edits = merged.resolved(merged.conflicts[0], keep_edit=generator.random() < 0.5)
                merged = EditedTable(RECIPIENTS, theirs, edits)
            keys = [key for row in merged.rows for key in RECIPIENTS.keys(row)]
            assert len(keys) == len(set(keys))
        assert not merged.conflicts
    assert conflicts > 500


def test_renaming_an_entry_that_somebody_removed_is_a_conflict():
    edit = Edit(("old", "chain 1", A), ("new", "chain 1", A))
    merged = EditedTable(RECIPIENTS, [], [edit])
    assert (merged.rows, [each.edit for each in merged.conflicts]) == ([], [edit])


@pytest.mark.core
def test_undoing_half_of_a_swap_undoes_both_edits():
    base = [("a", "chain 1", A), ("b", "chain 1", B)]
    edits = EditedTable(RECIPIENTS, base, ()).changed(
        remove=base, add=[("a", "chain 1", B), ("b", "chain 1", A)]
    )
    assert EditedTable(RECIPIENTS, base, edits).undone(edits[0]) == []


def test_all_presets_fit_in_one_address_book_that_older_nodes_can_read():
    book = AddressBook.from_json({"payees": [], "tokens": TOKENS.to_json(each.row for each in PRESETS)})
    assert book.is_inline
    assert len({each.id for each in PRESETS}) == len(PRESETS)
    for preset in PRESETS:
        cells = dict(zip(("symbol", "chain", "contract", "decimals"), TOKENS.cells(preset.row), strict=True))
        assert TOKENS.parse(cells, ParseContext(())) == preset.row
        assert bool(preset.contract) == bool(preset.source)


def test_test_assets_never_share_a_symbol_with_real_assets():
    test = {each.symbol for each in PRESETS if each.chain in evm_networks.TEST_NETWORKS}
    real = {each.symbol for each in PRESETS if each.chain not in evm_networks.TEST_NETWORKS}
    assert not test & (real | evm_networks.NATIVE_SYMBOLS)
    # With a built-in symbol, nodes of different releases would count the same payment differently.
    assert not any(map(evm_networks.native_symbol, evm_networks.TEST_NETWORKS))


EXCHANGE = SOLANA["exchange"]
DEPOSITS = [("Exchange", "Solana", EXCHANGE, "0012345678901234567"), ("Broker", "Solana", EXCHANGE, "=A1")]


def test_memos_survive_an_export_and_an_import():
    rows = [*DEPOSITS, ("acme", "chain 1", A)]
    content = exported(RECIPIENTS, rows)
    assert b",'0012345678901234567" in content
    assert sorted(imported(RECIPIENTS, content)) == sorted(rows)
    book = AddressBook.from_json({"payees": RECIPIENTS.to_json(rows), "tokens": []})
    assert RECIPIENTS.rows_of(replace(POLICY, book=book)) == rows


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"name,network,address\nExchange,Solana,{EXCHANGE}", "is missing, but “Exchange on Solana” has one"),
        (f"name,network,address,tag\nOther,Solana,{EXCHANGE},", "must be set in both entries"),
        (f"name,network,address,tag\nOther,Solana,{EXCHANGE},1.23457E+11", "that a spreadsheet has rounded"),
        (f"name,network,address,tag\nOther,Ethereum,{A},7", "must be empty"),
    ],
)
def test_an_import_never_loses_a_memo(text, message):
    with pytest.raises(CsvFileError, match=f"Row 2, column memo: .*{message}"):
        imported(RECIPIENTS, text, DEPOSITS, ImportMode.UPDATE)

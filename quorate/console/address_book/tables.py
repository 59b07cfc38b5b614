"""The address book and the spending tiers of a policy as tables, with the validation of one row."""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NamedTuple

from chains.amounts import MAX_DECIMALS, format_decimal
from chains.evm_networks import evm_chain_id
from quorate.console.address_book import presets
from wire.codec.fields import WireError
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.policy.address_book import (
    MAX_CONTRACTS,
    MAX_RECIPIENTS,
    MAX_TOKENS,
    NamedContract,
    NamedRecipient,
    NamedToken,
)
from wire.policy.recipient_names import find_lookalike_names
from wire.policy.vault_policy import MAX_SPENDING_TIERS, MIN_APPROVALS, VaultPolicy
from wire.typed_input import (
    chain_name,
    normalize_name,
    parse_address,
    parse_amount,
    parse_chain,
    parse_symbol,
)
from wire.user_input import UserInputError

# A row has one value for each column of its table, spelled as the policy spells it. It ends before an
# optional column in which it has no value.
Row = tuple[str, ...]
NUMBER_COLUMNS = ("amount", "decimals", "approvals", "people")
_ROUNDED_NUMBER = re.compile(r"[0-9](?:[.,][0-9]+)?E\+[0-9]+")
_ZERO_ADDRESS = "0x" + "0" * 40
# A policy's amounts have at most this many digits before the decimal point.
_MAX_WHOLE_DIGITS = 41


class Column(NamedTuple):
    """A column. `headings` are its accepted headings in CSV files, of which exports use the first."""

    name: str
    headings: tuple[str, ...]
    is_optional: bool = False

    @property
    def label(self) -> str:
        return self.headings[0].capitalize()


class Key(NamedTuple):
    """A value that only one row of a table can have. `column` must be corrected if two rows have it."""

    column: str
    value: tuple[str, ...]


class CellError(ValueError):
    """A cell is invalid. `message` completes a sentence about the cell: "is missing"."""

    def __init__(self, column: str, message: str) -> None:
        super().__init__(f"{column} {message}")
        self.column, self.message = column, message


@dataclass(frozen=True)
class ParseContext:
    """The symbols in which a limit can be stated, and the function that reads an amount with its decimals."""

    symbols: Collection[str]
    parse_amount: Callable[[str, int], int] = parse_amount


class Table(ABC):
    """One editable list of a policy. `name` identifies it in URLs and drafts, and `noun` names a row."""

    name: str
    title: str
    noun: str
    columns: tuple[Column, ...]
    max_rows: int

    @abstractmethod
    def rows_of(self, policy: VaultPolicy) -> list[Row]:
        """Return the rows that the policy has."""

    @abstractmethod
    def to_json(self, rows: Iterable[Row]) -> list[Any]:
        """Return the rows as the API's list."""

    @abstractmethod
    def parse(self, cells: Mapping[str, str], context: ParseContext) -> Row:
        """Return the row for typed cells by column name. Raises `CellError`."""

    @abstractmethod
    def keys(self, row: Row) -> tuple[Key, ...]:
        """Return the row's unique values. The first one identifies the row best."""

    def label(self, row: Row) -> str:
        """Return the row's name in a sentence."""
        return f"{row[0]} on {chain_name(row[1])}"

    def cells(self, row: Row) -> Row:
        """Return the row as people read it."""
        return row[0], chain_name(row[1]), *row[2:]

    def sort_key(self, row: Row) -> tuple[Any, ...]:
        return row[0].casefold(), chain_name(row[1])

    def find_lookalikes(self, rows: Iterable[Row]) -> Iterator[tuple[Row, CellError]]:
        """Yield each row that could be mistaken for an earlier row."""
        return iter(())

    def column(self, name: str) -> Column:
        return next(column for column in self.columns if column.name == name)


_NETWORK = Column("chain", ("network", "chain", "chain id", "chainid", "blockchain"))


class _Recipients(Table):
    name, title, noun, max_rows = "recipients", "Recipients", "recipient", MAX_RECIPIENTS
    columns = (
        Column("name", ("name", "recipient", "recipient name", "payee", "label")),
        _NETWORK,
        Column("address", ("address", "recipient address", "wallet address", "wallet")),
        Column("memo", ("memo", "tag", "destination tag", "memo/tag"), is_optional=True),
    )

    def rows_of(self, policy: VaultPolicy) -> list[Row]:
        return [
            (each.name, each.chain, each.address, *filter(None, [each.memo])) for each in policy.book.payees
        ]

    def to_json(self, rows: Iterable[Row]) -> list[Any]:
        return [dict(zip(("name", "chain", "address", "memo"), row, strict=False)) for row in rows]

    def parse(self, cells: Mapping[str, str], context: ParseContext) -> Row:
        name = _read(cells, "name", normalize_name)
        chain = _read(cells, "chain", parse_chain)
        address = _read(cells, "address", lambda text: parse_address(text, chain))
        if address == _ZERO_ADDRESS:
            raise CellError("address", "is the zero address, from which nobody can recover funds")
        memo = cells.get("memo", "")
        if _ROUNDED_NUMBER.fullmatch(memo):
            raise CellError(
                "memo", "looks like a number that a spreadsheet has rounded; enter all its digits"
            )
        return _validate(self, NamedRecipient, (name, chain, address, *filter(None, [memo])))

    def cells(self, row: Row) -> Row:
        return *super().cells(row[:3]), "".join(row[3:])

    def keys(self, row: Row) -> tuple[Key, ...]:
        name, chain, address, *memo = row
        return Key("name", (chain, name.casefold())), Key(
            "memo" if memo else "address", (chain, address, *memo)
        )

    def find_lookalikes(self, rows: Iterable[Row]) -> Iterator[tuple[Row, CellError]]:
        listed = list(rows)
        for position, first in find_lookalike_names(row[0] for row in listed):
            advice = "spell it the same way for the same recipient, or choose another name"
            yield listed[position], CellError("name", f"looks like “{first}”; {advice}")
        # An entry without a memo would accept payments with any memo.
        first_at: dict[Row, Row] = {}
        for row in listed:
            if len(other := first_at.setdefault(row[1:3], row)) != len(row):
                problem = f"must be set in both entries, because “{self.label(other)}” has the same address"
                yield row, CellError("memo", problem)


class _Tokens(Table):
    name, title, noun, max_rows = "tokens", "Tokens", "token", MAX_TOKENS
    columns = (
        Column("symbol", ("symbol", "token", "asset", "currency")),
        _NETWORK,
        Column("contract", ("contract", "contract address", "token address", "address")),
        Column("decimals", ("decimals",)),
    )

    def rows_of(self, policy: VaultPolicy) -> list[Row]:
        return [(each.symbol, each.chain, each.contract, str(each.decimals)) for each in policy.book.tokens]

    def to_json(self, rows: Iterable[Row]) -> list[Any]:
        return [
            {"chain": chain, "contract": contract, "symbol": symbol, "decimals": int(decimals)}
            for symbol, chain, contract, decimals in rows
        ]

    def parse(self, cells: Mapping[str, str], context: ParseContext) -> Row:
        symbol = _read(cells, "symbol", normalize_name)
        chain = _read(cells, "chain", parse_chain)
        contract = ""
        if cells.get("contract"):
            # A Cosmos coin has a denomination instead of a contract.
            parse = normalize_name if chain.endswith("(Cosmos)") else lambda text: parse_address(text, chain)
            contract = _read(cells, "contract", parse)
        decimals = _read(cells, "decimals", lambda text: _parse_whole_number(text, 0, MAX_DECIMALS))
        preset = presets.find_by_contract(chain, contract)
        if preset and preset.decimals != decimals:
            raise CellError("decimals", f"must be {preset.decimals}, because this token is {preset.symbol}")
        return _validate(self, NamedToken, (symbol, chain, contract, str(decimals)))

    def keys(self, row: Row) -> tuple[Key, ...]:
        symbol, chain, contract, _ = row
        return Key("symbol", (chain, symbol.lower())), Key("contract", (chain, contract))


class _Contracts(Table):
    """The contracts. A row has the hash of a descriptor that the vault has stored, or ""."""

    name, title, noun, max_rows = "contracts", "Contracts", "contract", MAX_CONTRACTS
    columns = (
        Column("name", ("name", "contract name", "label")),
        _NETWORK,
        Column("address", ("address", "contract address", "contract")),
        Column("descriptor", ("descriptor", "descriptor hash")),
        Column("asset", ("asset", "underlying token")),
    )

    def rows_of(self, policy: VaultPolicy) -> list[Row]:
        return [
            (each.name, each.chain, each.address, each.descriptor.hex(), each.asset)
            for each in policy.book.contracts
        ]

    def to_json(self, rows: Iterable[Row]) -> list[Any]:
        return [
            {"name": name, "chain": chain, "address": address}
            | ({"descriptor": hash} if hash else {})
            | ({"asset": asset} if asset else {})
            for name, chain, address, hash, asset in rows
        ]

    def parse(self, cells: Mapping[str, str], context: ParseContext) -> Row:
        name = _read(cells, "name", normalize_name)
        chain = _read(cells, "chain", parse_chain)
        if evm_chain_id(chain) is None:
            raise CellError("chain", "must be an EVM chain")
        address = _read(cells, "address", lambda text: parse_address(text, chain))
        asset = ""
        if cells.get("asset"):
            asset = _read(cells, "asset", lambda text: parse_symbol(text, context.symbols))
        return _validate(
            self, NamedContract, (name, chain, address, cells.get("descriptor", "").lower(), asset)
        )

    def keys(self, row: Row) -> tuple[Key, ...]:
        name, chain, address, *_ = row
        return Key("name", (chain, name.casefold())), Key("address", (chain, address))

    def find_lookalikes(self, rows: Iterable[Row]) -> Iterator[tuple[Row, CellError]]:
        return RECIPIENTS.find_lookalikes(rows)


class _Tiers(Table):
    """The limits of the spending tiers. The rows with the same numbers of approvals form one tier."""

    name, title, noun, max_rows = "tiers", "Spending tiers", "limit", MAX_SPENDING_TIERS * MAX_TOKENS
    columns = (
        Column("amount", ("amount", "above", "amount above", "limit")),
        Column("symbol", ("asset", "symbol", "currency", "token")),
        Column("approvals", ("approvals", "required approvals", "approvals required")),
        Column("people", ("outside approvals", "people"), is_optional=True),
    )

    def rows_of(self, policy: VaultPolicy) -> list[Row]:
        # The API allows several tiers with the same number of approvals. A payment must stay within all of
        # them, and an asset that a tier does not list has a limit of zero there.
        limits: dict[Row, list[Mapping[str, int]]] = {}
        for tier in policy.spending:
            numbers = tuple(str(each) for each in (tier.approvals, tier.outside_approvals) if each)
            limits.setdefault(numbers, []).append(tier.above)
        return [
            (_plain_amount(min(above.get(symbol, 0) for above in tiers)), symbol, *numbers)
            for numbers, tiers in limits.items()
            for symbol in dict.fromkeys(symbol for above in tiers for symbol in above)
        ]

    def to_json(self, rows: Iterable[Row]) -> list[Any]:
        tiers: dict[tuple[int, ...], dict[str, str]] = {}
        for amount, symbol, *numbers in rows:
            tiers.setdefault(tuple(map(int, numbers)), {})[symbol] = amount
        names = ("approvals", "outside_approvals")
        return [
            {"above": above, **dict(zip(names, numbers, strict=False))} for numbers, above in tiers.items()
        ]

    def parse(self, cells: Mapping[str, str], context: ParseContext) -> Row:
        amount = _read(cells, "amount", lambda text: context.parse_amount(text, MAX_DECIMALS))
        if amount >= 10 ** (_MAX_WHOLE_DIGITS + MAX_DECIMALS):
            raise CellError("amount", f"must have at most {_MAX_WHOLE_DIGITS} digits")
        symbol = _read(cells, "symbol", lambda text: parse_symbol(text, context.symbols))
        approvals = _read(
            cells, "approvals", lambda text: _parse_whole_number(text, MIN_APPROVALS, MAX_PARTICIPANTS)
        )
        row: Row = _plain_amount(amount), symbol, str(approvals)
        if not cells.get("people"):
            return row
        people = _read(cells, "people", lambda text: _parse_whole_number(text, 0, MAX_PARTICIPANTS))
        return (*row, str(people)) if people else row

    def keys(self, row: Row) -> tuple[Key, ...]:
        return (Key("symbol", row[1:]),)

    def label(self, row: Row) -> str:
        people = "".join(f", and {each} by people outside the group," for each in row[3:])
        return f"{row[2]} approvals{people} above {Decimal(row[0]):,f} {row[1]}"

    def cells(self, row: Row) -> Row:
        return f"{Decimal(row[0]):,f}", *row[1:3], "".join(row[3:])

    def sort_key(self, row: Row) -> tuple[Any, ...]:
        return [*map(int, row[3:])], int(row[2]), row[1].casefold()


RECIPIENTS, TOKENS, CONTRACTS, TIERS = _Recipients(), _Tokens(), _Contracts(), _Tiers()
TABLES: Sequence[Table] = (RECIPIENTS, TOKENS, CONTRACTS, TIERS)


def _read[T](cells: Mapping[str, str], column: str, parse: Callable[[str], T]) -> T:
    """Parse a cell. Raises `CellError` if it is empty or invalid."""
    if not cells.get(column):
        raise CellError(column, "is missing")
    try:
        return parse(cells[column])
    except UserInputError as error:
        raise CellError(column, str(error)) from None


def _validate(table: Table, record: type[NamedRecipient | NamedToken | NamedContract], row: Row) -> Row:
    """Return the row if nodes accept it as an entry of an address book. Raises `CellError`."""
    try:
        record.from_json(table.to_json([row])[0], "row")
    except WireError as error:
        raise CellError(error.field.removeprefix("row."), error.message) from None
    return row


def _parse_whole_number(text: str, low: int, high: int) -> int:
    # A spreadsheet adds decimal places to a whole number if its column has them.
    number = re.fullmatch(r"(\d{1,9})(?:[.,]0{1,2})?", normalize_name(text))
    if not number or not low <= int(number[1]) <= high:
        raise UserInputError(f"must be a whole number from {low} to {high}")
    return int(number[1])


def _plain_amount(amount: int) -> str:
    return format_decimal(amount).replace(",", "")

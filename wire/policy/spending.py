"""The total that a signature would spend, and the JSON codec for spending limits."""

import re
from collections.abc import Iterable, Mapping

from chains.amounts import MAX_DECIMALS, Amounts, format_decimal
from chains.decoders.effects import (
    AllowanceEffect,
    Asset,
    DetailEffect,
    Effect,
    OperationEffect,
    PaymentEffect,
    TextEffect,
)
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec
from wire.policy.address_book import AddressBook
from wire.policy.operations import explain_unlisted, operation_spending

_DECIMAL = re.compile(r"(0|[1-9][0-9]{0,40})(?:\.([0-9]{1,36}))?")


def total_spent(effects: Iterable[Effect], book: AddressBook) -> Amounts | None:
    """Return the sum per symbol of all payments, fees, allowances and operations in `effects`.

    Return None if the sum cannot be determined: an effect is of another kind, an amount is unknown, an asset
    has no known symbol, or the address book lacks a contract or party of an operation. Signed texts and
    details count as zero.
    """
    sums: dict[str, int] = {}
    for effect in effects:
        amounts = _list_amounts(effect, book)
        if amounts is None:
            return None
        for asset, amount in amounts:
            symbol_and_decimals = book.symbol_and_decimals(asset)
            if symbol_and_decimals is None:
                return None
            symbol, decimals = symbol_and_decimals
            sums[symbol] = sums.get(symbol, 0) + amount * 10 ** (MAX_DECIMALS - decimals)
    return sums


def _list_amounts(effect: Effect, book: AddressBook) -> list[tuple[Asset, int]] | None:
    """Return what one effect spends, or None if it could spend anything."""
    if isinstance(effect, PaymentEffect | AllowanceEffect):
        return None if effect.amount is None else [(effect.asset, effect.amount)]
    if isinstance(effect, OperationEffect) and not explain_unlisted(effect, book):
        return operation_spending(effect, book)
    return [] if isinstance(effect, TextEffect | DetailEffect) else None


def _serialize_amounts(amounts: Amounts) -> dict[str, str]:
    return {symbol: format_decimal(amount).replace(",", "") for symbol, amount in amounts.items()}


def amounts_codec(*, canonical: bool) -> Codec:
    """Return the codec for an object of amounts such as {"ETH": "0.5"}.

    With `canonical`, trailing zeros as in "0.50" are rejected, because a hashed object must have exactly one
    encoding (R8).
    """

    def read(fields: FieldReader, name: str) -> Amounts:
        path, value = fields.path(name), fields.take(name)
        if not isinstance(value, Mapping):
            raise WireError(path, 'must map asset symbols to amounts, such as ETH = "0.5"')
        parsed = {}
        for symbol, text in value.items():
            match = _DECIMAL.fullmatch(text) if isinstance(text, str) else None
            if not match:
                raise WireError(f"{path}.{symbol}", 'must be an amount in quotes, such as "12500" or "0.5"')
            whole, fraction = match[1], match[2] or ""
            parsed[symbol] = int(whole + fraction.ljust(MAX_DECIMALS, "0"))
        if canonical and _serialize_amounts(parsed) != value:
            raise WireError(path, "contains an amount with unnecessary leading or trailing zeros")
        return parsed

    return Codec(read, _serialize_amounts)

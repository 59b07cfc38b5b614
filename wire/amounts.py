"""Exact amounts of money by symbol, and their formatting for people."""

import re
from collections.abc import Iterable, Mapping

from wire.book import MAX_DECIMALS, Book
from wire.effects.effect import Allow, Effect, Pay, Text
from wire.fields import Fields, WireError
from wire.record import Form

# Maps a symbol to an amount in units of 10^-MAX_DECIMALS. With this common unit, a token that has different
# decimals on different chains still adds up exactly.
Amounts = Mapping[str, int]

_DECIMAL = re.compile(r"(0|[1-9][0-9]{0,40})(?:\.([0-9]{1,36}))?")


def decimal(amount: int, decimals: int = MAX_DECIMALS) -> str:
    """Format an amount of base units for people: 12500000000 with 6 decimals is "12,500"."""
    whole, fraction = divmod(amount, 10**decimals)
    return f"{whole:,}" + (f".{fraction:0{decimals}}".rstrip("0") if fraction else "")


def spoken(amounts: Amounts, conjunction: str = "and") -> str:
    """Format amounts as a phrase such as "0.5 ETH and 100 USDC"."""
    return f" {conjunction} ".join(f"{decimal(amount)} {symbol}" for symbol, amount in amounts.items())


def total(effects: Iterable[Effect], book: Book) -> Amounts | None:
    """Return the sum per symbol of all payments, fees and allowances in `effects`.

    Return None if the sum cannot be determined: an effect is not a payment or an allowance, an allowance has
    no amount, or an asset has no known symbol. Signed texts count as zero.
    """
    sums: dict[str, int] = {}
    for effect in effects:
        if isinstance(effect, Text):
            continue
        symbol_and_decimals = book.money(effect.asset) if isinstance(effect, Pay | Allow) else None
        if symbol_and_decimals is None or not isinstance(effect, Pay | Allow) or effect.amount is None:
            return None
        symbol, decimals = symbol_and_decimals
        sums[symbol] = sums.get(symbol, 0) + effect.amount * 10 ** (MAX_DECIMALS - decimals)
    return sums


def within(amounts: Amounts, limits: Amounts) -> bool:
    """Return whether no amount exceeds its limit. A symbol without a limit has a limit of zero."""
    return all(amount <= limits.get(symbol, 0) for symbol, amount in amounts.items())


def _written(amounts: Amounts) -> dict[str, str]:
    return {symbol: decimal(amount).replace(",", "") for symbol, amount in amounts.items()}


def amounts(*, one_form: bool) -> Form:
    """Return the codec for an object of amounts such as {"ETH": "0.5"}.

    With `canonical`, trailing zeros as in "0.50" are rejected, because a hashed object must have exactly one
    encoding (R8).
    """

    def read(fields: Fields, name: str) -> Amounts:
        path, value = fields.path(name), fields.take(name)
        if not isinstance(value, Mapping):
            raise WireError(path, 'must have symbols with amounts, as in ETH = "0.5"')
        parsed = {}
        for symbol, text in value.items():
            match = _DECIMAL.fullmatch(text) if isinstance(text, str) else None
            if not match:
                raise WireError(f"{path}.{symbol}", 'must be an amount in quotes, as "12500" or "0.5"')
            whole, fraction = match[1], match[2] or ""
            parsed[symbol] = int(whole + fraction.ljust(MAX_DECIMALS, "0"))
        if one_form and _written(parsed) != value:
            raise WireError(path, "has an amount with zeros that say nothing")
        return parsed

    return Form(read, _written)

"""Exact amounts of money by symbol, and their formatting for people."""

from collections.abc import Mapping

# No token has more decimals than this. Sums use it as their common precision, so they stay exact.
MAX_DECIMALS = 36
# Maps a symbol to an amount in units of 10^-MAX_DECIMALS. With this common unit, a token that has different
# decimals on different chains still adds up exactly.
Amounts = Mapping[str, int]


def format_decimal(amount: int, decimals: int = MAX_DECIMALS) -> str:
    """Format an amount of base units for people: 12500000000 with 6 decimals is "12,500"."""
    whole, fraction = divmod(amount, 10**decimals)
    return f"{whole:,}" + (f".{fraction:0{decimals}}".rstrip("0") if fraction else "")


def format_amounts(amounts: Amounts, conjunction: str = "and") -> str:
    """Format amounts as a phrase such as "0.5 ETH and 100 USDC"."""
    return f" {conjunction} ".join(f"{format_decimal(amount)} {symbol}" for symbol, amount in amounts.items())


def is_within(amounts: Amounts, limits: Amounts) -> bool:
    """Return whether no amount exceeds its limit. A symbol without a limit has a limit of zero."""
    return all(amount <= limits.get(symbol, 0) for symbol, amount in amounts.items())

"""Amounts for reading. Pages on which somebody approves, and exports, use `format_decimal` instead."""

from chains.amounts import MAX_DECIMALS, format_decimal

MINUS = "\u2212"


def shorten(amount: int, decimals: int = MAX_DECIMALS, sign: str = "") -> str:
    """Format an amount with two to eight decimals at most, and mark it with "≈" if that drops digits.

    It rounds towards zero, so that a balance never looks larger than it is.
    """
    sign, amount = MINUS if amount < 0 else sign if amount else "", abs(amount)
    magnitude = len(str(amount)) - decimals
    places = 2 if magnitude > 3 else min(8, max(4, 4 - magnitude))
    rest = amount % 10 ** max(0, decimals - places)
    text = format_decimal(amount - rest, decimals)
    whole, _, fraction = text.partition(".")
    return f"≈\u00a0{sign}{whole}.{fraction.ljust(places, '0')}" if rest else sign + text


def format_value(value: int, sign: str = "") -> str:
    """Format a value in a currency, which has `MAX_DECIMALS`, to the nearest hundredth."""
    whole, cents = divmod((abs(value) // 10 ** (MAX_DECIMALS - 3) + 5) // 10, 100)
    return f"{MINUS if value < 0 else sign if value else ''}{whole:,}.{cents:02}"

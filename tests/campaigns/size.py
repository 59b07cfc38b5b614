"""The size of the campaigns that repeat one operation many times."""

import os

VARIABLE = "QUORATE_CAMPAIGN_PERCENT"


def scaled(full_size: int) -> int:
    """Return the percentage of `full_size` that the variable asks for, but at least 1."""
    percent = os.environ.get(VARIABLE) or "100"
    if not percent.isdecimal() or not 1 <= int(percent) <= 100:
        raise ValueError(f"{VARIABLE} is {percent!r}. Set it to a whole number from 1 to 100, or unset it.")
    return max(1, full_size * int(percent) // 100)

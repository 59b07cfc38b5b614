"""How the web console shortens amounts."""

import pytest

from quorate.networks.amounts import shorten


@pytest.mark.parametrize(
    ("amount", "decimals", "text"),
    [
        (0, 18, "0"),
        (1_500_000_001, 6, "≈\u00a01,500.00"),
        (15 * 10**17, 18, "1.5"),
        (10**18 - 1, 18, "≈\u00a00.9999"),
        (10**18 + 1, 18, "≈\u00a01.0000"),
        (1, 18, "≈\u00a00.00000000"),
        (21_987_654 * 10**6, 18, "≈\u00a00.00002198"),
        (-1_999_999, 6, "≈\u00a0\u22121.9999"),
    ],
)
def test_a_balance_is_never_rounded_up_and_a_cut_is_marked(amount, decimals, text):
    assert shorten(amount, decimals) == text

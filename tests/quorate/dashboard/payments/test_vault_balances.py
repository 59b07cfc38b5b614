"""How the web console shortens balances."""

import pytest

from quorate.dashboard.payments.vault_balances import shorten


@pytest.mark.parametrize(
    ("amount", "decimals", "text"),
    [
        (0, 18, "0"),
        (1_500_000_001, 6, "1,500.000001"),
        (15 * 10**17, 18, "1.5"),
        (10**18 - 1, 18, "0.99999999…"),
        (10**18 + 1, 18, "1.00000000…"),
        (1, 18, "0.00000000…"),
    ],
)
def test_a_balance_is_never_rounded_up_and_a_cut_is_marked(amount, decimals, text):
    assert shorten(amount, decimals) == text

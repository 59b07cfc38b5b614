"""The REST API takes address books and spending tiers as people write them, and stores the signed form."""

import pytest

from tests.chains.sample_addresses import EVM, SEGWIT, TOKEN
from tests.vaults.api.endpoints import policy_path

__all__ = ["policy_path"]


def test_typed_values_are_stored_in_their_canonical_spelling(tenant, policy_path):
    typed = {
        "book": {
            "payees": [
                {"name": " O\u2019Neil ", "chain": "arbitrum", "address": f"ethereum:{EVM.lower()}\u200b"},
                {"name": "Miner", "chain": "BTC", "address": SEGWIT.upper()},
            ],
            "tokens": [
                {"chain": "ethereum", "contract": TOKEN.lower(), "symbol": "USDC", "decimals": 6},
                {"chain": "cosmoshub-4 (cosmos)", "contract": "uatom", "symbol": "ATOM", "decimals": 6},
            ],
        },
        "spending": [{"above": {"eth": "0.50", "usdc": "1" * 30}, "approvals": 3}],
    }
    policy = tenant.client.put(policy_path, typed).json["policy"]
    assert policy["book"]["payees"] == [
        {"name": "O'Neil", "chain": "chain 42161", "address": EVM},
        {"name": "Miner", "chain": "Bitcoin", "address": SEGWIT},
    ]
    assert [(token["chain"], token["contract"]) for token in policy["book"]["tokens"]] == [
        ("chain 1", TOKEN),
        ("cosmoshub-4 (Cosmos)", "uatom"),
    ]
    assert policy["spending"] == [{"above": {"ETH": "0.5", "USDC": "1" * 30}, "approvals": 3}]


def recipient(**changes):
    return {"book": {"payees": [{"name": "Acme", "chain": "Ethereum", "address": EVM} | changes]}}


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        (recipient(address=f"ethereum:{EVM}@137"), "book.payees[0].address"),
        (recipient(address=f"ethereum:{EVM}?value=1"), "book.payees[0].address"),
        (recipient(chain="Etherium"), "book.payees[0].chain"),
        (recipient(chain=1), "book.payees[0].chain"),
        ({"spending": [{"above": {"ETH": "1,000"}, "approvals": 3}]}, "spending[0].above.ETH"),
        ({"spending": [{"above": {"ETH": "1", "eth": "9"}, "approvals": 3}]}, "spending[0].above"),
    ],
)
def test_an_ambiguous_value_is_refused_with_its_field_name(tenant, policy_path, changes, field):
    assert tenant.client.put(policy_path, changes).error == (400, 2006, field)

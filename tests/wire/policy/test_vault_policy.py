"""Tests of the vault policy: it is parsed strictly, links to its predecessor, and never accepts a single
approval (R8, R12).
"""

from typing import Any

import pytest

from tests.chains.evm_builders import BOOK
from tests.wire.builders import DAY, policy
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import WireError
from wire.policy.vault_policy import MAX_GRACE_MS, SpendingTier, VaultPolicy


def test_a_vault_policy_round_trips() -> None:
    second = policy(predecessor=policy().hash(), creators={"Refresh": ("robot",)}, shared_nodes=False)
    assert VaultPolicy.parse(policy().encode()) == policy()
    assert VaultPolicy.parse(second.encode()) == second
    paying = policy(book=BOOK, spending=(SpendingTier({"ETH": 5 * 10**35, "USDC": 0}, 3),))
    assert paying.to_json()["spending"] == [{"above": {"ETH": "0.5", "USDC": "0"}, "approvals": 3}]
    assert VaultPolicy.parse(paying.encode()) == paying
    assert second.request_types == ("Refresh",)


@pytest.mark.parametrize(
    "changes",
    [
        {"vault_id": "another"},
        {"creators": {"Refresh": ("robot",)}},
        {"creators": {**policy().creators, "KeyGen": ("admin",)}},
        {"request_lifetime": DAY + 1},
        {"required_approvals": 3},
        {"erase_grace": 0},
        {"shared_nodes": False},
        {"predecessor": bytes(32)},
        {"book": BOOK},
        {"spending": (SpendingTier({"ETH": 10**36}, 3),)},
    ],
    ids=str,
)
def test_r12_every_field_is_in_the_hash(changes: dict[str, Any]) -> None:
    assert policy(**changes).hash() != policy().hash()


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("v", 2),
        ("extra", 1),
        ("vault_id", "two words"),
        ("creators", []),
        ("creators", {"Pay": ["admin"]}),
        ("creators", {"KeyGen": ["owner"]}),
        ("creators", {"KeyGen": ["admin", "admin"]}),
        ("creators", {"KeyGen": "admin"}),
        ("request_lifetime", 59_999),
        ("request_lifetime", 7 * DAY + 1),
        ("request_lifetime", True),
        ("erase_grace", -1),
        ("erase_grace", MAX_GRACE_MS + 1),
        ("shared_nodes", 1),
        ("predecessor", "00"),
        ("predecessor", None),
        ("book", None),
        ("book", {"payees": [], "tokens": []}),
        ("book", {"payees": []}),
        ("spending", []),
        ("spending", [{"above": {"ETH": "1"}, "approvals": 1}]),
        ("spending", [{"above": {"ETH": "1.0"}, "approvals": 2}]),
        ("spending", [{"above": {"ETH": 1}, "approvals": 2}]),
        ("spending", [{"above": {"ETH": "-1"}, "approvals": 2}]),
        ("spending", [{"above": {"USDC": "1", "ETH": "1"}, "approvals": 2}]),
        # Its fee alone would lift every payment above that.
        ("spending", [{"above": {}, "approvals": 2}]),
    ],
    ids=str,
)
def test_r8_unknown_or_malformed_fields_are_refused(field: str, value: Any) -> None:
    with pytest.raises(WireError, match=rf"policy\.{field}"):
        VaultPolicy.parse(canonical_bytes(policy().to_json() | {field: value}))


@pytest.mark.parametrize("approvals", [0, 1, 101, -2, True])
def test_r12_required_approvals_outside_2_to_100_are_refused(approvals: Any) -> None:
    with pytest.raises(WireError, match="required_approvals"):
        VaultPolicy.parse(canonical_bytes(policy().to_json() | {"required_approvals": approvals}))


def test_r12_an_export_is_allowed_only_with_a_number_of_approvals() -> None:
    exporting = policy(creators={"Export": ("admin",)}, export_approvals=3)
    assert VaultPolicy.parse(exporting.encode()) == exporting
    assert exporting.hash() != policy(creators={"Export": ("admin",)}, export_approvals=2).hash()
    missing = {name: value for name, value in exporting.to_json().items() if name != "export_approvals"}
    for wrong in (missing, missing | {"export_approvals": 1}, policy().to_json() | {"export_approvals": 3}):
        with pytest.raises(WireError, match="export_approvals"):
            VaultPolicy.parse(canonical_bytes(wrong))


def test_equal_policies_have_one_text_whatever_order_their_creators_were_written_in() -> None:
    backwards = dict(reversed(list(policy().creators.items())))
    assert policy(creators=backwards).encode() == policy().encode()

"""A vault policy is in force only when no quorum of any share set can avoid it (R12)."""

from dataclasses import replace
from typing import Any

import pytest

from signers.checks.governance.policy_enforcement import KnownSet, find_enforcement_gaps
from tests.wire.builders import GROUPS, VAULT, card, main_group, node_ids, signer
from wire.policy.policy_statement import KnownGroup, SignedPolicyStatement
from wire.summaries.documents import short_id

MAIN, ROSTER = GROUPS["main"], main_group(epoch=2)
HELD = KnownSet(MAIN, 2, 2, frozenset(ROSTER.node_ids))
TOO_FEW = f"1 of the 2 required nodes of group {short_id(MAIN)} have confirmed the policy"
HIDDEN = f"the coordinator has not shown all holders of group {short_id(MAIN)}"
OLD_POLICY = {"policy_hash": bytes(32)}


def knows(epoch: int, group: str = MAIN, *, retired: bool = False) -> dict[str, Any]:
    return {"groups": (KnownGroup(group, epoch, bytes(32), retired),)}


def statement(name: str, signed_by: str = "", **changes: Any) -> SignedPolicyStatement:
    unsigned = SignedPolicyStatement(VAULT, card(name).node_id, b"p" * 32, MAIN, 0, (), False)
    return replace(unsigned, **knows(2) | changes).signed_by(signer(signed_by or name))


@pytest.mark.parametrize(
    ("other", "gaps"),
    [
        (statement("bob"), []),
        (statement("bob", signed_by="mallory"), [TOO_FEW]),
        (statement("mallory"), [TOO_FEW]),
        (statement("bob", vault_id="another"), [TOO_FEW]),
        (statement("bob", open_ceremony=True), [TOO_FEW]),
        (statement("bob", **OLD_POLICY), [TOO_FEW]),
        (statement("bob", **OLD_POLICY, **knows(2, retired=True)), []),
        (statement("bob", **OLD_POLICY, **knows(1, retired=True)), [TOO_FEW]),
        (statement("bob", **OLD_POLICY, **knows(3)), [HIDDEN]),
    ],
)
def test_a_statement_counts_if_its_holder_enforces_the_policy_or_has_left_the_set(other, gaps) -> None:
    assert find_enforcement_gaps(statement("alice"), [HELD], [ROSTER], [other]) == gaps


def test_a_statement_that_another_group_is_retired_does_not_close_an_enforcement_gap() -> None:
    other = statement("bob", **OLD_POLICY, **knows(2, "other", retired=True))
    assert TOO_FEW in find_enforcement_gaps(statement("alice"), [HELD], [ROSTER], [other])


@pytest.mark.security
def test_r1_the_statement_of_a_service_signer_does_not_count() -> None:
    roster = replace(ROSTER, holders=(card("alice"), card("bob", kind="service"), card("carol")))
    assert find_enforcement_gaps(statement("alice"), [], [roster], [statement("bob")]) == [TOO_FEW]


@pytest.mark.parametrize(
    ("known", "gaps"),
    [
        (HELD._replace(epoch=1, group_id=""), []),
        (HELD._replace(epoch=3), [HIDDEN]),
        (HELD._replace(node_ids=frozenset(node_ids("alice", "dave"))), [HIDDEN]),
        (HELD._replace(group_id="other"), [HIDDEN.replace(short_id(MAIN), short_id("other"))]),
        (HELD._replace(group_id="", threshold=3), [HIDDEN.split("group")[0] + "an earlier group"]),
    ],
)
def test_every_known_share_set_needs_a_roster_with_its_holders(known, gaps) -> None:
    assert find_enforcement_gaps(statement("alice"), [known], [ROSTER], [statement("bob")]) == gaps


def test_an_unconfirmed_former_epoch_is_reported_as_an_enforcement_gap() -> None:
    (gap,) = find_enforcement_gaps(statement("alice", **knows(3)), [HELD], [ROSTER], [])
    assert "in its former epoch 2" in gap

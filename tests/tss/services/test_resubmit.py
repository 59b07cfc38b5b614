"""Resubmission of governance changes: the new request does the same as the request that ended."""

from typing import Any

import pytest

from tests.tss.request_helpers import apply_change
from tests.tss.simulation import SimulatedCoordinator
from tss import services
from tss.models import TssRequest
from vaults.models import Group

BOOK = {"payees": [{"name": "Supplier", "chain": "chain 1", "address": "0x" + "12" * 20}]}
SPENDING = [{"above": {"ETH": "1"}, "approvals": 3}]


def cancel_and_resubmit(coordinator: SimulatedCoordinator, request: TssRequest) -> TssRequest:
    cancelled = services.cancel_request(actor=coordinator.actor, request=request)
    return services.resubmit_request(actor=coordinator.actor, request=cancelled)


@pytest.mark.parametrize(
    ("added", "removed"),
    [({"book": BOOK}, {"book": {"payees": []}}), ({"spending": SPENDING}, {"spending": []})],
    ids=["book", "spending"],
)
def test_a_policy_change_that_removes_a_rule_is_resubmitted(
    keyed: SimulatedCoordinator, added: dict[str, Any], removed: dict[str, Any]
) -> None:
    apply_change(keyed, type="PolicyChange", policy=added)
    request = keyed.request(type="PolicyChange", policy=removed)
    assert cancel_and_resubmit(keyed, request).new_policy == request.new_policy


def test_a_policy_change_that_forbids_export_is_resubmitted(keyed: SimulatedCoordinator) -> None:
    creators = {"PolicyChange": ["admin", "robot"]}
    allowed = {"creators": {**creators, "Export": ["admin"]}, "export_approvals": 3}
    apply_change(keyed, type="PolicyChange", policy=allowed)
    request = keyed.request(type="PolicyChange", policy={"creators": creators})
    assert cancel_and_resubmit(keyed, request).new_policy == request.new_policy


def test_a_resubmitted_role_change_keeps_the_recovery_group_as_its_source(
    keyed: SimulatedCoordinator, signing_group: Group, recovery_group: Group
) -> None:
    request = keyed.request(
        signing_group, type="RoleChange", original_main="retired", source_group_id=str(recovery_group.id)
    )
    assert cancel_and_resubmit(keyed, request).source_group_id == recovery_group.id


def test_a_resubmitted_role_change_keeps_the_main_group_as_its_source(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    request = keyed.request(signing_group, type="RoleChange", original_main="retired")
    assert cancel_and_resubmit(keyed, request).source_group_id == keyed.group.id

"""Tests of how many holders of the target group must approve, as nodes and the verifier count them (R16)."""

import pytest

from tests.wire.builders import intent, manifest, policy, reference
from verifier import quorate_verify
from wire.policy.required_approvals import required_votes


@pytest.mark.parametrize(("type", "needed"), [("RoleChange", 2), ("KeyGenFromKeyGroup", 3)])
def test_a_promotion_needs_the_threshold_and_new_shares_need_every_holder(type: str, needed: int) -> None:
    target = manifest("dave", "erin", "ivan", role="signing", threshold=2)
    request = intent(type, target=reference(target))
    _, by_nodes = required_votes(request, target, policy())
    _, by_verifier = quorate_verify.required_votes(request.to_json(), target.node_ids, policy().to_json())
    assert (by_nodes.needed, by_verifier.needed) == (needed, needed)

"""A stricter policy has an alarm if it prevents a Recovery, or gives a service signer a veto (R1, R12)."""

import pytest

from tests.signers.builders import vault_policy
from tests.signers.holder_actions import change_policy, change_policy_and_no_freeze
from tests.signers.node_records import renderings, stored_record
from tests.signers.world import DAY, VAULT
from wire.policy.vault_policy import SpendingTier

pytestmark = pytest.mark.security


def alarm(world, **changes) -> str:
    """Return the notification of a policy change that needs approval on the node, or else ""."""
    text = renderings(world, change := change_policy_and_no_freeze(world, **changes))[1]
    assert world.nodes["a"].check(stored_record(world, change)).by_code != ("WEAKENS" in text)
    return text * ("WEAKENS" in text)


def apply(world, **changes) -> None:
    world.approve(change := change_policy(world, **changes), "a", "b")
    world.announce()
    world.ask.policy = change.new_policy


def forbidding(type: str) -> dict:
    return {each: roles for each, roles in vault_policy().creators.items() if each != type}


def test_every_step_towards_a_veto_of_the_service_signer_has_an_alarm(make_world):
    world, veto = make_world(*"abs", kinds={"s": "service"}), "can act without its service signers"
    world.keygen()
    assert not alarm(world, creators=forbidding("Reshare"))
    assert veto in alarm(world, export_approvals=3)
    assert veto in alarm(world, spending=(SpendingTier({"ETH": 1}, 3),))
    apply(world, export_approvals=3)
    assert not alarm(world, creators=forbidding("Erase"))
    assert veto in alarm(world, required_approvals=3)
    for type in ("Sign", "Reshare"):
        assert veto in alarm(world, creators=forbidding(type))


@pytest.mark.parametrize(
    ("members", "role", "expected"),
    [
        ("de", "recovery", "only with all of its 2 holders"),
        ("des", "recovery", "only with its service signers"),
        ("cde", "recovery", ""),
        ("de", "signing", ""),
    ],
)
def test_more_approvals_than_a_recovery_group_can_give_have_an_alarm(make_world, members, role, expected):
    world = make_world(*"abcdes", kinds={"s": "service"})
    world.keygen("abc")
    group_id = world.group_id(members, role)
    world.run(world.ask.share_to(members, role=role))
    text = alarm(world, required_approvals=3)
    assert expected in text if expected else not text
    if members == "cde":
        world.store("a").anchors.revoke(VAULT, world.node_id("e"))
        assert "only with all of its 2 holders" in alarm(world, required_approvals=3)
    world.store("a").anchors.retire_group(VAULT, group_id)
    assert not alarm(world, required_approvals=3)


def test_forbidding_a_recovery_or_leaving_no_time_for_it_has_an_alarm(keyed):
    keyed.run(keyed.ask.share_to("bc", role="recovery"))
    apply(keyed, request_lifetime=3 * DAY)
    assert "nobody may request a Recovery" in alarm(keyed, creators=forbidding("Recovery"))
    assert "usual delay" in alarm(keyed, request_lifetime=DAY)
    assert not alarm(keyed, request_lifetime=2 * DAY)

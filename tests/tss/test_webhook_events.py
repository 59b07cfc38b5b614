"""Every change that a webhook consumer may need emits an event, in addition to the request's own events."""

from collections import Counter
from typing import Any

import pytest

from foundation.events.models import OutboxEvent
from tests.tss.request_helpers import apply_change
from tests.tss.simulation import SimulatedCoordinator
from tss.models import Ceremony
from vaults import policies
from vaults.models import Group


class EventCollector:
    """A collector of the events since it was last read, without the requests' own events."""

    def __init__(self) -> None:
        self._seen = 0
        self.since()

    def since(self) -> dict[str, list[dict[str, Any]]]:
        found: dict[str, list[dict[str, Any]]] = {}
        for event in OutboxEvent.objects.filter(sequence__gt=self._seen).order_by("sequence"):
            self._seen = event.sequence
            if ".tss_request." not in event.type:
                found.setdefault(event.type.removeprefix("quorate."), []).append(event.data)
        return found


def count_by_type(news: dict[str, list[dict[str, Any]]]) -> Counter[str]:
    return Counter({type: len(each) for type, each in news.items()})


@pytest.mark.core
def test_a_key_gen_emits_approval_share_set_group_and_vault_events(coordinator: SimulatedCoordinator) -> None:
    news = EventCollector()
    coordinator.succeeded()
    found = news.since()
    assert count_by_type(found) == Counter(
        {"approval.approved": 3, "share_set.activated": 1, "group.updated": 1, "mpc_vaults.updated": 1}
    )
    (vault,), (group,) = found["mpc_vaults.updated"], found["group.updated"]
    assert {key["curve"] for key in vault["root_pubkeys"]} == {"SECP256K1", "ED25519"}
    assert (group["status"], group["epoch"]) == ("Valid", 1)
    assert {each["tss_node_id"] for each in found["approval.approved"]} == {
        s.node_id for s in coordinator.signers
    }


@pytest.mark.core
def test_an_approval_a_withdrawal_and_a_rejection_each_emit_one_event(
    coordinator: SimulatedCoordinator,
) -> None:
    news = EventCollector()
    request = coordinator.request()
    alice, bob, _ = coordinator.signers
    alice.decide(request)
    alice.decide(request, "withdraw")
    # That was the end of this one: a KeyGen needs everybody.
    bob.decide(coordinator.request(), "reject")
    assert count_by_type(news.since()) == Counter(
        {"approval.approved": 1, "approval.withdrawn": 1, "approval.rejected": 1}
    )


def test_a_refresh_and_an_erasure_emit_activated_superseded_and_erased_events(
    keyed: SimulatedCoordinator,
) -> None:
    old = Ceremony.objects.get()
    news = EventCollector()
    keyed.succeeded(type="Refresh")
    keyed.signers[0].state(old, "erased")
    found = news.since()
    assert count_by_type(found) == Counter(
        {
            "approval.approved": 3,
            "share_set.activated": 1,
            "share_set.superseded": 1,
            "group.updated": 1,
            "share_set.erased": 1,
        }
    )
    assert (found["share_set.superseded"][0]["epoch"], found["share_set.activated"][0]["epoch"]) == (1, 2)


def test_a_policy_change_emits_an_event_with_the_new_policy_hash(keyed: SimulatedCoordinator) -> None:
    news = EventCollector()
    apply_change(keyed, type="PolicyChange", target_group_id="", policy={"erase_grace": 1000})
    found = news.since()
    assert count_by_type(found) == Counter({"approval.approved": 2, "vault.policy_changed": 1})
    keyed.vault.refresh_from_db()
    (changed,) = found["vault.policy_changed"]
    assert changed["policy_hash"] == policies.current_policy(keyed.vault).hash().hex()


@pytest.mark.core
def test_a_role_change_emits_updates_for_the_old_and_the_new_main_group(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    news = EventCollector()
    apply_change(keyed, signing_group, type="RoleChange", original_main="retired")
    found = news.since()
    assert [each["status"] for each in found["group.updated"]] == ["Unavailable", "Valid"]
    assert [each["retired"] for each in found["group.updated"]] == [True, False]
    (superseded,) = found["share_set.superseded"]
    assert superseded["key_share_holder_group_id"] == str(keyed.group.id)

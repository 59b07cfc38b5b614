"""Node presence: one event each time a node goes online or offline, however often sweepers check."""

from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.events.models import NodePresence, OutboxEvent
from quorate.webhooks import node_presence
from tests.vaults.conftest import ACTOR, Tenant, enrol
from vaults import services as vaults
from vaults.models import Node

pytestmark = pytest.mark.embedded


def presence_events() -> list[tuple[str, str]]:
    events = OutboxEvent.objects.filter(type__in=("quorate.node.online", "quorate.node.offline"))
    return [
        (event.type.rpartition(".")[2], event.data["tss_node_id"]) for event in events.order_by("sequence")
    ]


def sweep_twice() -> None:
    """Run the presence check twice, as two sweepers would."""
    node_presence.announce_changes()
    node_presence.announce_changes()


def test_each_change_between_online_and_offline_emits_one_event(tenant: Tenant) -> None:
    sweep_twice()
    assert presence_events() == []
    node_id = tenant.node_ids[0]
    node = Node.objects.filter(pk=node_id)
    for age, seen in ((0, ["online"]), (3600, ["online", "offline"]), (0, ["online", "offline", "online"])):
        node.update(last_seen_at=timezone.now() - timedelta(seconds=age))
        sweep_twice()
        assert presence_events() == [(what, node_id) for what in seen]


@pytest.mark.core
def test_only_the_first_of_two_equal_presence_updates_reports_a_change(tenant: Tenant) -> None:
    node_id = tenant.node_ids[0]
    assert node_presence._update_presence(node_id, True)
    assert not node_presence._update_presence(node_id, True)
    assert node_presence._update_presence(node_id, False)
    assert not node_presence._update_presence(node_id, False)
    assert not NodePresence.objects.get().online


@pytest.mark.core
def test_a_service_signer_presence_event_goes_to_the_organisation_that_uses_it(
    tenant: Tenant, service_node: Node
) -> None:
    Node.objects.filter(pk=service_node.pk).update(last_seen_at=timezone.now())
    sweep_twice()
    (event,) = OutboxEvent.objects.filter(type="quorate.node.online")
    assert event.organisation_id == tenant.organisation.pk


@pytest.fixture
def service_node(tenant: Tenant) -> Node:
    other = vaults.create_organisation(actor=ACTOR, name="without")
    vaults.set_service_signer(actor=ACTOR, organisation=other, enabled=False)
    return enrol("service", None)

"""The manual's ordering rule, by `resource_id` and `resource_version`, drops only outdated events."""

import random

import pytest

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import OutboxEvent
from quorate.webhooks.representation import event_fields
from quorate.webhooks.resources import RESOURCES, find_resource, resource_id
from tests.tss.conftest import coordinator

__all__ = ["coordinator"]


def consume(events):
    """Return the events that the manual's rule keeps, by resource."""
    newest = {}
    for event in events:
        known = newest.setdefault(event["resource_id"], event)
        if event["resource_version"] >= known["resource_version"]:
            newest[event["resource_id"]] = event
    return newest


def test_every_event_type_has_a_resource_and_every_resource_an_event_type():
    assert {find_resource(type) for type in EVENT_TYPES} == {*RESOURCES.values()}


@pytest.mark.core
def test_shuffled_and_repeated_events_end_with_each_result_and_each_approval(coordinator):
    requests = [coordinator.succeeded(), coordinator.succeeded(type="Refresh")]
    events = [event_fields(each) for each in OutboxEvent.objects.order_by("sequence")]
    assert [each["type"] for each in events if each["resource_id"].startswith("event:")] == []
    approvals = [each for each in events if each["type"] == "quorate.approval.approved"]
    for seed in range(20):
        newest = consume(random.Random(seed).sample(events * 2, 2 * len(events)))
        assert [newest[f"tss_request:{each.id}"]["data"]["state"] for each in requests] == ["Succeeded"] * 2
        assert [newest[each["resource_id"]] for each in approvals] == approvals
        sets = sorted(each["type"] for key, each in newest.items() if key.startswith("share_set:"))
        assert sets == ["quorate.share_set.activated", "quorate.share_set.superseded"]


@pytest.mark.parametrize(
    ("type", "data"),
    [
        ("quorate.tss_request.updated", {"tss_request_id": "1", "test": True}),
        ("quorate.tss_request.updated", {}),
        ("quorate.type_of_a_later_release.created", {"tss_request_id": "1"}),
    ],
    ids=["test event", "missing field", "unknown type"],
)
def test_an_event_that_names_no_real_object_is_its_own_resource(type, data):
    event = OutboxEvent(type=type, data=data)
    assert resource_id(event) == f"event:{event.event_id}"


def test_a_nodes_owner_and_its_presence_are_separate_resources():
    types = ("online", "offline", "owner_assigned")
    ids = [resource_id(OutboxEvent(type=f"quorate.node.{each}", data={"tss_node_id": "n"})) for each in types]
    assert ids == ["node_presence:n", "node_presence:n", "node_owner:n"]

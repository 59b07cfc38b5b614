"""The `resource_id` of events. test_consumer.py applies the manual's ordering rule to every event type."""

import pytest

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import OutboxEvent
from quorate.webhooks.resources import RESOURCES, find_resource, resource_id


@pytest.mark.core
def test_every_event_type_has_a_resource_and_every_resource_an_event_type():
    assert {find_resource(type) for type in EVENT_TYPES} == {*RESOURCES.values()}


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

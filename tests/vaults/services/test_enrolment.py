"""Node enrolment with a one-time code."""

from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from tests.vaults.conftest import ACTOR, Tenant, enrol
from tests.wire.builders import card
from vaults import services
from vaults.errors import ErrorCode, ServiceError
from vaults.models import EnrolmentCode, Node

# The database decides these races and refusals: both databases have to.
pytestmark = pytest.mark.embedded


@pytest.fixture
def code(tenant: Tenant) -> str:
    return services.create_enrolment_code(actor=ACTOR, organisation=tenant.organisation, name="alice")


def join(code: Any, name: str = "alice", **changes: Any) -> Node:
    arguments = {"code": code, "holder_card": card(name).to_json(), "software": "0.1.0"} | changes
    return services.enrol_node(**arguments)


def assert_refused(code: Any, error: ErrorCode, field: str, **changes: Any) -> None:
    with pytest.raises(ServiceError) as caught:
        join(code, **changes)
    assert (caught.value.code, caught.value.field) == (error, field)


def test_an_enrolment_can_be_repeated_by_the_same_node_but_not_by_another(tenant: Tenant, code: str) -> None:
    node = join(code)
    assert node.tss_node_id == card("alice").node_id
    assert (node.organisation, node.name, node.kind) == (tenant.organisation, "alice", "API")
    trace = (current_rows().count(), OutboxEvent.objects.count())
    assert join(code) == node
    # The code may be wrapped by an e-mail program, or read aloud by a person.
    assert join(f" {code[:20]}\r\n{code[20:].upper()}") == node
    assert (current_rows().count(), OutboxEvent.objects.count()) == trace
    assert OutboxEvent.objects.filter(data__tss_node_id=node.tss_node_id).count() == 1
    assert_refused(code, ErrorCode.FORBIDDEN, "code", name="mallory")
    assert Node.objects.filter(tss_node_id=card("mallory").node_id).count() == 0


@pytest.mark.core
def test_an_unknown_missing_or_expired_enrolment_code_is_refused(tenant: Tenant, code: str) -> None:
    assert_refused("no such code", ErrorCode.FORBIDDEN, "code")
    assert_refused(None, ErrorCode.INVALID, "code")
    EnrolmentCode.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    assert_refused(code, ErrorCode.FORBIDDEN, "code")


@pytest.mark.core
def test_one_node_does_not_join_twice(tenant: Tenant, other_tenant: Tenant, code: str) -> None:
    join(code)
    second = services.create_enrolment_code(actor=ACTOR, organisation=other_tenant.organisation, name="alice")
    assert_refused(second, ErrorCode.FORBIDDEN, "holder_card.card.node_id")
    assert Node.objects.get(tss_node_id=card("alice").node_id).organisation == tenant.organisation


@pytest.mark.core
def test_a_service_card_needs_a_service_code(tenant: Tenant, code: str) -> None:
    service = card("alice", kind="service").to_json()
    assert_refused(code, ErrorCode.INVALID, "holder_card.card.kind", holder_card=service)
    for_service = services.create_enrolment_code(actor=ACTOR, organisation=None, name="s", service=True)
    assert_refused(for_service, ErrorCode.INVALID, "holder_card.card.kind")
    assert enrol("service", None).organisation is None


@pytest.mark.core
def test_a_card_with_a_wrong_node_id_or_signature_is_refused(tenant: Tenant, code: str) -> None:
    """R4: an id that is not made of the keys, a signature of somebody else."""
    shape = card("alice").to_json()
    for field, bad in (
        ("holder_card.card.node_id", {**shape, "card": {**shape["card"], "node_id": card("bob").node_id}}),
        ("holder_card.signature", {**shape, "signature": card("bob").to_json()["signature"]}),
        ("holder_card", 5),
    ):
        assert_refused(code, ErrorCode.INVALID, field, holder_card=bad)
    assert not Node.objects.filter(tss_node_id=card("alice").node_id).exists()


def test_only_the_hash_of_a_code_is_kept(tenant: Tenant, code: str) -> None:
    row = EnrolmentCode.objects.filter(name="alice").values()[0]
    assert code not in str(row)


def test_owners_are_members_of_the_nodes_organisation(tenant: Tenant, other_tenant: Tenant) -> None:
    user = services.create_user(actor=ACTOR, username="ann", password="x")
    ann, stranger = (
        services.add_member(actor=ACTOR, organisation=where, user=user, role="approver", name="Ann")
        for where in (tenant.organisation, other_tenant.organisation)
    )
    node = Node.objects.get(pk=tenant.node_ids[0])
    assert services.assign_node_owner(actor=ACTOR, node=node, owner=ann).owner == ann
    with pytest.raises(ServiceError):
        services.assign_node_owner(actor=ACTOR, node=node, owner=stranger)
    node.refresh_from_db()
    assert node.owner == ann

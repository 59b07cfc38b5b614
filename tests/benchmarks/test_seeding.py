"""Tests of the seed data for list benchmarks: copied requests must appear in lists like real requests."""

import pytest
from django.db import connection

from benchmarks.seeding import seed, seed_signs
from foundation.events.models import OutboxEvent
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator
from tests.vaults.conftest import Tenant
from tss import job_queue, retention
from tss.models import OPEN_STATES, Message, TssRequest

pytestmark = pytest.mark.core


def test_seeded_requests_can_be_listed_filtered_and_searched(tenant: Tenant) -> None:
    vault_id = tenant.vault()
    like = tenant.request(vault_id, tenant.group(vault_id))
    before, indexes = OutboxEvent.objects.count(), names_of_indexes()
    made = seed(like=TssRequest.objects.get(pk=like), requests=200, per_group=10, events=300)
    assert (made.groups, made.requests) == (20, 200)
    assert TssRequest.objects.count() == 201
    assert OutboxEvent.objects.count() == before + 300
    assert TssRequest.objects.filter(state__in=OPEN_STATES).count() == 21
    found = tenant.client.get("/requests", "text=inv-00000042").json["data"]
    assert [each["description"].split()[1] for each in found] == ["INV-00000042"]
    assert tenant.client.get(f"/requests/{found[0]['tss_request_id']}/timeline").json["entries"]
    group_id = found[0]["target_key_share_holder_group_id"]
    assert len(tenant.client.get("/requests", f"group={group_id}").json["data"]) == 10
    assert names_of_indexes() == indexes


@pytest.mark.django_db(transaction=True)
def test_seeded_sign_requests_have_all_related_rows_and_leave_no_background_work() -> None:
    coordinator = SimulatedCoordinator.with_key()
    like = coordinator.sign(coordinator.started(**sign_params()))
    indexes, messages = names_of_indexes(), Message.objects.count()
    seed_signs(like=like, requests=365)
    signs = list(TssRequest.objects.filter(type="Sign", target_group=coordinator.group).order_by("pk"))
    assert [(like.created_at - each.created_at).days for each in signs] == list(range(365, -1, -1))
    assert related_rows(signs[0]) == related_rows(signs[-2]) == related_rows(like)
    # A coordinator keeps the messages of a successful signature only for minutes.
    assert Message.objects.count() == messages
    assert (job_queue.count_open_jobs(), retention.prune()["messages"]) == (0, 0)
    assert names_of_indexes() == indexes
    assert coordinator.sign(coordinator.started(**sign_params())).state == "Succeeded"


def related_rows(request: TssRequest) -> list[object]:
    ceremony = request.ceremonies.get()
    return [
        set(request.voters.values_list("node")),
        set(request.approvals.values_list("node")),
        set(ceremony.members.values_list("node")),
        {(each.kind, each.time - request.created_at) for each in request.events.all()},
        request.signing_result.signatures,
        request.state,
    ]


def names_of_indexes() -> set[str]:
    """And of constraints."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT indexname FROM pg_indexes UNION SELECT conname FROM pg_constraint")
        return {name for (name,) in cursor.fetchall()}

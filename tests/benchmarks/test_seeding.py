"""Tests of the benchmarks' seed data: copied requests must look like real requests."""

import pytest
from django.db import connection

from benchmarks.seeding import seed_signs
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator
from tss import job_queue, retention
from tss.models import Message, TssRequest

pytestmark = pytest.mark.core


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

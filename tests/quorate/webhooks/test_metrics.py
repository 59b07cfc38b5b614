"""The Prometheus metrics of webhook delivery attempts."""

from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.events.models import Attempt
from quorate.webhooks import metrics
from tests.quorate.webhooks.conftest import add_endpoint, deliver, emit
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.vaults.conftest import Tenant

pytestmark = pytest.mark.embedded


def attempt_counts() -> dict[str, float]:
    """Return the number of attempts for each result."""
    samples = [sample for family in metrics.collect() for sample in family.samples]
    return {each.labels["result"]: each.value for each in samples if "result" in each.labels}


def test_the_metric_counts_a_bounded_number_of_attempts_from_the_last_hour(
    tenant: Tenant, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert attempt_counts() == {"success": 0, "failure": 0}
    endpoint = add_endpoint(tenant, receiver.url)
    for number in range(3):
        emit(tenant, number)
    deliver(endpoint)
    receiver.answer = lambda request: ReceiverReply(500)
    emit(tenant)
    deliver(endpoint)
    assert attempt_counts() == {"success": 3, "failure": 1}
    oldest = Attempt.objects.order_by("pk")[0]
    Attempt.objects.filter(pk=oldest.pk).update(created_at=timezone.now() - timedelta(minutes=61))
    assert attempt_counts() == {"success": 2, "failure": 1}
    monkeypatch.setattr(metrics, "_MAX_ATTEMPTS", 2)
    assert attempt_counts() == {"success": 1, "failure": 1}

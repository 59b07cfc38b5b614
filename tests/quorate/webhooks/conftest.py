"""Fixtures for webhook tests: an organisation, receivers, and deliveries made in the test's thread."""

import logging
from collections.abc import Iterator

import pytest

from foundation.audit import throttle
from foundation.events import outbox
from foundation.events.models import Delivery, OutboxEvent, WebhookEndpoint
from quorate.webhooks import delivery_worker, services
from tests.quorate.webhooks.receiver import Receiver
from tests.vaults.conftest import ACTOR, VAULT_CREATED, Tenant, make_tenant


@pytest.fixture
def tenant(transactional_db: None) -> Tenant:
    throttle.reset()
    return make_tenant("acme")


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    made = Receiver()
    yield made
    made.close()


@pytest.fixture(autouse=True)
def _capture_all_logs(caplog: pytest.LogCaptureFixture) -> None:
    # Tests check every log record for secrets.
    caplog.set_level(logging.DEBUG)


def add_endpoint(tenant: Tenant, url: str, *types: str) -> WebhookEndpoint:
    return services.create_endpoint(
        actor=ACTOR,
        organisation=tenant.organisation,
        url=url,
        subscribed_events=types or (VAULT_CREATED,),
        description="for tests",
    )


def emit(tenant: Tenant, number: int = 0, type: str = VAULT_CREATED) -> OutboxEvent:
    data = {"data_type": "MPCVault", "name": f"vault {number}"}
    return outbox.emit(organisation_id=str(tenant.organisation.pk), type=type, data=data)


def deliver(endpoint: WebhookEndpoint) -> None:
    """Deliver to the endpoint until nothing is due."""
    while delivery_worker.JOB.run_next(endpoint.pk):
        pass


def delivery_states(endpoint: WebhookEndpoint) -> list[tuple[str, int]]:
    """Return the status and the number of attempts of every delivery, oldest event first."""
    rows = Delivery.objects.filter(endpoint=endpoint).order_by("event_id")
    return list(rows.values_list("status", "tries"))

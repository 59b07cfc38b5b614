"""The endpoints for load balancers and Prometheus: /livez, /readyz and /metrics."""

import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import redis
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder
from django.test import Client, RequestFactory
from django.utils import timezone
from prometheus_client.parser import text_string_to_metric_families
from pytest_django import DjangoAssertNumQueries, Settings

from config.views.service_endpoints import metrics
from foundation.audit import services as audit
from foundation.audit.sequencer import current_rows
from foundation.events.models import Delivery, OutboxEvent, WebhookEndpoint
from foundation.runtime import heartbeats, jobs
from tests.services import provide_redis
from tests.services.server import free_port
from tests.tss.simulation import SimulatedCoordinator
from tss.models import Ceremony, TssRequest
from vaults.models import Node

pytestmark = [pytest.mark.django_db, pytest.mark.embedded]

TOKEN = "a token of more than thirty-two characters"


def get_readiness() -> tuple[int, dict[str, Any]]:
    answer = Client().get("/readyz")
    assert "no-store" in answer["Cache-Control"]
    return answer.status_code, answer.json()


@pytest.fixture
def workers(monkeypatch: pytest.MonkeyPatch, settings: Settings) -> None:
    """Fresh heartbeats of a worker, beat and the sweeper, written by this process."""
    settings.QUORATE = settings.QUORATE | {"WAKEUPS": "memory"}
    monkeypatch.setattr(heartbeats, "_last_recorded", {})
    for part in heartbeats.MAX_AGE_S:
        heartbeats.record(part)


@pytest.mark.core
@pytest.mark.usefixtures("workers")
def test_a_healthy_coordinator_reports_ready_with_all_checks_ok() -> None:
    status, body = get_readiness()
    assert status == 200
    assert body["ready"] is True
    assert set(body["checks"].values()) == {"ok"}
    assert {"database", "migrations", "audit", "jobs", "worker", "beat", "sweep"} <= set(body["checks"])
    assert body["oldest_due_job_s"] is None
    assert 0 <= body["last_sweep_s"] < 30
    assert not current_rows().exists()


def test_a_missing_migration_makes_readiness_return_503() -> None:
    MigrationRecorder.Migration.objects.filter(app="audit").delete()
    status, body = get_readiness()
    assert (status, body["checks"]["migrations"]) == (503, "failed")


def test_readiness_reports_stale_heartbeats_and_a_full_or_unreachable_redis(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Signs are as old as its clock says, also once that was set back; and one that takes no writes, or is
    gone, is no Redis."""
    with provide_redis() as server:
        settings.QUORATE = settings.QUORATE | {"WAKEUPS": "redis", "REDIS_URL": server.url}
        monkeypatch.setattr(heartbeats, "_last_recorded", {})
        for part in heartbeats.MAX_AGE_S:
            heartbeats.record(part)
        client, day = redis.Redis.from_url(server.url), 24 * 3600
        client.pexpire("quorate:alive:sweep", (day - 60) * 1000)
        client.pexpire("quorate:alive:worker", (day + 600) * 1000)
        body = get_readiness()[1]
        assert 60 <= body["last_sweep_s"] < 90
        found = {part: body["checks"][part] for part in ("redis", *heartbeats.MAX_AGE_S)}
        assert found == {"redis": "ok", "worker": "missing", "beat": "ok", "sweep": "missing"}
        client.config_set("maxmemory", 1)
        status, body = get_readiness()
        assert (status, body["checks"]["redis"]) == (200, "failed")
    status, body = get_readiness()
    assert (status, body["checks"]["redis"]) == (200, "failed")
    assert "127.0.0.1" not in str(body)
    assert Client().get("/readyz?jobs=1").status_code == 503
    assert metric_value("quorate_check_failed", check="redis") == 1
    assert metric_value("quorate_check_failed", check="audit") == 0


@pytest.mark.core
def test_clock_skew_is_reported_but_the_coordinator_stays_ready(monkeypatch: pytest.MonkeyPatch) -> None:
    if connection.vendor != "postgresql":
        pytest.skip("one machine")
    assert get_readiness()[1]["checks"]["clock"] == "ok"
    monkeypatch.setattr("django.utils.timezone.now", lambda: datetime.now(UTC) - timedelta(minutes=1))
    status, body = get_readiness()
    assert (status, body["checks"]["clock"]) == (200, "off")


def approved_90_s_ago() -> None:
    SimulatedCoordinator.make().approved()
    TssRequest.objects.update(updated_at=timezone.now() - timedelta(seconds=90))


def test_a_late_job_is_reported_but_the_coordinator_stays_ready() -> None:
    approved_90_s_ago()
    status, body = get_readiness()
    assert (status, body["checks"]["jobs"]) == (200, "late")
    assert body["oldest_due_job_s"] >= 90


@pytest.mark.usefixtures("workers")
def test_readiness_with_the_jobs_parameter_returns_503_if_a_job_is_late() -> None:
    assert Client().get("/readyz?jobs=1").status_code == 200
    approved_90_s_ago()
    assert Client().get("/readyz?jobs=1").status_code == 503


def test_a_repeated_readiness_check_is_cached_and_makes_no_query(
    settings: Settings, django_assert_num_queries: DjangoAssertNumQueries
) -> None:
    settings.QUORATE = settings.QUORATE | {"READINESS_S": 3600}
    get_readiness()
    with django_assert_num_queries(0):
        assert get_readiness()[0] == 200


@pytest.mark.core
@pytest.mark.parametrize("path", ["/livez", "/readyz", "/metrics"])
def test_health_endpoints_refuse_post_with_405(path: str) -> None:
    assert Client().post(path).status_code == 405


@pytest.mark.parametrize(
    ("path", "host", "status"),
    [
        ("/livez", "127.0.0.1:8000", 200),
        ("/readyz", "[::1]", 200),
        ("/readyz", "10.1.2.3:8000", 200),
        ("/metrics", "localhost:8000", 200),
        ("/livez", "quorate.example", 200),
        # A page of somebody else whose name leads here reads nothing (DNS rebinding).
        ("/metrics", "elsewhere.example", 400),
        ("/readyz", "", 400),
        # Pages are served only under the coordinator's own host names.
        ("/account/login", "127.0.0.1:8000", 400),
        ("/admin/login/", "localhost", 400),
        ("/v2/openapi.json", "127.0.0.1", 400),
    ],
)
def test_health_checks_accept_an_ip_address_as_the_host_header(
    settings: Settings, path: str, host: str, status: int
) -> None:
    settings.ALLOWED_HOSTS = ["quorate.example"]
    assert Client(raise_request_exception=False).get(path, HTTP_HOST=host).status_code == status


def scrape_metrics() -> dict[tuple[str, frozenset[tuple[str, str]]], float]:
    answer = Client().get("/metrics")
    assert answer.status_code == 200
    families = text_string_to_metric_families(answer.content.decode())
    samples = [sample for family in families for sample in family.samples]
    return {(sample.name, frozenset(sample.labels.items())): sample.value for sample in samples}


def metric_value(name: str, **labels: str) -> float:
    return scrape_metrics()[name, frozenset(labels.items())]


@pytest.mark.core
def test_metrics_match_the_stored_requests_nodes_and_audit_events(coordinator: SimulatedCoordinator) -> None:
    coordinator.succeeded()
    audit.checkpoint()
    audit.record(actor="user:1", act="thing.done", subject="thing:1", detail={})
    rows = current_rows().count()
    assert metric_value("quorate_audit_rows") == rows
    assert metric_value("quorate_audit_checkpoint_rows") == rows - 1
    assert metric_value("quorate_requests_day", state="Succeeded") == 1
    assert metric_value("quorate_requests_open", state="Running") == 0
    assert metric_value("quorate_decisions_day", decision="approve") == 3
    assert metric_value("quorate_jobs_open") == 0
    for phase in ("approval", "queue", "round_0", "round_3", "certificate"):
        assert metric_value("quorate_phase_seconds_count", phase=phase) == 1
        assert metric_value("quorate_phase_seconds_bucket", phase=phase, le="+Inf") == 1
    assert metric_value("quorate_nodes", kind="API", online="no") == 3
    Node.objects.filter(pk=coordinator.signers[0].node_id).update(last_seen_at=timezone.now())
    assert metric_value("quorate_nodes", kind="API", online="yes") == 1


def test_metrics_show_slow_and_stuck_signing(coordinator: SimulatedCoordinator) -> None:
    coordinator.succeeded()
    names = "quorate_signing_oldest_seconds", "quorate_signing_p90_seconds"

    def values() -> list[int]:
        """Return both metrics in whole hours."""
        metrics = scrape_metrics()
        return [int(metrics[name, frozenset()] // 3600) for name in names]

    an_hour_ago = timezone.now() - timedelta(hours=1)
    Ceremony.objects.update(started_at=an_hour_ago)
    assert values() == [0, 0], "a slow KeyGen is not a slow signature"
    # The metrics read only the type, the state and the times, so the KeyGen can serve as a Sign.
    for state, expected in (("Running", [1, 0]), ("Succeeded", [0, 1]), ("Failed", [0, 0])):
        TssRequest.objects.update(type="Sign", state=state, updated_at=timezone.now())
        assert values() == expected, state


@pytest.mark.usefixtures("workers")
def test_the_alive_metric_is_1_with_a_heartbeat_and_0_when_redis_is_unreachable(settings: Settings) -> None:
    assert (metric_value("quorate_alive", part="worker"), metric_value("quorate_alive", part="beat")) == (
        1,
        1,
    )
    away = {"WAKEUPS": "redis", "REDIS_URL": f"redis://127.0.0.1:{free_port()}/0"}
    settings.QUORATE = settings.QUORATE | away
    assert metric_value("quorate_alive", part="worker") == 0


def test_metrics_show_open_webhook_deliveries_and_the_age_of_the_oldest() -> None:
    organisation = uuid.uuid4()
    event = OutboxEvent.objects.create(organisation_id=organisation, type="t", data={})
    endpoint = WebhookEndpoint.objects.create(organisation_id=organisation, url="https://example.com")
    assert metric_value("quorate_deliveries_open") == 0
    due = timezone.now() - timedelta(seconds=90)
    Delivery.objects.create(endpoint=endpoint, event=event, type="t", next_attempt_at=due)
    assert metric_value("quorate_deliveries_open") == 1
    assert metric_value("quorate_delivery_oldest_due_seconds") >= 90
    assert metric_value("quorate_webhook_endpoints", status="STATUS_ACTIVE") == 1


def test_metrics_are_read_in_a_bounded_number_of_queries(
    coordinator: SimulatedCoordinator,
    django_assert_max_num_queries: DjangoAssertNumQueries,
    settings: Settings,
) -> None:
    coordinator.succeeded()
    settings.QUORATE = settings.QUORATE | {"READINESS_S": 3600}
    get_readiness()
    with django_assert_max_num_queries(57 + 1 + len(jobs.list_kinds())):
        scrape_metrics()


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 200),
        ({"REMOTE_ADDR": "::1"}, 200),
        ({"REMOTE_ADDR": "10.0.0.7"}, 403),
        ({"REMOTE_ADDR": ""}, 403),
        ({"HTTP_X_FORWARDED_PROTO": "https"}, 403),
        ({"HTTP_FORWARDED": "for=10.0.0.7"}, 403),
    ],
)
def test_metrics_are_served_only_to_localhost_if_no_token_is_configured(
    headers: dict[str, str], status: int
) -> None:
    request = RequestFactory().get("/metrics", **headers)  # type: ignore[arg-type]
    assert metrics(request).status_code == status


@pytest.mark.core
@pytest.mark.parametrize(
    ("authorization", "status"),
    [(f"Bearer {TOKEN}", 200), ("", 403), (TOKEN, 403), (f"Bearer {TOKEN}x", 403), ("Bearer é", 403)],
)
def test_metrics_need_the_exact_bearer_token_if_one_is_configured(
    settings: Settings, authorization: str, status: int
) -> None:
    settings.QUORATE = settings.QUORATE | {"METRICS_TOKEN": TOKEN}
    answer = Client().get("/metrics", REMOTE_ADDR="10.0.0.7", HTTP_AUTHORIZATION=authorization)
    assert answer.status_code == status

"""The failover campaign's rules notice what they are there for, and the guide has the files that it reads."""

import runpy

import pytest

from tests.campaigns.failover import guide
from tests.campaigns.failover.callers import Call
from tests.campaigns.failover.monitoring import Alert, HealthCheck
from tests.campaigns.failover.verdicts import Outage, find_resumption, judge_alerts, judge_health_checks

DATABASE_DOWN = Outage(["a"], began=100, recovered=130, responds=True, certain_until=120)
MACHINE_DOWN = Outage(["a"], began=100, recovered=130, responds=False, certain_until=120)


def calls(*times):
    return [Call("", {}, "", began, ended) for began, ended in times]


def test_signing_has_resumed_when_the_last_caller_is_served_at_normal_speed_again():
    unaffected, stalled = calls((9, 9.5), (10.5, 11)), calls((9, 20), (20, 21), (21, 22))
    assert find_resumption([unaffected], 10, slow_s=2) == 11
    assert find_resumption([unaffected, stalled], 10, slow_s=2) == 21


def test_one_fast_request_before_a_slow_one_does_not_count_as_resumed_signing():
    assert find_resumption([calls((10, 11), (11, 40), (40, 41))], 10, slow_s=2) == 41
    assert find_resumption([calls((10, 11), (11, 40))], 10, slow_s=2) is None
    assert find_resumption([calls((8, 9))], 10, slow_s=2) is None


@pytest.mark.parametrize(
    ("outage", "check", "problem"),
    [
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 110, 1.5, 503), ""),
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 101, 0.1, 200), ""),
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 125, 0.1, 200), ""),
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 110, 0.1, 200), "returned 200 during the outage"),
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 110, 2.5, 503), "took more than 2 s"),
        (DATABASE_DOWN, HealthCheck("a", "/readyz", 131, 0.1, 503), "returned 503 although"),
        (DATABASE_DOWN, HealthCheck("a", "/livez", 110, 0.1, 503), "returned 503 although"),
        (MACHINE_DOWN, HealthCheck("a", "/livez", 110, 5, 0), ""),
        (MACHINE_DOWN, HealthCheck("b", "/readyz", 110, 0.1, 503), "returned 503 although"),
    ],
)
def test_a_health_check_result_that_contradicts_the_outage_is_reported(outage, check, problem):
    found = judge_health_checks([check], [outage])
    assert len(found) == bool(problem)
    assert all(problem in text for text in found)


def test_missing_and_false_alerts_are_reported_as_problems():
    down = Alert("QuorateDown", "a", critical=True, firing=False)
    assert judge_alerts([down], [MACHINE_DOWN], about_redis=False) == []
    no_worker = Alert("QuorateNoWorker", "a", critical=True, firing=False)
    assert judge_alerts([down, no_worker], [MACHINE_DOWN], about_redis=False)
    assert judge_alerts([], [MACHINE_DOWN], about_redis=False) == [
        "no critical alert noticed the outage of a"
    ]
    assert judge_alerts([down], [], about_redis=True) == [
        "QuorateDown was raised although callers were served"
    ]
    assert not judge_alerts(
        [Alert("QuorateRedisDown", "a", critical=True, firing=False)], [], about_redis=True
    )
    assert judge_alerts([Alert("QuorateRedisDown", "a", critical=True, firing=True)], [], about_redis=True)


def test_the_coordinator_accepts_the_guides_settings_and_they_name_the_guides_machines(monkeypatch):
    required = {"SECRET_KEY": "x" * 50, "ALLOWED_HOSTS": "quorate.example", "RESPONSE_SIGNING_KEY": "ab" * 32}
    for name, value in (guide.read_settings() | required).items():
        monkeypatch.setenv(name, value)
    settings, addresses = runpy.run_module("config.settings.production"), guide.read_addresses()
    database = settings["DATABASES"]["default"]
    assert database["HOST"].split(",") == [addresses[f"postgres{number}"] for number in (1, 2, 3)]
    assert database["OPTIONS"]["target_session_attrs"] == "read-write"
    assert all(
        f"@{addresses[f'redis{number}']}:26379/" in settings["CELERY_BROKER_URL"] for number in (1, 2, 3)
    )
    assert f"monitor {settings['CELERY_BROKER_TRANSPORT_OPTIONS']['master_name']} " in guide.read_file(
        "sentinel.conf"
    )
    for name in ("web1", "web2"):
        assert f"server {name} {addresses[name]}:8000" in guide.read_file("haproxy.cfg")
        assert addresses[name] in guide.read_file("prometheus.yml")

"""The API rate limit: per key, shared by all processes, and never triggered by an outage of Redis."""

import logging
import threading
import time
from typing import Any

import pytest
import redis
from django.conf import LazySettings

from foundation.runtime import rate_limiter
from tests.services.server import free_port
from tests.vaults.api.callers import HOUR_US, exhaust_limit
from tests.vaults.client import SignedApiRequest
from tests.vaults.conftest import Tenant, make_tenant
from vaults.api import rate_limit
from vaults.errors import RateLimitError

pytestmark = pytest.mark.embedded
PATH = "/developers/api_key_info"


@pytest.fixture(autouse=True)
def reset_rate_limits(isolated_rate_limits: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rate_limiter, "_skip_redis_until", 0.0)


@pytest.fixture
def tenant(transactional_db: None) -> Tenant:
    """A tenant with its own API key, because a key's usage in Redis outlives the test."""
    return make_tenant("acme")


def set_limit(settings: LazySettings, *, rate: int = 1, burst: int = 5, **more: Any) -> None:
    settings.QUORATE = settings.QUORATE | {"API_RATE": rate, "API_BURST": burst, **more}


@pytest.mark.core
def test_requests_beyond_the_burst_get_429_with_retry_after(
    tenant: Tenant, other_tenant: Tenant, settings: LazySettings
) -> None:
    set_limit(settings)
    assert [tenant.client.get(PATH).status for _ in range(5)] == [200] * 5
    for call in (lambda: tenant.client.get(PATH), lambda: tenant.client.post("/wallets/mpc/projects", {})):
        exhaust_limit(str(tenant.api_key.id), settings)
        reply = call()
        assert reply.error == (429, 2026, "")
        assert int(reply.headers["retry-after"]) >= 1
    assert other_tenant.client.get(PATH).status == 200


@pytest.mark.core
def test_forged_requests_do_not_use_up_the_rate_limit_of_a_key(
    tenant: Tenant, settings: LazySettings
) -> None:
    """Its public key is public: nobody else can use its calls up."""
    set_limit(settings)
    call = tenant.client.sign("GET", PATH)
    forged = SignedApiRequest(
        call.method, call.path, "", b"", {**call.headers, "Biz-Api-Signature": "00" * 64}
    )
    assert {tenant.client.send(forged).status for _ in range(20)} == {401}
    assert tenant.client.get(PATH).status == 200


def test_a_rate_limited_write_succeeds_when_it_is_sent_again_later(
    tenant: Tenant, settings: LazySettings
) -> None:
    """The same signed request succeeds later: 429 says that it was not looked at."""
    set_limit(settings, burst=1)
    call = tenant.client.sign(
        "POST", "/wallets/mpc/projects", body={"name": "p", "participants": 2, "threshold": 2}
    )
    exhaust_limit(str(tenant.api_key.id), settings)
    assert tenant.client.send(call).status == 429
    set_limit(settings, rate=0)
    assert tenant.client.send(call).status == 201


def test_processes_share_one_rate_limit_through_redis(tenant: Tenant, settings: LazySettings) -> None:
    """Two that know nothing of each other but Redis; the embedded settings have one process."""
    if not settings.QUORATE["REDIS_URL"]:
        pytest.skip("one process")
    allowed: list[int] = []

    def call() -> None:
        script = redis.Redis.from_url(settings.QUORATE["REDIS_URL"]).register_script(rate_limiter._SCRIPT)
        for _ in range(10):
            # Ten at once, one an hour.
            if (
                int(script(keys=[f"{rate_limiter._PREFIX}{tenant.api_key.id}"], args=[HOUR_US, 10 * HOUR_US]))
                == 0
            ):
                allowed.append(1)

    threads = [threading.Thread(target=call) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(allowed) == 10


def test_a_redis_clock_that_was_set_back_causes_no_long_wait(settings: LazySettings) -> None:
    """By ten minutes: that of Redis, by which the buckets are kept."""
    if not settings.QUORATE["REDIS_URL"]:
        pytest.skip("no Redis, and a clock that is never set")
    client, key = redis.Redis.from_url(settings.QUORATE["REDIS_URL"]), f"{rate_limiter._PREFIX}set back"
    client.set(key, (client.time()[0] + 600) * 1_000_000)

    def wait() -> int:
        # Five at once, one a millisecond.
        return int(client.register_script(rate_limiter._SCRIPT)(keys=[key], args=[1000, 5000]))

    first = wait()
    assert 0 < first <= 5000
    time.sleep(first / 1_000_000)
    assert wait() == 0


@pytest.mark.core
def test_the_bucket_refills_over_time_up_to_its_capacity(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 1_000_000_000_000
    monkeypatch.setattr("time.monotonic_ns", lambda: now)
    bucket, rate = rate_limiter._LocalBuckets(), rate_limiter._Rate(cost=100_000, capacity=300_000)
    assert [bucket.consume("key", rate) for _ in range(4)] == [0, 0, 0, 100_000]
    now += 100_000_000
    assert [bucket.consume("key", rate) for _ in range(2)] == [0, 100_000]
    assert bucket.consume("other", rate) == 0
    now += 10_000_000_000
    assert [bucket.consume("key", rate) for _ in range(4)] == [0, 0, 0, 100_000]


def test_rate_limits_are_counted_per_process_while_redis_is_down(
    tenant: Tenant, settings: LazySettings, caplog: pytest.LogCaptureFixture
) -> None:
    set_limit(settings, burst=3, REDIS_URL=f"redis://127.0.0.1:{free_port()}/0")
    with caplog.at_level(logging.WARNING, "quorate.api"):
        assert tenant.client.get(PATH).status == 200
    assert "rate limits are counted per web process" in caplog.text
    # This process alone still has a limit.

    def many() -> None:
        while True:
            rate_limit.check_rate_limit(tenant.api_key)

    with pytest.raises(RateLimitError):
        many()

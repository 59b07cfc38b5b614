"""Helpers that register API keys, send concurrent requests and exhaust rate limits."""

import time
from concurrent.futures import ThreadPoolExecutor

import redis
from django.conf import LazySettings
from django.db import connections

from foundation.runtime import rate_limiter
from tests.vaults.client import ApiReply, Client, SignedApiRequest
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services
from vaults.models import ApiKey, Member
from vaults.scopes import ALL_SCOPES, READ_SCOPES

HOUR_US = 3_600_000_000
VALID_PUBLIC_KEY = "03a107bff3ce10be1d70dd18e74bc09967e4d6309ba50d5f1ddc8664125531b8"


def exhaust_limit(name: str, settings: LazySettings) -> None:
    """Exhaust the limit, so that the next request is rejected however slow the machine is."""
    if url := settings.QUORATE.get("REDIS_URL"):
        client = redis.Redis.from_url(url)
        seconds, microseconds = client.time()
        client.set(f"{rate_limiter._PREFIX}{name}", seconds * 1_000_000 + microseconds + HOUR_US)
    else:
        rate_limiter._local._full_at[name] = time.monotonic_ns() // 1000 + HOUR_US


def in_parallel(client: Client, calls: list[SignedApiRequest]) -> list[ApiReply]:
    def send(call: SignedApiRequest) -> ApiReply:
        try:
            return client.send(call)
        finally:
            connections.close_all()

    with ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(send, calls))


def client_with_scopes(tenant: Tenant, scopes: tuple[str, ...], member: Member | None = None) -> Client:
    key = services.generate_api_key(
        actor=ACTOR, organisation=tenant.organisation, name="limited", scopes=scopes, member=member
    )
    return Client(key.secret)


def register(tenant: Tenant, **changes: object) -> ApiKey:
    arguments = {"name": "key", "public_key": VALID_PUBLIC_KEY, "scopes": READ_SCOPES} | changes
    return services.register_api_key(actor=ACTOR, organisation=tenant.organisation, **arguments)  # type: ignore[arg-type]


def make_key(site, scopes=ALL_SCOPES, **fields):
    return services.generate_api_key(
        actor=ACTOR, organisation=site.organisation, name="key", scopes=scopes, **fields
    )


def make_client(site, scopes=ALL_SCOPES, **fields):
    return Client(make_key(site, scopes, **fields).secret)

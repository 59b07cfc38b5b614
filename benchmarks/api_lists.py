"""Benchmark of the API's lists, filters, search and gets, with a thousand and with a million requests.

    .venv/bin/python -m benchmarks.api_lists [--requests 1000000] [--events 5000000] [--rounds 100]

It uses two databases on one durable Postgres, each with its own coordinator (uvicorn, production settings).
Each request goes to both in turn, so that other load on the machine affects both equally. The output is the
p50 and p95 in milliseconds of a whole request, including signing and verification, and the ratio of the p95s,
which should be at most 1.5.
"""

import argparse
import json
import tempfile
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg

from client import Quorate
from quickstart.processes import ProcessSupervisor, coordinator_command, run_python
from tests.live.stack import with_path
from tests.services import provide_postgres, provide_redis
from tests.services.server import free_port

SMALL = 1000
BAR = 1.5
_STARTUP_TIMEOUT_S = 60.0

# A script that seeds the database with copies of one request, and creates an API key to read them. Its
# argument is a JSON object with the arguments of `seed`.
PREPARE = """
import dataclasses, django, json, os, sys
os.environ["DATABASE_TIMEOUT_S"] = "3600"  # One statement of the seeding can take minutes.
django.setup()
from benchmarks.seeding import seed
from tests.tss.simulation import SimulatedCoordinator, SYSTEM
from vaults import services
from vaults.scopes import READ_SCOPES
coordinator = SimulatedCoordinator.make()
request = coordinator.request()
coordinator.signers[0].decide(request)
key = services.generate_api_key(
    actor=SYSTEM, organisation=coordinator.organisation, name="bench", scopes=READ_SCOPES
)
made = seed(like=request, **json.loads(sys.argv[1]))
print(json.dumps({"secret": key.secret, "made": dataclasses.asdict(made)}))
"""


@dataclass
class BenchmarkCoordinator:
    """A running coordinator: its API client, and the IDs that the measured requests use."""

    api: Quorate
    ids: dict[str, str]


def main() -> None:
    """Start the services, seed both databases, and print the measurements."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--requests", type=int, default=1_000_000)
    parser.add_argument("--events", type=int, default=5_000_000)
    parser.add_argument("--per-group", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=200)
    options = parser.parse_args()
    with (
        provide_postgres(durable=True) as postgres,
        provide_redis() as redis,
        tempfile.TemporaryDirectory() as folder,
    ):
        processes = ProcessSupervisor(Path(folder))
        try:
            sizes = {"small": (SMALL, 5 * SMALL), "large": (options.requests, options.events)}
            coordinators = {
                name: _start_coordinator(name, size, options.per_group, postgres.url, redis.url, processes)
                for name, size in sizes.items()
            }
            _measure(coordinators["small"], coordinators["large"], options.rounds)
        finally:
            processes.stop()


def _start_coordinator(
    name: str, size: tuple[int, int], per_group: int, postgres: str, redis: str, processes: ProcessSupervisor
) -> BenchmarkCoordinator:
    with psycopg.connect(postgres, autocommit=True) as connection:
        connection.execute(f'CREATE DATABASE "{name}"')
    environment = {
        "DJANGO_SETTINGS_MODULE": "config.settings.production",
        "SECRET_KEY": "benchmarks only " * 4,
        "ALLOWED_HOSTS": "127.0.0.1",
        "RESPONSE_SIGNING_KEY": "5a" * 32,
        "DATABASE_URL": with_path(postgres, name),
        "REDIS_URL": redis,
        # Rate limiting is not what this benchmark measures.
        "API_RATE": "100000",
        "API_BURST": "100000",
    }
    _run(environment, "manage.py", "migrate", "--verbosity", "0")
    began = time.monotonic()
    wanted = json.dumps({"requests": size[0], "events": size[1], "per_group": per_group})
    prepared = json.loads(_run(environment, "-c", PREPARE, wanted).splitlines()[-1])
    print(f"{name}: {prepared['made']} in {time.monotonic() - began:.0f} s", flush=True)
    port = free_port()
    processes.start(f"coordinator-{name}", coordinator_command(port), environment)
    url = f"http://127.0.0.1:{port}"
    key = _response_key(url)
    return BenchmarkCoordinator(
        Quorate(f"{url}/v2", prepared["secret"], key), _ids(with_path(postgres, name))
    )


def _run(environment: dict[str, str], *arguments: str) -> str:
    return run_python(environment, arguments, f"{arguments[0]} failed")


def _response_key(url: str) -> str:
    end = time.monotonic() + _STARTUP_TIMEOUT_S
    while True:
        try:
            with urllib.request.urlopen(f"{url}/.well-known/quorate-response-key", timeout=2) as answer:  # noqa: S310
                return str(json.load(answer)["public_key"])
        except OSError:  # The server is still starting.
            if time.monotonic() > end:
                raise
            time.sleep(0.1)


def _ids(url: str) -> dict[str, str]:
    """Return the IDs of a vault, group and request from the middle of the table, and a search term."""
    query = (
        "SELECT id, target_group_id::text, vault_id::text, description FROM tss_tssrequest "
        "ORDER BY created_at OFFSET (SELECT count(*) / 2 FROM tss_tssrequest) LIMIT 1"
    )
    with psycopg.connect(url) as connection:
        row = connection.execute(query).fetchone()
    if row is None:
        raise SystemExit("The database has no seeded requests.")
    request_id, group_id, vault_id, description = row
    return {"request": request_id, "group": group_id, "vault": vault_id, "text": description.split()[1]}


CALLS: dict[str, Callable[[BenchmarkCoordinator], Any]] = {
    "list": lambda coordinator: coordinator.api.get("/requests"),
    "list, 50": lambda coordinator: coordinator.api.get("/requests", limit="50"),
    "list by update": lambda coordinator: coordinator.api.get("/requests", sort_by="updated_timestamp"),
    "list by expiry": lambda coordinator: coordinator.api.get(
        "/requests", sort_by="expires_timestamp", direction="ASC"
    ),
    "filter state (open)": lambda coordinator: coordinator.api.get("/requests", state="AwaitingApproval"),
    "filter state, by expiry": lambda coordinator: coordinator.api.get(
        "/requests", state="AwaitingApproval", sort_by="expires_timestamp", direction="ASC"
    ),
    "filter status (4 states)": lambda coordinator: coordinator.api.get(
        "/requests", status="KeyHolderConfirmationFailed"
    ),
    "filter type": lambda coordinator: coordinator.api.get("/requests", type="Recovery"),
    "filter vault": lambda coordinator: coordinator.api.get(f"/vaults/{coordinator.ids['vault']}/requests"),
    "filter vault and state": lambda coordinator: coordinator.api.get(
        f"/vaults/{coordinator.ids['vault']}/requests", state="Failed"
    ),
    "filter group": lambda coordinator: coordinator.api.get("/requests", group=coordinator.ids["group"]),
    "search, one match": lambda coordinator: coordinator.api.get("/requests", text=coordinator.ids["text"]),
    "search, a tenth matches": lambda coordinator: coordinator.api.get("/requests", text="payroll"),
    "search, no match": lambda coordinator: coordinator.api.get("/requests", text="nothing like it"),
    "next page": lambda coordinator: coordinator.api.get("/requests", after=coordinator.ids["cursor"]),
    "get": lambda coordinator: coordinator.api.get(f"/requests/{coordinator.ids['request']}"),
    "timeline": lambda coordinator: coordinator.api.get(f"/requests/{coordinator.ids['request']}/timeline"),
}


def _measure(small: BenchmarkCoordinator, large: BenchmarkCoordinator, rounds: int) -> None:
    for coordinator in (small, large):
        coordinator.ids["cursor"] = coordinator.api.get("/requests", limit="50")["pagination"]["after"]
    print(f"\n{rounds} runs after 5 warm-ups, ms{'1,000 requests':>22}{'large database':>20}")
    print(f"{'':28}{'p50':>9}{'p95':>9}{'p50':>11}{'p95':>9}{'p95 ratio':>12}")
    worst = 0.0
    for name, call in CALLS.items():
        times = {size: list[float]() for size in ("small", "large")}
        for turn in range(rounds + 5):
            for size, coordinator in (("small", small), ("large", large)):
                began = time.perf_counter()
                call(coordinator)
                if turn >= 5:
                    times[size].append((time.perf_counter() - began) * 1000)
        (p50, p95), (large_p50, large_p95) = (_percentiles(times[each]) for each in ("small", "large"))
        worst = max(worst, large_p95 / p95)
        print(f"{name:28}{p50:9.1f}{p95:9.1f}{large_p50:11.1f}{large_p95:9.1f}{large_p95 / p95:12.2f}")
    print(f"worst ratio {worst:.2f}, limit {BAR}")


def _percentiles(values: list[float]) -> tuple[float, float]:
    ordered = sorted(values)
    return ordered[len(ordered) // 2], ordered[min(len(ordered) - 1, round(0.95 * len(ordered)))]


if __name__ == "__main__":
    main()

"""Benchmark of the webhook deliveries per second of one worker process.

    .venv/bin/python -m benchmarks.webhook_throughput [--runs 3] [--seconds 60] [--endpoints 20]

It uses a durable Postgres, Redis, one Celery worker started as in docs/operators/install.md, and one receiver
process on loopback. More events than the runs deliver are stored before the worker starts, and the worker is
notified once per endpoint. The result is the median rate at the receiver, counted from the first delivery.
Each delivery is signed in three ways and logged.
"""

import argparse
import multiprocessing
import os
import statistics
import time
from multiprocessing.synchronize import Event
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from quickstart.processes import ProcessSupervisor, python_command
from tests.services import provide_postgres, provide_redis

TYPE = "mpc_vaults.created"
# The deliveries stored per second of a run. This must exceed what the machine can deliver.
SUPPLY = 1500


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--endpoints", type=int, default=20)
    options = parser.parse_args()
    rates = _measure(options.runs, options.seconds, options.endpoints)
    print(f"one worker process, {options.endpoints} endpoints, {options.seconds} s a run")
    print(f"deliveries a second: {', '.join(f'{rate:.0f}' for rate in rates)}")
    print(f"median: {statistics.median(rates):.0f}")


def _measure(runs: int, seconds: int, endpoints: int) -> list[float]:
    rates, supply = [], runs * seconds * SUPPLY
    with provide_postgres(durable=True) as postgres, provide_redis() as redis, TemporaryDirectory() as folder:
        environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "benchmarks only " * 4,
            "ALLOWED_HOSTS": "127.0.0.1",
            "RESPONSE_SIGNING_KEY": "5a" * 32,
            "DATABASE_URL": postgres.url,
            "REDIS_URL": redis.url,
            "WEBHOOK_NETWORKS": "127.0.0.0/8",
        }
        context = multiprocessing.get_context("spawn")
        arrived, done = context.Value("q", 0), context.Event()
        port = context.Queue()
        receiver = context.Process(target=_receive, args=(port, arrived, done), daemon=True)
        receiver.start()
        setup = context.Process(target=_store, args=(environment, port.get(), endpoints, supply))
        setup.start()
        setup.join()
        if setup.exitcode != 0:
            raise SystemExit("The events could not be stored.")
        processes = ProcessSupervisor(Path(folder))
        try:
            worker = python_command(
                "-m", "celery", "-A", "config", "worker", "--queues", "coordinator", "-l", "WARNING"
            )
            processes.start("worker", worker, environment)
            while arrived.value == 0:
                processes.check()
                time.sleep(0.01)
            for _ in range(runs):
                began, before = time.monotonic(), arrived.value
                time.sleep(seconds)
                rates.append((arrived.value - before) / (time.monotonic() - began))
            if arrived.value >= supply:
                raise SystemExit("All events were delivered before the run ended. Increase SUPPLY.")
            processes.check()
        finally:
            processes.stop()
            done.set()
            receiver.join()
    return rates


def _store(environment: dict[str, str], port: int, endpoints: int, deliveries: int) -> None:
    """Create an organisation with its endpoints and events, then notify the worker."""
    os.environ.update(environment)
    import django

    django.setup()
    from django.core.management import call_command
    from django.db import transaction

    from foundation.events import outbox
    from quorate.webhooks import services
    from vaults import services as vaults
    from vaults.actors import Actor

    call_command("migrate", verbosity=0)
    actor = Actor.system("benchmark")
    organisation = vaults.create_organisation(actor=actor, name="benchmark")
    rows = [
        services.create_endpoint(
            actor=actor,
            organisation=organisation,
            url=f"http://127.0.0.1:{port}/{number}",
            subscribed_events=[TYPE],
        )
        for number in range(endpoints)
    ]
    data: dict[str, Any] = {
        "data_type": "MPCVault",
        "vault_id": "00000000-0000-4000-8000-000000000001",
        "project_id": None,
        "name": "Treasury",
        "type": "Org-Controlled",
        "root_pubkeys": [],
        "created_timestamp": 1795253880434,
    }
    with transaction.atomic():
        for _ in range(deliveries // endpoints):
            outbox.emit(organisation_id=str(organisation.pk), type=TYPE, data=data)
        # Drop the thousands of queued notifications, because one per endpoint is enough.
        transaction.get_connection().run_on_commit.clear()
        for row in rows:
            outbox.notify_worker(row)


def _receive(port: Any, arrived: Any, done: Event) -> None:
    """Run a minimal HTTP server that counts requests and responds with 200 on keep-alive connections."""
    import asyncio

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = int(head.lower().split(b"content-length:")[1].split(b"\r\n")[0])
                await reader.readexactly(length)
                arrived.value += 1
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
                await writer.drain()
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()

    async def run() -> None:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        port.put(server.sockets[0].getsockname()[1])
        await asyncio.to_thread(done.wait)
        server.close()

    asyncio.run(run())


if __name__ == "__main__":
    main()

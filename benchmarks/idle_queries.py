"""Benchmark of the SQL statements that beat and a worker send while an installation has nothing to do.

    .venv/bin/python -m benchmarks.idle_queries CHECKOUT...

The installation has one vault with a key, and no chain. The nodes' requests are not counted.
"""

import sys
from pathlib import Path

from benchmarks.checkouts import running

_COUNT = """
import django, os, time
django.setup()
from django.db.backends.signals import connection_created
from config import embedded_worker

def count(execute, *arguments):
    statements.append(1)
    return execute(*arguments)

def watch(connection, **_):
    connection.execute_wrappers[:] = [count]

statements = []
connection_created.connect(watch)
embedded_worker.start()
time.sleep(15)
statements.clear()
time.sleep(60)
print(len(statements), flush=True)
os._exit(0)
"""
_PROGRAM = """
with benchmark_stack(ETHEREUM_NODES="", EMAIL_HOST="localhost", EMAIL_FROM="quorate@localhost") as stack:
    stack.main_key("Idle", sign_throughput.HOLDERS)
    stack.kill("worker")
    stack.kill("sweeper")
    serve(lambda count: int(stack.python("-c", count)))
"""

if __name__ == "__main__":
    for path in map(Path, sys.argv[1:] or ["."]):
        with running(path, _PROGRAM) as checkout:
            print(f"{checkout.ask(_COUNT)} statements a minute: {path}")

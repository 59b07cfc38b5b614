"""Fast database access for the signing and sync paths: compiled queries and batched writes.

All other code uses the plain ORM. Only the code that runs for every signature or every sync of a node may use
this package, because there a round trip and the compilation of a queryset cost more than the query itself.
That includes the API's authentication, the outbox, the audit log and the results of webhooks. A change of
hundreds of groups at once also batches its writes. `pyproject.toml` lists the permitted modules.

Each step loads one object and passes it on: `CreationContext` to create a request, `StartContext` to start
it, and `SyncRows` to answer a node. If a check needs another fact, add it to that object. The objects do not
show later writes.

The votes and messages of concurrent requests share transactions, so a signature takes fewer round trips to
Postgres under load. `tests/tss/test_database_round_trips.py` pins the count of each step.

A `CompiledQuery` compiles its queryset once. Call it with keyword arguments to get a list of rows. Pass
primary keys instead of instances, and a list for an `in` lookup. On a foreign key, write `request__id__in`
instead of `request__in`. `prefetch_related`, `values()` and a parameter of `None` raise `TypeError`.

`execute_batch` runs bound queries and `RawSql` in order, in one round trip. A batch that writes is atomic,
also outside a transaction.

To share a round trip between modules, write a generator that yields statements and receives their rows.
`gather` combines such generators in order, so pass the generator that takes a lock first. `run_batched` runs
them.

    _VOTERS = CompiledQuery(lambda request: Voter.objects.filter(request=request))


    def read_names(request_id: str) -> Batched[list[str]]:
        [voters] = yield [_VOTERS.bind(request=request_id)]
        return [voter.name for voter in voters]


    names, vault = run_batched(gather(read_names(request_id), read_vault_snapshot(vault_id)))

A batch is sent as SQL text, in which bytes become hex digits. Wrap a statement with very large bytes in
`BinarySql`, as the mailbox of ceremony messages does from 128 KiB. That statement takes its own round trip in
the same transaction.

Inside `batched_writes()`, items that are added to a `WriteQueue` wait until the outermost block ends. Then
all queues share their round trips, in this order: changes of requests, outbox events, audit events, wake-ups.
A query does not see a queued item.

`execute_deferred` sends a write with the transaction's next round trip, at the latest with its COMMIT. On
Postgres, an error in that write is therefore raised only by the later statement or the COMMIT.

`insert_sql`, `insert_if_sql` and `update_sql` build statements. They do not call `save()` or `pre_save()` and
send no signals, so `auto_now` has no effect. Set such fields yourself.

On Postgres, a statement that recurs is prepared. Behind PgBouncer nothing is prepared, because each
transaction may get another server session. On SQLite, each query runs through the ORM.

Two mechanisms speed up all database work, and callers do not see them:

* `foundation/db/connection.py` sends BEGIN and savepoint statements together with the next statement, and
  skips the connection pool's health check while the socket is quiet.
* `foundation/runtime/thread_pool.py` gives the next job of an async view to the thread that worked last,
  which still holds its connection.

They replace psycopg's plain connection in pipeline mode and `ThreadPoolExecutor`, which each gave a lower
rate of single signatures. To measure an alternative, put it into a second checkout with its own `.venv`, and
run `.venv/bin/python -m benchmarks.compare_throughput . OTHER_CHECKOUT`.

This package uses private attributes of Django's SQL compiler, and of psycopg's connection and cursor.
`requirements/run.in` therefore pins both to the tested minor version. After raising either pin, run
`bin/test --all`. `tests/test_pinned_dependencies.py` lists every such dependency.
"""

from foundation.db.batched import Batched, gather, run_batched
from foundation.db.compiled_queries import CompiledQuery, execute_batch, execute_deferred
from foundation.db.raw_sql import BinarySql, RawSql
from foundation.db.write_batch import WriteQueue, batched_writes, insert_if_sql, insert_sql, update_sql

__all__ = [
    "Batched",
    "BinarySql",
    "CompiledQuery",
    "RawSql",
    "WriteQueue",
    "batched_writes",
    "execute_batch",
    "execute_deferred",
    "gather",
    "insert_if_sql",
    "insert_sql",
    "run_batched",
    "update_sql",
]

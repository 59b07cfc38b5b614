"""Fast database access for the signing and sync paths: compiled queries and batched writes.

All other code uses the plain ORM. docs/development/database-access.md explains when and how to use this
package.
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

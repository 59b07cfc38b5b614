"""Fast database access for the signing and sync paths: compiled queries and batched writes.

All other code uses the plain ORM. docs/development/database-access.md explains when and how to use this
package.
"""

from foundation.db.compiled_queries import BoundQuery, CompiledQuery, execute_batch, execute_deferred, preload
from foundation.db.raw_sql import BinarySql, RawSql
from foundation.db.write_batch import (
    WriteQueue,
    WriteSteps,
    batched_writes,
    insert_if_sql,
    insert_sql,
    update_sql,
)

__all__ = [
    "BinarySql",
    "BoundQuery",
    "CompiledQuery",
    "RawSql",
    "WriteQueue",
    "WriteSteps",
    "batched_writes",
    "execute_batch",
    "execute_deferred",
    "insert_if_sql",
    "insert_sql",
    "preload",
    "update_sql",
]

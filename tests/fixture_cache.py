"""A cache for costly test setups. Each runs once per process, and later tests get its rows and objects
back.
"""

import copy
from collections.abc import Callable, Hashable, Iterator
from itertools import compress
from typing import Any

from django.apps import apps
from django.contrib.auth.models import Permission
from django.contrib.contenttypes.models import ContentType
from django.core.management.color import no_style
from django.db import connection, transaction
from django.db.models.sql import InsertQuery

from quorate.restore import guard

Statement = tuple[str, Any]

_FILLED_BY_MIGRATIONS = (ContentType, Permission)
# Whether new keys can sign ECDSA. It is set from the running test's `paired` marker.
PAIRED = False
# Whether the new vaults of `tests.signers` have a proved history. The `unproved` marker turns it off.
PROVED = True
_cache: dict[Hashable, tuple[Any, list[Statement]]] = {}


def cached_setup[T](make: Callable[..., T], *arguments: Hashable) -> T:
    """Return the result of `make(*arguments)` and restore the rows that it wrote. The database must be
    empty.
    """
    # Address counters belong to one database, and a test that migrates backwards changes its identity.
    key = PAIRED, guard.database_identity(), make, *arguments
    if key not in _cache:
        made = make(*arguments)
        _cache[key] = copy.deepcopy(made), dump_rows()
        return made
    made, statements = _cache[key]
    load_rows(statements)
    return copy.deepcopy(made)


def list_filled_models() -> list[Any]:
    """Return the models that have rows. Most have none, and one query for all of them finds that out."""
    models = apps.get_models(include_auto_created=True)
    tables = (connection.ops.quote_name(each._meta.db_table) for each in models)
    with connection.cursor() as cursor:
        cursor.execute("SELECT " + ", ".join(f"EXISTS (SELECT 1 FROM {each})" for each in tables))  # noqa: S608
        return list(compress(models, cursor.fetchone()))


def dump_rows() -> list[Statement]:
    return _merge_statements(list(_inserts()))


def load_rows(statements: list[Statement]) -> None:
    with transaction.atomic(), connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(*statement)


def _merge_statements(statements: list[Statement]) -> list[Statement]:
    """Merge the statements into one SQL text on Postgres, because the round trips took most of the time."""
    if connection.vendor != "postgresql":
        return statements
    with connection.cursor() as cursor:
        return [("; ".join(cursor.mogrify(*each) for each in statements), None)]


def _inserts() -> Iterator[Statement]:
    """Yield statements that restore every current row and move the sequences past those rows."""
    filled = [each for each in list_filled_models() if each not in _FILLED_BY_MIGRATIONS]
    for model in filled:
        query = InsertQuery(model)
        query.insert_values(model._meta.concrete_fields, list(model._base_manager.all()), raw=True)
        yield from query.get_compiler(connection=connection).as_sql()
    for statement in connection.ops.sequence_reset_sql(no_style(), filled):
        yield statement, None

"""A model field for hashes, which are hex text in Python and bytes in Postgres."""

from typing import TYPE_CHECKING, Any

from django.db import models
from django.db.backends.base.base import BaseDatabaseWrapper

if TYPE_CHECKING:
    # CharField is generic only in the type stubs.
    _CharField = models.CharField[str, str]
else:
    _CharField = models.CharField


class HexField(_CharField):
    """Lowercase hex text that Postgres stores as `bytea`, in half the space. SQLite stores the text."""

    def db_type(self, connection: BaseDatabaseWrapper) -> str | None:
        return "bytea" if connection.vendor == "postgresql" else super().db_type(connection)

    def get_db_prep_value(self, value: Any, connection: BaseDatabaseWrapper, prepared: bool = False) -> Any:
        value = super().get_db_prep_value(value, connection, prepared)
        return bytes.fromhex(value) if connection.vendor == "postgresql" and isinstance(value, str) else value

    def from_db_value(self, value: Any, expression: Any, connection: BaseDatabaseWrapper) -> Any:
        return value.hex() if isinstance(value, bytes) else value

"""A cache of values derived from the store. It is cleared whenever the database's revision changes."""

from collections.abc import Callable, Hashable

from signers.store.engine.database import NodeDatabase


class RevisionCache[T]:
    """A cache of at most `limit` values that stay valid until `NodeDatabase.revision` changes."""

    def __init__(self, database: NodeDatabase, limit: int = 64) -> None:
        self._database = database
        self._limit = limit
        self._revision: object = None
        self._values: dict[Hashable, T] = {}

    def get(self, key: Hashable, compute: Callable[[], T]) -> T:
        """Return the cached value for `key`, or call `compute` and cache its result. Exceptions are not
        cached.
        """
        revision = self._database.revision()
        if revision is None:
            return compute()
        if revision != self._revision:
            self._values.clear()
            self._revision = revision
        if key in self._values:
            return self._values[key]
        value = compute()
        # The value is not cached if `compute`, or another process at the same time, has written to the store.
        if self._database.revision() == revision:
            if len(self._values) >= self._limit:
                # Only the oldest value goes, because the newer ones belong to requests that are still open.
                del self._values[next(iter(self._values))]
            self._values[key] = value
        return value

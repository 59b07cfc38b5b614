"""Context ids that are added to every log line. Only ids belong here, so that no secret can be logged."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

_fields: ContextVar[Mapping[str, str] | None] = ContextVar("log fields", default=None)


def current_fields() -> dict[str, str]:
    """Return the ids for a log line that is written in the current context."""
    return dict(_fields.get() or {})


@contextmanager
def bind_ids(**ids: str) -> Iterator[None]:
    """Add `ids` to every log line written inside the block, in addition to those of enclosing blocks.

    The usual keys are request_id, node_id, tss_request_id and ceremony_id. Asyncio tasks that are started
    inside the block inherit them, and so do threads that are given a copy of the context.
    """
    token = _fields.set({**current_fields(), **ids})
    try:
        yield
    finally:
        _fields.reset(token)

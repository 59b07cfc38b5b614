"""The API key or token that a request names, which authentication leaves for the signing of the response."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from vaults.models import ApiKey, ReadToken

SCOPE_KEY = "quorate.caller"


@dataclass
class NamedCaller:
    """An entry of the ASGI scope. `row` may be unusable, and the request's signature may be invalid."""

    row: ApiKey | ReadToken | None = None
    is_looked_up: bool = False


def look_up[T: ApiKey | ReadToken](scope: Mapping[str, Any], query: Callable[[], T | None]) -> T | None:
    """Run the query for the request's caller, and remember its row. A query that fails is not repeated."""
    caller: NamedCaller = scope.get(SCOPE_KEY) or NamedCaller()
    caller.is_looked_up = True
    caller.row = row = query()
    return row

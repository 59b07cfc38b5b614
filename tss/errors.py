"""Internal exceptions of the request workflow. The errors that the API returns are in `vaults.errors`."""

from vaults.errors import ServiceError
from wire.ceremonies.envelope import EnvelopeError
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError


class StaleRowError(Exception):
    """Another transaction changed the row first, so the whole step must be retried with fresh state."""


class ItemRefused(ValueError):
    """One item of a node's request was refused. `code` is stable, and the other items are still processed."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


# These errors refuse a single item of a node's request without affecting the other items.
ITEM_ERRORS = (ItemRefused, EnvelopeError, WireError, CanonicalError, ServiceError)

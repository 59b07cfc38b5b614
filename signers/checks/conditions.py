"""What rules ask of what is signed: the same entries in policy.toml and in policies of the node's own API.

They share words and no authority (R2).
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.errors import InvalidParameters
from mpc.message_hash import MESSAGE_HASHES
from mpc.xpub import parse_path, path_text
from signers.checks.toml_file import MAX_FILE_BYTES, Table, texts
from wire.batch import PROTOCOLS, Batch, BatchItem
from wire.fields import Fields, WireError
from wire.record import Form
from wire.schemes import ECDSA


def _paths(fields: Fields, name: str) -> tuple[tuple[int, ...], ...]:
    """Texts like m/0/7, or lists of steps, as policies of the API are stored."""
    given = fields.list(name, max_length=MAX_FILE_BYTES)
    try:
        return tuple(parse_path(path_text(each) if isinstance(each, list) else str(each)) for each in given)
    except InvalidParameters as error:
        raise WireError(fields.path(name), error.detail) from None


@dataclass(frozen=True, kw_only=True)
class Signing(Table):
    """What may be signed; all entries have to allow it.

    paths: of keys, each with all keys below it; bare_digests: also messages that hide what they
    stand for (wire.opaque, R18).
    """

    schemes: Annotated[tuple[str, ...], texts(tuple(PROTOCOLS))] = tuple(PROTOCOLS)
    hash_algos: Annotated[tuple[str, ...], texts(tuple(MESSAGE_HASHES))] = tuple(MESSAGE_HASHES)
    paths: Annotated[tuple[tuple[int, ...], ...], Form(_paths, lambda paths: list(map(list, paths)))] = ((),)
    bare_digests: bool = False

    def allows(self, batch: Batch) -> bool:
        return (
            batch.scheme in self.schemes
            # Only ECDSA leaves the choice to its caller.
            and (batch.scheme != ECDSA or batch.hash in self.hash_algos)
            and (self.bare_digests or not batch.opaque)
            and all(self._reaches(item, batch) for item in batch.items)
        )

    def allows_all_of(self, other: "Signing") -> bool:
        """Whether `allows` is true of all that the other allows."""
        return (
            {*self.schemes} >= {*other.schemes}
            and ({*self.hash_algos} >= {*other.hash_algos} or ECDSA not in other.schemes)
            and self.bare_digests >= other.bare_digests
            and all(any(below[: len(path)] == path for path in self.paths) for below in other.paths)
        )

    def _reaches(self, item: BatchItem, batch: Batch) -> bool:
        # The keys of m/0 and m/1 differ by a scalar that everybody can compute: as a tweak it makes one of
        # the other. Those for payloads are not the caller's, but of the key's own taproot address.
        reached = () if item.tweaks and not batch.payloads else item.path
        return any(reached[: len(path)] == path for path in self.paths)

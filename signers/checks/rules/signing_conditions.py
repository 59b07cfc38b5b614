"""The conditions that a rule can put on a signature: scheme, hash algorithm, key path and blind signing.

Rules in policy.toml and policies of the node's own API use the same entries. They share only this syntax:
neither gives any authority to the other (R2).
"""

from dataclasses import dataclass
from typing import Annotated

from chains.schemes import ECDSA
from mpc.errors import InvalidParameters
from mpc.message_hash import MESSAGE_HASHES
from mpc.xpub import parse_path, path_text
from signers.checks.rules.toml_file import MAX_FILE_BYTES, TomlTable, text_list
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec
from wire.intents.sign_batch import PROTOCOLS, BatchItem, SignBatch


def _parse_paths(fields: FieldReader, name: str) -> tuple[tuple[int, ...], ...]:
    """Parse derivation paths. Each is a text like m/0/7, or a list of indices as the API stores it."""
    entries = fields.list(name, max_length=MAX_FILE_BYTES)
    try:
        return tuple(
            parse_path(path_text(entry) if isinstance(entry, list) else str(entry)) for entry in entries
        )
    except InvalidParameters as error:
        raise WireError(fields.path(name), error.detail) from None


@dataclass(frozen=True, kw_only=True)
class SigningConditions(TomlTable):
    """The conditions of a rule on what is signed. A batch must meet all of them.

    `paths` lists the allowed keys; each path includes all keys below it. `bare_digests` also allows blind
    signing of digests and of messages that hide their meaning (`chains/decoders/blind_signing.py`, R18).
    """

    schemes: Annotated[tuple[str, ...], text_list(tuple(PROTOCOLS))] = tuple(PROTOCOLS)
    hash_algos: Annotated[tuple[str, ...], text_list(tuple(MESSAGE_HASHES))] = tuple(MESSAGE_HASHES)
    paths: Annotated[
        tuple[tuple[int, ...], ...], Codec(_parse_paths, lambda paths: list(map(list, paths)))
    ] = ((),)
    bare_digests: bool = False

    def allows(self, batch: SignBatch) -> bool:
        """Return whether the batch meets all conditions."""
        return (
            batch.scheme in self.schemes
            # Only ECDSA lets the caller choose the hash algorithm.
            and (batch.scheme != ECDSA or batch.hash in self.hash_algos)
            and (self.bare_digests or not batch.blind_signing_reasons)
            and all(self._allows_path(item, batch) for item in batch.items)
        )

    def allows_all_of(self, other: SigningConditions) -> bool:
        """Return whether these conditions allow every batch that `other` allows."""
        return (
            {*self.schemes} >= {*other.schemes}
            and ({*self.hash_algos} >= {*other.hash_algos} or ECDSA not in other.schemes)
            and self.bare_digests >= other.bare_digests
            and all(any(below[: len(path)] == path for path in self.paths) for below in other.paths)
        )

    def _allows_path(self, item: BatchItem, batch: SignBatch) -> bool:
        """Return whether the key that would sign `item` is at or below one of the allowed paths."""
        # The keys at m/0 and m/1 differ by a scalar that anybody can compute, so a caller's tweak can turn
        # one key into another and needs the path "m". The tweaks of payloads do not come from the caller:
        # they lead to the key's own taproot address.
        reached = () if item.tweaks and not batch.payloads else item.path
        return any(reached[: len(path)] == path for path in self.paths)

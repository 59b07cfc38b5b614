"""Parser for the `import` field of a new request, in the format that `import bring` prints."""

from dataclasses import dataclass
from typing import Annotated

from tss.builders.params import ImportedKeys
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import list_of
from wire.intents.intent import CURVES, ExpectedKey
from wire.intents.key_import_export import Importer


@dataclass(frozen=True)
class KeyImportBody(Importer):
    """The importing node, and the public keys of the private keys that it imports."""

    keys: Annotated[tuple[ExpectedKey, ...], list_of(ExpectedKey, len(CURVES))]

    def check(self, fields: FieldReader) -> None:
        curves = [key.curve for key in self.keys]
        if not curves or curves != [name for name in CURVES if name in curves]:
            raise WireError(
                fields.path("keys"),
                "must list at least one key, with at most one key for each curve, in the order "
                f"{', '.join(CURVES)}",
            )

    def imported_keys(self) -> ImportedKeys:
        """Convert the body to the parameter of an Import request."""
        return ImportedKeys(Importer(self.node_id), self.keys)

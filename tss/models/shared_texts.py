"""Texts that many rows share, and the model fields that refer to them (docs/specification/protocol.md).

A column of such a field holds either its whole value or the packed form (`tss.models.packing`). Reading
always gives the whole value. The ORM writes whole values, and only `TextPacker` produces packed ones.
"""

import json
import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from django.db import models
from django.db.models import Expression, OuterRef, Subquery, lookups
from django.db.models.functions import Coalesce, Length

from tss.models import packing

if TYPE_CHECKING:
    # The fields are generic only in the type stubs.
    _TextField = models.TextField[str, str]
    _JSONField = models.JSONField[Any, Any]
else:
    _TextField, _JSONField = models.TextField, models.JSONField

logger = logging.getLogger(__name__)

# A key determines its text, so an entry is never outdated. A vault needs about three entries to sign.
_cache: dict[str, str] = {}
_MAX_CACHED = 8192


class SharedText(models.Model):
    """A text that is stored once for all rows that contain it. It is never changed or deleted.

    The rows have no foreign key to it, because every new request would then lock the same few rows.
    """

    key = models.CharField(primary_key=True, max_length=33)
    text = models.TextField()

    def __str__(self) -> str:
        return self.key


class TextPacker:
    """A packer of texts, which collects the shared parts that must be stored with them."""

    def __init__(self) -> None:
        self._shared: dict[str, str] = {}

    def pack(self, text: str, varying: Sequence[str] = ()) -> str:
        """Return the packed form of a text. An empty or already packed text is returned as it is."""
        if not text or packing.find_key(text):
            return text
        packed = packing.pack(text, varying)
        self._shared[packed.key] = packed.shared
        return packed.own

    def pack_json(self, value: Any, varying: Sequence[str]) -> str:
        """Return the packed form of a JSON value. Its members keep their order."""
        return self.pack(json.dumps(value, separators=(",", ":")), varying)

    def rows(self) -> list[SharedText]:
        """Return the rows to insert unless they exist, sorted so that two writers do not deadlock."""
        return [SharedText(key=key, text=text) for key, text in sorted(self._shared.items())]

    def cache(self) -> None:
        """Cache the shared parts, for a process that will soon read the packed texts."""
        for key, text in self._shared.items():
            _remember(key, text)


def unpack_text(stored: str) -> str:
    """Return the whole text of a column, whether or not it is packed.

    A text that cannot be unpacked is returned as it is stored. It then fails to parse like any corrupt
    document, and does not break the query that reads it together with other rows.
    """
    key = packing.find_key(stored)
    if key is None:
        return stored
    try:
        return packing.unpack(stored, _cache.get(key) or _load(key))
    except ValueError as error:
        logger.error("cannot unpack a text with the key %s; restore it from a backup: %s", key, error)
        return stored


def unpack_json(stored: str) -> Any:
    """Return the JSON value that `TextPacker.pack_json` packed, or None if it cannot be unpacked."""
    text = unpack_text(stored)
    return None if text == stored else json.loads(text)


def whole_length(field: str) -> Expression:
    """Return the SQL expression for the length of a `SharedTextField` that has no varying members."""
    shared = SharedText.objects.filter(key=OuterRef(field)).values(length=Length("text"))
    return Coalesce(Subquery(shared), Length(field))


def _load(key: str) -> str:
    text = SharedText.objects.filter(key=key).values_list("text", flat=True).first()
    if text is None or packing.compute_key(text) != key:
        raise ValueError("its row in tss_sharedtext is missing or was changed")
    return _remember(key, text)


def _remember(key: str, text: str) -> str:
    if len(_cache) >= _MAX_CACHED:
        _cache.clear()
    return _cache.setdefault(key, text)


class SharedTextField(_TextField):
    """A text field whose column may be packed. `varying` names the JSON members that rows do not share."""

    def __init__(self, *args: Any, varying: Sequence[str] = (), **kwargs: Any) -> None:
        self.varying = tuple(varying)
        super().__init__(*args, **kwargs)

    def deconstruct(self) -> Any:
        name, path, args, kwargs = super().deconstruct()
        return name, path, args, kwargs | ({"varying": self.varying} if self.varying else {})

    def from_db_value(self, value: str | None, expression: Any, connection: Any) -> str | None:
        return value and unpack_text(value)


@SharedTextField.register_lookup
class _SameText(lookups.Exact):
    """The lookup `exact`, which finds a text in both of its stored forms."""

    def as_sql(self, compiler: Any, connection: Any) -> Any:
        if not isinstance(self.rhs, str):
            return super().as_sql(compiler, connection)
        packed = packing.pack(self.rhs, self.lhs.output_field.varying)
        return compiler.compile(lookups.In(self.lhs, [self.rhs, packed.own]))


class SharedJSONField(_JSONField):
    """A field for a JSON object. Its column may hold the packed form instead, as a JSON string."""

    def from_db_value(self, value: Any, expression: Any, connection: Any) -> Any:
        stored = super().from_db_value(value, expression, connection)
        whole = unpack_json(stored) if isinstance(stored, str) else None
        return stored if whole is None else whole

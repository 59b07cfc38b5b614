"""The parser for request bodies. It uses the same strict JSON parser as all signed documents."""

from collections.abc import Mapping
from typing import IO, Any

from django.conf import settings
from rest_framework.parsers import BaseParser

from wire.canonical_json import parse_json


class StrictJsonParser(BaseParser):
    """A DRF parser that accepts composed or decomposed accents. Its CanonicalError names the bad field."""

    media_type = "application/json"

    def parse(
        self,
        stream: IO[Any],
        media_type: str | None = None,
        parser_context: Mapping[str, Any] | None = None,
    ) -> Any:
        limit: int = settings.MAX_API_BODY_BYTES
        return parse_json(stream.read(limit + 1), max_bytes=limit, compose=True)

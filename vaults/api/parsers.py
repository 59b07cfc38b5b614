"""The parser for request bodies. It uses the same strict JSON parser as all signed documents."""

from collections.abc import Mapping
from typing import IO, Any

from django.conf import settings
from rest_framework.parsers import BaseParser

from vaults.api.body_size import may_be_large, takes_large_bodies
from wire.codec.canonical_json import CanonicalError, parse_json


class StrictJsonParser(BaseParser):
    """A DRF parser that accepts composed or decomposed accents. Its CanonicalError names the bad field."""

    media_type = "application/json"

    def parse(
        self,
        stream: IO[Any],
        media_type: str | None = None,
        parser_context: Mapping[str, Any] | None = None,
    ) -> Any:
        path = parser_context["request"].path if parser_context else ""
        limit: int = settings.MAX_BODY_BYTES if takes_large_bodies(path) else settings.MAX_API_BODY_BYTES
        data = stream.read(limit + 1)
        body = parse_json(data, max_bytes=limit, compose=True)
        if len(data) > settings.MAX_API_BODY_BYTES and not may_be_large(path, body):
            raise CanonicalError(f"the document is larger than {settings.MAX_API_BODY_BYTES} bytes")
        return body

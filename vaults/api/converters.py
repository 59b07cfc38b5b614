"""The `<id:...>` URL converter for ids in API paths."""

import re

from django.urls import register_converter


class IdConverter:
    """A converter that matches UUIDs, node ids and request ids: letters, digits, "-" and "_"."""

    regex = "[0-9A-Za-z_-]{1,64}"

    def to_python(self, value: str) -> str:
        return value

    def to_url(self, value: str) -> str:
        return value


def is_id(text: str) -> bool:
    """Return whether a path segment has the syntax of an id."""
    return re.fullmatch(IdConverter.regex, text) is not None


register_converter(IdConverter, "id")

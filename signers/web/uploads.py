"""The parser of a form that may have a file in its field `file`."""

import re
from collections.abc import Mapping

from signers.web.forms import parse_form


def parse_body(body: bytes) -> dict[str, str]:
    """Return the fields of a POST. The first line of a multipart form is its boundary."""
    if not body.startswith(b"--"):
        return parse_form(body.decode(errors="replace"))
    boundary, _, parts = body.partition(b"\r\n")
    fields = {}
    for part in parts.split(b"\r\n" + boundary, 10):
        headers, _, value = part.partition(b"\r\n\r\n")
        if name := re.search(rb'; name="(\w+)"', headers):
            fields[name[1].decode()] = value.decode("latin-1" if name[1] == b"file" else "utf-8", "replace")
    return fields


def uploaded_file(form: Mapping[str, str]) -> bytes:
    return form.get("file", "").encode("latin-1", "replace")

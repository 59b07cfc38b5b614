"""The parser of a form that may have a file in its field `file`. No other field is ever written to a disk."""

import io
import re
import shutil
import weakref
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from hashlib import file_digest
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import IO

from signers.backups import file_format
from signers.web.forms import parse_form

# A kit grows by about 20 KB with each Refresh of a group of three.
MAX_KIT_BYTES = 4 << 30
MAX_FORM_BYTES = 8192
# A rule can fill policy.toml, and a browser sends up to three bytes for each of its bytes.
MAX_RULE_BYTES = 1 << 20
# A larger file goes into a temporary file that has no name, and so ends with the process.
_MEMORY_BYTES = 64 << 20
_CHUNK_BYTES = 1 << 20


@dataclass(frozen=True)
class Upload:
    """An uploaded file, which is identified by its hash."""

    hash: bytes = b""
    file: IO[bytes] = field(default_factory=io.BytesIO, compare=False, repr=False)

    def load(self) -> bytes | int:
        """Return the contents, or the descriptor of a large file that has small parts. Raises NodeError."""
        if self.file.seek(0, io.SEEK_END) > _MEMORY_BYTES:
            file_format.check_part_sizes(self.file, "the chosen file", _MEMORY_BYTES)
            return self.file.fileno()
        self.file.seek(0)
        return self.file.read()

    def read_backup(self, folder: str) -> file_format.BackupFile:
        """Copy the file into a folder, and read it as a backup. Raises NodeError."""
        self.load()
        self.file.seek(0)
        with (path := Path(folder, "the chosen file")).open("wb") as copy:
            shutil.copyfileobj(self.file, copy)
        return file_format.read(path)


class _MultipartForm(dict[str, str]):
    upload: Upload | None = None


def read_body(
    stream: io.BufferedIOBase, length: int, boundary: bytes, limit: int = MAX_FORM_BYTES
) -> tuple[bytes, Upload | None]:
    """Return the body of a POST with the hash of its file in place of that file, and the file.

    `boundary` is the line between the parts of a multipart form, and is empty for any other body.
    Raises OSError, or ValueError if the file has no end or the other fields are too large.
    """
    chunks = (stream.read(min(_CHUNK_BYTES, length - at)) for at in range(0, length, _CHUNK_BYTES))
    body, upload = next(chunks, b""), None
    if boundary and (head := re.match(rb'.*?; name="file".*?\r\n\r\n', body[:MAX_FORM_BYTES], re.DOTALL)):
        upload, rest = _read_file(body[head.end() :], chunks, b"\r\n" + boundary)
        body = head[0] + upload.hash + rest
    if len(body := body + next(chunks, b"")) > limit:
        raise ValueError("the form is too large")
    return body, upload


def _read_file(data: bytes, chunks: Iterator[bytes], boundary: bytes) -> tuple[Upload, bytes]:
    """Return the file that starts with `data` and ends at `boundary`, and what was read after it."""
    with ExitStack() as stack:
        file = stack.enter_context(SpooledTemporaryFile(_MEMORY_BYTES))
        while (end := data.find(boundary)) < 0:
            if not (chunk := next(chunks, b"")):
                raise ValueError("the file has no end")
            file.write(data[: -len(boundary)])  # A chunk may end in the middle of the boundary.
            data = data[-len(boundary) :] + chunk
        file.write(data[:end])
        file.seek(0)
        upload = Upload(file_digest(file, "sha256").hexdigest().encode(), file)
        weakref.finalize(upload, stack.pop_all().close)
    return upload, data[end:]


def parse_body(body: bytes, upload: Upload | None, boundary: bytes) -> dict[str, str]:
    """Return the fields of a result of `read_body`."""
    if not boundary:
        return parse_form(body.decode(errors="replace"))
    fields = _MultipartForm()
    fields.upload = upload
    for part in body.split(b"\r\n" + boundary, 10):
        headers, _, value = part.partition(b"\r\n\r\n")
        if name := re.search(rb'; name="(\w+)"', headers):
            fields[name[1].decode()] = value.decode(errors="replace")
    return fields


def uploaded_file(form: Mapping[str, str]) -> Upload:
    return form.upload if isinstance(form, _MultipartForm) and form.upload else Upload()

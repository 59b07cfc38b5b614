"""Functions that read the files which an operator gives to a node, with the same rules for every file."""

from pathlib import Path

from signers.errors import NodeError
from signers.platforms import files
from wire.codec.canonical_json import Json, parse_json
from wire.user_input import UserInputError, read_lines, read_text

_MAX_BYTES = 1 << 16
_MAX_PRIVATE_BYTES = 1 << 12


def read_file(path: Path, limit: int = _MAX_BYTES) -> bytes:
    """Return at most `limit` + 1 bytes of a file, so that the caller can detect one that is too large.

    Raises NodeError `unreadable`.
    """
    try:
        with path.open("rb") as file:
            return file.read(limit + 1)
    except OSError as error:
        raise NodeError("unreadable", f"cannot read {path.name}: {error.strerror}") from None


def read_private_file(path: Path) -> bytes:
    """Return the first 4 KiB of a file, after checking that only its owner has access to it.

    Raises NodeError `file_not_private` or `file_unreadable`.
    """
    try:
        with path.open("rb") as file:
            # Check the open file instead of the path, so that nobody can swap the file in between.
            if not files.is_private(file.fileno()):
                raise NodeError(
                    "file_not_private",
                    f"{path.name} is accessible to other users: restrict it with"
                    f" `{files.restrict_command(path)}`",
                )
            return file.read(_MAX_PRIVATE_BYTES)
    except OSError as error:
        raise NodeError("file_unreadable", f"cannot read {path.name}: {error.strerror}") from None


def decode_text(data: bytes, name: str) -> str:
    """Decode a file's content as text, without its byte order mark.

    `name` identifies the file in error messages. Raises NodeError `bad_encoding`.
    """
    try:
        return read_text(data)
    except UserInputError as error:
        raise NodeError("bad_encoding", f"{name} {error}") from None


def read_json(path: Path, limit: int = _MAX_BYTES) -> Json:
    """Read and parse a JSON file. Raises NodeError `unreadable`, or CanonicalError."""
    return parse_json(read_file(path, limit), max_bytes=limit)


def split_lines(data: bytes, name: str) -> list[bytes]:
    """Return the non-empty lines of an ASCII file, which may be large.

    `name` identifies the file in error messages. Raises NodeError `bad_encoding`.
    """
    try:
        return read_lines(data)
    except UserInputError as error:
        raise NodeError("bad_encoding", f"{name} {error}") from None


def exists(path: Path) -> bool:
    """Return whether a file exists. Unlike `Path.exists`, this raises OSError if that cannot be told."""
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return False
    return True

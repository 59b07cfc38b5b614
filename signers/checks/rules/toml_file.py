"""Strict parsing of the TOML files in which a node's operator writes rules. Each table becomes a record.

A misspelt entry is an error, because it must not silently widen or narrow what the node does.
"""

import tomllib
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Annotated, Any, ClassVar, Self

from signers.errors import NodeError
from signers.input_files import decode_text, exists, read_file
from wire.codec import record
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record
from wire.user_input import UserInputError, normalize_id

MAX_FILE_BYTES = 1 << 16


class TomlTable(Record):
    """The base class for a table of such a file, or for the whole file.

    `LATEST` is the newest known version of the file. If it is 2 or more, the class has a field `version`.
    """

    ALLOW_DEFAULTS: ClassVar[bool] = True
    LATEST: ClassVar[int] = 1

    @classmethod
    @lru_cache(maxsize=8)
    def from_toml(cls, text: str, name: str) -> Self:
        """Parse the text of a whole file. `name` is the file's name for error messages.

        The result is cached, because a running node reads its file before and after each sync. Raises
        NodeError bad_policy.
        """
        try:
            document = tomllib.loads(text)
        except tomllib.TOMLDecodeError as error:
            raise NodeError("bad_policy", f"{name} is not valid TOML: {error}") from None
        return parse_toml_document(document, cls)


def text_list(choices: tuple[str, ...] | None = None) -> Codec:
    """Return the codec for a list of strings, which must be among `choices` if these are given."""
    return record.texts(choices=choices, max_length=MAX_FILE_BYTES, repeated=True)


def id_list() -> Codec:
    """Return the codec for a list of vault or organisation ids, which it normalises. "*" means all."""

    def read(fields: FieldReader, name: str) -> tuple[str, ...]:
        path, entries = fields.path(name), text_list().read(fields, name)
        return tuple(
            "*" if text.strip() == "*" else _parse_id(text, f"{path}[{position}]")
            for position, text in enumerate(entries)
        )

    return Codec(read, list)


def _parse_id(text: str, path: str) -> str:
    try:
        return normalize_id(text)
    except UserInputError as error:
        raise WireError(path, f"{text} {error}") from None


TomlId = Annotated[
    str, Codec(lambda fields, name: _parse_id(FieldReader.text(fields, name), fields.path(name)))
]


def table_list(record_class: type[Record], name: str) -> Codec:
    """Return the codec for an array of TOML tables, `[[name]]`, each of which is parsed as `record_class`."""

    def read(fields: FieldReader, name: str) -> tuple[Record, ...]:
        path, entries = fields.path(name), fields.take(name)
        if not isinstance(entries, list) or not all(isinstance(entry, Mapping) for entry in entries):
            raise WireError(path, f"must be a list of [[{name}]] tables")
        return tuple(
            record_class.from_json(entry, f"{path}[{position}]") for position, entry in enumerate(entries)
        )

    return Codec(read, name=name)


def read_toml[T: TomlTable](path: Path, record_class: type[T]) -> T | None:
    """Read and parse a TOML file as `record_class`, or return None if the file does not exist.

    Raises NodeError bad_policy, which names the faulty entry.
    """
    if not exists(path):
        return None
    try:
        data = read_file(path, MAX_FILE_BYTES)
        if len(data) > MAX_FILE_BYTES:
            raise NodeError("too_large", f"{path.name} is larger than {MAX_FILE_BYTES} bytes")
        text = decode_text(data, path.name)
    except NodeError as error:
        raise NodeError("bad_policy", error.message) from None
    return record_class.from_toml(text, path.name)


def parse_toml_document[T: TomlTable](document: Mapping[str, Any], record_class: type[T]) -> T:
    """Check the `version` of a parsed TOML document, and convert the document to `record_class`.

    Raises NodeError bad_policy.
    """
    entries = dict(document)
    version = entries.get("version")
    if type(version) is not int or not 1 <= version <= record_class.LATEST:
        raise NodeError(
            "bad_policy", f"version: must be {' or '.join(map(str, range(1, record_class.LATEST + 1)))}"
        )
    if record_class.LATEST == 1:
        del entries["version"]
    try:
        return record_class.from_json(entries)
    except ValueError as error:
        raise NodeError("bad_policy", str(error)) from None

"""Parser and writer for the coordinator's environment file, which systemd, shells and Quorate all read.

systemd reads it with EnvironmentFile=, and a shell with `set -a; . FILE`. Only syntax that all three
interpret in the same way is accepted: NAME=VALUE lines with a plain or quoted value, comments and blank
lines.
"""

import os
import re
import secrets
from collections.abc import Mapping
from pathlib import Path

DEFAULT = Path("/etc/quorate/site.env")

_NAME = r"[A-Za-z_][A-Za-z0-9_]*"
# Other unquoted characters are special to a shell but not to systemd.
_PLAIN = re.compile(r"[A-Za-z0-9_@%+=:,./?\[\]-]*")
_SINGLE = re.compile(r"'([^'\n]*)'")
# In double quotes, shells and systemd share four escapes. A shell would expand an unescaped $ or backtick.
_DOUBLE = re.compile(r'"((?:[^"\\$`\n]|\\["\\$`])*)"')
_ESCAPE = re.compile(r'(["\\$`])')


class EnvironmentFileError(ValueError):
    """An error in reading or writing the file. The message says where and why, but never shows a value."""


def read(path: Path) -> dict[str, str]:
    """Read and parse the file at `path`. Raises EnvironmentFileError."""
    return parse(read_text(path), str(path))


def parse(text: str, name: str) -> dict[str, str]:
    """Return the variables in `text`.

    `name` identifies the file in error messages. Raises EnvironmentFileError.
    """
    if text.startswith("\ufeff"):
        raise EnvironmentFileError(f"{name} starts with a byte order mark: save it as UTF-8 without one.")
    values: dict[str, str] = {}
    for number, line in enumerate(text.split("\n"), start=1):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        variable, equals, value = line.partition("=")
        if not equals or not re.fullmatch(_NAME, variable):
            raise EnvironmentFileError(
                f"{name}, line {number}: the line must have the form NAME=VALUE, without spaces around the"
                " equals sign."
            )
        if variable in values:
            raise EnvironmentFileError(f"{name}, line {number}: {variable} is set more than once.")
        values[variable] = _unquote(value.rstrip(), f"{name}, line {number}: {variable}")
    return values


def set_variables(text: str, values: Mapping[str, str]) -> str:
    """Return `text` with `values` set. Existing lines are replaced in place, and new ones are appended."""
    missing = dict(values)
    lines = []
    # `splitlines` would also split at characters such as a form feed, which `parse` and shells do not.
    for line in text.removesuffix("\n").split("\n") if text else ():
        variable = line.partition("=")[0]
        lines.append(f"{variable}={_quote(variable, missing.pop(variable))}" if variable in missing else line)
    lines += [f"{variable}={_quote(variable, value)}" for variable, value in missing.items()]
    return "\n".join(lines) + "\n"


def write(path: Path, text: str, *, mode: int = 0o600) -> None:
    """Write `text` to `path` atomically. By default only the owner can read the file.

    A file that is already correct is not touched, because setup restarts the services after a change. Raises
    EnvironmentFileError.
    """
    partial = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    try:
        if path.is_file() and (path.read_bytes(), path.stat().st_mode & 0o777) == (text.encode(), mode):
            return
        path.parent.mkdir(parents=True, exist_ok=True)
        try:
            with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                file.write(text.encode())
                os.fchmod(file.fileno(), mode)
                file.flush()
                os.fsync(file.fileno())
            partial.replace(path)
        finally:
            partial.unlink(missing_ok=True)
    except OSError as error:
        raise EnvironmentFileError(f"Cannot write {path}: {error.strerror}.") from None


def read_text(path: Path) -> str:
    """Return the file's text. Raises EnvironmentFileError."""
    try:
        # A byte order mark stays, and `parse` refuses it: a shell would take it for a part of the first line.
        return path.read_text("utf-8")
    except OSError as error:
        raise EnvironmentFileError(f"Cannot read {path}: {error.strerror}.") from None
    except UnicodeDecodeError:
        raise EnvironmentFileError(f"Cannot read {path}: save the file as UTF-8.") from None


def _unquote(value: str, where: str) -> str:
    if _PLAIN.fullmatch(value):
        return value
    if single := _SINGLE.fullmatch(value):
        return single[1]
    if double := _DOUBLE.fullmatch(value):
        return re.sub(r"\\(.)", r"\1", double[1])
    raise EnvironmentFileError(
        f"{where} must be in 'single quotes', or shells and systemd would read different values."
    )


def _quote(variable: str, value: str) -> str:
    if not value.isprintable():
        raise EnvironmentFileError(f"{variable} must be one line of printable characters.")
    return value if _PLAIN.fullmatch(value) else '"' + _ESCAPE.sub(r"\\\1", value) + '"'

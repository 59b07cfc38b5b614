"""The proxy and CA variables that the desktop app keeps, because a start at login does not get them."""

import logging
import os
from pathlib import Path

from signers.ca_paths import NETWORK_VARIABLES, is_overridden
from signers.errors import NodeError
from signers.input_files import decode_text, read_private_file
from signers.store.engine.encryption import write_private_text

_FILE = "network.env"


def read_overrides(app_folder: Path) -> dict[str, str]:
    """Return the kept variables by name. Raises NodeError."""
    path, kept = app_folder / _FILE, {}
    text = decode_text(read_private_file(path), _FILE) if os.path.exists(path) else ""
    for number, line in enumerate(map(str.strip, text.splitlines()), start=1):
        name, equals, value = map(str.strip, line.partition("="))
        if equals and name.upper() in NETWORK_VARIABLES and "\0" not in value:
            kept[name.upper()] = value.strip("\"'")
        elif line and not line.startswith("#"):
            # The line is not quoted, because it may contain the proxy's password.
            raise NodeError(
                "bad_network_file",
                f"line {number} of {path} must set HTTPS_PROXY, NO_PROXY, SSL_CERT_FILE or SSL_CERT_DIR",
            )
    return kept


def apply_overrides(app_folder: Path, *, keep: bool = False) -> None:
    """Set the kept variables that this process was not started with. With `keep`, also keep its own.

    A damaged file causes only a warning, because it must not stop a freeze or a rejection.
    """
    try:
        kept = read_overrides(app_folder)
        os.environ.update(wanted := kept | _read_environment())
        if keep and wanted != kept:
            partial = (app_folder / _FILE).with_suffix(".new")
            partial.unlink(missing_ok=True)
            write_private_text(partial, "\n".join(f"{name}={value}" for name, value in wanted.items()))
            partial.replace(app_folder / _FILE)
    except NodeError as error:
        logging.getLogger("quorate.app").warning("event=network_settings_unused detail=%s", error.message)


def describe_overrides(app_folder: Path) -> str:
    """Return a sentence about the kept variables, without their values, or "" if there are none."""
    try:
        names = ", ".join(read_overrides(app_folder))
    except NodeError as error:
        return f"The kept network settings are not used: {error.message}."
    return names and f"Quorate Signer has kept these settings from an earlier start: {names}."


def forget_overrides(app_folder: Path) -> None:
    """Let the next start use the system's settings."""
    (app_folder / _FILE).unlink(missing_ok=True)


def _read_environment() -> dict[str, str]:
    # The lower-case names take precedence, and so come last.
    found = {name.upper(): os.environ[name] for name in sorted(NETWORK_VARIABLES) if is_overridden(name)}
    for name in found.keys() & {"SSL_CERT_FILE", "SSL_CERT_DIR"}:
        found[name] = os.pathsep.join(map(os.path.abspath, found[name].split(os.pathsep)))
    return found

"""The desktop of Linux, where a systemd user unit starts the app at login. The node uses no key store."""

import os
from collections.abc import Sequence
from pathlib import Path

from signers.platforms.key_store import KeyStore
from signers.platforms.system_tools import run_tool
from signers.platforms.systemd_quoting import format_exec_start

KEY_STORE: KeyStore | None = None
# OpenSSL reads the system's trusted certificates by itself.
VERIFIES_CERTIFICATES = False

_UNIT = """\
[Unit]
Description=Quorate: signer node and its page

[Service]
ExecStart={command}
UMask=0077
Restart=on-failure
RestartSec=30

[Install]
WantedBy=default.target
"""


def add_login_item(name: str, command: Sequence[str]) -> None:
    """Run `command` from this user's next login on. An item with the same name is replaced."""
    path = _unit_path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_suffix(".partial")
    partial.write_text(_UNIT.format(command=format_exec_start(command)), encoding="utf-8")
    partial.replace(path)
    run_tool("systemctl", "--user", "enable", path.name)


def remove_login_item(name: str) -> None:
    """Remove an existing item, without stopping its process."""
    path = _unit_path(name)
    run_tool("systemctl", "--user", "disable", path.name)
    path.unlink()


def _unit_path(name: str) -> Path:
    return Path(
        os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", "systemd/user", f"{name}.service"
    )


def find_default_folder() -> Path:
    """Return the folder that contains the node unless the holder names another."""
    return Path.home() / ".quorate"


def exclude_from_backups(*folders: Path) -> None:
    """Do nothing, because Linux has no standard backup program."""


def read_machine_id() -> str:
    """Return an id that differs between computers, or "" in a container, whose id changes with its image."""
    path, is_container = (
        Path("/etc/machine-id"),
        any(map(os.path.exists, ("/.dockerenv", "/run/.containerenv"))),
    )
    return path.read_text().strip() if path.exists() and not is_container else ""


def find_browser_command(page: Path) -> list[str]:
    """Return the command that opens a file in the program for http links, or [] if that is unknown."""
    entry = os.fsdecode(run_tool("xdg-mime", "query", "default", "x-scheme-handler/http")).strip()
    return ["gtk-launch", entry, page.as_uri()] if entry else []

"""The desktop of Windows, with the Data Protection API (DPAPI) and the Task Scheduler."""

import ctypes
import os
import subprocess
import sys
import tempfile
import winreg
from collections.abc import Callable, Sequence
from ctypes import byref
from ctypes.wintypes import DWORD, LPVOID
from html import escape
from pathlib import Path

from signers.platforms import windows_api as api
from signers.platforms.key_store import KeyStore
from signers.platforms.system_tools import run_tool

assert sys.platform == "win32"  # noqa: S101 - mypy skips the rest of the module on other platforms

VERIFIES_CERTIFICATES = True

_UI_FORBIDDEN = 1
_IS_PROTOCOL, _EXECUTABLE = 0x1000, 2  # ASSOCF_IS_PROTOCOL and ASSOCSTR_EXECUTABLE
# By default, a task has a low priority, does not run on battery, and is stopped after three days. Only an
# administrator may create a logon trigger that names no user.
_TASK = """\
<?xml version="1.0" ?>
<Task version="1.2" xmlns="http://schemas.microsoft.com/windows/2004/02/mit/task">
  <Triggers><LogonTrigger><UserId>{user}</UserId></LogonTrigger></Triggers>
  <Principals>
    <Principal id="Holder"><UserId>{user}</UserId><LogonType>InteractiveToken</LogonType></Principal>
  </Principals>
  <Settings>
    <DisallowStartIfOnBatteries>false</DisallowStartIfOnBatteries>
    <StopIfGoingOnBatteries>false</StopIfGoingOnBatteries>
    <ExecutionTimeLimit>PT0S</ExecutionTimeLimit>
    <Priority>5</Priority>
    <RestartOnFailure><Interval>PT1M</Interval><Count>255</Count></RestartOnFailure>
  </Settings>
  <Actions Context="Holder">
    <Exec><Command>"{program}"</Command><Arguments>{arguments}</Arguments></Exec>
  </Actions>
</Task>
"""


class _Blob(ctypes.Structure):
    _fields_ = (("size", DWORD), ("data", LPVOID))


class Dpapi:
    """Encryption under the user's Windows login. A reference is the encrypted secret itself."""

    name = "DPAPI"

    def save(self, secret: bytes) -> bytes:
        return _transform(api.CryptProtectData, secret)

    def load(self, reference: bytes) -> bytes:
        return _transform(api.CryptUnprotectData, reference)

    def delete(self, reference: bytes) -> None:
        """Do nothing, because Windows keeps no copy."""


KEY_STORE: KeyStore | None = Dpapi()


def _transform(function: Callable[..., object], data: bytes) -> bytes:
    buffer = ctypes.create_string_buffer(data)
    source, result = _Blob(len(data), ctypes.addressof(buffer)), _Blob()
    function(byref(source), None, None, None, None, _UI_FORBIDDEN, byref(result))
    try:
        return ctypes.string_at(result.data, result.size)
    finally:
        api.LocalFree(result.data)


def add_login_item(name: str, command: Sequence[str]) -> None:
    program = Path(command[0])
    # python.exe would open a console window.
    program = program.with_name("pythonw.exe") if program.name == "python.exe" else program
    arguments = subprocess.list2cmdline(command[1:])
    task = _TASK.format(user=api.current_user(), program=escape(str(program)), arguments=escape(arguments))
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "task.xml")
        # ASCII means the same in whatever code page schtasks assumes.
        path.write_text(task, encoding="ascii", errors="xmlcharrefreplace")
        _run_schtasks("/create", "/tn", name, "/xml", str(path), "/f")


def remove_login_item(name: str) -> None:
    _run_schtasks("/delete", "/tn", name, "/f")


def _run_schtasks(*arguments: str) -> None:
    # Without a full path, Windows would look in the working folder first.
    run_tool(str(Path(os.environ["SYSTEMROOT"], "System32", "schtasks.exe")), *arguments)


def find_default_folder() -> Path:
    """Return a folder that does not roam with the profile, unless an older release has created the node."""
    local = Path(os.environ.get("LOCALAPPDATA") or Path.home() / "AppData/Local", ".quorate")
    older = Path.home() / ".quorate"
    return older if (older / "node").exists() and not (local / "node").exists() else local


def exclude_from_backups(*folders: Path) -> None:
    """Do nothing, because the default folder is outside the roaming profile."""


def read_machine_id() -> str:
    with winreg.OpenKey(winreg.HKEY_LOCAL_MACHINE, r"SOFTWARE\Microsoft\Cryptography") as key:
        return str(winreg.QueryValueEx(key, "MachineGuid")[0])


def find_browser_command(page: Path) -> list[str]:
    program = ctypes.create_unicode_buffer(1024)
    failed = api.AssocQueryString(_IS_PROTOCOL, _EXECUTABLE, "http", "open", program, byref(DWORD(1024)))
    return [] if failed else [program.value, str(page)]

"""Helpers for tests that run on Linux, and under Wine by bin/campaign windows."""

import argparse
import ctypes
import subprocess
import sys

from click.testing import CliRunner

from signers.cli import main
from signers.platforms import files

IS_WINDOWS = sys.platform == "win32"


def signer(state, *arguments):
    return CliRunner().invoke(main, ["--state", str(state), *map(str, arguments)])


def set_mode(path, mode):
    """Change a file's mode. On Windows, any right for the group or others lets everybody read the file."""
    if IS_WINDOWS:
        set_security(path, "D:P(A;;FA;;;{user})" + ("(A;;FR;;;WD)" if mode & 0o077 else ""))
    else:
        path.chmod(mode)


def has_mode(path, mode):
    """Return whether a file has this private mode, or on Windows a private ACL."""
    return files.is_private(path) if IS_WINDOWS else path.stat().st_mode & 0o777 == mode


def set_security(path, sddl):
    """Set the ACL of a Windows file from its text form."""
    from signers.platforms import windows_api as api

    with api.allocated() as descriptor:
        api.ConvertStringToSecurityDescriptor(
            sddl.format(user=api.current_user()), 1, ctypes.byref(descriptor), None
        )
        assert ctypes.windll.advapi32.SetFileSecurityW(str(path), 4, descriptor)


class SecurityTool:
    """A model of Apple's security(1), to replace `subprocess.run`. `items` is the keychain."""

    def __init__(self):
        self.items, self.command_lines, self.is_locked = {}, [], False

    def __call__(self, arguments, *, input, **_):
        assert arguments[0] == "/usr/bin/security"
        self.command_lines.append(" ".join(arguments))
        if arguments[1:] != ("-i",):
            return subprocess.CompletedProcess(arguments, *self._run(*arguments[1:]))
        assert input.endswith(b"\n")
        self._run(*input.decode().split())
        # The manual promises no exit status for the interactive mode, so the model reports no failure.
        return subprocess.CompletedProcess(arguments, 0, b"", b"")

    def _run(self, command, *words):
        parser = argparse.ArgumentParser()
        parser.add_argument("-a", required=True)
        parser.add_argument("-s", required=True)
        parser.add_argument("-w", action="store" if command == "add-generic-password" else "store_true")
        options = parser.parse_args(words)
        item = options.s, options.a
        if self.is_locked:
            return 36, b"", b"security: User interaction is not allowed.\n"
        if command == "add-generic-password":
            self.items.setdefault(item, options.w)
        elif item not in self.items:
            return 44, b"", b"security: The specified item could not be found in the keychain.\n"
        elif command == "find-generic-password":
            return 0, f"{self.items[item]}\n".encode() if options.w else b"attributes:\n", b""
        else:
            assert command == "delete-generic-password"
            del self.items[item]
        return 0, b"", b""

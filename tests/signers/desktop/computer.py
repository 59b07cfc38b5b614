"""A holder's computer, on which the real `app` command runs.

Its browser, its systemctl and its notify-send are scripts that only record their arguments.
"""

import hashlib
import os
import shutil
import signal
import subprocess
from contextlib import contextmanager, suppress

from quickstart.processes import ROOT, python_command
from tests.services.server import free_port
from tests.waiting import wait_for

_PATIENCE_S = 120
_EXAMPLE_PASSWORD = "quorate-backup-7GQ2-M0XD-94KT-HB1W-ZE5R-C8NA-3VJ6"


def take_password(page):
    """Return the backup password on a page, and put the manual's example in its place for screenshots."""
    shown = page.locator(".backup-password strong")
    password = shown.inner_text()
    shown.evaluate("(line, text) => line.textContent = text", _EXAMPLE_PASSWORD)
    return password


def install(platform, folder, *options):
    """Build a bundle, compare its hash, and return the unpacked folder."""
    digest, name = subprocess.check_output(
        [ROOT / "bin/bundle", platform, "--to", folder, *options], text=True
    ).split()
    assert hashlib.sha256((folder / name).read_bytes()).hexdigest() == digest
    shutil.unpack_archive(folder / name, folder / "Zoë's programs")
    return folder / "Zoë's programs/Quorate Signer"


class Computer:
    def __init__(self, home, **environment):
        self.home, self.port, self.processes = home, free_port(), []
        self.state = home / ".quorate" / "node"
        self.program = python_command("-m", "signers")
        self._tools = home / "tools"
        self._tools.mkdir(parents=True)
        for name in ("browser", "systemctl", "notify-send"):
            (self._tools / name).write_text('#!/bin/sh\necho "$@" >> "$0.calls"\n')
            (self._tools / name).chmod(0o700)
            (self._tools / f"{name}.calls").touch()
        self._environment = environment | {
            "HOME": str(home),
            "BROWSER": "browser",
            "PATH": f"{self._tools}{os.pathsep}{os.defpath}",
        }

    def calls(self, tool):
        return (self._tools / f"{tool}.calls").read_text().splitlines()

    def click_notifications(self):
        """Let notify-send report a click on each further notification."""
        with (self._tools / "notify-send").open("a") as script:
            script.write("echo default\n")

    def run(self, command):
        self.processes.append(
            subprocess.Popen(
                command, cwd=ROOT, env=self._environment, stdin=subprocess.DEVNULL, start_new_session=True
            )
        )
        return self.processes[-1]

    def start_app(self):
        """Start the app as a double click does, and return the address that it gives to the browser."""
        before = len(self.calls("browser"))
        self.run([*self.program, "app", "--port", str(self.port)])
        return wait_for(lambda: self.calls("browser")[before:], "the browser", _PATIENCE_S)[0]

    @contextmanager
    def asleep(self):
        """Stop the app during the block without closing its connections, as closing the lid does."""
        os.killpg(self.processes[0].pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(self.processes[0].pid, signal.SIGCONT)

    def close(self):
        """Cut the power."""
        for process in self.processes:
            # The group also has the standby process, which would restart the app.
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

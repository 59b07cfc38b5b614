"""The restart after a crash: a second process, which has no key, waits for the app's end and takes over.

No service manager watches an app that a double click has started, and Windows' Task Scheduler restarts only
a task that could not be started.
"""

import os
import subprocess
import time
from collections.abc import Sequence

from signers.platforms.program import own_command

# The pause limits a loop of crashes. It also lets a logout or a service manager end the standby first.
_PAUSE_S = 5


def start_standby(arguments: Sequence[str]) -> subprocess.Popen[bytes]:
    """Start a process that calls `wait_for_crash`. The app must kill it before it quits."""
    # PyInstaller otherwise assumes that the process ends before its parent, and shares its library path.
    environment = os.environ | {"PYINSTALLER_RESET_ENVIRONMENT": "1"}
    return subprocess.Popen([*own_command(), *arguments], stdin=subprocess.PIPE, env=environment)


def wait_for_crash() -> None:
    """Return after the app has ended, which closes the standby's input."""
    os.read(0, 1)
    time.sleep(_PAUSE_S)

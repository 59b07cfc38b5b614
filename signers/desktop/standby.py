"""The restart after a crash: a second process, which has no key, waits for the app's end and takes over.

No service manager watches an app that a double click has started, and Windows' Task Scheduler restarts only
a task that could not be started.
"""

import os
import subprocess
import time
from collections.abc import Sequence

from signers.ca_paths import NETWORK_VARIABLES
from signers.errors import NodeError
from signers.platforms.program import own_command

# The pause limits a loop of crashes. It also lets a logout or a service manager end the standby first.
_PAUSE_S = 5
# An app that keeps crashing just after its start is not restarted for ever.
_QUICK_S, _MAX_QUICK_CRASHES = 60, 3


def start_standby(arguments: Sequence[str]) -> subprocess.Popen[bytes]:
    """Start a process that calls `wait_for_crash`. The app must kill it before it quits."""
    # PyInstaller otherwise assumes that the process ends before its parent, and shares its library path.
    environment = os.environ | {"PYINSTALLER_RESET_ENVIRONMENT": "1"}
    # The standby reads the kept variables itself, because the holder may remove them in the meantime.
    environment = {name: value for name, value in environment.items() if name not in NETWORK_VARIABLES}
    return subprocess.Popen([*own_command(), *arguments], stdin=subprocess.PIPE, env=environment)


def wait_for_crash(earlier: int) -> int:
    """Wait until the app's end closes the input, and return the number of quick crashes in a row.

    Raises NodeError `keeps_crashing`.
    """
    started = time.monotonic()
    os.read(0, 1)
    crashes = earlier + 1 if time.monotonic() - started < _QUICK_S else 0
    if crashes > _MAX_QUICK_CRASHES:
        raise NodeError("keeps_crashing", "the app crashes just after each start, and is not restarted")
    time.sleep(_PAUSE_S)
    return crashes

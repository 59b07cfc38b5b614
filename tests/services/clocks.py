"""A fake clock for child processes, which a test can set while they run. It uses Debian's libfaketime."""

import atexit
import shutil
import tempfile
from pathlib import Path

from tests.network_guard import sitecustomize
from tests.services import programs

# Python sleeps until a time on the monotonic clock, which fails under libfaketime.
_SLEEP = "import select, time\ntime.sleep = lambda seconds: select.select([], [], [], seconds) and None\n"


class Clock:
    """A wall clock that is correct until it is set. The monotonic clock is not affected."""

    def __init__(self) -> None:
        folder = Path(tempfile.mkdtemp(prefix="quorate-clock-"))
        atexit.register(shutil.rmtree, folder, ignore_errors=True)
        folder.chmod(0o755)  # servers run as somebody else
        # Python imports only one file of this name, so this file also has the network guard.
        (folder / "sitecustomize.py").write_text(Path(sitecustomize.__file__).read_text() + _SLEEP)
        self._file = folder / "clock"
        self.set(0)

    def set(self, seconds: int) -> None:
        """Set how many seconds the clock is ahead. The change takes effect within a second."""
        written = self._file.with_suffix(".new")
        written.write_text(f"{seconds:+d}\n")
        written.replace(self._file)

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables that make a process use this clock."""
        return {
            # Preload libc for its malloc. The malloc of Redis reads the time before libfaketime is ready, and
            # hangs.
            "LD_PRELOAD": f"{programs.faketime()}:libc.so.6",
            "FAKETIME_TIMESTAMP_FILE": str(self._file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "PYTHONPATH": str(self._file.parent),
        }

    def command(self, command: list[str]) -> list[str]:
        """Wrap a server's command line so that it uses this clock."""
        return ["env", *(f"{name}={value}" for name, value in self.environment.items()), *command]

"""Supervision of child processes that never outlive their parent. Each child has its own log file."""

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from product import KEEP_ALIVE_S
from quickstart.errors import DemoFailed

ROOT = Path(__file__).resolve().parent.parent
_PR_SET_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None, use_errno=True)
STOP_GRACE_S = 8.0
# The Python interpreter for child processes. Tests replace it with the product's interpreter, because their
# own environment has packages that users do not have.
interpreter = sys.executable


class ProcessDied(Exception):
    """An unexpected exit of a child process. The message names the child and quotes the end of its log."""


@dataclass
class ChildProcess:
    """A child process, with the arguments and environment needed to restart it."""

    name: str
    arguments: tuple[str, ...]
    environment: Mapping[str, str]
    log: Path
    process: subprocess.Popen[bytes]

    @property
    def pid(self) -> int:
        return self.process.pid

    @property
    def running(self) -> bool:
        return self.process.poll() is None

    def log_tail(self, lines: int = 15) -> str:
        text = self.log.read_text(errors="replace") if self.log.exists() else ""
        return "\n".join(text.splitlines()[-lines:])


class ProcessSupervisor:
    """The children of this process. `stop` ends them all, as does the kernel if this process is killed."""

    def __init__(self, log_dir: Path) -> None:
        log_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._log_dir = log_dir
        self.children: dict[str, ChildProcess] = {}

    def start(
        self,
        name: str,
        arguments: Sequence[str],
        environment: Mapping[str, str] | None = None,
        *,
        orphan_signal: signal.Signals = signal.SIGKILL,
    ) -> ChildProcess:
        """Start a child with `environment` added to this process's, and log its output to `name`.log.

        The child gets `orphan_signal` if this process exits without stopping it.
        """
        log = self._log_dir / f"{name}.log"
        with log.open("ab") as output:
            process = subprocess.Popen(
                list(arguments),
                cwd=ROOT,
                env={**os.environ, **(environment or {})},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                preexec_fn=partial(die_with_parent, orphan_signal),
            )
        child = ChildProcess(name, tuple(arguments), dict(environment or {}), log, process)
        self.children[name] = child
        return child

    def kill(self, name: str) -> None:
        """Kill a child and stop supervising it."""
        child = self.children.pop(name)
        child.process.kill()
        child.process.wait()

    def restart(self, name: str) -> ChildProcess:
        """Start a child again after it has exited."""
        child = self.children[name]
        return self.start(name, child.arguments, child.environment)

    def check(self) -> None:
        """Raise ProcessDied if a child has exited."""
        for child in self.children.values():
            if not child.running:
                raise ProcessDied(
                    f"The process {child.name} exited with status {child.process.returncode}. "
                    f"The last lines of {child.log} are:\n{child.log_tail()}"
                )

    def wait_for(self, probe: Callable[[], Any], description: str, seconds: float) -> Any:
        """Poll `probe` until it returns a true value, and return that value. Raises DemoFailed."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.check()
            if value := probe():
                return value
            time.sleep(0.1)
        raise DemoFailed(
            f"Timed out after {seconds:.0f} seconds waiting for {description}. The logs are in"
            f" {self._log_dir}."
        )

    def stop(self) -> None:
        """Send SIGTERM to all children, and kill those that are still running after the grace period."""
        alive = [child for child in self.children.values() if child.running]
        for child in reversed(alive):
            child.process.terminate()
        deadline = time.monotonic() + STOP_GRACE_S
        for child in alive:
            try:
                child.process.wait(max(0.0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                # The child leads its own process group, which includes any workers that it has started.
                os.killpg(child.pid, signal.SIGKILL)
                child.process.wait()


def python_command(*arguments: str) -> tuple[str, ...]:
    """Return the process arguments that run `arguments` with the product's interpreter."""
    return (interpreter, *arguments)


def coordinator_command(port: int, *options: str) -> tuple[str, ...]:
    """Return the process arguments of a coordinator on loopback, with further `options` for uvicorn."""
    return python_command(
        *("-m", "uvicorn", "config.asgi:application", "--host", "127.0.0.1", "--port", str(port)),
        *("--no-access-log", "--timeout-keep-alive", str(KEEP_ALIVE_S), *options),
    )


def run_python(environment: Mapping[str, str], arguments: Sequence[str], failure: str) -> str:
    """Run Python with `environment` added to this process's, and return its output. Raises DemoFailed."""
    result = subprocess.run(
        python_command(*arguments),
        cwd=ROOT,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    if result.returncode != 0:
        raise DemoFailed(f"{failure}:\n{result.stderr.strip()}")
    return result.stdout


def die_with_parent(number: signal.Signals = signal.SIGKILL) -> None:
    """Make the kernel send this process a signal when its parent exits, for whatever reason."""
    # This runs in the child, before exec.
    _LIBC.prctl(_PR_SET_PDEATHSIG, number)
    # Restore the default handlers, because an ignored signal would stay ignored after exec.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)

"""The key command, which fetches the node's key from systemd-creds with a TPM, a cloud KMS or OpenBao.

The command runs without a shell, so nothing in its arguments is expanded. For a pipe, name a shell: `sh -c
'... | base64 -d'`. The command must print what a key file holds. It has no standard input and no terminal.
"""

import os
import re
import subprocess
import time
from typing import IO, cast

from signers.errors import NodeError
from signers.platforms import processes
from signers.store.engine.encryption import UnlockSecret, parse_key
from signers.threads import start_thread

# This is long enough to log in to a KMS on the other side of the world and fetch the key.
TIMEOUT_S = 30.0
_MAX_OUTPUT = 4096
# This matches keys and tokens, in hex or base64, that the command's error output may quote.
_SECRET = re.compile(r"[0-9A-Za-z+=]{32,}")


def run_key_command(command: str) -> UnlockSecret:
    """Run `command`, and return the key that it prints. Raises NodeError: bad_key_command,
    key_command_failed, bad_key.
    """
    try:
        arguments = processes.split_command(command)
    except ValueError as error:
        raise NodeError("bad_key_command", f"the key command cannot be parsed: {error}") from None
    if not arguments:
        raise NodeError("bad_key_command", "the key command is empty")
    name = os.path.basename(arguments[0])
    try:
        process = processes.ChildProcess(arguments, subprocess.PIPE)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "the command contains an invalid character"
        raise NodeError("key_command_failed", f"the key command {name} cannot be started: {reason}") from None
    try:
        output, errors = _read_output(process, name)
    except BaseException:
        process.kill()
        process.wait()
        raise
    if process.returncode:
        lines = errors.decode("utf-8", errors="replace").split("\n")
        last = next((line.strip() for line in reversed(lines) if line.strip()), "it printed no error message")
        raise NodeError(
            "key_command_failed",
            f"the key command {name} exited with status {process.returncode}:"
            f" {_SECRET.sub('...', last)[:300]}",
        )
    if (key := parse_key(output)) is None:
        raise NodeError(
            "bad_key", f"the key command {name} must print 32 bytes in hex (64 digits) and nothing else"
        )
    return key


def _read_output(process: subprocess.Popen[bytes], name: str) -> tuple[bytes, bytes]:
    """Wait for the process to exit, and return its standard output and the end of its error output.

    Raises NodeError: key_command_failed after the timeout, bad_key for too much output.
    """
    deadline = time.monotonic() + TIMEOUT_S
    # Threads read the pipes, because Windows cannot wait for a pipe with a timeout.
    output = start_thread(lambda: _read_pipe(cast(IO[bytes], process.stdout), to_end=False))
    errors = start_thread(lambda: _read_pipe(cast(IO[bytes], process.stderr), to_end=True))
    try:
        if len(output.result(TIMEOUT_S)) > _MAX_OUTPUT:
            raise NodeError(
                "bad_key", f"the key command {name} printed too much output: it must print only the key"
            )
        errors.result(max(0.0, deadline - time.monotonic()))
        process.wait(max(0.0, deadline - time.monotonic()))
    except TimeoutError, subprocess.TimeoutExpired:
        raise NodeError(
            "key_command_failed", f"the key command {name} timed out after {TIMEOUT_S:.0f} s"
        ) from None
    return output.result(), errors.result()


def _read_pipe(pipe: IO[bytes], *, to_end: bool) -> bytes:
    """Read and close a pipe. After too much output, either stop, or continue `to_end` and drop the start."""
    data = b""
    with pipe:
        while (to_end or len(data) <= _MAX_OUTPUT) and (chunk := pipe.read(_MAX_OUTPUT)):
            data = data[-_MAX_OUTPUT:] + chunk
    return data

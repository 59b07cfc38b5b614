"""A fork server that runs `signer` commands quickly, each in its own process.

A short command spends most of its time on imports. One server process therefore imports the code once and
forks for each command.
"""

import contextlib
import io
import json
import os
import signal
import socket
import subprocess
import threading
import traceback
from functools import cache
from typing import NamedTuple

import click

from quickstart.processes import ROOT, die_with_parent, python_command

_TIMEOUT_S = 60
_starting = threading.Lock()


class CommandResult(NamedTuple):
    """The exit status, standard output and standard error of a finished command."""

    status: int
    output: str
    errors: str


def prepare() -> None:
    """Start the fork server without waiting for it, so that the first command finds it ready."""
    with _starting:
        _start_fork_server()


def run(arguments: tuple[str, ...]) -> CommandResult:
    """Run `signer` with `arguments` and return the result. The command is killed after a minute."""
    with _starting:
        commands, _process = _start_fork_server()
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            socket.send_fds(commands, [json.dumps(arguments).encode()], [theirs.fileno()])
        with ours.makefile("rb") as result:
            printed = result.read()
    if not printed:
        return CommandResult(1, "", f"The command was killed, or took more than {_TIMEOUT_S} seconds.")
    return CommandResult(*json.loads(printed))


@cache
def _start_fork_server() -> tuple[socket.socket, subprocess.Popen[bytes]]:
    """Start the fork server on first use, and return its command socket and its process.

    The server exits when this process does.
    """
    # SOCK_SEQPACKET preserves message boundaries.
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        # multiprocessing is not used, because its children would inherit this process's sys.path and
        # packages.
        process = subprocess.Popen(
            python_command("-c", f"from quickstart.signer_command import serve; serve({theirs.fileno()})"),
            cwd=ROOT,
            stdin=subprocess.DEVNULL,
            pass_fds=[theirs.fileno()],
            # Ctrl-C must reach only the demo, which may still need a command to shut down cleanly.
            start_new_session=True,
        )
    return ours, process


def serve(descriptor: int) -> None:
    """Run each command that arrives on the socket `descriptor` in a fork, until the socket is closed."""
    # This is imported here, so that clients of the fork server do not have to import it.
    from signers.cli import main

    # The command line imports a command when it is first used, which every fork would repeat.
    context = click.Context(main)
    for name in {*main.list_commands(context)} - {"api"}:
        main.get_command(context, name)

    # Nothing waits for the forks, so let the kernel reap them.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    commands = socket.socket(fileno=descriptor)
    while True:
        arguments, results, _flags, _address = socket.recv_fds(commands, 1 << 16, 1)
        if not arguments:
            return
        with socket.socket(fileno=results[0]) as result:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                die_with_parent()
                signal.alarm(_TIMEOUT_S)
                commands.close()
                result.sendall(json.dumps(_run_captured(main, json.loads(arguments))).encode())
                os._exit(0)


def _run_captured(main: click.Command, arguments: list[str]) -> CommandResult:
    """Run a click command in this process, and capture its exit status and output."""
    status, output, errors = 0, io.StringIO(), io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
        try:
            main(arguments, prog_name="signer")
        except SystemExit as end:
            status = end.code if isinstance(end.code, int) else 1
        except Exception:  # noqa: BLE001 - print it, as the interpreter would
            traceback.print_exc()
            status = 1
    return CommandResult(status, output.getvalue(), errors.getvalue())

"""The command line of the demo."""

import signal
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import FrameType

from client import QuorateError
from quickstart.anchors import TrustAnchors
from quickstart.arguments import parse_arguments
from quickstart.demo import Demo, DemoOptions
from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode, DemoNodeError
from quickstart.processes import ProcessDied
from quickstart.recovery import reveal_command
from quickstart.wallets import refresh_commands


class DemoInterrupted(BaseException):
    """The exception that SIGTERM and SIGINT raise. As a BaseException, it passes `except Exception`."""


def main() -> int:
    """Run the demo and return its exit status.

    The status is 0 on success, 1 on failure (with the reason on stderr), and 130 after an interruption.
    """
    options, exit_after = _read_options()
    # Set the handler explicitly, because a shell that starts the demo in the background ignores SIGINT.
    signal.signal(signal.SIGINT, _handle_stop_signal)
    signal.signal(signal.SIGTERM, _handle_stop_signal)
    started = time.monotonic()

    def echo(line: str) -> None:
        print(f"[{time.monotonic() - started:5.1f}s] {line}", flush=True)

    demo = None
    try:
        demo = Demo(options, echo)
        demo.run()
        if exit_after:
            echo(f"The demo's state is saved in {options.state}. Run it without --exit to continue.")
        else:
            _print_details(demo)
            _print_login_link(demo)
            _run_until_stopped(demo, echo)
        return 0
    except (DemoFailed, DemoNodeError, ProcessDied, QuorateError, OSError) as error:
        print(f"The quickstart failed: {error}", file=sys.stderr, flush=True)
        return 1
    except DemoInterrupted:
        # Once the demo has finished, a signal is the normal way to end it. Before that, it is an
        # interruption.
        finished = demo is not None and demo.record.data.get("done", False)
        return 0 if finished and not exit_after else 130
    finally:
        _ignore_further_signals()
        if demo is not None:
            echo("Stopping all processes ...")
            demo.processes.stop()


def _read_options() -> tuple[DemoOptions, bool]:
    """Return the demo's options, and whether `--exit` was given."""
    arguments = parse_arguments()
    options = DemoOptions(
        arguments.state.resolve(),
        arguments.port,
        arguments.approve,
        arguments.verbose,
        chain=not arguments.no_chain,
        tour=not arguments.exit,
        bitcoin=arguments.bitcoin,
    )
    return options, arguments.exit


def _handle_stop_signal(_number: int, _frame: FrameType | None) -> None:
    raise DemoInterrupted


def _ignore_further_signals() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)


def _run_until_stopped(demo: Demo, echo: Callable[[str], None]) -> None:
    """Watch the child processes, advance the tour and pin missing trust anchors until a signal arrives."""
    anchors = TrustAnchors(demo.running_nodes, echo)
    while True:
        threading.Event().wait(1.0)
        demo.processes.check()
        anchors.confirm()
        if demo.bitcoin:
            demo.bitcoin.mine_waiting()
        if demo.tour:
            demo.tour.advance()


def _print_login_link(demo: Demo) -> None:
    """Print the demo's last lines. They have no time stamps, so that the link is easy to copy."""
    if demo.tour:
        invitation, link = "Open this link to approve a payment as a key holder:", demo.tour.link
    else:
        user, link = demo.record.data["admin_user"], _create_admin_link(demo)
        invitation = f"This link logs you in as {user} once you choose a password (valid for an hour):"
    lines = (
        "",
        f"The demo is ready. {invitation}",
        f"  {link}",
        f"The API key and all ids are in {demo.record.path}.",
        *([f"Send test bitcoin with: {demo.bitcoin.cli} sendtoaddress ADDRESS 1"] if demo.bitcoin else []),
        *([] if demo.output.verbose else ["Add --verbose to see keys, addresses and commands to try."]),
        "Running until Ctrl-C is pressed.",
    )
    print(*lines, sep="\n", flush=True)


def _create_admin_link(demo: Demo) -> str:
    data = demo.record.data
    return f"{data['recover_url']}#{demo.create_login_code(data['admin_user'])}"


def _print_details(demo: Demo) -> None:
    """Print the demo's addresses and node ids, and commands to try, if the output is verbose."""
    data, echo = demo.record.data, demo.output.detail
    first = data["nodes"][0]
    echo("")
    echo("To continue on your own:")
    echo(
        f"  API            {data['base_url']}  (key {data['api_public_key'][:16]}..., "
        "secret in the file below)"
    )
    echo(f"  Web console    {data['admin_url']}")
    if demo.tour and demo.output.verbose:
        echo(f"  Admin's login  {_create_admin_link(demo)}  (valid for an hour)")
    if data["chain_url"]:
        echo(f"  Local chain    {data['chain_url']}  (anvil, chain id {data['chain_id']})")
    echo(f"  Service node   {data['service_node_id']}")
    for entry in data["nodes"]:
        lost = "  (lost; do not add it to a group)" if entry["name"] == data.get("lost_node") else ""
        echo(f"  Node {entry['name']:9} {entry['tss_node_id']}{lost}")
    echo(f"  All details    {demo.record.path}")
    echo("Try next:")
    node = DemoNode(first["name"], Path(first["state_dir"]))
    for command in (("info",), ("requests", "--all"), ("keys",)):
        echo(f"  {node.shell_command(*command)}")
    echo(f"  {reveal_command(demo.record)}")
    echo(
        "To rotate the wallet's key shares, request a room, join it from the user's device, and activate"
        " the new shares:"
    )
    for line in refresh_commands(demo.record):
        echo(f"  {line}")


if __name__ == "__main__":
    sys.exit(main())

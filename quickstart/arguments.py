"""The options of the demo. This module needs no package, so `bin/quickstart --help` runs it at once."""

import argparse
from pathlib import Path

import product


def parse_arguments() -> argparse.Namespace:
    """Return the options on the command line, or exit after --help or a mistake."""
    parser = argparse.ArgumentParser(
        prog=product.command("quickstart"), description="Run a complete Quorate demo on this machine."
    )
    parser.add_argument(
        "--exit",
        action="store_true",
        help="Stop all processes when the demo has finished. The exit status is 0 if it succeeded.",
    )
    parser.add_argument(
        "--state",
        type=Path,
        default=product.state_folder() / "quickstart",
        help="The folder for the demo's data. Default: %(default)s.",
    )
    parser.add_argument(
        "--port",
        type=_parse_port,
        help=(
            "The coordinator's port on 127.0.0.1, or 0 for any free port. Default: the port of the previous"
            " run, or 8700."
        ),
    )
    parser.add_argument(
        "--approve",
        choices=("auto", "manual"),
        help=(
            "Whether the nodes approve requests automatically, or you approve them manually. A state folder"
            " keeps the mode of its first run. Default for a new folder: auto."
        ),
    )
    parser.add_argument(
        "--verbose",
        action="store_true",
        help="Also print ids, keys, addresses, the progress of each request, and commands to try.",
    )
    parser.add_argument(
        "--no-chain",
        action="store_true",
        help="Do not install or start anvil. Payments are then signed, but not mined.",
    )
    parser.add_argument(
        "--bitcoin",
        action="store_true",
        help="Also run bitcoind in regtest mode, with a deposit and a payment. The state folder keeps it.",
    )
    return parser.parse_args()


def _parse_port(text: str) -> int:
    port = int(text)
    if not 0 <= port <= 65535:
        raise argparse.ArgumentTypeError("the port must be between 0 and 65535")
    return port


if __name__ == "__main__":
    parse_arguments()

"""What is installed here: its version, and the commands by which people call its programs.

The same code runs from a checkout and from the packages `quorate` and `quorate-signer`, which hold it in a
folder `tree` (pyproject.toml). Every hint and every page takes the names of commands from here.
"""

import os
import sys
import sysconfig
from pathlib import Path

VERSION = "0.3.0"

ROOT = Path(__file__).resolve().parent
# "quorate" or "quorate_signer"; "" in a checkout.
PACKAGE = ROOT.parent.name if ROOT.name == "tree" else ""


# Where a node's page is that runs all the time, on its own machine; request pages link there.
NODE_PAGE_PORT = 47113
# How long our HTTP servers keep an idle connection. A request that crosses the server's close fails, so the
# client should be the one to close: Caddy does after 120 seconds. uvicorn's default is 5.
KEEP_ALIVE_S = 130


def command(program: str) -> str:
    """How a person calls `program` (signer, quickstart, manage, ...), as hints print it."""
    if PACKAGE:
        return "quorate-signer" if PACKAGE == "quorate_signer" else f"quorate {program}"
    return f"bin/{program}" if os.path.exists(ROOT / "bin" / program) else f"bin/quorate {program}"


def command_line(program: str) -> tuple[str, ...]:
    """The same as the first arguments of a process that may start in any folder."""
    name, *rest = command(program).split()
    if not PACKAGE:
        return (str(ROOT / name), *rest)
    script = Path(sysconfig.get_path("scripts"), name)
    # Where pip was told to put scripts elsewhere (--user, --target), the interpreter still finds the package.
    return (str(script), *rest) if script.exists() else (sys.executable, "-m", PACKAGE, *rest)


def install_line(extra: str) -> str:
    """What adds an extra of `quorate-signer` to the environment that runs: pip alone may be another's."""
    return f"{sys.executable} -m pip install 'quorate-signer[{extra}]'"


def state_folder() -> Path:
    """Where a program keeps what nobody gave another place: never beside the code of a package."""
    if not PACKAGE:
        return ROOT / "var"
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state", "quorate")

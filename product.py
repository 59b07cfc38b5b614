"""The product's version, and the names and paths of its commands in this installation.

The same code runs from a checkout and from the packages `quorate` and `quorate-signer`, which contain it in a
folder called `tree` (see pyproject.toml). All hints and pages take command names from this module.
"""

import os
import sys
import sysconfig
from pathlib import Path

VERSION = "0.9.0"
# The oldest release that may run beside this one: as a node, or as a coordinator during a rolling upgrade.
PREVIOUS_VERSION = "0.8.0"

ROOT = Path(__file__).resolve().parent
# Every build of the node has these files, and puts them into each recovery kit.
RECOVERY_SCRIPTS = ("verifier/quorate_recover.py", "verifier/quorate_verify.py")
# The name of the installed package: "quorate" or "quorate_signer". It is "" in a checkout.
PACKAGE = ROOT.parent.name if ROOT.name == "tree" else ""
# Whether this is the self-contained node that bin/bundle builds.
IS_BUNDLE = hasattr(sys, "frozen")
# The file by which bin/install marks its virtual environments.
INSTALL_MARKER = "quorate-install.txt"

# The local port of a node's permanently running web page. The coordinator's request pages link to it.
NODE_PAGE_PORT = 47113
# How long our HTTP servers keep an idle connection open. A request fails if the server closes the connection
# at the same moment, so the client should close first. Caddy does so after 120 seconds, and uvicorn's default
# is 5.
KEEP_ALIVE_S = 130


def command(program: str) -> str:
    """Return the command that a user types to run `program` (signer, quickstart, manage, ...)."""
    if IS_BUNDLE:
        return "quorate-signer"
    if PACKAGE:
        return "quorate-signer" if PACKAGE == "quorate_signer" else f"quorate {program}"
    return f"bin/{program}" if os.path.exists(ROOT / "bin" / program) else f"bin/quorate {program}"


def command_line(program: str) -> tuple[str, ...]:
    """Return the arguments that start `program` from any working directory."""
    name, *rest = command(program).split()
    if IS_BUNDLE:
        return (str(Path(sys.executable).with_stem(name)),)
    if not PACKAGE:
        return (str(ROOT / name), *rest)
    script = Path(sysconfig.get_path("scripts"), name)
    # If pip installed the scripts elsewhere (--user, --target), the interpreter can still find the package.
    return (str(script), *rest) if script.exists() else (sys.executable, "-m", PACKAGE, *rest)


def install_line(extra: str) -> str:
    """Return the command that installs an extra of `quorate-signer` into the running environment.

    A pip command names the interpreter, because a plain `pip` may belong to another environment.
    """
    if IS_BUNDLE:
        return f"bin/install node --extra {extra} in a checkout, because the bundle has no extras"
    if Path(sys.prefix, INSTALL_MARKER).exists():
        return f"bin/install {'coordinator' if PACKAGE == 'quorate' else 'node'} --extra {extra}"
    return f"{sys.executable} -m pip install 'quorate-signer[{extra}]'"


def state_folder() -> Path:
    """Return the default folder for state, which is never inside an installed package."""
    if not PACKAGE:
        return ROOT / "var"
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state", "quorate")

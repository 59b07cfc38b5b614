"""The command `bin/campaign`, which runs the campaigns in tests/campaigns/campaigns.toml."""

import os
import sys
import tomllib

from bin import _bootstrap

CAMPAIGNS = tomllib.loads((_bootstrap.ROOT / "tests/campaigns/campaigns.toml").read_text("utf-8"))
# pytest sets this variable to "no", unless a campaign has allowed its tests to install missing programs.
INSTALL_VARIABLE = "QUORATE_TESTS_MAY_INSTALL"
_USAGE = """\
usage: bin/campaign NAME [ARGUMENT...]   runs a campaign
       bin/campaign --help NAME          says what it needs, and how to repeat a run
"""


def main(arguments: list[str]) -> int:
    """List or describe the campaigns, or replace this process with one of them."""
    match arguments:
        case [] | ["-h" | "--help"]:
            print(_USAGE, *(f"{name:20} {each['summary']}" for name, each in CAMPAIGNS.items()), sep="\n")
        case ["-h" | "--help", name] if name in CAMPAIGNS:
            print(CAMPAIGNS[name]["details"], end="")
        case [name, *rest] if name in CAMPAIGNS:
            if failure := _bootstrap.main(CAMPAIGNS[name]["environments"]):
                return failure
            command = ["sh", "-euc", CAMPAIGNS[name]["run"], name, *rest]
            variables = {"PYTHON": sys.executable, INSTALL_VARIABLE: "yes"}
            os.execvpe("sh", command, os.environ | variables)  # noqa: S606
        case _:
            print(
                f"`{' '.join(arguments)}` names no campaign. Run bin/campaign to list them.", file=sys.stderr
            )
            return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""The numbered commands of docs/operators/install.md, adapted to the test machine."""

import re

from quickstart.processes import ROOT

LIMIT = 15
_PAGE = ROOT / "docs" / "operators/install.md"
_HEADING = "\n## Install the coordinator and create a key\n"


def numbered_commands():
    """Map each documented command to its step numbers, one for each time that it is run."""
    section = _PAGE.read_text().partition(_HEADING)[2].partition("\n## ")[0]
    found = {}
    for block in re.findall(r"^```sh\n(.*?)^```$", section, re.M | re.S):
        for line in block.replace("\\\n", "").splitlines():
            command, uses = re.fullmatch(r"(.*?)\s+# ([\d, ]+)", line).groups()
            found[" ".join(command.split())] = [int(number) for number in uses.split(",")]
    return found


def adapted_command(words, machine):
    """Return the command that contains `words`, adapted to a checkout with its own folders and port and no
    systemd.
    """
    (documented,) = [each for each in numbered_commands() if f"{words} " in f"{each} "]
    environment = f"--env {machine.environment_file}"
    places = f"--port {machine.web_port} {environment} --units {machine.folder}/units"
    changes = {
        "https://quorate.example.com": machine.url,
        "quorate setup": f"{ROOT}/bin/quorate setup {places}",
        "quorate manage": f"{ROOT}/bin/quorate manage {environment}",
        "quorate-signer": f"{ROOT}/bin/signer",
        "--caddy": f"--caddy {machine.caddyfile}",
        # The test starts the units' commands itself.
        " --start": "",
    }
    for theirs, ours in changes.items():
        documented = documented.replace(theirs, ours)
    return documented

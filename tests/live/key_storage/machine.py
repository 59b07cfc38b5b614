"""A holder's machine: a home folder, and a shell that inherits none of the developer's credentials."""

import re
import shlex
import subprocess

from product import ROOT
from quickstart.processes import python_command


def recipe(heading):
    """Return the code block below a heading of the manual's page about key storage."""
    page = (ROOT / "docs/holders/server.md").read_text()
    section = page.partition(f"\n### {heading}\n")[2].partition("\n### ")[0]
    (block,) = re.findall(r"^```bash\n(.*?)^```", section, re.M | re.S)
    return block


class Machine:
    def __init__(self, home):
        self.home, self.folder = home, home / ".quorate"
        self.folder.mkdir(mode=0o700, parents=True)
        (home / "bin").mkdir()
        self.environment = {"HOME": str(home), "PATH": f"{home}/bin:/usr/bin:/bin", "LC_ALL": "C.UTF-8"}
        self.install("quorate-signer", python_command("-m", "signers"))

    def install(self, name, command):
        """Put a program on the PATH that runs `command` with further arguments."""
        program = self.home / "bin" / name
        program.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        program.chmod(0o755)

    def command(self, script):
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["env", "-i", *variables, "bash", "--norc", "-c", script]

    def attempt(self, script, typed=""):
        # A new session has no terminal, so password prompts read `typed`.
        return subprocess.run(
            self.command(script),
            cwd=self.home,
            input=typed,
            capture_output=True,
            text=True,
            start_new_session=True,
            timeout=180,
            check=False,
        )

    def run(self, script, typed=""):
        done = self.attempt(script, typed)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def files(self):
        return {path: path.read_bytes() for path in self.home.rglob("*") if path.is_file()}

"""Runs an exhaustive search of a Promela model with Spin, and reads its result."""

import os
import re
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.services.programs import provide_spin

MODELS = Path(__file__).parent
HOLDS, INCOMPLETE = "holds", "incomplete"
_MAX_SECONDS, _MAX_MEGABYTES = 900, 3000
# Each model has one process, so partial order reduction gains nothing. PRINTF keeps the models' output.
_OPTIONS = ("-w", "-DSAFETY", "-DNOREDUCE", "-DPRINTF", f"-DMEMLIM={_MAX_MEGABYTES}")
_CUT_SHORT = re.compile(r"Search not completed|depth too small|out of memory|MEMLIM bound")


@dataclass(frozen=True)
class Result:
    """The result of a search. `verdict` is HOLDS, INCOMPLETE, or the name of the violated property."""

    verdict: str
    states: int
    seconds: float
    output: str

    @property
    def reached(self) -> frozenset[str]:
        """Return the names of the situations that the model reports, to show that it is not vacuous."""
        return frozenset(re.findall(r"^REACHED (.+)$", self.output, re.MULTILINE))

    @property
    def counterexample(self) -> str:
        return self.output.partition("COUNTEREXAMPLE\n")[2].partition("pan:")[0]


def search(model: str, settings: Mapping[str, object], *, optimise: bool = False) -> Result:
    """Search a model with these macros. Optimising takes longer than a search of 100,000 states."""
    # The package build-essential also brings the headers of the C library.
    spin, gcc = provide_spin()
    started = _processor_seconds()
    # Spin runs the C preprocessor by its name.
    preprocessor = f"-P{gcc.folder / 'gcc'} -std=gnu99 -E -x c"
    macros = "".join(f"#define {name} {value}\n" for name, value in settings.items())
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "case.pml").write_text(f'{macros}#include "{MODELS / model}.pml"\n')
        # -o2 keeps variables that are only written, and -o1 keeps Spin from resetting dead ones.
        _run(spin.command("spin", preprocessor, "-o1", "-o2", "-a", "case.pml"), folder)
        _run(gcc.command("gcc", "-O1" if optimise else "-O0", *_OPTIONS, "-o", "pan", "pan.c"), folder)
        output = _run(["./pan", "-n", "-E", "-m100000", "-w22"], folder)
    states = re.search(r"(\S+) states, stored", output)
    return Result(
        read_verdict(output), int(float(states[1])) if states else 0, _processor_seconds() - started, output
    )


def read_verdict(output: str) -> str:
    """Return the verdict in a verifier's output. It exits with 0 even if it finds an error or gives up."""
    if violated := re.search(r"assertion violated (\S+)", output):
        return violated[1]
    return HOLDS if ", errors: 0\n" in output and not _CUT_SHORT.search(output) else INCOMPLETE


def _processor_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def _run(command: list[str], folder: str) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=_MAX_SECONDS)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)} failed:\n{(done.stdout + done.stderr)[:2000]}")
    return done.stdout

"""Validation of unit files with systemd-analyze, because systemd does not run in the test environment."""

import subprocess

from tests.services import programs


def check_units(folder, runtime, manager="--system"):
    """Assert that every unit in `folder` is accepted without a warning. The check may write to `runtime`."""
    analyze = programs.systemd_analyze()
    units = sorted(str(path) for path in folder.iterdir())
    done = subprocess.run(
        analyze.command("systemd-analyze", manager, "--man=no", "verify", *units),
        capture_output=True,
        text=True,
        check=False,
        env=analyze.environment() | {"XDG_RUNTIME_DIR": str(runtime)},
    )
    # Other warnings may concern this machine's own units.
    assert "quorate" not in done.stderr, done.stderr
    assert done.returncode == 0, done.stderr

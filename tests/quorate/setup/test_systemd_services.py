"""What setup restarts, and how long it waits. `bin/campaign booted-machine` uses a real systemd."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from quorate.setup import __main__ as command
from quorate.setup import progress, smoke_test, systemd_services, systemd_units
from quorate.setup.environment_file import read
from quorate.setup.errors import SetupError

WEB, WORKER, BEAT = UNITS = [f"quorate-{name}.service" for name in systemd_units.PROCESSES]


class Machine:
    """A stand-in for systemd and the clock. A file's ctime is the time when its change was first seen."""

    def __init__(self, folder):
        self.folder, self.now, self.ready_at = folder, 1, 0
        self.started, self.restarted, self.changes = {}, [], {}
        self.crashing = None

    def systemctl(self, verb, *arguments):
        for path in self.folder.rglob("*"):
            path.stat()
        self.now += 1
        if verb == "restart":
            self.restarted += arguments
            self.started |= dict.fromkeys(arguments, self.now)
        started = self.started.get(arguments[-1], 0) if arguments else 0
        self.now += 1
        return (
            f"SubState={'running' if started else 'dead'}\nExecMainStartTimestampMonotonic={started * 10**6}"
        )

    def stat(self, path, **options):
        real = os.stat(path, **options)
        if not path.is_relative_to(self.folder):
            return real
        changed = self.changes.setdefault((path, real.st_ino, real.st_size, real.st_ctime_ns), self.now)
        return os.stat_result((*real[:9], changed))

    def sleep(self, seconds):
        self.now += 100
        if self.crashing:
            self.started[self.crashing] = self.now

    def readiness(self, *_):
        return (
            (200, {}) if self.now >= self.ready_at else (503, {"checks": {"redis": "ok", "worker": "late"}})
        )

    def setup(self, port=8000):
        """Run the steps of setup, and return the units that they restarted."""
        self.restarted, file, url = [], self.folder / "site.env", "https://quorate.example.com"
        options = command.SetupOptions(url, "", "", (), "", "", port, file, self.folder / "units", None)
        command._apply_plan(command.SetupPlan(read(file), url, "", "", port, None), options)
        return self.restarted


@pytest.fixture
def machine(tmp_path, monkeypatch):
    made = Machine(tmp_path)
    (tmp_path / "site.env").write_text(f"ALLOWED_HOSTS='example.com'\nSECRET_KEY_FILE={tmp_path}/secret\n")
    clock = SimpleNamespace(time=lambda: made.now, monotonic=lambda: made.now, sleep=made.sleep)
    for module in (progress, smoke_test, systemd_services):
        monkeypatch.setattr(module, "time", clock)
    for name, stand_in in {
        "manages": lambda _: True,
        "systemctl": made.systemctl,
        "sys": SimpleNamespace(executable=tmp_path / "python", prefix=tmp_path / "environment"),
        "sysconfig": SimpleNamespace(get_path=lambda _: tmp_path),
        "product": SimpleNamespace(ROOT=tmp_path / "quorate/tree", PACKAGE="quorate"),
    }.items():
        monkeypatch.setattr(systemd_services, name, stand_in)
    monkeypatch.setattr(Path, "stat", lambda path, **options: made.stat(path, **options))
    monkeypatch.setattr(systemd_units, "FOLDER", tmp_path / "units")
    monkeypatch.setattr(smoke_test, "_get_json", made.readiness)
    monkeypatch.setattr(command, "_migrate", lambda: None)
    monkeypatch.setattr(command, "_report_backups", lambda: None)
    monkeypatch.setattr(command, "_create_accounts_and_print_next_steps", lambda *_: None)
    return made


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ("site.env", UNITS),
        ("secret", UNITS),
        ("environment/pyvenv.cfg", UNITS),
        ("django-9.dist-info/METADATA", UNITS),
        ("quorate/tree/tss/tasks.py", UNITS),
        (f"units/{BEAT}.d/override.conf", [BEAT]),
        ("quorate/__pycache__/cli.pyc", []),
    ],
)
def test_only_a_change_restarts_a_service(machine, tmp_path, file, expected):
    assert machine.setup() == UNITS
    (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
    with (tmp_path / file).open("a") as changed:
        changed.write("# A change.\n")
    assert machine.setup() == expected
    assert machine.setup() == []
    assert "'example.com'" in (tmp_path / "site.env").read_text()


@pytest.mark.core
def test_a_new_port_and_a_stopped_service_leave_the_other_service_running(machine):
    machine.setup()
    del machine.started[WORKER]
    assert systemd_services.is_web_running(systemd_units.FOLDER, 8000)
    assert not systemd_services.is_web_running(systemd_units.FOLDER, 8001)
    assert machine.setup(port=8001) == [WEB, WORKER]


@pytest.mark.core
def test_setup_shows_progress_while_the_services_take_ten_minutes(machine, capsys):
    machine.ready_at = 600
    machine.setup()
    printed = capsys.readouterr()
    assert printed.err.count('it reports {"worker": "late"}') > 1
    assert "running and enabled at boot" in printed.out


@pytest.mark.parametrize(
    ("crashing", "error"), [(WORKER, f"{WORKER} has exited"), (None, "after 1800 seconds")]
)
def test_the_wait_ends_if_a_service_exits_or_hangs(machine, crashing, error):
    machine.ready_at, machine.crashing = 10_000, crashing
    with pytest.raises(SetupError, match=error):
        machine.setup()


@pytest.mark.core
def test_setup_warns_about_a_version_that_is_not_locked(machine, monkeypatch, capsys):
    machine.setup()
    assert "warning" not in capsys.readouterr().err
    monkeypatch.setattr("signers.locked_versions.version", lambda _: "99")
    machine.setup()
    assert "django 99 (locked: " in capsys.readouterr().err

"""Tests of the installer of Debian packages, with a stand-in for apt-get that installs nothing."""

import os
import subprocess
import sys
from contextlib import ExitStack

import pytest

from bin import _debian, _file_lock
from product import ROOT

# For `install`, the stand-in reports the exit status of policy-rc.d, and waits until the test writes a line.
APT_GET = """#!/bin/sh
"$FOLDER/policy-rc.d"
verdict=$?
if [ "$1" = install ]; then
    exec < "$RESUME" > "$REPORT"
    echo "installing, policy $verdict"
    read line
fi
"""
SCRIPT = """
import os, pathlib
from bin import _debian
folder = pathlib.Path(os.environ["FOLDER"])
_debian.POLICY_RC_D, _debian.INSTALL_LOCK = folder / "policy-rc.d", folder / "lock"
# apt-get has no standard input and its output is captured, so it opens those of this process.
os.environ.update(REPORT=f"/proc/{os.getpid()}/fd/1", RESUME=f"/proc/{os.getpid()}/fd/0")
os.umask(0o022)
"""
NO_SERVICES = "installing, policy 101\n"
LOCKED = "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)"


@pytest.fixture
def start_installer(tmp_path):
    (tmp_path / "apt-get").write_text(APT_GET)
    (tmp_path / "apt-get").chmod(0o755)
    env = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "FOLDER": str(tmp_path)}
    with ExitStack() as installers:

        def start(call="_debian.install(['redis-server'])"):
            process = subprocess.Popen(
                [sys.executable, "-c", SCRIPT + call], cwd=ROOT, env=env, text=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            )  # fmt: skip
            installers.enter_context(process)
            installers.callback(process.kill)
            return process

        yield start


def finish(installer):
    output, _ = installer.communicate("\n")
    assert (installer.returncode, output) == (0, "")


def test_a_second_installer_waits_and_neither_lets_services_start(start_installer, tmp_path):
    first = start_installer()
    assert first.stdout.readline() == NO_SERVICES
    second = start_installer()
    assert second.stdout.readline().startswith("Waiting for another bin/ command")
    finish(first)
    assert second.stdout.readline() == NO_SERVICES
    finish(second)
    assert not (tmp_path / "policy-rc.d").exists()


def test_a_program_is_not_used_while_an_installer_may_be_configuring_it(start_installer):
    installer = start_installer()
    assert installer.stdout.readline() == NO_SERVICES
    user = start_installer("from tests.services import programs; programs.provide('sh')")
    assert user.stdout.readline().startswith("Waiting for another bin/ command")
    finish(installer)
    finish(user)


def test_a_waiting_process_is_not_mistaken_for_an_installer(start_installer, tmp_path):
    with _file_lock.hold(tmp_path / "lock", shared=True):
        assert start_installer("_debian.wait_for_installer()").stdout.readline() == ""


def test_the_policy_of_a_killed_installer_lasts_only_as_long_as_its_apt_get(start_installer, tmp_path):
    """The file would otherwise keep every later package of the machine from starting its service."""
    policy = tmp_path / "policy-rc.d"
    killed = start_installer()
    assert killed.stdout.readline() == NO_SERVICES
    killed.kill()
    killed.wait()
    assert subprocess.run([policy], check=False).returncode == 101
    killed.communicate("\n")
    # apt-get closes its output and the lock in an unknown order, so the test waits for the lock too.
    with _file_lock.hold(tmp_path / "lock"):
        pass
    # Another call of the policy may hold the lock at the same moment.
    assert subprocess.run(["flock", "--shared", tmp_path / "lock", policy], check=False).returncode == 0
    assert not policy.exists()


def test_the_machines_own_policy_is_left_unchanged(start_installer, tmp_path):
    policy, text = tmp_path / "policy-rc.d", "#!/bin/sh\nexit 0\n"
    policy.write_text(text)
    policy.chmod(0o755)
    installer = start_installer()
    assert installer.stdout.readline() == "installing, policy 0\n"
    finish(installer)
    assert policy.read_text() == text


def test_other_users_cannot_open_the_lock(start_installer, tmp_path):
    installer = start_installer()
    assert installer.stdout.readline() == NO_SERVICES
    finish(installer)
    assert (tmp_path / "lock").stat().st_mode & 0o077 == 0


@pytest.fixture
def fail_apt_get(tmp_path, monkeypatch):
    """Return a function that makes apt-get fail some times with a message, and returns its log of calls."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(_debian, "POLICY_RC_D", tmp_path / "policy-rc.d")
    monkeypatch.setattr(_debian, "INSTALL_LOCK", tmp_path / "lock")
    monkeypatch.setattr(_debian, "_ATTEMPTS", 3)
    monkeypatch.setattr(_debian, "_PAUSE", 0)

    def fail(times, message):
        calls = tmp_path / "calls"
        (tmp_path / "apt-get").write_text(
            f'#!/bin/sh\necho $1 >> "{calls}"\n[ $(wc -l < "{calls}") -gt {times} ] && exit\n'
            f'echo "{message}"\nexit 100\n'
        )
        (tmp_path / "apt-get").chmod(0o755)
        return calls

    return fail


@pytest.mark.core
def test_the_installer_waits_for_another_user_of_apt(fail_apt_get, capsys):
    calls = fail_apt_get(2, LOCKED)
    _debian.install(["redis-server"])
    assert calls.read_text().split() == ["update", "update", "update", "install"]
    assert capsys.readouterr().err == "Waiting for another program to finish using apt ...\n"


@pytest.mark.core
@pytest.mark.parametrize(("message", "attempts"), [(LOCKED, 3), ("E: The repository is not signed.", 1)])
def test_a_lasting_failure_is_reported_and_leaves_no_policy(fail_apt_get, tmp_path, message, attempts):
    calls = fail_apt_get(3, message)
    with pytest.raises(_debian.DebianError) as failure:
        _debian.install(["redis-server"])
    assert message in str(failure.value)
    assert calls.read_text().split() == ["update"] * attempts
    assert not (tmp_path / "policy-rc.d").exists()

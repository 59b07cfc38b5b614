"""Django's own commands work, or say what to run instead. tests/live/test_runserver.py runs the server."""

import io
import os
import re
import subprocess
import sys

import pytest
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command

from config import command_line
from foundation.audit.sequencer import current_rows
from product import ROOT
from quorate.accounts.models import RecoveryCode
from quorate.django_commands.management.commands import runserver
from vaults.models import Member, Organisation

PASSWORD = "a long trial password"


@pytest.fixture
def embedded(settings, db):
    settings.QUORATE = settings.QUORATE | {"EMBEDDED_WORKER": True}


def run(line):
    output = io.StringIO()
    call_command(*line.split(), stdout=output)
    return output.getvalue()


def members():
    return sorted(Member.objects.values_list("user__username", "user__email", "organisation__name", "role"))


@pytest.mark.core
def test_a_superuser_logs_in_once_by_link_and_never_by_password_alone(embedded, client, monkeypatch):
    monkeypatch.setenv("DJANGO_SUPERUSER_PASSWORD", PASSWORD)
    monkeypatch.setenv("DJANGO_SUPERUSER_USERNAME", "dev")
    [code] = re.findall(r"/account/recover#(\S+)", run("createsuperuser --noinput --email dev@example.com"))
    assert User.objects.get(is_superuser=True).check_password(PASSWORD)
    assert members() == [("dev", "dev@example.com", "Development", "admin")]
    assert {"user.created", "member.added", "recovery.begun"} <= {row.act for row in current_rows()}
    client.post("/account/recover", {"code": code, "password": PASSWORD})
    assert "Set up a vault" in client.get("/", follow=True).text
    client.logout()
    client.post("/account/recover", {"code": code, "password": PASSWORD})
    client.post("/account/login", {"username": "dev", "password": PASSWORD})
    assert client.get("/admin/").status_code == 302


@pytest.mark.core
def test_createsuperuser_prompts_in_a_terminal(embedded, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO("ann\nann@example.com\nAcme\nbob\n\n\ncarol\n"))
    sys.stdin.isatty = lambda: True
    for _ in range(2):
        assert "/account/recover#" in run("createsuperuser")
    with pytest.raises(CommandError, match="Cancelled"):
        run("createsuperuser")
    assert members() == [("ann", "ann@example.com", "Acme", "admin"), ("bob", "", "Acme", "admin")]


def test_in_production_a_superuser_joins_only_the_organisation_that_is_named(db):
    assert run("createsuperuser --noinput --username quiet -v0") == ""
    assert (Organisation.objects.count(), RecoveryCode.objects.count()) == (0, 0)
    run("create_organisation --name Acme --admin-username ann --admin-email ann@example.com")
    assert "access add-member" in run("createsuperuser --noinput --username bob")
    twin = Organisation.objects.create(name="Acme")
    run(f"createsuperuser --noinput --username carol --organisation {twin.pk}")
    assert members() == [("ann", "ann@example.com", "Acme", "admin"), ("carol", "", "Acme", "admin")]
    for arguments, reason in {
        "": "Specify --username",
        "--username ann": "already taken",
        "--username dan --email dan": "must be an e-mail address",
        "--username dan --organisation Acne": "does not exist",
        "--username dan --organisation Acme": "Several organisations",
    }.items():
        with pytest.raises(CommandError, match=reason):
            run(f"createsuperuser --noinput {arguments}")
    assert User.objects.count() == 4


@pytest.mark.core
def test_changepassword_is_validated_and_audited(db, monkeypatch):
    User.objects.create(username="ann")
    typed = iter((PASSWORD, "another", "short", "short", PASSWORD, PASSWORD))
    monkeypatch.setattr("getpass.getpass", lambda *_: next(typed))
    for reason in ("do not match", "too short"):
        with pytest.raises(CommandError, match=reason):
            run("changepassword ann")
    assert "recover_account" in run("changepassword ann")
    assert User.objects.get().check_password(PASSWORD)
    assert [row.act for row in current_rows()] == ["password.reset"]


@pytest.fixture
def launches(embedded, monkeypatch):
    """The command lines and environments with which `runserver` would have replaced the process."""
    found = []
    monkeypatch.setattr(os, "execve", lambda _, words, variables: found.append((" ".join(words), variables)))
    monkeypatch.setattr(runserver.connections, "close_all", lambda: None)
    monkeypatch.setattr(runserver, "list_unapplied", list)
    return found


@pytest.mark.core
def test_runserver_passes_on_its_arguments(launches):
    run("runserver")
    run("runserver -6 9000 --noreload -v2 --pythonpath /extra")
    (plain, _), (changed, variables) = launches
    assert re.search(r"--host 127.0.0.1 --port 8700 --workers 1 .*--reload ", plain)
    assert re.search(r"--host ::1 --port 9000 .*--access-log", changed)
    assert "--reload" not in changed
    assert (variables["QUORATE_PORT"], variables["QUORATE_ENV_FILE"]) == ("9000", os.devnull)
    assert variables["PYTHONPATH"].startswith("/extra:")


@pytest.mark.core
def test_runserver_refuses_what_it_cannot_honour(launches, monkeypatch, settings):
    monkeypatch.setattr(runserver, "list_unapplied", lambda: [("tss", "0001_initial")])
    for arguments, reason in {
        "0.0.0.0:9000": "no TLS",
        "0": "from 1 to 65535",
        "65536": "from 1 to 65535",
        "--nothreading": "Remove --nothreading",
        "--nostatic": "Remove --nostatic",
        "": "Run the migrate command",
    }.items():
        with pytest.raises(CommandError, match=reason):
            run(f"runserver {arguments}")
    settings.QUORATE = settings.QUORATE | {"EMBEDDED_WORKER": False}
    with pytest.raises(CommandError, match="quorate worker"):
        run("runserver")
    assert not launches


@pytest.mark.core
@pytest.mark.parametrize(("command", "advice"), [("testserver", "runserver"), ("generateschema", "openapi")])
def test_a_command_that_cannot_work_names_its_replacement(command, advice):
    with pytest.raises(SystemExit, match=advice):
        command_line.main(["manage.py", command, "--help"])


def test_the_test_command_without_a_label_names_bin_test():
    with pytest.raises(SystemExit, match="bin/test"):
        command_line.main(["manage.py", "test", "--verbosity", "2"])


@pytest.mark.released
def test_the_test_command_runs_an_applications_own_tests(tmp_path):
    (tests := tmp_path / "mine").mkdir()
    (tests / "test_mine.py").write_text(
        "from django.test import TestCase\nfrom vaults.models import Vault\n\n"
        "class Mine(TestCase):\n    def test_no_vaults(self):\n        assert not Vault.objects.exists()\n"
    )
    own = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(tmp_path / "state")}
    command = [sys.executable, "manage.py", "test", tests]
    done = subprocess.run(
        command, env=os.environ | own, cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert (done.returncode, "Ran 1 test" in done.stderr) == (0, True), done.stderr


def test_the_settings_option_chooses_the_settings(tmp_path):
    (tmp_path / "mine.py").write_text("CHOSEN = True\n")
    command = [sys.executable, "manage.py", "diffsettings", "--settings=mine", "--pythonpath", tmp_path]
    assert b"CHOSEN = True" in subprocess.check_output(command, cwd=ROOT)

"""How bin/install replaces an environment. test_documented_install.py runs it with the real packages."""

import json
import re
import subprocess
import tomllib
import zipfile
from hashlib import sha256
from pathlib import Path
from unittest.mock import Mock

import pytest

from bin import _bootstrap, _install
from bin._sbom import parse_lock
from product import ROOT, VERSION
from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.platforms.systemd_quoting import format_exec_start
from tests.signers.checks.local_rules import rules_document


def make_environment(folder, *packages):
    (folder / "bin").mkdir(parents=True)
    (folder / "bin/quorate-signer").write_text(f"#!{folder}/bin/python")
    for name in packages:
        metadata = folder / f"lib/python3.11/site-packages/{name}-1.dist-info/METADATA"
        metadata.parent.mkdir(parents=True)
        metadata.write_text(f"Name: {name}\n")


@pytest.fixture
def existing(tmp_path):
    """The environment of a node that pipx installed, with an extra and a package of the holder's own."""
    folder = tmp_path / "venvs/quorate-signer"
    make_environment(folder, "apprise", "own")
    (folder / "pipx_metadata.json").write_text('{"main_package": {}}')
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/quorate-signer").symlink_to(folder / "bin/quorate-signer")
    return folder


@pytest.fixture
def quick_build(monkeypatch):
    monkeypatch.setattr(
        _install, "_build", lambda _, folder, extras: make_environment(folder, "new", *extras)
    )
    monkeypatch.setattr("os.sync", lambda: None)


def install(prefix):
    return _install.main(["node", "--prefix", str(prefix)])


@pytest.mark.core
def test_an_upgrade_keeps_the_path_and_the_extras(existing, quick_build, tmp_path, capsys):
    assert install(tmp_path) == 0
    assert (tmp_path / "bin/quorate-signer").read_text() == f"#!{existing}/bin/python"
    assert _install._list_packages(existing) == {"new", "apprise"}
    assert "were removed: own." in capsys.readouterr().out
    assert (
        json.loads((existing / "pipx_metadata.json").read_text())["main_package"]["package_version"]
        == VERSION
    )


@pytest.mark.core
def test_a_repeat_completes_an_interrupted_replacement(existing, quick_build, tmp_path):
    existing.rename(existing.with_name(".quorate-signer.old"))
    make_environment(existing.with_name(".quorate-signer.new"), "unfinished")
    assert install(tmp_path) == 0
    assert _install._list_packages(existing) == {"new", "apprise"}
    assert list(existing.parent.iterdir()) == [existing]


@pytest.mark.core
def test_ctrl_c_keeps_the_installation_and_says_what_to_do(existing, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(_install, "_export_checkout", Mock(side_effect=KeyboardInterrupt))
    assert install(tmp_path) == 130
    assert "Run the same command again" in capsys.readouterr().err
    assert _install._list_packages(existing) == {"apprise", "own"}
    assert list(existing.parent.iterdir()) == [existing]


def test_an_upgrade_keeps_the_chosen_python(existing, quick_build, tmp_path, monkeypatch):
    def upgrade():
        command = [ROOT / "bin/install", "node", "--prefix", tmp_path]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    python = tmp_path / "python"
    python.write_text('#!/bin/sh\necho "$QUORATE_PYTHON" "$@"')
    python.chmod(0o755)
    monkeypatch.setattr("sys.executable", str(python))
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("QUORATE_PYTHON", "python")
    assert install(tmp_path) == 0
    monkeypatch.delenv("QUORATE_PYTHON")
    assert re.fullmatch(f"{python} .* node --prefix {tmp_path}\n", upgrade().stdout)

    existing.rename(existing.with_name(".quorate-signer.old"))
    python.unlink()
    assert f"{python}, which is missing" in upgrade().stderr
    monkeypatch.setenv("QUORATE_PYTHON", "another")
    assert install(tmp_path) == 0


@pytest.mark.core
def test_only_the_tracked_files_of_a_clone_are_built(tmp_path, monkeypatch):
    def run(*command, cwd=None):
        if "hatchling" in command:
            built.append({file.name: file.read_text() for file in cwd.iterdir()})
        return real_run(*command, cwd=cwd) if command[0] == "git" else ""

    built, real_run = [], _install._run
    offline = {"run_pip": Mock(), "provide_coincurve": Mock(), "find_pip_wheel": Path}
    for name, value in {"ROOT": tmp_path, "_run": run, **offline}.items():
        monkeypatch.setattr(_install, name, value)
    archive = "mkdir signers; printf old > signers/code.py"
    clone = "git init; git add signers; printf edited > signers/code.py; touch signers/node.key"
    for script in (archive, clone):
        subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True, capture_output=True)
        _install._build("node", tmp_path / "environment", set())
    assert built == [{"code.py": "old"}, {"code.py": "edited"}]


@pytest.mark.core
def test_the_users_own_environment_is_never_replaced(existing, quick_build, tmp_path, capsys):
    (existing / "pipx_metadata.json").unlink()
    assert install(tmp_path) == install(existing) == 1
    assert "not created by bin/install or pipx" in capsys.readouterr().err
    assert _install._list_packages(existing) == {"apprise", "own"}


@pytest.mark.core
def test_another_users_environment_is_never_replaced(existing, quick_build, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("os.geteuid", lambda: existing.stat().st_uid + 1)
    assert install(tmp_path) == 1
    assert "belongs to another user" in capsys.readouterr().err
    assert _install._list_packages(existing) == {"apprise", "own"}
    existing = existing.rename(existing.with_name(".quorate-signer.old"))
    assert install(tmp_path) == 1


@pytest.mark.core
def test_a_unit_that_runs_another_installation_is_named(existing, quick_build, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(_install, "_UNIT_FOLDERS", [tmp_path, tmp_path / "missing"])
    (tmp_path / "broken.service").symlink_to("missing")
    for name, folder in {"same": existing, "plain": tmp_path / "own", "quoted": tmp_path / "my own"}.items():
        line = format_exec_start([f"{folder}/bin/quorate-signer", "run"])
        (tmp_path / f"{name}.service").write_text(f"[Service]\nExecStart={line}\n")
    assert install(tmp_path) == 0
    assert re.findall(r"(\w+)\.service runs", capsys.readouterr().err) == ["plain", "quoted"]


@pytest.mark.core
def test_roots_personal_installation_is_found_outside_path(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr("os.geteuid", lambda: 0)
    assert _install.find_command("quorate-example") == Path("/usr/local/bin/quorate-example")
    command = tmp_path / ".local/bin/quorate-example"
    command.parent.mkdir(parents=True)
    command.touch()
    assert _install.find_command("quorate-example") == command


@pytest.mark.security
def test_a_file_with_another_hash_is_refused(existing, tmp_path, monkeypatch, capfd):
    wheel = tmp_path / "example-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("example-1.dist-info/METADATA", "Name: example\nVersion: 1\n")
    for name in ("pip", "package"):
        (tmp_path / f"{name}.txt").write_text(
            f"example==1 --hash=sha256:{sha256(wheel.read_bytes()).hexdigest()}"
        )
    with zipfile.ZipFile(wheel, "a") as archive:
        archive.writestr("added.py", "")
    monkeypatch.setattr(_bootstrap, "REQUIREMENTS", tmp_path)
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    assert install(tmp_path) == 1
    assert "DO NOT MATCH THE HASHES" in capfd.readouterr().err
    assert _install._list_packages(existing) == {"apprise", "own"}
    assert list(existing.parent.iterdir()) == [existing]


@pytest.mark.core
def test_every_extra_is_locked_in_the_tested_versions():
    def pins(lock):
        return {(each.name, each.version) for each in parse_lock(_bootstrap.find_lock(lock).read_text())}

    extras = tomllib.loads((ROOT / "signers/pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert extras.keys() == _install.EXTRAS.keys()
    for name, requirements in extras.items():
        locked = pins(f"signer-{name}")
        assert locked <= pins("dev")
        assert {re.match(r"[\w-]+", line)[0] for line in requirements} <= dict(locked).keys()
        assert _install.EXTRAS[name] in dict(locked).keys() - dict(pins("signer")).keys()


AUTOMATIC = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "auto"\n'


@pytest.mark.parametrize(
    ("program", "unit"),
    [
        ("node", "ExecStart=/usr/bin/quorate-signer --state {folder} run"),
        ("coordinator", "ExecStart=/usr/bin/quorate signer --state {folder} run"),
        ("coordinator", "EnvironmentFile={settings}\nExecStart=/usr/bin/quorate service-signer"),
        ("node", ""),
    ],
    ids=["node", "service signer", "service signer with Postgres", "default folder"],
)
def test_nothing_is_replaced_while_a_rules_file_would_be_paused(tmp_path, monkeypatch, capsys, program, unit):
    folder = tmp_path / ("node" if unit else ".quorate/node")
    folder.mkdir(parents=True)
    (folder / "policy.toml").write_text(f"\ufeffversion = 1\n{AUTOMATIC}", "utf-8")
    (settings := tmp_path / "settings").write_text(f"SERVICE_SIGNER_STATE={folder}\n")
    (tmp_path / "node.service").write_text(unit.format(folder=folder, settings=settings))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("QUORATE_NODE_STATE", raising=False)
    monkeypatch.setattr(_install, "_UNIT_FOLDERS", (str(tmp_path),))
    monkeypatch.setattr(_install, "install", replace := Mock())
    arguments = [program, "--prefix", str(tmp_path)]
    assert (_install.main(arguments), replace.call_count) == (1, 0)
    printed = "".join(capsys.readouterr())
    for text in (str(folder / "policy.toml"), "`requesters`", "`per_day`", "write version = 7"):
        assert text in printed
    assert (_install.main([*arguments, "--accept-pause"]), replace.call_count) == (0, 1)
    (folder / "policy.toml").write_text("version = 7\n")
    assert (_install.main(arguments), replace.call_count) == (0, 2)


@pytest.mark.parametrize("version", range(1, LocalPolicy.LATEST))
@pytest.mark.parametrize("top", [{}, {"demo": True}, {"passkey_alone": ["Sign"]}])
def test_the_installer_and_the_node_agree_on_the_pause_and_its_edits(version, top):
    by_passkey = {"action": "passkey", "most": {"ETH": "1"}}
    for rule in (
        {},
        {"action": "ask"},
        {"types": ["Refresh"]},
        {"requesters": ["*"], "per_day": {"ETH": "1"}},
        {"texts_only": True},
        {"logins": ["app.example.com"]},
        by_passkey | {"to": ["*"]},
        by_passkey | {"to": ["payroll"]},
    ):
        document = rules_document(version, rule, **top)
        policy = parse_policy(document, "http://127.0.0.1:1")
        expected = 1 + len(policy.list_missing_safeguards()) if policy.is_paused else 0
        assert len(_install.list_rule_edits(document)) == expected
    assert _install._RULES_VERSION == LocalPolicy.LATEST

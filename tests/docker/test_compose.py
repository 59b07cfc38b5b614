"""Tests of the files in docker/, by parsing and linting them without a container engine.

bin/campaign image builds the image and runs it.
"""

import json
import re
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest

from foundation.runtime.task_queue import Queue
from product import VERSION
from quorate import cli as commands
from tests.docker.docker_files import (
    DOCKER,
    ROOT,
    compose,
    dockerfile_instructions,
    packaged_paths,
    start_order,
)

FILE = compose()
SERVICES: dict[str, Any] = FILE["services"]
OURS = [name for name, each in SERVICES.items() if each.get("image", "").startswith("quorate:")]
EXACT_TAG = re.compile(r"[a-z]+:\d+\.\d+(\.\d+)?(-\w+)*")


@pytest.mark.core
@pytest.mark.parametrize("name", SERVICES)
def test_every_service_runs_unprivileged_and_read_only(name: str) -> None:
    service = SERVICES[name]
    user, group = service["user"].split(":")
    assert int(user) > 0
    assert int(group) > 0
    assert service["read_only"] is True
    assert service["cap_drop"] == ["ALL"]
    assert service["security_opt"] == ["no-new-privileges:true"]
    assert not service.get("privileged")
    assert EXACT_TAG.fullmatch(service["image"])
    for port in service.get("ports", []):
        assert port.startswith("127.0.0.1:")


@pytest.mark.parametrize("name", SERVICES)
def test_every_secret_is_a_file_that_is_mounted(name: str) -> None:
    service = SERVICES[name]
    values = map(str, service.get("environment", {}).values())
    used = {value.removeprefix("/run/secrets/") for value in values if value.startswith("/run/secrets/")}
    assert used <= set(service.get("secrets", []))
    assert set(service.get("secrets", [])) <= set(FILE["secrets"])
    # The file itself contains nothing that looks like a secret.
    named = re.compile("(?i)(password|secret|token|_url)$")
    assert not any(named.search(key) for key in service.get("environment", {}))


def test_secrets_are_generated_once_and_are_readable_only_by_their_owner(tmp_path: Path) -> None:
    command = [sys.executable, str(DOCKER / "make_secrets.py"), str(tmp_path)]
    subprocess.run(command, check=True)
    first = {path.name: path.read_text() for path in tmp_path.iterdir()}
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o400}
    assert {name: f"./secrets/{name}" for name in first} == {
        name: secret["file"] for name, secret in FILE["secrets"].items()
    }
    (tmp_path / "database_url").unlink()
    subprocess.run(command, check=True)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == first


def test_service_dependencies_can_be_met_and_the_coordinator_waits_for_migrations() -> None:
    start_order(SERVICES, list(SERVICES))
    for name, service in SERVICES.items():
        for other, wait in service.get("depends_on", {}).items():
            condition, target = wait["condition"], SERVICES[other]
            if condition == "service_healthy":
                assert "test" in target.get("healthcheck", {}), f"{name} waits for {other}'s health"
            else:
                assert condition == "service_completed_successfully"
                assert target["restart"] == "no"
        if service.get("network_mode"):
            # Another's network is there only once the other is.
            assert service["network_mode"].removeprefix("service:") in service["depends_on"]
    for name in ("site", "worker", "sweeper"):
        assert SERVICES[name]["depends_on"]["migrate"] == {"condition": "service_completed_successfully"}
        assert "profiles" not in SERVICES[name]


def test_only_the_demo_the_service_signer_and_separate_workers_need_a_compose_profile() -> None:
    profiles = {name: each["profiles"] for name, each in SERVICES.items() if "profiles" in each}
    demo = {name: ["demo"] for name in ("demo-setup", "demo-alice", "demo-bob", "demo-carol")}
    signer = {
        name: ["service-signer"] for name in ("service-signer", "service-signer-backup", "signer-network")
    }
    assert profiles == signer | demo | {f"worker-{queue}": [queue] for queue in Queue}
    assert all(SERVICES[f"worker-{queue}"]["command"][-2:] == ["--queues", queue] for queue in Queue)


def test_every_mounted_volume_is_declared_and_every_mounted_file_exists() -> None:
    for service in SERVICES.values():
        for volume in service.get("volumes", []):
            source = volume.split(":")[0]
            assert (DOCKER / source).is_file() if source.startswith("./") else source in FILE["volumes"]


@pytest.mark.parametrize("name", OURS)
def test_every_service_runs_a_packaged_command_or_module(name: str) -> None:
    program, *arguments = SERVICES[name]["command"]
    if program == "sh":
        program, *arguments = arguments[1].removeprefix("while ").removeprefix(":; do ").split()
    if program == "quorate":
        assert arguments[0] in commands.main.commands
        return
    assert (program, arguments[0]) == ("python", "-m")
    module = arguments[1].split(".")
    assert (ROOT.joinpath(*module).with_suffix(".py")).is_file()
    assert module[0] in packaged_paths()


def test_the_image_is_built_in_two_stages_from_an_exact_tag_and_runs_unprivileged() -> None:
    found = dockerfile_instructions()
    bases = [text for word, text in found if word == "FROM"]
    assert [base.split()[0] for base in bases] == ["${PYTHON_IMAGE}"] * 2
    (argument,) = [text for word, text in found if word == "ARG"]
    image = argument.removeprefix("PYTHON_IMAGE=")
    assert EXACT_TAG.fullmatch(image)
    assert SERVICES["migrate"]["build"]["args"]["PYTHON_IMAGE"] == image
    last = found[[word for word, _ in found].index("FROM", 2) :]
    users = [text for word, text in last if word == "USER"]
    assert users == [SERVICES["site"]["user"]]
    assert [json.loads(text) for word, text in last if word == "CMD"] == [SERVICES["site"]["command"]]
    assert {SERVICES[name]["image"] for name in OURS} == {f"quorate:{VERSION}"}
    assert "HEALTHCHECK" in [word for word, _ in last]
    text = (DOCKER / "Dockerfile").read_text() + (DOCKER / "compose.yaml").read_text()
    assert "latest" not in text


def test_the_build_context_includes_every_package_and_excludes_secrets_and_tests() -> None:
    """It holds what pip installs; the context of the build has that, and nothing that is secret or big."""
    packages = {path.parent.name for path in ROOT.glob("*/__init__.py")} - {"tests", "bin", "benchmarks"}
    assert packages <= {*packaged_paths()}
    ignored = (DOCKER / "Dockerfile.dockerignore").read_text().splitlines()

    def kept_back(name: str) -> bool:
        return any(fnmatch(name, pattern) for pattern in ignored)

    needed = {*packaged_paths(), "pyproject.toml", "README.md", "LICENSE", "bin", "requirements"}
    assert [name for name in needed if kept_back(name)] == []
    assert all(map(kept_back, (".git", ".venv", ".cache", "docker", "var", "tests")))
    last = [text for word, text in dockerfile_instructions() if word == "COPY"][-1]
    assert last.startswith("--from=packages /opt/quorate/.venv/ ")


def test_the_dockerfile_passes_hadolint() -> None:
    hadolint = Path(sys.executable).with_name("hadolint")
    result = subprocess.run([hadolint, DOCKER / "Dockerfile"], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (0, "")


def test_a_dependency_cycle_between_services_raises_an_error() -> None:
    circle: dict[str, Any] = {"a": {"depends_on": {"b": {}}}, "b": {"depends_on": {"a": {}}}}
    with pytest.raises(ValueError, match="waits for itself"):
        start_order(circle, ["a"])

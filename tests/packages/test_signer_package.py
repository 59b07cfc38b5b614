"""Tests of the signer package on a machine without the coordinator: the node takes part in a key generation.

The story installs a wheel next to the tests' own dependencies. bin/campaign package lets pip install all
dependencies.
"""

import json
import re
import shlex
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.packages.building import (
    SOURCES,
    build,
    check_names,
    create_venv,
    install_with_locked_dependencies,
    pip_arguments,
    plain_environment,
    run,
)
from tests.waiting import wait_for

# An environment, a coordinator and its nodes.
pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


@dataclass
class Demo:
    """A demo of the other package that waits for its holders. alice: the command of one of them."""

    programs: Path
    folder: Path
    alice: tuple

    @property
    def state(self):
        return self.folder / "state" / "quorate" / "quickstart"

    @property
    def url(self):
        return json.loads((self.state / "quickstart.json").read_text())["base_url"].removesuffix("/v2")

    def manage(self, *arguments):
        settings = {
            "DJANGO_SETTINGS_MODULE": "config.settings.embedded",
            "QUORATE_STATE": str(self.state / "site"),
        }
        command = (self.programs / "quorate", "manage", *arguments)
        return json.loads(run(*command, cwd=self.folder, **settings))


@pytest.fixture(scope="module")
def demo(tmp_path_factory):
    folder = tmp_path_factory.mktemp("demo")
    programs, _ = install_with_locked_dependencies(
        "quorate", build("quorate", "wheel", folder / "dist"), folder / "site"
    )
    (folder / "empty").mkdir()
    log = folder / "log"
    with log.open("w") as output:
        process = subprocess.Popen(
            [programs / "quorate", "quickstart", "--port", "0", "--approve", "manual", "--no-chain"],
            cwd=folder / "empty",
            env=plain_environment(XDG_STATE_HOME=str(folder / "state")),
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    try:
        while not (hint := re.search(r"\] +(quorate signer .*) approve \S+$", log.read_text(), re.MULTILINE)):
            assert process.poll() is None, log.read_text()
            time.sleep(0.2)
        # It is what this person can type.
        typed = shlex.split(hint[1])
        yield Demo(programs, folder, (programs / "quorate", *typed[1:]))
        assert process.poll() is None, log.read_text()
    finally:
        process.terminate()
        process.wait()
    assert list((folder / "empty").iterdir()) == []


def join_key_generation(demo, name, node, folder):
    """Generate a key between the demo's alice and a holder who has only the signer package."""
    zoe = (node / "quorate-signer", "--state", folder / "zoe")
    organisation = json.loads((demo.state / "setup.json").read_text())["organisation_id"]
    code = demo.manage("create_enrolment_code", "--organisation", organisation, "--name", name)["code"]
    assert f"quorate-signer --state {folder / 'zoe'} approve" in run(*zoe, "join", demo.url, code)
    for ours, other in ((demo.alice, zoe), (zoe, demo.alice)):
        card = folder / "card.json"
        card.write_text(run(*other, "info", "--json"))
        run(*ours, "pin", card, "--checked-how", "both are this test's")
    holders = ("--holders", f"alice,{name}", "--threshold", "2")
    key = demo.manage("create_key", "--vault", name, *holders)
    serving = subprocess.Popen([*zoe, "run"], env=plain_environment(), stderr=subprocess.DEVNULL)
    try:
        for holder in (demo.alice, zoe):
            wait_for(
                lambda holder=holder: run(*holder, "approve", key["tss_request_id"], "--yes") is not None,
                seconds=240,
                ignoring=[AssertionError, IndexError],
            )
        held = wait_for(
            lambda: json.loads(run(*zoe, "keys", "--json"))[0],
            seconds=240,
            ignoring=[AssertionError, IndexError],
        )
    finally:
        serving.terminate()
        serving.wait()
    assert held["vault_id"] == key["vault_id"]
    shown = {each["vault_id"]: each["root_keys"] for each in json.loads(run(*demo.alice, "keys", "--json"))}
    assert held["root_keys"] == shown[key["vault_id"]]


def test_a_node_installed_without_the_coordinator_takes_part_in_a_key_generation(demo, tmp_path):
    wheel = build("quorate-signer", "wheel", tmp_path / "dist")
    node, packages = install_with_locked_dependencies("quorate-signer", wheel, tmp_path / "node")
    assert not (packages / "django").exists()
    join_key_generation(demo, "zoe", node, tmp_path)


@pytest.mark.campaign
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("source", SOURCES)
def test_a_node_installed_with_pip_takes_part_in_a_key_generation(demo, tmp_path, source):
    node, packages = create_venv(tmp_path / "environment")
    before = {path.name for path in packages.iterdir()}
    run(node / "pip", "install", "--quiet", *pip_arguments("quorate-signer", source, tmp_path), cwd=tmp_path)
    check_names(packages, before, "quorate_signer")
    assert not (packages / "django").exists()
    join_key_generation(demo, f"zoe-{source}", node, tmp_path)

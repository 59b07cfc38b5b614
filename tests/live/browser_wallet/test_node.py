"""The TypeScript wallet in Node.js, with libraries, the previous release and the recovery program."""

import json
import subprocess
import sys
from dataclasses import replace

import pytest

from bin._typescript import WALLET, provide_packages
from product import ROOT
from quickstart.nodes import DemoNode
from tests.campaigns.releases import extract_release
from tests.live.wallets.wallet_stack import ELSEWHERE

pytestmark = pytest.mark.campaign


def test_the_whole_life_of_a_wallet_under_rules_1(project, application):
    project.run("lifecycle.mjs", **application)


@pytest.mark.parametrize("version", ["0.5.0", "0.6.0", "0.7.0", "0.8.0"])
def test_the_released_package_keeps_working_and_its_wallets_move(project, application, tmp_path, version):
    extract_release(version, tmp_path / "release")
    source, packages = tmp_path / "release/client/wallet", provide_packages(WALLET)
    (source / "node_modules").symlink_to(packages)
    project.run(packages / "typescript/bin/tsc", "--project", source)
    project.run(
        "released_package.mjs", released=source / "dist/node/index.js", version=version, **application
    )


def test_the_adapters_work_with_their_libraries(vite_project, application):
    vite_project.run("adapters.mjs", **application)


def assert_recovers(wallet, coordinator, tmp_path):
    """Recover the key from the backups of the user and the signer, and return the user's two files."""
    own, signers, passwords = tmp_path / "user.quorate", tmp_path / "signer.quorate", tmp_path / "passwords"
    own.write_text(wallet["backup"])
    DemoNode("wallets", coordinator.folder / "wallets").back_up(signers)
    passwords.touch(mode=0o600)
    passwords.write_text(f"{wallet['password']}\n{signers.with_suffix('.password').read_text()}")
    recover = (sys.executable, ROOT / "verifier/quorate_recover.py", "reveal", own, signers)
    printed = subprocess.check_output(
        [*recover, "--passwords", passwords, "--path", "m/44/60/0/0/0"], text=True
    )
    assert wallet["address"] in printed
    assert wallet["privateKey"] in printed
    return own, passwords


def test_the_recovery_program_accepts_a_typed_code(project, application, coordinator, tmp_path):
    assert_recovers(json.loads(project.run("one_code.mjs", **application)), coordinator, tmp_path)


def test_a_backup_opens_in_the_python_device_and_in_the_recovery_program(
    project, application, coordinator, tmp_path
):
    wallet = json.loads(project.run("one_backup.mjs", **application))
    own, passwords = assert_recovers(wallet, coordinator, tmp_path)
    passwords.write_text(wallet["password"])
    first, second = (replace(coordinator.user("found"), token=token) for token in wallet["tokens"])
    DemoNode("found", first.device).run_command("restore", str(own), "--backup-password-file", str(passwords))
    first.finish_ceremony(first.request(f"{wallet['id']}/refresh"), [ELSEWHERE])
    room = second.request(f"{wallet['id']}/signMessage", {"message": "hello"})
    assert second.run_party("--room", room["roomId"], "--message", "hello")["address"] == wallet["address"]

"""The checks of the TypeScript wallet that CI runs. `bin/campaign browser-wallet` runs the others."""

import json
import shutil
import subprocess
import sys

import pytest
from coincurve import PublicKey

from bin._typescript import WALLET, provide_packages, run_npm
from bin._wallet_example import NODE
from chains.wallet_chains import get_wallet_chain, personal_sign_message
from mpc.message_hash import hash_message
from product import ROOT
from tests.live.browser_wallet.project import CHEAP_SCRYPT
from tests.wire.vectors import FILE

ATTACK_TESTS = ("*_cheating", "keygen_*", "reshare_*", "pair_setup", "oblivious_transfer", "export")


def test_the_linter_accepts_the_sources():
    biome = provide_packages(WALLET) / ".bin" / "biome"
    subprocess.run([NODE, biome, "ci", "--error-on-warnings"], cwd=WALLET, check=True)


@pytest.mark.core
@pytest.mark.security
def test_npm_test_passes(tmp_path):
    copy = tmp_path / "client" / "wallet"
    shutil.copytree(WALLET, copy, ignore=shutil.ignore_patterns("node_modules", "dist"))
    (copy / "node_modules").symlink_to(provide_packages(WALLET))
    (tmp_path / "docs").symlink_to(FILE.parent)
    run_npm(copy, "test")


@pytest.mark.story
def test_a_live_signature_recovers_to_the_wallets_address(project, application):
    signed = json.loads(project.run("one_signature.mjs", **application))
    digest = hash_message("keccak256", personal_sign_message(b"hello"))
    key = PublicKey.from_signature_and_message(bytes(signed["signature"]), digest, hasher=None)
    assert get_wallet_chain("EVM").address(key.format()) == signed["address"]


@pytest.mark.parametrize(
    "script", ["device_sets", "lifecycle", "lying_coordinator", "bans", "secrets", "damage"]
)
@pytest.mark.security
def test_the_device_keeps_its_promises(project, application, script):
    project.run(CHEAP_SCRYPT, "--test-skip-pattern=^campaign:", f"{script}.mjs", **application)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "options",
    [
        pytest.param(["--sample"], marks=pytest.mark.security, id="sample"),
        pytest.param([], marks=pytest.mark.campaign, id="all"),
    ],
)
def test_each_cheating_peer_of_the_python_tests_gets_the_same_verdict(project, tmp_path, options):
    files = sorted(file for name in ATTACK_TESTS for file in ROOT.glob(f"tests/mpc/test_{name}.py"))
    plugin = ("-p", "tests.live.browser_wallet.attack_recorder", f"--attacks={tmp_path / 'attacks'}")
    command = [sys.executable, "-m", "pytest", "-q", "-n0", "-m", "not campaign", *plugin, *options, *files]
    subprocess.run(command, cwd=ROOT, check=True)
    project.run("attacks.mjs", attacks=tmp_path / "attacks")


@pytest.mark.security
def test_a_page_opens_one_wallet_that_the_signer_has_confirmed(project, application):
    project.run(CHEAP_SCRYPT, "opening.mjs", **application)

"""The checks of the TypeScript wallet that CI runs. `bin/campaign browser-wallet` runs the others."""

import json
import shutil
import subprocess

import pytest
from coincurve import PublicKey

from bin._typescript import WALLET, provide_packages, run_npm
from bin._wallet_example import NODE
from chains.wallet_chains import get_wallet_chain, personal_sign_message
from mpc.message_hash import hash_message
from tests.live.browser_wallet.project import CHEAP_SCRYPT
from tests.wire.vectors import FILE


def test_the_linter_accepts_the_sources():
    biome = provide_packages(WALLET) / ".bin" / "biome"
    subprocess.run([NODE, biome, "ci", "--error-on-warnings"], cwd=WALLET, check=True)


def test_npm_test_passes(tmp_path):
    copy = tmp_path / "client" / "wallet"
    shutil.copytree(WALLET, copy, ignore=shutil.ignore_patterns("node_modules", "dist"))
    (copy / "node_modules").symlink_to(provide_packages(WALLET))
    (tmp_path / "docs").symlink_to(FILE.parent)
    run_npm(copy, "test")


def test_a_live_signature_recovers_to_the_wallets_address(project, application):
    signed = json.loads(project.run("one_signature.mjs", **application))
    digest = hash_message("keccak256", personal_sign_message(b"hello"))
    key = PublicKey.from_signature_and_message(bytes(signed["signature"]), digest, hasher=None)
    assert get_wallet_chain("EVM").address(key.format()) == signed["address"]


@pytest.mark.story
def test_users_manage_their_devices_and_backups(project, application):
    project.run(CHEAP_SCRYPT, "device_sets.mjs", **application)


def test_a_page_opens_one_wallet_that_the_signer_has_confirmed(project, application):
    project.run(CHEAP_SCRYPT, "opening.mjs", **application)

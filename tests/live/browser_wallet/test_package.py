"""The checks of the TypeScript wallet that bin/test runs. `bin/campaign browser-wallet` runs the others."""

import json
import subprocess

from coincurve import PublicKey

from bin._typescript import WALLET, provide_packages
from bin._wallet_example import NODE
from chains.wallet_chains import get_wallet_chain, personal_sign_message
from mpc.message_hash import hash_message
from tests.wire.vectors import FILE


def test_the_linter_accepts_the_sources():
    biome = provide_packages(WALLET) / ".bin" / "biome"
    subprocess.run([NODE, biome, "ci", "--error-on-warnings"], cwd=WALLET, check=True)


def test_the_wallet_passes_the_published_vectors(project):
    project.run("vectors.mjs", vectors=FILE)


def test_the_protocol_code_refuses_invalid_parameters(project):
    project.run("parameters.mjs", vectors=FILE)


def test_a_live_signature_recovers_to_the_wallets_address(project, application):
    signed = json.loads(project.run("one_signature.mjs", **application))
    digest = hash_message("keccak256", personal_sign_message(b"hello"))
    key = PublicKey.from_signature_and_message(bytes(signed["signature"]), digest, hasher=None)
    assert get_wallet_chain("EVM").address(key.format()) == signed["address"]

"""A Node.js project with the packed wallet and this folder's scripts, and the application that it plays."""

import json
import logging
import os
import shutil
import subprocess
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from bin._typescript import WALLET
from bin._wallet_example import NODE
from tests.services import programs

ISSUER = "https://shop.example"
CHEAP_SCRYPT = "--import=./cheap_scrypt.mjs"


class WalletProject:
    def __init__(self, folder, install):
        self.folder = folder
        install(folder)
        shutil.copytree(Path(__file__).with_name("scripts"), folder, dirs_exist_ok=True)
        shutil.copy(WALLET / "test" / "internals.mjs", folder)

    def run(self, *arguments, **settings):
        """Run Node.js, and return its output. Scripts read `settings` from settings.mjs."""
        environment = os.environ | {"WALLET_TEST": json.dumps(settings, default=str)}
        done = subprocess.run(
            [NODE, *arguments], cwd=self.folder, env=environment, capture_output=True, text=True
        )
        logging.getLogger(__name__).info("%s", done.stdout)
        assert done.returncode == 0, done.stdout[-8000:] + done.stderr
        return done.stdout


def add_application(stack):
    """Add an issuer whose tokens start one ceremony each, and return the settings of its application."""
    key, file = Ed25519PrivateKey.generate(), stack.folder / "issuer.pem"
    file.write_bytes(key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    issuer = ("--issuer", ISSUER, "--algorithm", "EdDSA", "--public-key", str(file))
    stack.manage("wallets", "add-issuer", "--environment", stack.environment_id, *issuer)
    rules = stack.folder / "wallets" / "wallets.toml"
    rules.write_text(
        rules.read_text().replace("ceremonies_per_token = 100000", "")
        + f'[[environment.issuer]]\nname = "{ISSUER}"\nalgorithm = "EdDSA"\n'
        + f'public_key = """{file.read_text()}"""\n'
    )
    return {
        "client": {"url": stack.url, "environmentId": stack.environment_id, "walletSigner": stack.signer_id},
        "issuer": ISSUER,
        "issuerKey": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    }


def browser_settings(name):
    program, file = (programs.chromium(), name) if name == "chromium" else (programs.firefox(), "firefox-esr")
    libraries = program.environment().get("LD_LIBRARY_PATH", "")
    return {"name": name, "path": program.folder / file, "libraries": libraries}

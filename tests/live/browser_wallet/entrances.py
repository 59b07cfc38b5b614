"""A wallet from each entrance, on its shipped device, with the application's side of Dynamic's refresh."""

import json
import secrets
import shutil
import time
from contextlib import suppress
from functools import partial
from uuid import uuid4

import jwt
from click.testing import CliRunner

from quickstart.errors import DemoFailed as Refused
from quickstart.wallets import DemoWalletUser
from signers.cli.commands import main
from signers.store.engine.encryption import write_private_text
from tests.live.browser_wallet.project import CHEAP_SCRYPT

# The call, the device's part, storing the file, and the backup call.
REFRESH_STEPS = 4


class Wallet:
    """A new user's Solana wallet. A subclass has the device, whose files are all in `device`."""

    def __init__(self, project, stack, application, *, entrance):
        self.project, self.stack, self.application, self.entrance = project, stack, application, entrance
        self.user, self.room, self.has_failed = uuid4().hex, None, False
        self.folder = stack.folder / self.user
        self.device = self.folder / "device"
        self.device.mkdir(parents=True, mode=0o700)
        self.id, self.address = self.create()

    def token(self):
        claims = {"iss": self.application["issuer"], "sub": self.user, "jti": uuid4().hex}
        claims |= {"exp": int(time.time()) + 3600, "environment_id": self.stack.environment_id}
        return jwt.encode(claims, jwt.Key.load(self.application["issuerKey"], "EdDSA"))

    def request(self, path, body=None, method="POST"):
        user = DemoWalletUser(
            f"{self.stack.url}/api/v0", self.stack.environment_id, self.token(), self.device
        )
        return user.request(path, body, method)

    def call(self, path, **body):
        return self.request(f"{self.id}/{path}", body)

    def refresh(self):
        """Yield after each step of the manual's flow. Raises `Refused`."""
        self.room = self.call("refresh")
        yield
        self.join(self.room)
        yield
        locations = self.store_backup()
        yield
        answer = self.call(
            "keyShares/backup/locations", shareSetId=self.room["shareSetId"], locations=locations
        )
        assert answer["shareSetId"] == self.room["shareSetId"]
        self.room = None
        yield

    def cancel_refresh(self):
        if self.room:
            with suppress(Refused):
                self.request(f"ceremonies/{self.room['roomId']}", method="DELETE")
        self.room = None

    def copy_device(self):
        shutil.rmtree(self.folder / "copy", ignore_errors=True)
        shutil.copytree(self.device, self.folder / "copy")

    def fail_device(self, kind):
        shutil.rmtree(self.device)
        self.has_failed = True
        if kind == "rollback":
            (self.folder / "copy").rename(self.device)

    def assert_signs(self):
        """Only a device that has failed may need the backup."""
        if self.has_failed:
            self.restore()
        self.has_failed = False
        assert self.sign() == self.address


class PythonWallet(Wallet):
    def command(self, *arguments):
        options = ("--state", self.device / "node", "--key-file", self.device / "key")
        result = CliRunner().invoke(main, [*map(str, options + arguments)], catch_exceptions=False)
        if result.exit_code:
            raise Refused(result.output)
        return result.stdout

    def party(self, *arguments):
        options = ("--relay", self.stack.url, "--signer", self.stack.signer_id)
        return json.loads(self.command("wallet-party", *options, *arguments))

    def create(self):
        write_private_text(self.folder / "password", "correct horse battery")
        write_private_text(self.folder / "seed", secrets.token_hex(32))
        self.password = ("--backup-password-file", self.folder / "password")
        is_import, is_larger = self.entrance == "import", self.entrance == "3 of 4"
        body = {"chain": "SVM", **self.party("--new-parties", 2 if is_larger else 1)}
        body |= {"threshold": 3, "serverShares": 2} if is_larger else {}
        room = self.request("privateKey/import" if is_import else "create", body)
        key = ("--import-from", self.folder / "seed", "--ed25519-hex", "seed") if is_import else ()
        self.id, address = room["walletId"], self.party("--room", room["roomId"], *key)["address"]
        self.call("keyShares/backup/locations", shareSetId=room["shareSetId"], locations=self.store_backup())
        return self.id, address

    def join(self, room):
        self.party("--room", room["roomId"], "--patience", 20)

    def store_backup(self):
        self.command("backup", "make", (file := self.folder / f"{uuid4()}.quorate"), *self.password)
        stored = self.call(
            "keyShares/backup", encryptedAccountCredentials=[file.read_text()], passwordEncrypted=True
        )
        return [
            {"location": "dynamic", "externalKeyShareId": stored["keyShareIds"][0], "passwordEncrypted": True}
        ]

    def restore(self):
        shutil.rmtree(self.device, ignore_errors=True)
        self.device.mkdir(mode=0o700)
        newest = self.call("keyShares/recover")["keyShares"][-1]
        (file := self.folder / "recovered.quorate").write_text(newest["encryptedAccountCredential"])
        self.command("restore", file, *self.password)

    def sign(self):
        room = self.call("signMessage", message="hello")
        return self.party("--room", room["roomId"], "--message", "hello")["address"]


class BrowserWallet(Wallet):
    id = None

    def act(self, action):
        fields = {"folder": self.device, "user": self.user, "walletId": self.id, "entrance": self.entrance}
        result = json.loads(
            self.project.run(CHEAP_SCRYPT, "one_action.mjs", action=action, **fields, **self.application)
        )
        if "error" in result:
            raise Refused(result["error"])
        return result["id"], result["address"]

    def create(self):
        return self.act("create")

    def join(self, _room):
        self.act("refresh")

    def store_backup(self):
        """The package has stored and registered any backup that the new set needs."""
        return []

    def restore(self):
        self.act("restore")

    def sign(self):
        return self.act("sign")[1]


ENTRANCES = {
    entrance: partial(kind, entrance=entrance)
    for kind, entrances in (
        (PythonWallet, ("create", "import", "3 of 4")),
        (BrowserWallet, ("createWallet", "openWallet")),
    )
    for entrance in entrances
}

"""The faults of the generated test's servers, each with the operator's repair."""

import shutil
import sqlite3
from contextlib import closing

import urllib3

from quickstart.nodes import DemoNode
from tests.live.browser_wallet import parking_signer
from tests.services.server import free_port

SIGNER, COORDINATOR = "wallet-signer", "site"


class Servers:
    """A wallet stack whose signer is replaced by `parking_signer`."""

    def __init__(self, stack, *, makes_backups):
        self._stack, self._makes_backups, self._copies = stack, makes_backups, []
        self._node = DemoNode("wallets", stack.folder / "wallets")
        self._store, self._unmounted = stack.folder / "wallet-store", stack.folder / "unmounted"
        self._database = stack.folder / "site"
        self._password = ("--backup-password-file", str(self._store.with_suffix(".password")))
        port = free_port()
        self.signer_url = f"http://127.0.0.1:{port}"
        stack.kill(SIGNER)
        command = list(stack.processes.children[SIGNER].arguments)
        command[command.index("signers")] = parking_signer.__name__
        stack.processes.start(SIGNER, command, {parking_signer.PORT_VARIABLE: str(port)})
        stack.wait_for(self._release, "the wallet signer")

    def copy_stores(self):
        copy = self._stack.folder / f"copy-{len(self._copies)}"
        self._copies.append(copy)
        for folder in (self._node.folder, self._store, self._database):
            journals = shutil.ignore_patterns("*-wal", "*-shm", "*-journal")
            shutil.copytree(folder, copy / folder.name, ignore=journals, copy_function=copy_file)
        shutil.copy(self._node.key_file, copy)
        if self._makes_backups:
            self._node.run_command("backup", "make", str(copy / "hourly.quorate"), *self._password)

    def fail(self, store, kind, number):
        """Let one store fail, and release the parked commits. `number` selects the copy of a rollback."""
        copy = self._copies[number]
        if store == "signer":
            self._stack.kill(SIGNER)
            self._fail_signer(kind, copy)
            self._stack.restart(SIGNER)
        elif store == "coordinator":
            self._stack.kill(COORDINATOR)
            if kind != "crash":
                # The first copy has no users, like a coordinator that the operator has set up again.
                _put_back(self._copies[0] if kind == "loss" else copy, self._database)
            self._stack.restart(COORDINATOR)
        elif (store, kind) == ("second store", "outage"):
            self._store.rename(self._unmounted)
        elif (store, kind) == ("second store", "loss"):
            shutil.rmtree(self._store)
        elif store == "second store":
            _put_back(copy, self._store)
        self._stack.wait_for(self._release, "the wallet signer")

    def swap_secret_key(self):
        """Give the coordinator another SECRET_KEY, or the earlier one again."""
        key, other = self._database / "secret_key", self._stack.folder / "other_key"
        self._stack.kill(COORDINATOR)
        earlier = key.read_bytes()
        key.unlink()
        if other.exists():
            other.rename(key)
        other.touch(0o600)
        other.write_bytes(earlier)
        self._stack.restart(COORDINATOR)

    def list_uncopied(self):
        return {
            each["wallet_id"]: each["status"] for each in self._stack.manage("wallets", "backups")["wallets"]
        }

    def repair(self):
        if self._unmounted.exists():
            self._unmounted.rename(self._store)
        if not self._store.exists():
            self._node.run_command("wallet-store", "init", str(self._store), *self._password)

    def sweep(self):
        assert urllib3.request("POST", f"{self.signer_url}/sweep", json=[], retries=False).status == 200

    def _fail_signer(self, kind, copy):
        node = self._node
        if kind == "rollback":
            _put_back(copy, node.folder)
            node.key_file.unlink()
            shutil.copy(copy / node.key_file.name, node.key_file)
        elif kind != "crash":
            shutil.rmtree(node.folder)
            node.key_file.unlink()
            if kind == "loss":
                node.run_command("wallet-store", "restore", str(self._store), *self._password)
            else:
                node.run_command("restore", str(copy / "hourly.quorate"), *self._password)
                shutil.copy(copy / node.folder.name / "wallets.toml", node.folder)

    def _release(self):
        try:
            return urllib3.request("POST", f"{self.signer_url}/release", json=[], retries=False).status == 200
        except urllib3.exceptions.HTTPError:
            return False


def copy_file(source, target):
    if not source.endswith(".sqlite3"):
        return shutil.copy(source, target)
    with closing(sqlite3.connect(source)) as database, closing(sqlite3.connect(target)) as copy:
        database.backup(copy)
    return shutil.copymode(source, target)


def _put_back(copy, folder):
    shutil.rmtree(folder)
    shutil.copytree(copy / folder.name, folder)

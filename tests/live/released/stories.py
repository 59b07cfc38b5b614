"""The ways in which a stored vault signs, switches, refreshes and recovers, with all nodes in one process.

The state has its own SQLite database, so the tests run this as a program:
`python -m tests.live.released.stories FOLDER STORY...`. Each story works on a copy of the folder.
"""

# Django must be set up before its models are imported.
# ruff: noqa: E402
import json
import logging
import os
import shutil
import sqlite3
import sys
from contextlib import closing
from functools import cache
from pathlib import Path

import django

STORED = Path(sys.argv[1])
FOLDER = STORED.with_name("copy")
shutil.copytree(STORED, FOLDER)
os.environ |= {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(FOLDER / "site")}
django.setup()

import pytest
from django.core.management import call_command
from django.db import connection

from benchmarks.sign_throughput import hash_of
from foundation.audit import throttle
from signers.backups import backup_restore, file_format
from signers.store.engine.encryption import UnlockSecret, read_key_file
from signers.workflow.node import SignerNode, open_store
from tests.campaigns.releases import SCHEMES
from tests.signers.world import CHEAP, DEMO_POLICY, SECRET
from tests.tss.real_nodes import CoordinatorWithRealNodes, InProcessTransport
from tests.tss.real_vaults import SIGN, current_main_group, upload_history
from tests.tss.restore.helpers import sync, vault_history
from tests.tss.simulation import SYSTEM
from tss.models import OPEN_STATES, UnconfirmedUpload
from vaults import upgrades
from vaults.errors import ServiceError
from vaults.models import Group, Vault
from vaults.services import HolderChoice, retire_group
from wire.intents.sign_batch import BatchItem, SignBatch


@cache
def migrate(name):
    """Return the content of a stored database after the upgrade."""
    connection.close()
    file = Path(connection.settings_dict["NAME"])
    # A database that was not closed has its last commits in a second file.
    for each in STORED.glob(f"{name}*"):
        shutil.copy(each, f"{file}{each.name.partition('.sqlite3')[2]}")
    call_command("migrate", verbosity=0)
    upgrades.finish(SYSTEM)
    connection.close()
    return file.read_bytes()


class Site(CoordinatorWithRealNodes):
    """A copy of the stored state, of which only the named nodes are awake."""

    def __init__(self, vault_name, *names, dump=""):
        connection.close()
        throttle.reset()
        shutil.rmtree(FOLDER)
        shutil.copytree(STORED, FOLDER)
        self.folder, self.nodes, self.accepted = FOLDER / "nodes", {}, set()
        self.load(f"dumps/{dump}.sqlite3" if dump else "site/coordinator.sqlite3")
        self.vault = Vault.objects.get(**{"name": vault_name} if vault_name else {})
        self.organisation = self.vault.organisation
        self.root_keys = {*self.vault.root_keys.values_list("root_extended_public_key", flat=True)}
        self.wake(*names)

    def load(self, name):
        connection.close()
        for each in (FOLDER / "site").glob("coordinator.sqlite3-*"):
            each.unlink()
        Path(connection.settings_dict["NAME"]).write_bytes(migrate(name))

    def open(self, name):
        key_file = self.folder / f"{name}.key"
        secret = read_key_file(key_file) if key_file.exists() else SECRET
        (self.folder / name / "policy.toml").write_text(DEMO_POLICY)
        node = self.nodes[name] = SignerNode.unlock(
            open_store(self.folder / name), secret, self.folder / name
        )
        node._transport = InProcessTransport(node.identity)
        return node

    def wake(self, *names):
        for name in names:
            self.open(name)
        sync(self)

    def lose(self, *names):
        for name in names:
            self.nodes.pop(name).store.close()

    def restore_node(self, name):
        shutil.rmtree(self.folder / name)
        password = UnlockSecret("password", (FOLDER / "backups" / "password").read_bytes())
        contents = backup_restore.verify_backup(
            file_format.read(FOLDER / "backups" / f"{name}.quorate"), password
        )
        store, secret = open_store(self.folder / name), read_key_file(self.folder / f"{name}.key")
        backup_restore.restore_node(contents, store, secret, self.folder / name, CHEAP)
        store.close()
        self.wake(name)

    def find_group(self, type):
        return Group.objects.get(vault=self.vault, type=type, retired_at=None)

    def complete(self, type, group=None, **fields):
        """Run a request. Holders approve it, and run `changes accept` where their node tells them to."""
        request = self.ask(type, group, **fields)
        for _ in range(40):
            self.step(request)
            if request.state not in OPEN_STATES:
                break
            for name, node in self.nodes.items():
                if (record := node.store.requests.get(request.digest)) is None:
                    continue
                if digest := record.message.partition("`changes accept ")[2][:64]:
                    node.accept_change(digest)
                    self.accepted.add(name)
                elif record.verdict == "ask" and not node.store.requests.own_decision(
                    request.digest, node.identity.node_id
                ):
                    node.approve(record)
        assert request.state == "Succeeded", (type, request.state, request.state_reason, self.logs())
        sync(self)
        return request

    def switch(self, by="MainGroup"):
        with pytest.raises(ServiceError, match="prove_history"):
            self.ask("Refresh", current_main_group(self))
        return self.complete("PolicyChange", prove_history=True, source_group_id=str(self.find_group(by).pk))

    def recover(self, *names):
        source = str(self.find_group("RecoveryGroup").pk)
        self.complete("Recovery", self.group(*names), source_group_id=source)

    def refresh_and_sign(self):
        main = current_main_group(self)
        self.complete("Refresh", main)
        # The Main group signs only in a vault without a Signing group.
        for group in Group.objects.filter(vault=self.vault, type="SigningGroup", retired_at=None):
            retire_group(actor=SYSTEM, group=group)
        self.complete("Sign", main, batch=SIGN)
        node = next(each for each in self.nodes.values() if each.store.shares.final_of_group(str(main.pk)))
        keys = (each for each in node.keys() if each.vault_id == str(self.vault.pk))  # noqa: SIM118
        assert {root.xpub for each in keys for root in each.root_keys} == self.root_keys

    def accept_uploads(self):
        """Let the nodes upload what the database lacks, and accept what waits for the operator."""
        upload_history(self)
        while digests := {
            *UnconfirmedUpload.objects.filter(vault=self.vault).values_list("digest", flat=True)
        }:
            assert not digests <= self.accepted, digests
            for digest in digests:
                vault_history(self, "--accept", digest)
            self.accepted |= digests
            upload_history(self)


def main_is_intact():
    """carol, erin and frank have missed a PolicyChange, and the last two sleep through the switch."""
    site = Site("Treasury", "alice", "carol", "dave", "service")
    site.switch()
    assert site.accepted == {"carol"}
    site.wake("bob")
    site.complete("Sign", site.find_group("SigningGroup"), batch=SIGN)
    site.refresh_and_sign()
    site.lose("alice", "bob", "carol")
    site.wake("erin", "frank", "grace", "heidi")
    site.recover("grace", "heidi")
    site.refresh_and_sign()
    return site


def one_holder_is_lost_under_a_tier():
    site = Site("Tiered", "alice", "bob", "grace")
    assert site.switch().approvals_needed == 2
    holders = [HolderChoice(each.identity.node_id) for each in site.nodes.values()]
    site.complete("Reshare", current_main_group(site), holders=holders, threshold=2)
    site.refresh_and_sign()
    site.lose("alice", "bob")
    site.wake("erin", "frank", "heidi")
    site.recover("grace", "heidi")
    return site


def main_is_lost():
    """The Recovery holders have slept through a Refresh of Main and a PolicyChange."""
    site = Site("Tiered", "erin", "frank", "grace", "heidi", "dave", "service")
    site.switch("RecoveryGroup")
    assert site.accepted == {"erin", "frank"}
    site.complete("Sign", site.find_group("SigningGroup"), batch=SIGN)
    site.recover("grace", "heidi")
    site.refresh_and_sign()
    return site


def only_backups_are_left():
    """The backups are older than the last PolicyChange of Treasury."""
    site = Site("Treasury", "carol")
    for name in ("alice", "bob"):
        site.restore_node(name)
    site.switch()
    site.refresh_and_sign()
    site.lose("alice", "bob", "carol")
    for name in ("erin", "frank"):
        site.restore_node(name)
    site.vault = Vault.objects.get(name="Tiered")
    site.root_keys = {*site.vault.root_keys.values_list("root_extended_public_key", flat=True)}
    site.wake("grace", "heidi")
    site.switch("RecoveryGroup")
    site.recover("grace", "heidi")
    site.refresh_and_sign()
    return site


def the_database_is_restored():
    """The database lacks both other groups, the PolicyChange and the Refresh."""
    site = Site("Tiered", "alice", "bob", "carol", "erin", "frank", dump="first-keys")
    site.accept_uploads()
    site.switch()
    site.refresh_and_sign()
    site.lose("alice", "bob", "carol")
    site.wake("grace", "heidi")
    site.recover("grace", "heidi")
    return site


def the_database_is_restored_and_main_is_lost():
    """Only the Recovery holders can tell the database of their group, and later of their own switch."""
    site = Site("Treasury", "erin", "frank", "grace", "heidi", dump="first-keys")
    site.accept_uploads()
    site.switch("RecoveryGroup")
    site.load("dumps/first-keys.sqlite3")
    sync(site)  # The old database knows the nodes as 0.7.0 until they next connect.
    site.accepted.clear()
    site.accept_uploads()
    site.recover("grace", "heidi")
    site.refresh_and_sign()
    return site


def list_tables(folder):
    with closing(sqlite3.connect(folder / "node.sqlite3")) as database:
        rows = database.execute("SELECT name, sql FROM sqlite_master WHERE sql IS NOT NULL")
        return {(name, " ".join(sql.split())) for name, sql in rows}


def the_key_signs_and_the_store_equals_a_new_one():
    site = Site("", "alice", "bob")
    assert site.root_keys == {*json.loads((FOLDER / "made.json").read_text())["root_keys"].values()}
    for scheme in SCHEMES:
        site.complete("Sign", batch=SignBatch(scheme, hash_of(scheme), (BatchItem(b"after the upgrade"),)))
    open_store(FOLDER / "new").close()
    assert list_tables(site.folder / "alice") == list_tables(FOLDER / "new")
    return site


def a_release_before_proofs():
    """The archive of such a release has a Main group of alice and bob."""
    site = Site("", "alice", "bob")
    site.switch()
    site.refresh_and_sign()
    anchor = site.nodes["alice"].anchor(json.loads((FOLDER / "made.json").read_text())["vault_id"])
    for name in ("erin", "frank"):
        site.join(name)
        site.nodes[name].pin_anchor(anchor, checked_how="telephone", pinned_by=name)
    source = str(current_main_group(site).pk)
    site.complete(
        "KeyGenFromKeyGroup", site.group("erin", "frank", type="RecoveryGroup"), source_group_id=source
    )
    site.lose("alice", "bob")
    site.recover("erin", "frank")
    site.complete("Sign", current_main_group(site), batch=SIGN)
    return site


logging.disable(logging.WARNING)
for story in sys.argv[2:]:
    globals()[story]().close()
    print(f"passed: {story}")

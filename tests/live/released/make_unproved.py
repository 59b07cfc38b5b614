"""The script that made `unproved-0.7.0.tar.xz`. It needs 0.7.0, which still creates unproved keys.

Run it in a checkout of db9ec3b8, from the root: `.venv-dev/bin/python -m tests.live.released.make_unproved
ARCHIVE`. `tests/live/test_unproved_state.py` describes the result.
"""

# Django must be set up before its models are imported.
# ruff: noqa: E402
import json
import os
import secrets
import sqlite3
import sys
import tempfile
from contextlib import closing
from pathlib import Path

import django

FOLDER = Path(tempfile.mkdtemp(prefix="quorate-state-"))
os.environ |= {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(FOLDER / "site")}
django.setup()

from django.db import connection
from django.db.models import F

from quickstart.site_setup import prepare_database
from signers.backups.backup_restore import create_backup
from signers.store.engine.encryption import UnlockSecret, make_key_file
from signers.workflow.node import SignerNode, create_node, open_store
from tests.campaigns.releases import pack
from tests.signers.world import DEMO_POLICY
from tests.tss.real_nodes import CoordinatorWithRealNodes, InProcessTransport
from tests.tss.restore.helpers import only, run_with_consent, sync
from tests.tss.simulation import SYSTEM
from tss.models import Ceremony, Message, TssRequest
from vaults import services
from vaults.models import Vault
from vaults.scopes import ALL_SCOPES

MAIN, SIGNING, RECOVERY = ("alice", "bob", "carol"), ("dave", "service"), ("erin", "frank")
SPARE = ("grace", "heidi")
TIER = [{"above": {"ETH": "5"}, "approvals": 3}]


class Builder(CoordinatorWithRealNodes):
    """A coordinator whose nodes are stored where `tests.installation.Installation` expects them."""

    def add_node(self, name):
        secret, store = make_key_file(self.folder / f"{name}.key"), open_store(self.folder / name)
        create_node(store, secret, "service" if name == "service" else "api")
        (self.folder / name / "policy.toml").write_text(DEMO_POLICY)
        store.set_setting("coordinator", "http://127.0.0.1:1")
        store.set_setting("organisation_id", "" if name == "service" else str(self.organisation.id))
        others = list(self.nodes)
        node = self.nodes[name] = SignerNode.unlock(store, secret, self.folder / name)
        node._transport = InProcessTransport(node.identity)
        (self.folder / f"{name}.card.json").write_text(json.dumps(store.card().to_json()))
        self.enrol(name)
        for other in others:
            self.pin(name, other)
            self.pin(other, name)

    def complete(self, type, group=None, **fields):
        run_with_consent(self, self.ask(type, group, **fields))
        for node in self.nodes.values():
            while node.store.shares.with_pending_pairs():
                node.signing.pairwise_setup.finish_one()

    def start_vault(self, name):
        """Create a vault with an unproved key, and return its Main group."""
        if self.vault.name != name:
            self.vault = services.create_vault(
                actor=SYSTEM, organisation=self.organisation, name=name, type="Org-Controlled"
            )
        self.complete("KeyGen", main := self.group(*MAIN), history="unproved")
        anchor = self.nodes["alice"].anchor(str(self.vault.id))
        for other in (*SIGNING, *RECOVERY, *SPARE):
            self.nodes[other].pin_anchor(anchor, checked_how="telephone", pinned_by=other)
        return main

    def add_groups(self, main):
        """Add the other groups, and return the vault's entry in `made.json`."""
        made = {"vault_id": str(self.vault.id), "MainGroup": str(main.id)}
        others = (("SigningGroup", SIGNING), ("RecoveryGroup", RECOVERY))
        for type, names in () if self.vault.name == "Stalled" else others:
            group = self.group(*names, type=type)
            self.complete("KeyGenFromKeyGroup", group, source_group_id=str(main.id))
            made[type] = str(group.id)
        held = self.nodes["alice"].keys()
        (keys,) = (each for each in held if each.vault_id == made["vault_id"])
        return made | {"root_keys": sorted(each.xpub for each in keys.root_keys)}

    def stall(self, request, sleeper):
        """Run a ceremony until only the last message of `sleeper` is missing, and let its time run out."""
        ceremonies = Ceremony.objects.filter(request=request)
        for _ in range(40):
            for name in MAIN:
                if not ceremonies.filter(round=3).exists():
                    with only(self, name):
                        self.step(request)
        with only(self, *(each for each in MAIN if each != sleeper)):
            sync(self)
            ceremonies.update(deadline=F("started_at"))
            TssRequest.objects.filter(pk=request.pk).update(look_at=None)
            self.step(request)
            sync(self)
        assert ceremonies.get().state == "stalled", ceremonies.values("state", "round")


def prune_messages():
    """Delete the messages of completed ceremonies, as the coordinator does after some days."""
    Message.objects.filter(ceremony__state="succeeded").delete()


def save_database(name):
    prune_messages()
    with closing(sqlite3.connect(connection.settings_dict["NAME"])) as database:
        database.execute("VACUUM INTO ?", (str(FOLDER / "dumps" / f"{name}.sqlite3"),))


def main():
    prepare_database()
    for name in ("nodes", "dumps", "backups"):
        (FOLDER / name).mkdir()
    site = Builder(FOLDER / "nodes")
    services.create_admin(actor=SYSTEM, organisation=site.organisation, username="admin", name="Admin")
    key = services.generate_api_key(
        actor=SYSTEM, organisation=site.organisation, name="tests", scopes=list(ALL_SCOPES)
    )
    setup = {"organisation_id": str(site.organisation.id), "admin_user": "admin", "api_secret": key.secret}
    (FOLDER / "setup.json").write_text(json.dumps(setup | {"api_public_key": key.api_key.public_key}))
    for name in (*MAIN, *SIGNING, *RECOVERY, *SPARE):
        site.add_node(name)

    made = {}
    groups = {name: (site.start_vault(name), site.vault) for name in ("Treasury", "Tiered", "Stalled")}
    save_database("first-keys")
    for name, (group, site.vault) in groups.items():
        made[name] = site.add_groups(group)
    save_database("three-groups")

    group, site.vault = groups["Tiered"]
    with only(site, *MAIN, *SIGNING):
        site.complete("PolicyChange", policy={"spending": TIER})
        site.complete("Refresh", group)

    password = secrets.token_urlsafe(24)
    (FOLDER / "backups" / "password").write_text(password)
    for name in ("alice", "bob", *RECOVERY):
        path = FOLDER / "backups" / f"{name}.quorate"
        create_backup(site.nodes[name], path, UnlockSecret("password", password.encode()), is_local=True)

    group, site.vault = groups["Stalled"]
    site.stall(request := site.ask("Refresh", group), "carol")
    made["Stalled"]["request_id"] = request.pk
    group, site.vault = groups["Treasury"]
    with only(site, "alice", "bob", *SIGNING):
        site.complete("PolicyChange", policy={"erase_grace": 2 * 86_400_000})

    assert not Vault.objects.exclude(history_tip="").exists()
    (FOLDER / "made.json").write_text(json.dumps(made))
    prune_messages()
    site.close()
    connection.close()
    for file in FOLDER.rglob("*.sqlite3"):
        with closing(sqlite3.connect(file)) as database:
            database.execute("VACUUM")
    pack(FOLDER, Path(sys.argv[1]))


main()

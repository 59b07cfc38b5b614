"""No single lost disk costs the key of a vault that has given out an address, whatever its layout is.

Real nodes and the real coordinator go through a key's life. The grace period is zero, so every check is also
one after the grace period. Holders are as slow and tidy as the manual allows: every node keeps and tests a
backup on its own disk, the holders save copies one at a time, and each new copy replaces the previous one.
"""

from collections import defaultdict
from contextlib import closing
from dataclasses import dataclass
from itertools import product
from random import Random

import pytest
from coincurve import PrivateKey
from coincurve.utils import GROUP_ORDER_INT

from foundation.audit import throttle
from mpc.keyshare import KeyShare
from signers.backups import backup_restore, file_format, rotation
from signers.backups.saved_copy import SavedCopy
from signers.store.tables.shares import FINAL, share_associated_data
from tests.signers.backup_files import PASSWORD, backup_contents, confirm_copy
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.restore.helpers import sync
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from vaults.errors import ServiceError
from vaults.scopes import ALL_SCOPES
from vaults.services import HolderChoice, generate_api_key
from vaults.services.vaults import check_threshold

pytestmark = pytest.mark.django_db(transaction=True)

SERVICE = "service"


@dataclass(frozen=True)
class Layout:
    threshold: int
    size: int
    has_service: bool

    def __str__(self):
        return f"{self.threshold}of{self.size}{'s' * self.has_service}"

    def names(self, prefix):
        return [f"{prefix}{x}" for x in range(self.size - self.has_service)] + [SERVICE] * self.has_service


def is_accepted(threshold, size):
    try:
        check_threshold(size, threshold)
    except ServiceError:
        return False
    return True


LAYOUTS = [Layout(*x) for x in product((1, 2, 3), (1, 2, 3), (False, True)) if is_accepted(*x[:2])]


def rotated(steps):
    return LAYOUTS[steps:] + LAYOUTS[:steps]


def recover_root(shares):
    """Return the secp256k1 public key of the secret that t of these shares of one set give, or None."""
    by_set = defaultdict(dict)
    for share in shares:
        by_set[share.statement.context][share.index] = share
    for context, held in by_set.items():
        if len(held) >= context.threshold:
            secret = 0
            for index, share in held.items():
                term = int.from_bytes(share.secret_share("secp256k1"))
                for other in held.keys() - {index}:
                    term *= other * pow(other - index, -1, GROUP_ORDER_INT)
                secret += term
            return PrivateKey.from_int(secret % GROUP_ORDER_INT).public_key.format()
    return None


class Team(CoordinatorWithRealNodes):
    def __init__(self, folder, seed):
        super().__init__(folder / "disks")
        self.away, self.random = folder, Random(seed)
        self.copies, self.root, self.address = {}, None, ""
        key = generate_api_key(actor=SYSTEM, organisation=self.organisation, name="app", scopes=ALL_SCOPES)
        self.api, self.path = Client(key.secret), f"/vaults/{self.vault.id}"
        assert self.api.put(f"{self.path}/policy", {"erase_grace": 0}).status == 200

    def add(self, names):
        for name in (each for each in names if each not in self.nodes):
            self.join(name, kind=SERVICE if name == SERVICE else "api")
            if self.root:
                anchor = self.nodes["main0"].anchor(str(self.vault.id))
                self.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by=name)
        return names

    def new_group(self, layout, prefix, type):
        return self.group(*self.add(layout.names(prefix)), type=type, threshold=layout.threshold)

    def deal(self, layout, type):
        group, source = self.new_group(layout, type, type), str(current_main_group(self).id)
        # The service signer may be in the Main group too.
        overlaps = type == "RecoveryGroup" and layout.has_service
        self.change("KeyGenFromKeyGroup", group, source_group_id=source, accept_overlap=overlaps)
        return group

    def list_unsaved(self):
        return [name for name, node in self.nodes.items() if SavedCopy(node.store).is_outdated]

    def shares_on_disk(self, name):
        node = self.nodes[name]
        return [
            KeyShare.parse(node.data_key.open(share_associated_data(x, node.identity.node_id), x.sealed))
            for x in node.store.shares.all()
            if x.state == FINAL
        ]

    def check(self, step, *senders):
        """Let all nodes hear from the senders, ask for an address, and then lose each disk in turn."""
        for name in (*senders, *self.nodes):
            self.nodes[name].sync_once(0)
        if not self.address:
            reply = self.api.post(f"{self.path}/addresses", {"external_id": "customer"})
            self.address = reply.json.get("address", "")
        disks = {name: self.shares_on_disk(name) for name in self.nodes}
        self.root = self.root or recover_root(share for each in disks.values() for share in each)
        for lost in disks if self.address else ():
            left = [share for name, each in disks.items() if name != lost for share in each]
            left += [share for each in self.copies.values() for share in each]
            assert recover_root(left) == self.root, f"after {step}, the disk of {lost} costs the key"

    def change(self, type, group, **fields):
        self.succeed(type, group, **fields)
        self.check(type)
        for name in self.list_unsaved():
            node = self.nodes[name]
            (folder := self.folder / f"{name}.backups").mkdir(exist_ok=True)
            # The name of an automatic backup has the time in seconds, and the test is faster than that.
            for earlier in folder.iterdir():
                earlier.unlink()
            newest = rotation.rotate_backups(node, folder, PASSWORD, 7).newest
            backup_restore.run_restore_test(node, file_format.read(newest), PASSWORD)
        self.check(f"{type} and backups on the nodes' own disks", *self.list_unsaved())

    def save_all(self):
        outdated = self.list_unsaved()
        for name in self.random.sample(outdated, len(outdated)):
            path = self.away / f"{name}{self.random.random()}.quorate"
            backup_restore.create_backup(self.nodes[name], path, PASSWORD)
            confirm_copy(self.nodes[name], path)
            self.copies[name] = [each.share for each in backup_contents(path).shares]
            self.check(f"the backup of {name}", name)
        sync(self)
        assert self.address, "every share is saved, but the vault gives out no address"
        kept = [name for name, node in self.nodes.items() if node.store.shares.retired()]
        assert not kept, "every share is saved, but nodes keep old shares"


def live(folder, main, signing, recovery, reshared):
    throttle.reset()
    with closing(Team(folder, f"{main} {signing} {recovery}")) as team:
        team.change("KeyGen", team.new_group(main, "main", "MainGroup"))
        wanted = {"SigningGroup": signing, "RecoveryGroup": recovery}
        others = {type: team.deal(layout, type) for type, layout in wanted.items() if layout}
        team.save_all()
        for group in (current_main_group(team), *others.values()):
            team.change("Refresh", group)
        team.save_all()
        # The first person stays if the group has another person, who is new.
        names = reshared.names("joined")
        names = team.add(["main0", *names[1:]] if "joined1" in names else names)
        holders = [HolderChoice(team.nodes[name].identity.node_id) for name in names]
        team.change("Reshare", current_main_group(team), holders=holders, threshold=reshared.threshold)
        team.save_all()
        source = others.get("RecoveryGroup") or team.deal(main, "RecoveryGroup")
        target = team.new_group(main, "recovered", "MainGroup")
        team.change("Recovery", target, source_group_id=str(source.id))
        team.save_all()


def test_the_api_accepts_six_layouts():
    assert list(map(str, LAYOUTS)) == ["2of2", "2of2s", "2of3", "2of3s", "3of3", "3of3s"]


@pytest.mark.security
@pytest.mark.parametrize(("main", "reshared"), [*zip(LAYOUTS, rotated(3), strict=True)], ids=str)
def test_a_vault_with_only_a_main_group_survives_each_lost_disk(tmp_path, main, reshared):
    live(tmp_path, main, None, None, reshared)


@pytest.mark.story
@pytest.mark.parametrize(
    ("main", "signing", "recovery"), [*zip(LAYOUTS, rotated(2), rotated(4), strict=True)], ids=str
)
def test_a_vault_with_three_groups_survives_each_lost_disk(tmp_path, main, signing, recovery):
    live(tmp_path, main, signing, recovery, main)


@pytest.mark.campaign
@pytest.mark.parametrize("signing", LAYOUTS, ids=str)
@pytest.mark.parametrize("main", LAYOUTS, ids=str)
def test_every_pair_of_layouts_survives_each_lost_disk(tmp_path, main, signing):
    """The layouts form a Latin square, so any two groups meet in each of their 36 combinations."""
    recovery = rotated(LAYOUTS.index(main))[LAYOUTS.index(signing)]
    live(tmp_path, main, signing, recovery, reshared=signing)

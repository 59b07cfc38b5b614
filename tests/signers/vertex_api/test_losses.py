"""Keys of the node's API survive the loss or rollback of any one store, with nodes in their own processes."""

import os
import random

import pytest
from coincurve import PrivateKey

from signers.vertex_api.settings import RIGHTS
from tests.signers.vertex_api.nodes import (
    ApiRefusal,
    Party,
    key_gen,
    refresh,
    reshare,
    room,
    run_concurrently,
    running_nodes,
    sign,
)
from tests.signers.vertex_api.signatures import SCHEMES, verifies

FAULTS = ("lose_disk", "put_back_disk", "lose_store", "put_back_store")
MESSAGE = bytes(32)


class Keys:
    """The user's 2-of-2 keys, which random calls change, and the parties whose shares were deleted."""

    def __init__(self, nodes, chance):
        self.nodes, self.chance, self.live, self.deleted = nodes, chance, [], []

    def _new_users(self):
        return [node.new_user(rights=list(RIGHTS)) for node in self.nodes]

    def _replace(self, old, new, unused=()):
        assert new[0].post("derive-pubkey") == old[0].post("derive-pubkey")
        self.live[self.live.index(old)] = new
        for party in (*old, *unused):
            if party not in new:
                party.client.delete(f"/{party.scheme}/delete-key-share/{party.key_id}")
                self.deleted.append(party)

    def generate(self):
        self.live.append(key_gen(self._new_users(), self.chance.choice(SCHEMES)))

    def import_key(self):
        parties = [Party(client, "bip340") for client in self._new_users()]
        body = {
            "keygen_ids": [x.keygen_id for x in parties],
            "threshold": 2,
            "room_uuid": room(parties[0], 2),
        }
        calls = {
            parties[0]: ("import/key-importer", {"private_key": PrivateKey().to_hex()}),
            parties[1]: ("import/import-key-share-recipient", {}),
        }
        run_concurrently(parties, lambda party: party.post(calls[party][0], **body, **calls[party][1]))
        self.live.append(parties)

    def refresh(self, old=None):
        old = old or self.chance.choice(self.live)
        self._replace(old, refresh(old))

    def reshare(self):
        old = self.chance.choice(self.live)
        members = reshare(old, [Party(client, old[0].scheme) for client in self._new_users()], 2, 2)
        self._replace(old, reshare(members[2:], [], 2, 2), unused=members)

    def restore_backup(self):
        old = self.chance.choice(self.live)
        backup = old[0].post("backup/export-key-share")
        made = old[0].client.post(f"/{old[0].scheme}/backup/import-key-share", **backup)
        self._replace(old, new := [old[0].with_key(made["key_id"]), old[1]])
        if old[0].scheme == "ecdsa":
            self.refresh(new)

    def check(self, *, has_lost_pairs):
        for parties in list(self.live):
            if has_lost_pairs and parties[0].scheme == "ecdsa":
                self.refresh(parties)
        for parties in self.live:
            assert verifies(parties[0], MESSAGE, sign(parties, MESSAGE))
        for party in self.deleted:
            with pytest.raises(ApiRefusal, match="key_id_not_exists"):
                party.post("derive-pubkey")


def run_faults(folder, seed, faults):
    chance = random.Random(seed)
    with running_nodes(folder, 2, share_backup="encrypted") as nodes:
        keys = Keys(nodes, chance)
        keys.generate()
        for fault in chance.sample(faults, len(faults)):
            node = chance.choice(nodes)
            node.take_images()
            calls = [keys.generate, keys.import_key, keys.refresh, keys.reshare, keys.restore_backup]
            for call in chance.sample(calls, len(calls)):
                call()
            getattr(node, fault)()
            keys.check(has_lost_pairs=fault.endswith("disk"))


@pytest.mark.security
def test_keys_from_every_call_survive_a_disk_that_is_lost_or_put_back(tmp_path):
    run_faults(tmp_path, 0, FAULTS[:2])


@pytest.mark.campaign
@pytest.mark.timeout(0)
@pytest.mark.parametrize("seed", range(1, int(os.environ.get("WALLET_SEEDS", "10")) + 1))
def test_the_default_set_up_loses_no_vertex_key_if_any_one_store_is_lost_or_put_back(tmp_path, seed):
    run_faults(tmp_path, seed, FAULTS)

"""The keys and encrypted share backups that releases stored (see `tests/live/released/make_vertex.py`)."""

import json
import shutil

import pytest

from product import ROOT
from tests.campaigns.releases import unpack
from tests.signers.rooms.relays import running_relay
from tests.signers.vertex_api.direct_nodes import DirectClient, DirectNode
from tests.signers.vertex_api.nodes import Party, refresh, sign
from tests.signers.vertex_api.signatures import verifies

pytestmark = pytest.mark.released
MESSAGE = bytes(32)


@pytest.fixture(scope="module")
def relay(tmp_path_factory):
    with running_relay(tmp_path_factory.mktemp("relay")) as running:
        yield running


@pytest.mark.parametrize("version", ["0.5.0", "0.6.0", "0.7.0", "0.8.0"])
def test_released_keys_and_backups_sign_and_then_survive_a_lost_disk(tmp_path, relay, version, monkeypatch):
    monkeypatch.setattr("signers.backups.second_store._WAIT_S", 60)
    released = tmp_path / "released"
    unpack(ROOT / f"tests/live/released/vertex-{version}.tar.xz", released)
    saved = json.loads((released / "keys.json").read_text())
    nodes = [DirectNode(tmp_path / name, relay) for name in ("a", "b")]
    for node, user in zip(nodes, saved["users"], strict=True):
        # Only api.toml stays, because it names this test's relay.
        node.kill()
        folder = node.node.folder
        (folder / "api.toml").replace(released / folder.name / "api.toml")
        shutil.rmtree(folder)
        shutil.rmtree(node.second)
        (released / folder.name).rename(folder)
        (released / node.node.key_file.name).replace(node.node.key_file)
        if (second := released / node.second.name).exists():
            second.rename(node.second)
            node.start()
        else:
            node.start(second_store="")
        node.user = DirectClient(node, user["api_key"], user["user_id"])
        node.users = [node.user]
    keys = []
    for scheme, key in saved["keys"].items():
        parties = [
            Party(x.user, scheme).with_key(key_id) for x, key_id in zip(nodes, key["key_ids"], strict=True)
        ]
        assert parties[0].post("derive-pubkey") == key["public_key"]
        assert verifies(parties[0], MESSAGE, sign(parties, MESSAGE))
        restored = nodes[0].user.post(f"/{scheme}/backup/import-key-share", **key["backup"])["key_id"]
        assert verifies(
            parties[0], MESSAGE, sign(refresh([parties[0].with_key(restored), parties[1]]), MESSAGE)
        )
        keys.append(parties)
    nodes[0].lose_store()
    nodes[0].lose_disk()
    for parties in keys:
        assert verifies(parties[0], MESSAGE, sign(refresh(parties), MESSAGE))

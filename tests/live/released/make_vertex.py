"""The script that made `vertex-VERSION.tar.xz`: two nodes with 2-of-2 keys of their API, and share backups.

Run it from the root of a checkout of that release, while a relay with the tests' token is running:
`PYTHONPATH=. python PATH/make_vertex.py RELAY_URL ARCHIVE`. `tests/signers/vertex_api/test_released_keys.py`
opens the result.
"""

import json
import sys
import tempfile
from pathlib import Path

from quickstart.processes import ProcessSupervisor
from signers.rooms.relay_client import HttpRelay
from tests.campaigns.releases import pack
from tests.signers.rooms.relays import TOKEN
from tests.signers.vertex_api.nodes import ApiNode, key_gen


def make(folder: Path, relay: HttpRelay) -> None:
    processes = ProcessSupervisor(folder / "logs")
    try:
        nodes = [ApiNode(folder / name, relay, processes, share_backup="encrypted") for name in ("a", "b")]
        for node in nodes:
            node.start()
            node.wait()
        users = [node.admin.post("/admin/create-user") for node in nodes]
        clients = [
            type(node.admin)(node.admin.url, user["api_key"]) for node, user in zip(nodes, users, strict=True)
        ]
        keys = {}
        for scheme in ("ecdsa", "ed25519", "bip340"):
            parties = key_gen(clients, scheme)
            keys[scheme] = {
                "key_ids": [party.key_id for party in parties],
                "public_key": parties[0].post("derive-pubkey"),
                "backup": parties[0].post("backup/export-key-share"),
            }
        (folder / "keys.json").write_text(json.dumps({"users": users, "keys": keys}))
    finally:
        processes.stop()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        make(Path(name), HttpRelay(sys.argv[1], TOKEN))
        pack(Path(name), Path(sys.argv[2]))

"""Key import and export on real processes, through the holders' commands (R11, R19)."""

import json
import subprocess
from typing import Any

import pytest
from coincurve import PublicKey, PublicKeyXOnly
from coincurve.ecdsa import cdata_to_der, deserialize_compact
from embit.bip32 import HDKey

from quickstart.processes import ROOT
from tests.live.ceremonies import succeeded
from tests.live.stack import Stack

pytestmark = pytest.mark.timeout(900)

MAIN = ["alice", "bob", "carol"]
RULES = {"creators": {type: ["admin", "robot"] for type in ("Import", "Export", "Refresh", "Sign", "KeyGen")}}


def import_key(stack: Stack, vault_id: str, private_key: str) -> dict[str, Any]:
    """Enter a private key on Alice's node, and return the output that the Import request needs."""
    done = subprocess.run(
        stack.nodes["alice"].command("import", "bring", vault_id, "--curve", "secp256k1"),
        cwd=ROOT,
        input=f"{private_key}\n",
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    printed: dict[str, Any] = json.loads(done.stdout)
    return printed


def test_an_imported_wallet_key_signs_and_is_exported_unchanged(stack: Stack) -> None:
    vault_id = stack.vault("transfers")
    stack.api.put(f"/vaults/{vault_id}/policy", RULES | {"export_approvals": 3})
    group_id = stack.group(vault_id, MAIN, 2)

    wallet = HDKey.from_seed(b"\x07" * 32).derive("m/86h/0h/0h")
    brought = import_key(stack, vault_id, wallet.to_base58())
    succeeded(stack, vault_id, stack.native(vault_id, "Import", group_id, **{"import": brought}))
    vault = stack.api.get(f"/wallets/mpc/vaults/{vault_id}")
    (shown,) = vault["root_pubkeys"]
    root = HDKey.from_string(shown["root_pubkey"])
    assert [root.derive([0, i]).key for i in range(5)] == [
        wallet.to_public().derive([0, i]).key for i in range(5)
    ]
    assert vault["exported_timestamp"] is None

    # The shares that the importer dealt are replaced without anybody asking.
    def refreshed() -> bool:
        page = stack.api.get(f"/vaults/{vault_id}/requests")["data"]
        return any((each["type"], each["state"]) == ("Refresh", "Succeeded") for each in page)

    stack.wait_for(refreshed, "the Refresh after the Import")
    assert stack.nodes["alice"].run_command("private-keys", "list") == ""

    def sign(scheme: str, hash: str) -> bytes:
        batch = {"scheme": scheme, "hash": hash, "items": [{"message": b"hello".hex(), "path": "m/0/3"}]}
        signed = succeeded(stack, vault_id, stack.native(vault_id, "Sign", group_id, sign=batch))
        (signature,) = stack.api.get(f"/requests/{signed['tss_request_id']}")["signatures"]
        return bytes.fromhex(signature["signature"])

    key = wallet.to_public().derive([0, 3]).key
    assert PublicKeyXOnly(key.xonly()).verify(sign("bip340", "none"), b"hello")
    compact = cdata_to_der(deserialize_compact(sign("ecdsa", "sha256")[:64]))
    assert PublicKey(key.sec()).verify(compact, b"hello")

    recipient = json.loads(stack.nodes["dave"].run_command("export", "offer", vault_id))
    request_id = stack.native(vault_id, "Export", group_id, export=recipient)
    succeeded(stack, vault_id, request_id)
    package = stack.folder / "package.json"
    package.write_text(json.dumps(stack.api.get(f"/requests/{request_id}/export")))
    printed = stack.nodes["dave"].run_command(
        "export", "open", str(package), "--path", "m", "--path", "m/0/3"
    )
    lines = [line.split() for line in printed.splitlines()]
    assert [line[:2] for line in lines] == [["secp256k1", "m"], ["secp256k1", "m/0/3"]]
    assert HDKey.from_string(lines[0][2]).key == wallet.key
    assert HDKey.from_string(lines[1][2]).key == wallet.derive([0, 3]).key

    assert stack.api.get(f"/wallets/mpc/vaults/{vault_id}")["exported_timestamp"]
    stack.wait_for(
        lambda: all("EXPORTED" in stack.nodes[name].run_command("keys") for name in MAIN),
        "holders to know of it",
    )

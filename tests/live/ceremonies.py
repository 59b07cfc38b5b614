"""Helpers that approve requests on a live stack, and check the results of their ceremonies."""

from typing import Any

import pytest

from benchmarks.sign_throughput import hash_of, verify
from mpc.xpub import ExtendedPublicKey, parse_path
from tests.live.stack import Stack

MEMBERS = ["alice", "bob", "carol"]
PATHS = ["m", "m/0", "m/0/7", "m/2147483647/3/1"]


def ceremony_state(stack: Stack, request_id: str) -> tuple[str, int]:
    rows = stack.sql("SELECT state, round FROM tss_ceremony WHERE request_id = %s", request_id)
    assert len(rows) == 1
    return rows[0][0], rows[0][1]


def wait_until_asked(stack: Stack, name: str, request_id: str) -> None:
    """Wait until the node has the request, and has downloaded the earlier entries that it needs (R38)."""

    def is_asked() -> bool:
        lines = stack.nodes[name].run_command("requests").splitlines()
        return any(request_id in line and "missing_entries" not in line for line in lines)

    stack.wait_for(is_asked, f"{name} to be asked")


def approve(stack: Stack, name: str, request_id: str) -> None:
    wait_until_asked(stack, name, request_id)
    stack.nodes[name].run_command("approve", request_id, "--yes")


def force_start(stack: Stack, request_id: str) -> None:
    stack.sql("UPDATE tss_tssrequest SET state = 'Approved', version = version + 1 WHERE id = %s", request_id)


def assert_no_keys(stack: Stack, vault_id: str) -> None:
    assert not stack.api.get(f"/wallets/mpc/vaults/{vault_id}")["root_pubkeys"]
    for name in MEMBERS:
        assert not {key for key in stack.stored_keys(name) if key[0] == vault_id}


def request_signature(stack: Stack, vault_id: str, scheme: str, paths: list[str], **fields: Any) -> str:
    items = [{"message": message_for(path).hex(), "path": path} for path in paths]
    batch = {"scheme": scheme, "hash": hash_of(scheme), "items": items}
    body = {"type": "Sign", "sign": batch, **fields}
    return str(stack.api.post(f"/vaults/{vault_id}/requests", body)["tss_request_id"])


def message_for(path: str) -> bytes:
    return f"pay from {path}".encode()


def check_signatures(stack: Stack, scheme: str, paths: list[str], request: dict[str, Any]) -> None:
    """Every signature is there and valid, under the key that the nodes' root key has at its path."""
    curve = "ed25519" if scheme == "ed25519" else "secp256k1"
    held = {(vault_id, name): xpub for vault_id, name, xpub in stack.stored_keys("alice")}
    root = ExtendedPublicKey.parse(held[request["vault_id"], curve.upper()], curve)
    assert [each["path"] for each in request["signatures"]] == paths
    for path, made in zip(paths, request["signatures"], strict=True):
        verify(scheme, message_for(path), made)
        key = root.derive(parse_path(path)).key
        assert bytes.fromhex(made["public_key"]) == (key[1:] if scheme == "bip340" else key)
    # A nonce that served two signatures would give the key away.
    assert len({each["signature"][:64] for each in request["signatures"]}) == len(paths)


def vault_with_key(stack: Stack, name: str) -> str:
    vault_id = stack.vault(name)
    request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
    for member in MEMBERS:
        approve(stack, member, request_id)
    assert stack.finished(vault_id, request_id)["status"] == "Success"
    return vault_id


def root_keys(stack: Stack, vault_id: str) -> dict[str, str]:
    vault = stack.api.get(f"/wallets/mpc/vaults/{vault_id}")
    return {entry["curve"]: entry["root_pubkey"] for entry in vault["root_pubkeys"]}


def succeeded(stack: Stack, vault_id: str, request_id: str) -> dict[str, Any]:
    request = stack.finished(vault_id, request_id)
    assert request["state"] == "Succeeded", request
    return request


def wait_for_epoch(stack: Stack, group_id: str, names: list[str], epoch: int) -> None:
    stack.wait_for(
        lambda: all(stack.stored_epoch(name, group_id) == epoch for name in names),
        f"{', '.join(names)} to hold epoch {epoch}",
    )


@pytest.fixture(autouse=True)
def _restore_node_rules(stack):
    """Restore the rules that the other tests of this stack expect."""
    yield
    for name in MEMBERS:
        stack.nodes[name].write_policy("ask")

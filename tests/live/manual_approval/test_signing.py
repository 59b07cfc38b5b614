"""Signing on real processes: every scheme with paths and batches, and a node that dies during a ceremony."""

import signal
from typing import Any

import pytest

from benchmarks.sign_throughput import hash_of, verify
from mpc.xpub import ExtendedPublicKey, parse_path
from tests.live.manual_approval.test_hostile_coordinator import approve
from tests.live.stack import Stack
from wire.ceremonies.envelope import Envelope

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

MEMBERS = ["alice", "bob", "carol"]
PATHS = ["m", "m/0", "m/0/7", "m/2147483647/3/1"]
SCHEMES = ["ecdsa", "bip340", "ed25519"]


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
    # N19: a nonce that served two signatures would give the key away.
    assert len({each["signature"][:64] for each in request["signatures"]}) == len(paths)


def vault_with_key(stack: Stack, name: str) -> str:
    vault_id = stack.vault(name)
    request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
    for member in MEMBERS:
        approve(stack, member, request_id)
    assert stack.finished(vault_id, request_id)["status"] == "Success"
    return vault_id


@pytest.mark.story
def test_a_vault_signs_with_every_scheme(stack: Stack) -> None:
    vault_id = vault_with_key(stack, "signing")
    made = {scheme: request_signature(stack, vault_id, scheme, PATHS) for scheme in SCHEMES}
    for scheme, request_id in made.items():
        for name in ("alice", "bob"):
            approve(stack, name, request_id)
        request = stack.finished(vault_id, request_id)
        assert request["state"] == "Succeeded", request["state_reason"]
        check_signatures(stack, scheme, PATHS, request)


@pytest.mark.story
@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519"])
def test_r23_a_node_killed_in_the_middle_signs_anew_with_other_nonces(stack: Stack, scheme: str) -> None:
    vault_id = vault_with_key(stack, f"killed {scheme}")
    both = [stack.node_ids[name] for name in ("alice", "bob")]
    request_id = request_signature(stack, vault_id, scheme, PATHS, source_node_ids=both)
    nodes = stack.nodes["alice"], stack.nodes["bob"]
    stack.wait_for(
        lambda: all(request_id in node.run_command("requests") for node in nodes), "both to be asked"
    )
    bob = stack.processes.children["node-bob"]
    bob.process.send_signal(signal.SIGSTOP)
    try:
        for node in nodes:
            node.run_command("approve", request_id, "--yes")
        stack.wait_for(lambda: first_round_messages(stack, request_id), "alice's nonces")
        stack.kill("node-alice")
        stack.restart("node-alice")
        stack.wait_for(lambda: len(first_round_messages(stack, request_id)) == 2, "alice's other nonces")
        # Now: what is for one signer alone is deleted once the signatures are there.
        first, second = first_round_messages(stack, request_id)
    finally:
        bob.process.send_signal(signal.SIGCONT)
    request = stack.finished(vault_id, request_id)
    assert (request["state"], request["attempt"]) == ("Succeeded", 2)
    check_signatures(stack, scheme, PATHS, request)
    assert first != second


def first_round_messages(stack: Stack, request_id: str) -> list[bytes]:
    """Return the round 0 message of alice, holder 1, for each attempt."""
    rows = stack.sql(
        """SELECT m.envelope FROM tss_message m JOIN tss_ceremony c ON c.session_id = m.ceremony_id
        WHERE c.request_id = %s AND m.round = 0 AND m.type = 1 AND m.sender = 1 ORDER BY c.attempt""",
        request_id,
    )
    return [Envelope.parse(bytes(envelope)).body for (envelope,) in rows]

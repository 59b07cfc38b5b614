"""Signing on real processes: every scheme with paths and batches, and a node that dies during a ceremony."""

import signal

import pytest

from tests.live.ceremonies import (
    PATHS,
    approve,
    check_signatures,
    request_signature,
    vault_with_key,
)
from tests.live.stack import Stack
from wire.ceremonies.envelope import Envelope

pytestmark = pytest.mark.timeout(600)

SCHEMES = ["ecdsa", "bip340", "ed25519"]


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
def test_r23_a_node_killed_during_signing_uses_new_nonces_in_the_next_attempt(
    stack: Stack, scheme: str
) -> None:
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

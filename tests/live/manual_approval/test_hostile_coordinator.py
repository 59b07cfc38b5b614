"""A compromised coordinator cannot make an honest node act (A3).

The tests write directly into the database, or alter the traffic between coordinator and node, and check the
reason that each node gives for refusing.
"""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

import pytest

from quickstart.nodes import DemoNode
from signers.store.identity import Fingerprint
from tests.live.ceremonies import MEMBERS, approve, assert_no_keys, force_start
from tests.live.stack import Stack
from tests.wire.builders import card as attacker_card
from tests.wire.builders import signing_key as attacker_key
from wire.codec.canonical_json import canonical_bytes
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent, intent_digest
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import NodeApproval

pytestmark = pytest.mark.timeout(600)


@pytest.mark.core
def test_nodes_refuse_a_ceremony_whose_approval_rows_are_forged(stack: Stack) -> None:
    request_id, vault_id = new_request(stack, "forged")
    intent = intent_of(stack, request_id)
    for name in MEMBERS:
        insert_approval(stack, request_id, name, forged_approval(stack, intent, name))
    force_start(stack, request_id)
    request = stack.finished(vault_id, request_id)
    assert request["status"] == "KeyGeneratingFailed"
    assert "not_approved_here" in request["state_reason"]
    assert_no_keys(stack, vault_id)


def test_a_node_that_approved_refuses_the_forged_approvals_of_the_others(stack: Stack) -> None:
    """Alice really approved; what the database says of Bob and Carol does not convince her node."""
    request_id, vault_id = new_request(stack, "half forged")
    approve(stack, "alice", request_id)
    intent = intent_of(stack, request_id)
    with nodes_paused(stack, "bob", "carol"):
        for name in ("bob", "carol"):
            insert_approval(stack, request_id, name, forged_approval(stack, intent, name))
        force_start(stack, request_id)
        assert wait_for_reported_code(stack, request_id, "alice") == "forged_approval"
    assert stack.finished(vault_id, request_id)["status"] == "KeyGeneratingFailed"
    assert_no_keys(stack, vault_id)


def test_a_node_refuses_a_swapped_key_under_a_pinned_node_id(stack: Stack) -> None:
    vault_id = stack.vault("swapped")
    group_id = stack.group(vault_id, MEMBERS, 2)
    roster = stored_manifest(stack, group_id).to_json()
    roster["holders"][1]["card"]["signing_key"] = bytes(attacker_key("mallory").verify_key).hex()
    # An honest coordinator refuses such a roster, so insert the row as a hostile coordinator would.
    request_id = insert_request(stack, vault_id, group_id, roster)
    # The coordinator cannot even store a refusal of such a roster, so ask the node itself.
    stack.wait_for(
        lambda: node_verdict(stack, "alice", request_id) == "refused: pin_mismatch", "alice to refuse"
    )


def test_a_node_refuses_a_roster_with_an_unpinned_node(stack: Stack) -> None:
    """A member replaced by a node of the attacker, validly described: nobody has pinned it (R5)."""
    vault_id = stack.vault("stranger")
    group_id = stack.group(vault_id, MEMBERS, 2)
    roster = stored_manifest(stack, group_id)
    stranger = attacker_card("mallory")
    assert HolderCard.from_json(stranger.to_json()) == stranger
    changed = replace(roster, holders=(roster.holders[0], stranger, roster.holders[2]))
    request_id = insert_request(stack, vault_id, group_id, changed.to_json(), changed.hash())
    assert wait_for_reported_code(stack, request_id, "alice") == "unpinned_node"
    # The refusal prints the fingerprint to compare.
    message = stack.sql(
        "SELECT message FROM tss_refusal WHERE request_id = %s AND node_id = %s",
        request_id,
        stack.node_ids["alice"],
    )[0][0]
    assert stranger.node_id in message
    assert Fingerprint.from_keys(stranger.signing_key, stranger.encryption_key).code in message


def test_nodes_refuse_a_threshold_that_was_lowered_after_the_approvals(stack: Stack) -> None:
    stack.kill("worker")
    names = ["alice", "bob", "carol", "dave", "erin"]
    vault_id = stack.vault("lowered")
    request_id = stack.key_gen(vault_id, stack.group(vault_id, names, 3))
    for name in names:
        approve(stack, name, request_id)
    stack.wait_for(lambda: stack.request(vault_id, request_id)["state"] == "Approved", "the approvals")
    query = "SELECT text FROM tss_tssrequest JOIN tss_sharedtext ON key = manifest WHERE id = %s"
    [(text,)] = stack.sql(query, request_id)
    lowered = replace(Manifest.parse(text.encode()), threshold=2).encode().decode()
    stack.sql("UPDATE tss_tssrequest SET manifest = %s WHERE id = %s", lowered, request_id)
    # In the group's row too, where the coordinator would find the difference.
    stack.sql("UPDATE vaults_group SET manifest = %s WHERE manifest = %s", lowered, text)
    stack.restart("worker")
    request = stack.finished(vault_id, request_id)
    assert request["status"] == "KeyGeneratingFailed"
    assert "refused" in request["state_reason"]
    assert_no_keys(stack, vault_id)


def test_a_node_refuses_a_threshold_below_its_minimum(stack: Stack) -> None:
    policy = stack.nodes["alice"].folder / "policy.toml"
    before = policy.read_text()
    policy.write_text(before.replace("minimum_threshold = 2", "minimum_threshold = 3"))
    try:
        request_id, _vault_id = new_request(stack, "below the floor")
        assert wait_for_reported_code(stack, request_id, "alice") == "threshold_below_floor"
    finally:
        policy.write_text(before)


def test_a_node_refuses_an_approval_that_was_given_for_a_different_roster(stack: Stack) -> None:
    """Carol is shown another roster, approves it, and her approval is passed off to the others."""
    vault_id = stack.vault("split view")
    shown: dict[str, str] = {}

    def rewrite(path: str, data: bytes) -> bytes:
        answer = json.loads(data)
        for request in answer.get("requests", []) if path == "/node/v1/sync" else []:
            entry = request["documents"]
            manifest = Manifest.parse(entry["manifest"].encode())
            other = replace(manifest, holders=(manifest.holders[1], manifest.holders[0], manifest.holders[2]))
            intent = Intent.parse(entry["intent"].encode())
            changed = replace(intent, target=replace(intent.target, manifest_hash=other.hash()))
            entry["manifest"], entry["intent"] = other.encode().decode(), changed.encode().decode()
            shown["digest"] = changed.digest().hex()
        return json.dumps(answer).encode()

    stack.proxies["carol"].rewrite = rewrite
    try:
        request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
        for name in MEMBERS:
            approve(stack, name, request_id)
        assert shown["digest"] != intent_of(stack, request_id).digest().hex()
        # Her decision about the other digest is nobody's approval of this one; the attacker files it here.
        insert_approval(stack, request_id, "carol", sent_decision(stack, "carol", shown["digest"]))
        with nodes_paused(stack, "bob", "carol"):
            force_start(stack, request_id)
            assert wait_for_reported_code(stack, request_id, "alice") == "approval_of_other_request"
        assert stack.finished(vault_id, request_id)["status"] == "KeyGeneratingFailed"
        assert_no_keys(stack, vault_id)
    finally:
        stack.proxies["carol"].rewrite = None


def test_r1_two_service_members_of_three_are_refused_by_the_nodes(stack: Stack) -> None:
    second = DemoNode("service2", stack.folder / "nodes" / "service2")
    code = stack.manage("create_enrolment_code", "--service", "--name", "service2")["code"]
    stack.node_ids["service2"] = second.create(coordinator=stack.url, code=code, service=True, action="ask")
    stack.nodes["alice"].pin([second])
    vault_id = stack.vault("two services")
    group_id = stack.group(vault_id, ["service", "service2", "alice"], 2)
    request_id = stack.key_gen(vault_id, group_id)
    assert wait_for_reported_code(stack, request_id, "alice") == "service_has_threshold"


def new_request(stack: Stack, name: str) -> tuple[str, str]:
    vault_id = stack.vault(name)
    return stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2)), vault_id


@contextmanager
def nodes_paused(stack: Stack, *names: str) -> Iterator[None]:
    """Block every request of these nodes. The first refusal ends a ceremony, and a test needs that of one
    node.
    """
    with ExitStack() as gates:
        for name in names:
            gates.enter_context(stack.proxies[name].holding(lambda path, _body: path == "/node/v1/sync"))
        yield


def intent_of(stack: Stack, request_id: str) -> Intent:
    text = stack.sql("SELECT intent FROM tss_tssrequest WHERE id = %s", request_id)[0][0]
    return Intent.parse(text.encode())


def stored_manifest(stack: Stack, group_id: str) -> Manifest:
    return Manifest.parse(
        stack.sql("SELECT manifest FROM vaults_group WHERE id = %s", group_id)[0][0].encode()
    )


def forged_approval(stack: Stack, intent: Intent, name: str) -> dict[str, Any]:
    """An approval in the name of a holder, signed by the attacker."""
    key = attacker_key("mallory")
    return (
        NodeApproval(
            digest=intent.digest(),
            decision="approve",
            node_id=stack.node_ids[name],
            time=intent.not_before + 1,
        )
        .signed_by(lambda message: key.sign(message).signature)
        .to_json()
    )


def insert_approval(stack: Stack, request_id: str, name: str, signed: dict[str, Any]) -> None:
    stack.sql(
        "INSERT INTO tss_approval (request_id, node_id, kind, decision, reason, signed, received_at)"
        " VALUES (%s, %s, 'node', 'approve', '', %s, now())",
        request_id,
        stack.node_ids[name],
        json.dumps(signed),
    )


def insert_request(
    stack: Stack, vault_id: str, group_id: str, roster: dict[str, Any], manifest_hash: bytes = bytes(32)
) -> str:
    """A request row for a roster that no honest coordinator would accept."""
    template, _ = new_request(stack, f"template {vault_id[:8]}")
    intent = json.loads(stack.sql("SELECT intent FROM tss_tssrequest WHERE id = %s", template)[0][0])
    request_id = str(intent["request_id"])[:-6] + "000000"
    policy = stack.sql("SELECT policy FROM vaults_vault WHERE id = %s", vault_id)[0][0]
    policy_hash = VaultPolicy.parse(policy.encode()).hash().hex()
    intent |= {"vault_id": vault_id, "request_id": request_id, "policy_hash": policy_hash}
    intent["target"] |= {"group_id": group_id, "manifest_hash": manifest_hash.hex()}
    encoded = canonical_bytes(intent)
    stack.sql(
        "INSERT INTO tss_tssrequest (id, organisation_id, vault_id, target_group_id, source_node_ids, type,"
        " state, state_reason, failed_node_ids, retryable, version, attempt, approvals_needed,"
        " protocol_minimum, description, requester_member_id, intent, digest, manifest, source_manifest,"
        " policy, new_policy, created_at, updated_at, expires_at)"
        " SELECT %s, organisation_id, %s, %s, source_node_ids, type, 'AwaitingApproval', '',"
        " failed_node_ids, false, 0, 1, approvals_needed, protocol_minimum, description,"
        " requester_member_id, %s, %s, %s, '', %s, '', created_at, updated_at, expires_at"
        " FROM tss_tssrequest WHERE id = %s",
        request_id,
        vault_id,
        group_id,
        encoded.decode(),
        intent_digest(encoded).hex(),
        canonical_bytes(roster).decode(),
        policy,
        template,
    )
    stack.sql(
        "INSERT INTO tss_voter (request_id, node_id, name, source, target, counts_as_source, signer, proofs,"
        " proofs_shown) SELECT %s, node_id, name, source, target, counts_as_source, signer, proofs, 0"
        " FROM tss_voter WHERE request_id = %s",
        request_id,
        template,
    )
    return request_id


def wait_for_reported_code(stack: Stack, request_id: str, name: str) -> str:
    """Return the error code that the node reported to the coordinator."""

    def probe() -> list[tuple[Any, ...]]:
        return stack.sql(
            "SELECT code FROM tss_refusal WHERE request_id = %s AND node_id = %s",
            request_id,
            stack.node_ids[name],
        )

    return str(stack.wait_for(probe, f"{name} to refuse")[0][0])


def node_verdict(stack: Stack, name: str, request_id: str) -> str:
    """Return the request's status in the node's own list, such as "refused: <code>"."""
    for line in stack.nodes[name].run_command("requests").splitlines():
        if line.startswith(request_id):
            return ":".join(line[52:].split(":")[:2])
    return ""


def sent_decision(stack: Stack, name: str, digest: str) -> dict[str, Any]:
    """The signed decision about a digest that a node has put on the wire."""

    def probe() -> dict[str, Any] | None:
        for call in stack.proxies[name].traffic:
            start = call.find(b'{"')
            if b'"decisions"' not in call or start < 0:
                continue
            for decision in json.loads(call[start:]).get("decisions", []):
                if decision["digest"] == digest:
                    return dict(decision)
        return None

    found: dict[str, Any] = stack.wait_for(probe, f"{name}'s decision on the wire")
    return found

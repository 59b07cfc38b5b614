"""Tests of key import and export on nodes: who may import a private key, and who may receive and decrypt an
export (R11, R19).
"""

import json
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from mpc.export import ExportContext, seal_shares
from mpc.signing import EXPORT
from signers import key_import_export
from signers.coordinator.responses import ClosedRequest, NodeSyncResponse
from signers.errors import NodeError, RefusalError
from signers.private_key_formats import ParsedPrivateKey
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import proposal_refusal
from tests.signers.vault_history import MAIN, RULES, SIGNING, VAULT, HeldSet, Proposal, VaultHistory
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.intents.intent import RetiredSets


@pytest.fixture
def keyless_vault(tmp_path: Path) -> Iterator[VaultHistory]:
    """Nodes of a vault that has no key yet."""
    made = VaultHistory(tmp_path / "young", "abcd")
    yield made
    made.close()


# who gets the private keys


@pytest.mark.core
def test_an_export_is_accepted_only_for_a_pinned_recipient(vault: VaultHistory) -> None:
    proposal = vault.export("x")
    assert vault.judge("a", proposal).voter
    vault.members["a"].store.pins.remove(vault.id("x"))
    assert proposal_refusal(vault, "a", proposal) == "unpinned_node"
    assert vault.judge("b", proposal).voter


@pytest.mark.core
def test_a_swapped_recipient_is_refused_by_every_node(vault: VaultHistory) -> None:
    approved = vault.decide(vault.export("x"), *"abc")
    mine = vault.export("y").intent.export
    assert mine is not None
    assert approved.intent.export is not None
    # Another node, whose operator everybody knows: nobody has approved that, and one who does is alone.
    swapped = approved.but(export=mine)
    for name in "ab":
        assert refusal_code(RefusalError, partial(vault.start, name, swapped, "ab")) == "not_approved_here"
    misled = vault.decide(swapped, "a")
    assert refusal_code(RefusalError, partial(vault.start, "a", misled, "ab")) == "approval_of_other_request"
    # Another key under the same name: the recipient never made it.
    forged = approved.but(export=replace(approved.intent.export, key=mine.key))
    assert {proposal_refusal(vault, name, forged) for name in "abc"} == {"forged_recipient"}


def test_r1_a_service_signer_can_neither_import_a_key_nor_receive_an_export(tmp_path: Path) -> None:
    """It would have the key alone, for good."""
    vault = VaultHistory(tmp_path / "v", "abcs", {"s": "service"})
    try:
        keys = key_import_export.load_keys_for_import(vault.node("s"), VAULT, keys_to_import())
        assert proposal_refusal(vault, "a", vault.bring("abs", "s", keys)) == "service_has_key"
        vault.run(vault.key_gen("abc"))
        vault.give_anchor("a", "s")
        assert proposal_refusal(vault, "a", vault.export("s")) == "service_has_key"
    finally:
        vault.close()


@pytest.mark.core
def test_r6_an_export_to_a_replaced_node_is_refused(vault: VaultHistory) -> None:
    proposal = vault.export("x")
    vault.members["a"].store.anchors.revoke(VAULT, vault.id("x"))
    assert proposal_refusal(vault, "a", proposal) == "revoked_node"


def test_r33_a_confirmation_code_cannot_approve_an_export(vault: VaultHistory) -> None:
    assert vault.judge("a", vault.sign()).by_code
    assert not vault.judge("a", vault.export("x")).by_code


@pytest.mark.core
def test_only_the_whole_main_group_can_vote_on_an_export(vault: VaultHistory) -> None:
    assert proposal_refusal(vault, "d", vault.export("x", SIGNING)) == "source_not_main"
    proposal = vault.export("x")
    assert proposal_refusal(vault, "a", proposal.but(eligible=vault.ids("ab"))) == "bad_eligible"
    other = replace(proposal.intent.target, epoch=2)
    assert proposal_refusal(vault, "a", proposal.but(target=other)) == "epoch_mismatch"


# what only the recipient can open


def export_package(
    vault: VaultHistory, proposal: Proposal, held: HeldSet, *names: str, **changes: Any
) -> bytes:
    """Return the export package that the coordinator serves once these holders have sent their messages."""
    intent, recipient = proposal.intent, proposal.intent.export
    assert intent.source is not None
    assert recipient is not None
    context = ExportContext(
        intent.domain, intent.digest(), intent.source.certificate_hash, recipient.key, intent.curves
    )
    messages = [
        Envelope.seal(
            vault.members[name].identity.sign,
            type=ROUND_MESSAGE,
            session_id=bytes(32),
            protocol=EXPORT,
            round=0,
            sender=held.shares[name].index,
            recipient=0,
            body=seal_shares(context, held.shares[name], bytes([7]) * 32),
        ).encode()
        for name in names
    ]
    shown = {
        "intent": intent.encode().decode(),
        "certificate": b64encode(held.certificate.encode()).decode(),
        "messages": [b64encode(each).decode() for each in messages],
    }
    return json.dumps(shown | changes).encode()


@pytest.mark.core
def test_only_the_recipient_can_open_an_export(vault: VaultHistory) -> None:
    proposal, held = vault.export("x"), vault.sets[MAIN]
    data = export_package(vault, proposal, held, "a", "c")
    keys = key_import_export.open_export_package(vault.node("x"), data)
    expected = held.certificate.statement.root_extended_public_keys()
    assert {key.public.curve: key.public.encode() for key in keys} == expected
    for name in "ay":
        with pytest.raises(NodeError, match="this node does not have that key"):
            key_import_export.open_export_package(vault.node(name), data)
    # After the operator has erased the key, not even the recipient.
    assert proposal.intent.export is not None
    key_import_export.erase_waiting_key(vault.node("x"), proposal.intent.export.key.hex()[:8])
    with pytest.raises(NodeError, match="this node does not have that key"):
        key_import_export.open_export_package(vault.node("x"), data)


@pytest.mark.core
def test_a_tampered_export_package_is_refused(vault: VaultHistory) -> None:
    proposal, held = vault.export("x"), vault.sets[MAIN]
    node = vault.node("x")
    good = json.loads(export_package(vault, proposal, held, "a", "b"))
    again = json.loads(export_package(vault, vault.export("x"), held, "a", "b"))
    signing = b64encode(vault.sets[SIGNING].certificate.encode()).decode()
    stranger = replace(held, shares={"x": held.shares["b"]})
    cases = {
        "bad_share": {"messages": again["messages"]},
        "invalid_parameters": {"messages": good["messages"][:1]},
        "bad_package": {"messages": ["AAAA"]},
        "certificate": {"certificate": signing},
        "signature": {
            "messages": [
                good["messages"][0],
                json.loads(export_package(vault, proposal, stranger, "x"))["messages"][0],
            ]
        },
    }
    expected = {"certificate": "invalid_parameters", "signature": "invalid_parameters"}
    for code, change in cases.items():
        with pytest.raises(NodeError) as caught:
            key_import_export.open_export_package(node, json.dumps(good | change).encode())
        assert caught.value.code == expected.get(code, code)


def test_an_export_package_with_missing_fields_is_refused(vault: VaultHistory) -> None:
    open_package = partial(key_import_export.open_export_package, vault.node("x"), b"{}")
    assert refusal_code(NodeError, open_package) == "bad_package"


@pytest.mark.core
def test_r6_an_export_package_with_the_keys_of_another_vault_is_refused(vault: VaultHistory) -> None:
    node, other_id = vault.node("x"), "another-vault"
    anchor = node.anchor(VAULT)
    keys = tuple(replace(each, chain_code=bytes(32)) for each in anchor.root_keys)
    node.pin_anchor(
        replace(anchor, vault_id=other_id, root_keys=keys), checked_how="call", pinned_by="tester"
    )
    package = export_package(vault, vault.export("x").but(vault_id=other_id), vault.sets[MAIN], "a", "b")
    with pytest.raises(NodeError, match="different root keys than this node's trust anchor"):
        key_import_export.open_export_package(node, package)


@pytest.mark.parametrize(("state", "is_exported"), [("Succeeded", True), ("Rejected", False)])
def test_r19_a_holder_who_took_no_part_remembers_a_successful_export(
    vault: VaultHistory, state: str, is_exported: bool
) -> None:
    node, documents = vault.node("c"), vault.documents(vault.export("x"))
    node.decisions.handle_presented(documents, RULES)
    node.updates.handle_sync_response(
        NodeSyncResponse(closed=(ClosedRequest(documents.digest, state),)), RULES
    )
    assert (VAULT in node.store.anchors.exported()) == is_exported


# who brings one


def keys_to_import() -> list[ParsedPrivateKey]:
    return [ParsedPrivateKey("secp256k1", "", b"\x05" * 32), ParsedPrivateKey("ed25519", "", b"\x06" * 32)]


def test_r26_a_keygen_that_retires_share_sets_is_refused(keyless_vault: VaultHistory) -> None:
    others = RetiredSets("group-9", 1, bytes(32))
    assert (
        proposal_refusal(keyless_vault, "a", keyless_vault.key_gen("abc").but(retires=(others,)))
        == "bad_retires"
    )


@pytest.mark.core
def test_an_import_is_refused_unless_its_importer_is_a_holder_with_the_announced_keys(
    keyless_vault: VaultHistory,
) -> None:
    keys = key_import_export.load_keys_for_import(keyless_vault.node("a"), VAULT, keys_to_import())
    proposal = keyless_vault.bring("abc", "a", keys)
    assert all(keyless_vault.judge(name, proposal).voter for name in "abc")
    # It was never given these, or not for this vault.
    other = replace(keys[0], chain_code=bytes(32))
    assert (
        proposal_refusal(keyless_vault, "a", keyless_vault.bring("abc", "a", (other, keys[1])))
        == "no_private_key"
    )
    assert proposal_refusal(keyless_vault, "b", keyless_vault.bring("abc", "b", keys)) == "no_private_key"
    assert proposal_refusal(keyless_vault, "a", keyless_vault.bring("abc", "d", keys)) == "bad_importer"


@pytest.mark.core
def test_an_import_into_a_vault_that_has_a_key_is_refused(vault: VaultHistory) -> None:
    keys = key_import_export.load_keys_for_import(vault.node("a"), VAULT, keys_to_import())
    proposal = vault.bring("abx", "a", keys)
    assert proposal_refusal(vault, "a", proposal) == "group_has_key"
    assert proposal_refusal(vault, "x", proposal) == "vault_has_key"


def test_a_key_loaded_for_import_is_encrypted_at_rest(keyless_vault: VaultHistory) -> None:
    key_import_export.load_keys_for_import(keyless_vault.node("a"), VAULT, keys_to_import())
    (waiting,) = keyless_vault.members["a"].store.private_keys.all()
    assert b"\x05" * 32 not in waiting.sealed
    assert "05" * 32 not in repr(waiting)
    with pytest.raises(NodeError):
        waiting.open(keyless_vault.id("b"), keyless_vault.members["a"].data_key)


@pytest.mark.core
def test_a_pending_import_counts_as_a_use_of_its_own_keys_only(keyless_vault: VaultHistory) -> None:
    node, keys = keyless_vault.node("a"), keys_to_import()
    key_import_export.load_keys_for_import(node, VAULT, keys)
    assert len(key_import_export.find_key_uses(node, keys[0])) == 1
    assert key_import_export.find_key_uses(node, ParsedPrivateKey("secp256k1", "", b"\x07" * 32)) == []

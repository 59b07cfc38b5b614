"""Tests of the checks that a node runs before it erases its shares for a completed Erase request (R16)."""

from dataclasses import replace

from signers.coordinator.responses import ShownErasure
from signers.errors import RefusalError
from signers.store.tables.requests import PEER
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import add_freeze, approve_on_node, key_proof, verify
from tests.signers.vault_history import MAIN, RULES, SIGNING, VAULT, VaultHistory
from wire.votes.approval import WITHDRAW


def test_r16_an_erase_needs_the_approvals_of_the_main_group(vault: VaultHistory) -> None:
    erase = vault.erase(SIGNING)
    assert not verify(vault, erase).voter
    assert refusal_code(RefusalError, lambda: verify(vault, erase, "a")) == "missing_approval"
    assert refusal_code(RefusalError, lambda: verify(vault, erase, "ade")) == "missing_approval"


def test_r16_an_erase_needs_its_own_key_proof(vault: VaultHistory) -> None:
    documents = vault.documents(vault.decide(vault.erase(SIGNING), "a", "b"))
    shown = ShownErasure(documents, key_proof(vault, vault.erase(SIGNING)))
    assert (
        refusal_code(RefusalError, lambda: vault.members["d"].checks.check_erasure(shown)) == "bad_key_proof"
    )


def test_r8_a_node_does_not_erase_for_a_request_that_it_does_not_support(vault: VaultHistory) -> None:
    erase = vault.erase(SIGNING)
    assert (
        refusal_code(RefusalError, lambda: verify(vault, erase.but(min_software="99.0.0")))
        == "software_too_old"
    )
    other_protocol = erase.but(protocol=vault.refresh().intent.protocol)
    assert refusal_code(RefusalError, lambda: verify(vault, other_protocol)) == "unknown_protocol"


def test_r21_every_main_holder_must_be_eligible_to_vote_on_an_erase(vault: VaultHistory) -> None:
    erase = vault.erase(SIGNING)
    assert (
        refusal_code(RefusalError, lambda: verify(vault, erase.but(eligible=vault.ids("ab"))))
        == "bad_eligible"
    )
    assert (
        refusal_code(RefusalError, lambda: verify(vault, erase.but(eligible=vault.ids("de")), "de"))
        == "bad_eligible"
    )


def test_a_node_does_not_erase_in_a_frozen_vault(vault: VaultHistory) -> None:
    add_freeze(vault, vault.members["d"].store)
    assert refusal_code(RefusalError, lambda: verify(vault, vault.erase(SIGNING))) == "frozen"


def test_r13_a_withdrawn_approval_does_not_count_for_an_erase(vault: VaultHistory) -> None:
    erase = vault.erase(SIGNING)
    (withdrawal,) = vault.decide(erase, "b", decision=WITHDRAW).decisions
    vault.members["d"].store.requests.add_decision(withdrawal, PEER)
    assert refusal_code(RefusalError, lambda: verify(vault, erase)) == "missing_approval"
    verify(vault, erase, "abc")


def test_r6_the_approval_of_a_replaced_node_does_not_count_for_an_erase(vault: VaultHistory) -> None:
    vault.members["d"].store.anchors.revoke(VAULT, vault.id("b"))
    assert refusal_code(RefusalError, lambda: verify(vault, vault.erase(SIGNING))) == "missing_approval"
    verify(vault, vault.erase(SIGNING), "abc")


def test_r16_an_erase_must_name_the_share_set_that_it_erases(vault: VaultHistory) -> None:
    erase = vault.erase(SIGNING)
    unnamed = erase.but(target=replace(erase.intent.target, certificate_hash=b""))
    assert refusal_code(RefusalError, lambda: vault.judge("x", unnamed)) == "wrong_target_set"


def test_r16_a_retired_group_can_be_erased(vault: VaultHistory) -> None:
    vault.members["d"].store.anchors.retire_group(VAULT, SIGNING)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("d", vault.change_role(SIGNING))) == "target_retired"
    )
    verify(vault, vault.erase(SIGNING))


def test_r16_the_key_proof_stops_only_if_the_main_group_is_retired(vault: VaultHistory) -> None:
    node, checked = vault.members["a"], vault.judge("a", vault.erase(SIGNING))
    node.store.anchors.retire_group(VAULT, SIGNING)
    node.checks.decide(checked, RULES)
    node.store.anchors.retire_group(VAULT, MAIN)
    assert refusal_code(RefusalError, lambda: node.checks.decide(checked, RULES)) == "source_retired"


def test_r16_a_node_that_approved_the_promotion_of_its_group_does_not_erase(vault: VaultHistory) -> None:
    approve_on_node(vault, "d", vault.change_role(SIGNING))
    assert refusal_code(RefusalError, lambda: verify(vault, vault.erase(SIGNING))) == "may_be_main"
    assert vault.judge("d", vault.refresh(SIGNING)).voter

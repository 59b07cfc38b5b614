"""Tests of how a node without history verifies earlier changes of the Main group (R16)."""

from dataclasses import replace

import pytest

from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import as_left_by_0_2_0, promote, verified
from tests.signers.vault_history import MAIN, SIGNING, VaultHistory

pytestmark = pytest.mark.unproved


def role_change(vault: VaultHistory, approvers: str = "abde") -> HistoryDocuments:
    return vault.decree(vault.decide(vault.change_role(SIGNING), *approvers))


def test_r16_invalid_changes_are_skipped_and_do_not_hide_a_valid_change(vault: VaultHistory) -> None:
    valid = role_change(vault)
    invalid = [
        replace(valid, intent="{"),
        replace(valid, intent="{}"),
        vault.decree(vault.key_gen("abc")),
        role_change(vault, "ade"),
        vault.decree(vault.recover_into("main-2", "xy", 2), b"not a certificate"),
    ]
    assert verified(vault, invalid) == []
    assert verified(vault, [*invalid, valid]) == ["RoleChange"]


def test_r16_a_change_counts_only_if_the_anchor_reflects_it(vault: VaultHistory) -> None:
    change = role_change(vault)
    assert verified(vault, [change], main_since=vault.anchor("a").main_since) == []
    assert verified(vault, [change], vault_id="another-vault") == []


def test_r16_a_recovery_counts_only_with_its_own_certificate(vault: VaultHistory) -> None:
    refresh, recovery = vault.refresh(SIGNING), vault.recover_into("main-2", "xy", 2)
    refreshed = vault.run(refresh, "de").certificate.encode()
    recovered = vault.run(recovery, "fg").certificate.encode()
    assert verified(vault, [vault.decree(recovery, recovered)]) == ["Recovery"]
    assert verified(vault, [vault.decree(recovery, refreshed), vault.decree(refresh, refreshed)]) == []


def test_r16_only_the_holders_of_a_former_main_group_need_proof_that_it_was_kept(vault: VaultHistory) -> None:
    promote(vault, "signing")
    reshare = vault.reshare("abx", 2)
    assert vault.judge("x", reshare).voter
    for name in "ax":
        as_left_by_0_2_0(vault, name, history=False)
    assert vault.judge("x", reshare, decrees=()).voter
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN), decrees=()))
        == "source_not_main"
    )

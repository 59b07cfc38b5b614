"""Tests of the former Main group after a RoleChange: a retired group neither signs nor deals, and a retained
group does (R16).
"""

from dataclasses import replace
from functools import partial

import pytest

from signers.backups import tables
from signers.errors import RefusalError
from signers.store.tables.history import HistoryStatus
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import as_left_by_0_2_0, promote
from tests.signers.checks.verdict_inputs import pin_anchor
from tests.signers.vault_history import MAIN, SIGNING, SPARE, VAULT

pytestmark = pytest.mark.unproved


@pytest.mark.security
@pytest.mark.parametrize("source", [MAIN, SPARE])
def test_r16_a_retired_main_group_neither_signs_nor_deals(vault, source):
    promote(vault, "retired", source)
    refresh = vault.refresh(MAIN)
    refresh = refresh.with_manifest(replace(refresh.manifest, role="signing"))
    for proposal in (vault.sign(MAIN), refresh, vault.reshare("abx", 2)):
        assert refusal_code(RefusalError, partial(vault.judge, "a", proposal, decrees=())) == "source_retired"
    back = vault.change_role(MAIN, source=SIGNING)
    assert refusal_code(RefusalError, lambda: vault.judge("d", back)) == "target_retired"
    assert [
        row[1] for table, row in tables.read_rows(vault.members["a"].store.database) if table == "retired"
    ] == [MAIN]


def test_r16_a_kept_main_group_signs(vault):
    promote(vault, "signing")
    assert vault.judge("a", vault.sign(MAIN), decrees=()).voter


@pytest.mark.core
@pytest.mark.parametrize("source", [MAIN, SPARE])
def test_r16_an_upgraded_node_finds_the_retirement_in_its_history(vault, source):
    promote(vault, "retired", source)
    as_left_by_0_2_0(vault, "a", history=True)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN), decrees=())) == "source_retired"
    )


@pytest.mark.core
def test_r16_an_upgraded_node_finds_in_its_history_that_the_group_was_kept(vault):
    promote(vault, "signing")
    as_left_by_0_2_0(vault, "a", history=True)
    assert vault.judge("a", vault.sign(MAIN), decrees=()).voter


@pytest.mark.parametrize("source", [MAIN, SPARE])
def test_r16_without_history_a_former_main_group_signs_only_with_proof(vault, source):
    promote(vault, "signing", source)
    as_left_by_0_2_0(vault, "a", history=False)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN), decrees=()))
        == "source_not_main"
    )
    unapproved = (replace(vault.decrees[0], decisions=vault.decrees[0].decisions[1:]),)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN), decrees=unapproved))
        == "source_not_main"
    )
    assert vault.judge("a", vault.sign(MAIN)).voter
    assert vault.judge("a", vault.sign(MAIN), decrees=()).voter


@pytest.mark.core
def test_r16_without_history_a_retired_main_group_does_not_sign(vault):
    promote(vault, "retired")
    as_left_by_0_2_0(vault, "a", history=False)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN), decrees=()))
        == "source_not_main"
    )
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(MAIN))) == "source_retired"


@pytest.mark.parametrize("is_proved", [False, True])
def test_r16_unproved_role_changes_are_replayed_only_in_vaults_without_a_proved_history(vault, is_proved):
    promote(vault, "signing")
    # The node reads the vaults in the order of their ids, so the other vault comes first.
    node, other = vault.members["a"], "0"
    pin_anchor(node, replace(vault.anchor("a"), vault_id=other))
    node.store.history.set_status(HistoryStatus(VAULT if is_proved else other, "00" * 32, "", "", ""))
    as_left_by_0_2_0(vault, "a", history=True)
    assert node.store.anchors.was_kept_for_signing(VAULT, MAIN) != is_proved

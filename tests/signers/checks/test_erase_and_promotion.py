"""An Erase and a promotion of one group never both take effect, whatever is withheld or withdrawn (R16)."""

import pytest

from signers.checks import decision_facts
from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.checks.governance_steps import approve_on_node, verify, withdraw
from tests.signers.vault_history import MAIN, SIGNING, VaultHistory

pytestmark = pytest.mark.security


def main_after(vault: VaultHistory, name: str, promotion) -> str:
    changes = [vault.decree(vault.decide(promotion, *"bcde"))]
    certificates = [each.encode() for each in vault.certificates]
    vault.members[name].checks.update_history(vault.anchor(name), certificates, changes)
    return vault.anchor(name).main_group_id


@pytest.mark.parametrize("history", ["standing", "withdrawn", "backdated", "from an older release"])
@pytest.mark.unproved
def test_an_approver_of_an_erase_ignores_an_earlier_promotion(vault: VaultHistory, history: str) -> None:
    promotion, erase = vault.change_role(SIGNING), vault.erase(SIGNING)
    if history == "backdated":
        erase = erase.but(not_before=promotion.intent.not_before - 1, expires=promotion.intent.expires - 1)
    approve_on_node(vault, "a", erase)
    if history != "standing":
        withdraw(vault, "a", erase)
    if history == "from an older release":
        store = vault.members["a"].store
        # This fixture stores no share from which the node could derive the vault's kind again.
        store.database.execute("DELETE FROM facts WHERE subject NOT LIKE 'first key %'")
        store.set_setting(decision_facts._UPGRADED, "")
        decision_facts.record_older_decisions(store)
    assert refusal_code(RefusalError, lambda: vault.judge("a", promotion)) == "may_be_erased"
    assert main_after(vault, "a", promotion) == MAIN
    assert main_after(vault, "x", promotion) == SIGNING


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_no_node_supports_both_an_erase_and_a_promotion(vault: VaultHistory, is_withdrawn: bool) -> None:
    promotion, erase = vault.change_role(SIGNING), vault.erase(SIGNING)
    for name, proposal in (("a", erase), ("d", promotion)):
        approve_on_node(vault, name, proposal)
        if is_withdrawn:
            withdraw(vault, name, proposal)
    assert refusal_code(RefusalError, lambda: vault.judge("a", promotion)) == "may_be_erased"
    assert refusal_code(RefusalError, lambda: verify(vault, erase)) == "may_be_main"


def test_a_promotion_is_accepted_only_if_it_is_later_than_an_approved_erase_of_its_group(
    vault: VaultHistory,
) -> None:
    erase = vault.erase(SIGNING)
    approve_on_node(vault, "a", erase)
    approved_at = vault.members["a"].store.requests.decisions(erase.intent.digest().hex())[0].time
    promotion = vault.change_role(SIGNING)
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", promotion.but(not_before=approved_at)))
        == "may_be_erased"
    )
    assert vault.judge("a", promotion.but(not_before=approved_at + 1)).voter
    vault.run(vault.share_to("signing-2", "xy", 2), "ab")
    assert vault.judge("a", vault.change_role("signing-2")).voter


@pytest.mark.core
@pytest.mark.unproved
def test_an_approver_of_a_promotion_refuses_an_earlier_erase_even_after_withdrawing(
    vault: VaultHistory,
) -> None:
    erase, promotion = vault.decide(vault.erase(SIGNING), "a"), vault.change_role(SIGNING)
    promotion = promotion.but(not_before=now_ms() + 1)
    approve_on_node(vault, "d", promotion)
    withdraw(vault, "d", promotion)
    assert refusal_code(RefusalError, lambda: verify(vault, erase, "b")) == "may_be_main"
    # The approvers of a later Erase ignore the promotion.
    assert not verify(vault, vault.erase(SIGNING)).voter

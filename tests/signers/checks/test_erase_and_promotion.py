"""An Erase and a promotion of one group never both take effect, whatever is withheld or withdrawn (R16)."""

import pytest

from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import approve_on_node, verify, withdraw
from tests.signers.vault_history import SIGNING, VaultHistory

pytestmark = pytest.mark.security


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
    signing_id = vault.group_id("xy")
    vault.run(vault.share_to("xy", 2), "ab")
    assert vault.judge("a", vault.change_role(signing_id)).voter

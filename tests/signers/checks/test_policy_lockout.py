"""No request leaves a vault whose policy can never change again (R12)."""

from dataclasses import replace

import pytest

from signers.errors import RefusalError
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import approve_on_node, record_governance_change
from tests.signers.node_records import stored_record
from tests.signers.vault_history import POLICY, SIGNING, SPARE, VAULT, VaultHistory
from tests.signers.world import VAULT as WORLD_VAULT
from wire.intents.intent import POLICY_CHANGE, SIGN
from wire.policy.default_policy import default_policy

DEFAULT = default_policy(WORLD_VAULT)

pytestmark = pytest.mark.security
LOCKS = "locks_vault"


def require_three(vault: VaultHistory) -> None:
    record_governance_change(vault, vault.decide(vault.change_policy(required_approvals=3), *"ab"))


def test_a_policy_must_allow_the_next_policy_change(vault: VaultHistory) -> None:
    without = {type: who for type, who in POLICY.creators.items() if type != POLICY_CHANGE}
    for changes in (
        {"required_approvals": 4},
        {"creators": without},
        {"creators": {**POLICY.creators, POLICY_CHANGE: ()}},
    ):
        assert (
            refusal_code(
                RefusalError, lambda changes=changes: vault.judge("a", vault.change_policy(**changes))
            )
            == LOCKS
        )
    assert vault.judge(
        "a", vault.change_policy(required_approvals=3, creators={**POLICY.creators, SIGN: ()})
    ).voter
    vault.members["a"].store.anchors.revoke(VAULT, vault.id("c"))
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.change_policy(required_approvals=3)))
        == LOCKS
    )


def test_a_main_or_recovery_group_with_fewer_holders_than_required_approvals_is_refused(
    vault: VaultHistory,
) -> None:
    require_three(vault)
    for name, proposal in (
        ("a", vault.reshare("ab", 2)),
        ("a", vault.change_role(SIGNING)),
        ("a", vault.share_to("xy", 2, "recovery")),
        ("f", vault.reshare("fg", 2, SPARE)),
        ("f", vault.recover_into("xy", 2)),
    ):
        assert (
            refusal_code(RefusalError, lambda name=name, proposal=proposal: vault.judge(name, proposal))
            == LOCKS
        )
    assert vault.judge("a", vault.reshare("abx", 2)).voter
    assert vault.judge("a", vault.share_to("xy", 2)).voter


def test_a_keygen_with_fewer_holders_than_required_approvals_is_refused(tmp_path) -> None:
    vault = VaultHistory(tmp_path, "ab")
    vault.policy = replace(POLICY, required_approvals=3)
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.key_gen("ab"))) == LOCKS
    vault.close()


def test_a_reshare_to_fewer_holders_than_a_pending_policy_requires_is_refused(vault: VaultHistory) -> None:
    approve_on_node(vault, "a", vault.change_policy(required_approvals=3))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.reshare("ab", 2))) == LOCKS
    assert vault.judge("b", vault.reshare("ab", 2)).voter


def test_replacing_a_node_in_another_group_is_refused_if_main_needs_its_vote(vault: VaultHistory) -> None:
    signing_id = vault.group_id("acd")
    vault.run(vault.share_to("acd", 2), "ab")

    def replace_node(old: str):
        return vault.reshare("acd".replace(old, "x"), 2, signing_id, {old: "x"})

    assert vault.judge("a", replace_node("c")).voter
    require_three(vault)
    assert refusal_code(RefusalError, lambda: vault.judge("a", replace_node("c"))) == LOCKS
    assert vault.judge("a", replace_node("d")).voter


def test_all_holders_can_change_a_policy_that_requires_more_than_all(vault: VaultHistory) -> None:
    """Older nodes accepted such a policy, and a withheld change can still meet a smaller roster."""
    record_governance_change(vault, vault.decide(vault.change_policy(required_approvals=4), *"ab"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.sign())) == "bad_eligible"
    repair = vault.change_policy(required_approvals=2)
    assert vault.judge("a", repair).voter
    record_governance_change(vault, vault.decide(repair, *"ab"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.sign())) == "bad_decree"
    vault.decrees[-1] = vault.decree(vault.decide(repair, *"abc"))
    assert vault.judge("a", vault.sign()).voter


def test_a_first_policy_that_allows_no_policy_change_cannot_be_approved_by_code(world) -> None:
    """Earlier releases allowed such a vault, but its holders must know."""
    for creators, by_code in ((DEFAULT.creators, True), ({"KeyGen": ("robot",)}, False)):
        policy = replace(DEFAULT, creators=creators)
        request = world.open_request(policy=policy)
        world.sync("a")
        assert world.nodes["a"].check(stored_record(world, request)).by_code == by_code

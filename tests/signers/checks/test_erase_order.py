"""The exact times by which a node orders an Erase and a promotion of one group (R16)."""

from dataclasses import replace

import pytest

from signers.checks import decision_facts
from signers.checks.share_sets import erase_checks
from signers.errors import RefusalError
from signers.store.tables import NEVER
from signers.store.tables.requests import OPERATOR
from tests.refusals import refusal_code
from tests.signers.checks.governance_steps import key_proof
from tests.signers.checks.verdict_inputs import save
from tests.signers.vault_history import SIGNING, SPARE, VaultHistory
from tests.wire.builders import DAY, NOW, anchor, intent
from wire.intents import erase_proof

PROMOTION, ERASE = intent("RoleChange"), intent("Erase")
OTHER_GROUP = replace(ERASE.target, group_id="other")


def is_refused(check, *arguments) -> bool:
    try:
        check(*arguments)
    except RefusalError:
        return True
    return False


@pytest.mark.parametrize(
    ("decision", "erase", "main_since", "approved_at", "refused"),
    [
        ("approve", {}, NOW - 1, NEVER, True),
        ("", {}, 0, NEVER, True),
        ("approve", {"target": OTHER_GROUP}, 0, NEVER, False),
        ("approve", {}, NOW, NEVER, False),
        ("approve", {"not_before": NOW + DAY - 1}, 0, NEVER, True),
        ("approve", {"not_before": NOW + DAY}, 0, NEVER, False),
        ("withdraw", {}, 0, NOW, False),
        ("withdraw", {}, 0, NOW - 1, True),
    ],
)
def test_a_promotion_stops_an_erase_while_it_is_open_or_if_it_is_later(
    store, decision, erase, main_since, approved_at, refused
) -> None:
    decision_facts.record_approval(
        store, replace(PROMOTION, target=replace(OTHER_GROUP, group_id="x")), OPERATOR, 2
    )
    decision_facts.record_approval(store, PROMOTION, OPERATOR, 1)
    save(store, PROMOTION, decision)
    arguments = store, replace(ERASE, **erase), replace(anchor(), main_since=main_since), approved_at
    assert is_refused(erase_checks.check_not_promoted, *arguments) == refused


def test_an_approved_erase_stops_only_promotions_of_its_group_that_are_not_later(store) -> None:
    decision_facts.record_approval(store, ERASE, OPERATOR, NOW)
    others = replace(PROMOTION, not_before=NOW + 1), replace(PROMOTION, target=OTHER_GROUP), intent("Sign")
    assert is_refused(erase_checks.check_not_erased, store, PROMOTION)
    assert not any(is_refused(erase_checks.check_not_erased, store, each) for each in others)


def test_a_key_proof_counts_only_for_an_erase_and_until_it_expires(vault: VaultHistory) -> None:
    erase, refresh = vault.erase(SIGNING), vault.refresh()
    proof, until = key_proof(vault, erase), erase_proof.valid_until(erase.intent)
    erase_checks.check_proof(erase.intent, proof, until - 1)
    assert (
        refusal_code(RefusalError, lambda: erase_checks.check_proof(erase.intent, proof, until))
        == "key_proof_expired"
    )
    proof = key_proof(vault, refresh)
    assert (
        refusal_code(RefusalError, lambda: erase_checks.check_proof(refresh.intent, proof, 0))
        == "not_an_erase"
    )


def test_the_remaining_recovery_group_does_not_depend_on_erased_signing_groups(vault: VaultHistory) -> None:
    member, remaining = vault.members["a"], vault.sets[SPARE].certificate
    erase = vault.erase(SIGNING).intent
    unknown_set = replace(erase.target, certificate_hash=bytes(32))
    erase = replace(erase, target=unknown_set, remaining_recovery=remaining.hash())
    verifier = member.checks.update_history(vault.anchor("a"), [remaining.encode()], [])
    erase_checks.check_remaining_recovery(member.store, erase, verifier)

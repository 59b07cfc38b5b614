"""Tests of Erase requests on the Main group's nodes: what they refuse, and how their holders may approve
(R16).
"""

from dataclasses import replace
from functools import partial

import pytest

from signers.checks.rules.local_policy import parse_policy
from signers.errors import NodeError, RefusalError
from tests.refusals import refusal_code
from tests.signers.vault_history import MAIN, RULES, SIGNING, SPARE

pytestmark = pytest.mark.usefixtures("without_backup_wait")


def test_r16_only_the_main_group_erases_and_never_itself(vault):
    assert vault.judge("a", vault.erase(SIGNING)).voter
    assert not vault.judge("d", vault.erase(SIGNING)).voter
    assert refusal_code(RefusalError, lambda: vault.judge("f", vault.erase(SIGNING))) == "not_a_member"
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.erase(MAIN))) == "erases_main"
    assert (
        refusal_code(RefusalError, lambda: vault.judge("d", vault.erase(SPARE, source=SIGNING)))
        == "source_not_main"
    )
    assert (
        refusal_code(RefusalError, lambda: vault.judge("f", vault.erase(MAIN, source=SPARE)))
        == "source_not_main"
    )


def test_r16_an_erase_retires_the_certified_set_of_its_target_and_nothing_else(vault):
    erase = vault.erase(SIGNING)
    for retires in ((), (vault.sets[SPARE].retired(),), (*erase.intent.retires, vault.sets[MAIN].retired())):
        assert (
            refusal_code(RefusalError, partial(vault.judge, "a", erase.but(retires=retires))) == "bad_retires"
        )
    # A Recovery group that is presented as a Signing group would not raise the warning.
    spare = vault.erase(SPARE)
    disguised = spare.with_manifest(replace(spare.manifest, role="signing"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", disguised)) == "target_mismatch"
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", erase.but(eligible=vault.ids("ab"))))
        == "bad_eligible"
    )


@pytest.mark.core
def test_r16_an_erase_that_falsely_claims_a_remaining_recovery_group_is_refused(vault):
    older = vault.sets[SPARE].certificate.hash()
    vault.run(vault.refresh(SPARE), "fg")
    recovery_id = vault.group_id("xy", "recovery")
    other = vault.run(vault.share_to("xy", 2, "recovery"), "ab").certificate.hash()
    own, signing = (vault.sets[each].certificate.hash() for each in (SPARE, SIGNING))
    for claimed in (own, older, signing, bytes(32)):
        erase = vault.erase(SPARE).but(remaining_recovery=claimed)
        assert refusal_code(RefusalError, partial(vault.judge, "a", erase)) == "bad_remaining_recovery"
    first = vault.erase(SPARE).but(remaining_recovery=other)
    node = vault.node("a")
    node.decisions.handle_presented(vault.documents(first), RULES)
    node.decisions.approve(node.store.requests.get(first.intent.digest().hex()), RULES)
    second = vault.erase(recovery_id).but(remaining_recovery=own)
    assert refusal_code(RefusalError, lambda: vault.judge("a", second)) == "bad_remaining_recovery"
    assert vault.judge("a", vault.erase(recovery_id)).voter


@pytest.mark.core
def test_r11_r33_an_erase_is_approved_on_the_node_only(vault):
    checked = vault.judge("a", vault.erase(SIGNING))
    assert (checked.automatic, checked.by_passkey, checked.by_code) == (False, False, False)
    rule = {"types": ["Erase"], "vaults": ["*"], "action": "auto"}
    for document in ({"rule": [rule]}, {"passkey_alone": ["Erase"]}):
        with pytest.raises(NodeError):
            parse_policy({"version": 7, **document}, "https://example.com")


def test_the_minimum_threshold_applies_to_main_and_not_to_the_erased_group(vault):
    rule = {"types": ["Erase"], "vaults": ["*"], "action": "ask", "minimum_threshold": 3}
    rules = parse_policy({"version": 7, "rule": [rule]}, "https://example.com")
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.erase(SIGNING), rules))
        == "threshold_below_floor"
    )
    vault.run(vault.reshare("abc", 3), "ab")
    assert vault.judge("a", vault.erase(SIGNING), rules).voter

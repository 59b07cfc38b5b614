"""Tests of a node's approval checks: how its holder may approve a request, and which approvals count."""

from typing import Any

import pytest

from signers.checks.governance.vote_counting import list_approvals
from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.coordinator.responses import StartOrder
from signers.errors import RefusalError
from signers.store.tables.requests import ASK, CODE, PASSKEY, RULE, RequestRecord
from signers.store.tables.shares import Quarantine
from tests.quorate.accounts.authenticator import Authenticator
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.vault_history import MAIN, SIGNING, VAULT, Proposal, VaultHistory
from tests.wire.builders import approval
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.votes.approval import APPROVE, WITHDRAW


def rules(action: str, version: int = 2, **settings: Any) -> LocalPolicy:
    rule = {"types": ["Refresh"], "vaults": ["*"], "action": action}
    return parse_policy({"version": version, "rule": [rule], **settings}, "https://example.com")


def use_method(vault: VaultHistory, method: str) -> None:
    """Give node a a passkey and this approval method."""
    node = vault.node("a")
    node.add_passkey(Authenticator().credential("blue key"))
    vault.members["a"].card = node.set_method(method)


@pytest.mark.parametrize(
    ("action", "method", "passkey_alone", "quarantined", "ways"),
    [
        ("auto", "node", [], False, {"automatic", "by_passkey", "by_code"}),
        ("auto", "node", [], True, set()),
        ("auto", "both", [], False, set()),
        ("ask", "node", ["Refresh"], False, {"by_code"}),
        ("ask", "passkey", [], False, {"by_code"}),
        ("ask", "passkey", ["Refresh"], False, {"by_code", "by_passkey"}),
        ("ask", "passkey", ["Refresh"], True, set()),
        ("node", "passkey", ["Refresh"], False, set()),
    ],
)
def test_r10_r30_r33_approval_methods_follow_from_the_card_the_rule_and_the_quarantine(
    vault: VaultHistory, action: str, method: str, passkey_alone: list[str], quarantined: bool, ways: set[str]
) -> None:
    if method != "node":
        use_method(vault, method)
    if quarantined:
        quarantine = Quarantine(VAULT, "main", 2, "rolled_back", "create a Refresh request", now_ms())
        vault.members["a"].store.shares.set_quarantine(quarantine)
    refresh = vault.refresh().with_manifest(vault.manifest(MAIN, "abc", 2, "main", 2))
    checked = vault.judge("a", refresh, rules(action, passkey_alone=passkey_alone))
    assert {way for way in ("automatic", "by_code", "by_passkey") if getattr(checked, way)} == ways


def start_refresh(vault: VaultHistory, refresh: Proposal, origin: str, policy: LocalPolicy) -> None:
    """Run the start checks of node a, whose own approval has this origin."""
    node, refresh = vault.members["a"], vault.decide(refresh, *"abc")
    documents = vault.documents(refresh)
    record = RequestRecord(
        documents.digest, "", VAULT, "", "", "", "", "", "", "", ASK, "", "", received_at=now_ms()
    )
    node.store.requests.save(record)
    node.store.requests.add_decision(refresh.decisions[0], origin)
    node.checks.check_start(record, StartOrder("00" * 32, 1, vault.ids("ab"), documents), policy)


@pytest.mark.security
@pytest.mark.parametrize("origin", [RULE, PASSKEY, CODE])
def test_r35_an_approval_returns_to_the_holder_if_the_rule_has_become_stricter(
    vault: VaultHistory, origin: str
) -> None:
    refresh = vault.refresh()
    assert (
        refusal_code(RefusalError, lambda: start_refresh(vault, refresh, origin, rules("node")))
        == "not_automatic"
    )
    vault.node("a").decisions.refuse(refresh.intent.digest().hex(), RefusalError("not_automatic", ""))
    requests = vault.members["a"].store.requests
    assert requests.decision_origin(refresh.intent.digest().hex(), vault.id("a")) == RULE


@pytest.mark.security
def test_r35_a_rules_approval_is_refused_once_a_version_1_rule_has_become_stricter(
    vault: VaultHistory,
) -> None:
    start_refresh(vault, vault.refresh(), RULE, rules("auto", version=1))
    assert (
        refusal_code(
            RefusalError, lambda: start_refresh(vault, vault.refresh(), RULE, rules("ask", version=1))
        )
        == "not_automatic"
    )


def test_r20_the_last_allowed_attempt_starts(vault: VaultHistory) -> None:
    refresh = vault.decide(vault.refresh(), *"abc")
    assert vault.start("a", refresh, "ab", MAX_ATTEMPTS).voter
    assert (
        refusal_code(RefusalError, lambda: vault.start("a", refresh, "ab", MAX_ATTEMPTS + 1))
        == "too_many_attempts"
    )


def test_r13_a_node_without_a_vote_does_not_start_even_if_it_stored_an_approval(vault: VaultHistory) -> None:
    reshare = vault.decide(vault.reshare("ab", 2).but(eligible=vault.ids("ab")), *"abc")
    assert refusal_code(RefusalError, lambda: vault.start("c", reshare, "ab")) == "not_approved_here"


def test_r13_a_withdrawn_approval_does_not_count_when_it_is_presented_again(vault: VaultHistory) -> None:
    sign = vault.sign()
    withdrawn = vault.decide(vault.decide(sign, "a", "c"), "b", decision=WITHDRAW)
    assert vault.start("a", withdrawn, "ac").voter
    assert (
        refusal_code(RefusalError, lambda: vault.start("a", vault.decide(sign, "a", "b"), "ab"))
        == "missing_approval"
    )


@pytest.mark.security
def test_r6_the_approval_of_a_replaced_node_does_not_count(vault: VaultHistory) -> None:
    vault.members["a"].store.anchors.revoke(VAULT, vault.id("b"))
    sign = vault.decide(vault.sign(), "a", "b")
    assert refusal_code(RefusalError, lambda: vault.start("a", sign, "ab")) == "missing_approval"


def test_r13_a_withdrawal_is_reported_once_and_an_approval_is_not_stored(vault: VaultHistory) -> None:
    node, sign = vault.members["a"], vault.sign()
    digest = sign.intent.digest()

    def is_new(*names: str, decision: str = WITHDRAW) -> bool:
        decisions = vault.decide(sign, *names, decision=decision).decisions
        return node.checks.record_vetoes(sign.manifest, sign.source_manifest, digest, decisions)

    assert not is_new("b", decision=APPROVE)
    assert not node.store.requests.decisions(digest.hex())
    assert is_new("b")
    assert not is_new("b")
    assert is_new("c", "b")


def test_a_holder_who_is_not_eligible_to_sign_is_not_asked(vault: VaultHistory) -> None:
    sign = vault.sign().but(eligible=vault.ids("ab"))
    assert refusal_code(RefusalError, lambda: vault.judge("c", sign)) == "not_a_member"


def test_r15_only_a_policy_change_waits_for_its_not_before_time(vault: VaultHistory) -> None:
    """The node's clock may be up to a minute behind the coordinator's clock."""
    soon = now_ms() + 50_000
    assert vault.judge("a", vault.sign().but(not_before=soon)).voter
    change = vault.change_policy(required_approvals=3).but(not_before=soon)
    assert refusal_code(RefusalError, lambda: vault.judge("a", change)) == "delayed"


def test_r29_a_refresh_does_not_ask_again_about_an_accepted_overlap(vault: VaultHistory) -> None:
    recovery_id = vault.group_id("abc", "recovery")
    vault.run(vault.share_to("abc", 2, "recovery").but(overlap_accepted=True), "ab")
    assert vault.judge("a", vault.refresh(recovery_id)).voter


def test_r25_a_target_set_may_be_newer_than_the_known_set_but_not_a_rival(vault: VaultHistory) -> None:
    first = vault.sets[SIGNING]
    vault.run(vault.refresh(SIGNING), "de")
    assert vault.judge("b", vault.change_role(SIGNING)).voter
    vault.sets[SIGNING] = first
    vault.run(vault.refresh(SIGNING), "de", unseen="de")
    assert (
        refusal_code(RefusalError, lambda: vault.judge("d", vault.change_role(SIGNING)))
        == "target_superseded"
    )


def test_the_listed_approvals_include_the_own_approval_only_if_there_is_one() -> None:
    own, other = (approval(name, bytes(32)) for name in ("alice", "bob"))
    presented = [other.to_json(), approval("carol", bytes(32), WITHDRAW).to_json()]
    assert list_approvals(own, presented) == (other.to_json(), own.to_json())
    assert list_approvals(None, presented) == (other.to_json(),)

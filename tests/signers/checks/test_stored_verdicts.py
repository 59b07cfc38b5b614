"""Tests of the verdicts that a node stores: when it revises them, and which of them its holder is told."""

from dataclasses import replace

import pytest

from signers.checks.rules.local_policy import DENY_ALL
from signers.checks.rules.rule_refusals import NOT_NOW
from signers.checks.verdict import DELAYED
from signers.errors import RefusalError
from signers.store import store as store_module
from signers.store.tables import notice_queue
from signers.store.tables.requests import ASK, NOTICE, REFUSED
from signers.store.tables.share_set_rules import FINAL
from signers.store.tables.shares import ShareRecord
from tests.refusals import refusal_code
from tests.signers.checks.local_rules import rules
from tests.signers.fake_coordinator import Request
from tests.signers.node_records import stored_decision, stored_record
from tests.signers.sign_requests import text_to_sign
from tests.signers.vault_history import MAIN, RULES, SIGNING, Proposal, VaultHistory
from tests.signers.world import ASK_POLICY, DEMO_POLICY, World, now_ms

HOUR = 3600 * 1000


def presented(world: World) -> Request:
    """Return a Sign request that node a has checked."""
    request = text_to_sign(world)
    world.sync("a")
    return request


def write_policy(world: World, text: str) -> None:
    (world.state("a") / "policy.toml").write_text(text)


def refuse(world: World, request: Request, code: str) -> None:
    """Let node a refuse a request that its checks would pass."""
    world.nodes["a"].decisions.refuse(request.digest, RefusalError(code, "for the test"))


def recheck(world: World) -> None:
    node = world.nodes["a"]
    node.decisions.recheck_refused(node.policy())


@pytest.mark.parametrize(("veto", "code"), [("reject", "rejected"), ("withdraw", "withdrawn")])
def test_r13_a_holder_cannot_approve_after_a_veto(keyed: World, veto: str, code: str) -> None:
    node, request = keyed.nodes["a"], presented(keyed)
    node.approve(stored_record(keyed, request))
    getattr(node, veto)(stored_record(keyed, request), "not this one")
    assert refusal_code(RefusalError, lambda: node.approve(stored_record(keyed, request))) == code
    assert stored_record(keyed, request).verdict == REFUSED


def test_a_new_automatic_rule_does_not_approve_a_request_that_awaits_the_holder(keyed: World) -> None:
    waiting, refused = presented(keyed), presented(keyed)
    refuse(keyed, refused, "no_rule")
    write_policy(keyed, DEMO_POLICY)
    recheck(keyed)
    assert stored_decision(keyed, refused) is not None
    assert (stored_record(keyed, waiting).verdict, stored_decision(keyed, waiting)) == (ASK, None)


def test_a_refusal_is_not_revised_once_the_node_has_entered_an_attempt(keyed: World) -> None:
    started, other = presented(keyed), presented(keyed)
    assert keyed.store("a").requests.enter_attempt(started.digest, 1)
    for request in (started, other):
        refuse(keyed, request, "no_rule")
    write_policy(keyed, f"{ASK_POLICY}bare_digests = true\n")
    recheck(keyed)
    assert [stored_record(keyed, request).verdict for request in (started, other)] == [REFUSED, ASK]


@pytest.mark.parametrize(("code", "revised"), [(NOT_NOW, ASK), ("no_rule", REFUSED)])
def test_only_a_temporary_refusal_ends_by_itself_and_only_after_it_was_reported(
    keyed: World, code: str, revised: str
) -> None:
    node, request = keyed.nodes["a"], presented(keyed)
    node.approve(stored_record(keyed, request))
    recheck(keyed)
    refuse(keyed, request, code)
    recheck(keyed)
    assert stored_record(keyed, request).code == code
    keyed.sync("a")
    assert request.refusals[keyed.node_id("a")] == (code, "for the test")
    recheck(keyed)
    assert stored_record(keyed, request).verdict == revised


def test_r17_a_recheck_does_not_restart_the_delay(keyed: World, monkeypatch) -> None:
    write_policy(keyed, f"{ASK_POLICY}delay = 7200\n")
    request = presented(keyed)
    first = stored_record(keyed, request)
    monkeypatch.setattr(store_module, "clock", lambda: now_ms() + HOUR)
    write_policy(keyed, f"{ASK_POLICY}delay = 7201\n")
    recheck(keyed)
    second = stored_record(keyed, request)
    assert (second.code, second.received_at) == (DELAYED, first.received_at)
    assert second.message != first.message


def test_r17_the_delay_starts_when_the_holder_can_see_the_request(vault: VaultHistory, monkeypatch) -> None:
    node, documents = vault.node("a"), vault.documents(vault.refresh())
    policy = rules({"types": ["Refresh"], "action": "ask", "delay": 1800})
    node.decisions.handle_presented(replace(documents, manifest="{}"), policy)
    malformed = node.store.requests.get(documents.digest)
    assert malformed is not None
    assert (malformed.verdict, malformed.intent, malformed.manifest) == (REFUSED, "", "")
    later = now_ms() + HOUR
    monkeypatch.setattr(store_module, "clock", lambda: later)
    assert node.decisions.handle_presented(documents, policy)
    record = node.store.requests.get(documents.digest)
    assert record is not None
    assert (record.code, record.received_at) == (DELAYED, later)
    assert refusal_code(RefusalError, lambda: node.decisions.approve(record, policy)) == DELAYED


def is_notified(vault: VaultHistory, name: str, proposal: Proposal, verdict: str) -> bool:
    """Present a request to a node, whose verdict must be `verdict`. Return whether a notice was queued."""
    node, documents = vault.node(name), vault.documents(proposal)
    node.decisions.handle_presented(documents, DENY_ALL if verdict == REFUSED else RULES)
    record = node.store.requests.get(documents.digest)
    assert record is not None
    assert record.verdict == verdict
    kind = notice_queue.REFUSED if verdict == REFUSED else notice_queue.TAKEOVER
    return node.store.notices.has(f"{kind} {documents.digest}")


def test_r17_a_holder_without_a_vote_is_notified(vault: VaultHistory) -> None:
    assert is_notified(vault, "d", vault.erase(SIGNING), NOTICE)


def test_r17_of_refused_requests_only_a_recovery_is_reported_and_only_to_holders(vault: VaultHistory) -> None:
    context = vault.sets[MAIN].certificate.statement.context
    vault.members["x"].store.shares.add(ShareRecord.for_ceremony(context, "another-vault", MAIN, FINAL))
    recovery = vault.recover({"c": "x"})
    assert is_notified(vault, "a", recovery, REFUSED)
    assert not is_notified(vault, "x", recovery, REFUSED)
    assert not is_notified(vault, "a", vault.refresh(), REFUSED)

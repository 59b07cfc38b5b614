"""The first signing round is sent with the approvals, and a hostile coordinator gains nothing from it."""

import json
from base64 import b64decode, b64encode
from collections.abc import Callable
from datetime import timedelta
from typing import Any, cast

import pytest

from benchmarks.sign_throughput import verify
from mpc.signing import EARLY
from signers.store.tables.undelivered import REFUSAL
from signers.workflow.ceremonies import signing_sessions as node_signing
from signers.workflow.node import SignerNode
from tests.signers.world import ASK_POLICY
from tests.tss.push_network import PushNetwork, parse_pushed_event, text_batch
from tests.tss.real_nodes import NAMES, InProcessTransport
from tss.ceremonies import early_round, signatures
from tss.documents import build_signing_context, parse_intent
from tss.models import Approval, Ceremony, TssRequest
from wire.ceremonies.ceremony_context import early_signer_sets
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope

pytestmark = pytest.mark.paired
EventJson = dict[str, Any]


def submissions(node: SignerNode) -> list[dict[str, Any]]:
    return cast(InProcessTransport, node.transport).submitted


def sent_messages(node: SignerNode) -> list[Envelope]:
    """The messages of sessions that have begun."""
    return [Envelope.parse(b64decode(each)) for call in submissions(node) for each in call["messages"]]


def deliver_once(post: PushNetwork, *names: str) -> None:
    """Deliver the waiting events to these nodes, once."""
    for name in names:
        node = post.coordinator.nodes[name]
        node.handle_events([parse_pushed_event(each) for each in post.waiting.pop(node.identity.node_id, [])])


def ceremony(request: TssRequest) -> Ceremony:
    return Ceremony.objects.get(request=request)


def fresh(request: TssRequest) -> TssRequest:
    return TssRequest.objects.get(pk=request.pk)


@pytest.mark.parametrize("scheme", ["ed25519", "ed25519-cobo", "bip340", "ecdsa"])
def test_an_early_start_saves_each_signer_the_first_round(push_network: PushNetwork, scheme: str) -> None:
    ids = [node.identity.node_id for node in push_network.coordinator.nodes.values()]
    # Of ECDSA only where it is certain who signs.
    chosen = ids[1:] if scheme == "ecdsa" else []
    request = push_network.coordinator.ask(
        "Sign", batch=text_batch("payment", scheme), source_node_ids=chosen or None
    )
    push_network.deliver()
    assert (fresh(request).state, fresh(request).attempt) == ("Succeeded", 1)
    (made,) = signatures.serialize_signatures(fresh(request))
    verify(scheme, b"payment", made)
    begun = ceremony(request)
    assert begun.early
    for node in push_network.coordinator.nodes.values():
        signs = node.identity.node_id in begun.dealers
        assert {each.round for each in sent_messages(node)} == (
            set(range(1, begun.rounds)) if signs else set()
        )
    assert set(Approval.objects.values_list("early", flat=True)) == {""}
    assert [node.signing._early for node in push_network.coordinator.nodes.values()] == [{}] * 3


def test_ecdsa_does_not_start_early_without_named_signers(push_network: PushNetwork) -> None:
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment", "ecdsa"))
    push_network.deliver()
    assert fresh(request).state == "Succeeded"
    assert not ceremony(request).early


def test_the_first_two_holders_to_approve_sign_with_an_early_start(push_network: PushNetwork) -> None:
    for names in (("Alice", "Bob"), ("Alice", "Carol"), ("Carol", "Bob")):
        request = push_network.coordinator.ask("Sign", batch=text_batch(f"payment of {names}"))
        deliver_once(push_network, *names)
        begun = ceremony(request)
        assert begun.early
        assert set(begun.dealers) == {push_network.coordinator.nodes[name].identity.node_id for name in names}
        push_network.deliver()
        assert fresh(request).state == "Succeeded"


def test_a_manual_approval_leads_to_a_normal_start(push_network: PushNetwork) -> None:
    for name in ("Bob", "Carol"):
        (push_network.coordinator.folder / name / "policy.toml").write_text(ASK_POLICY)
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    push_network.deliver()
    assert fresh(request).state == "AwaitingApproval"
    bob = push_network.coordinator.nodes["Bob"]
    record = bob.store.requests.get(request.digest)
    assert record is not None
    bob.approve(record)
    bob.handle_events([])
    assert not ceremony(request).early
    push_network.deliver()
    assert fresh(request).state == "Succeeded"
    # What waited beside Alice's approval is of no use any more.
    assert set(Approval.objects.values_list("early", flat=True)) == {""}


def test_expired_early_messages_are_not_used(
    push_network: PushNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(early_round, "_MAX_AGE", timedelta(0))
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    push_network.deliver()
    assert fresh(request).state == "Succeeded"
    assert not ceremony(request).early


def test_r23_a_node_restart_fails_the_early_attempt_and_the_next_attempt_succeeds(
    push_network: PushNetwork,
) -> None:
    """It has no nonces any more, and draws no others for the same session."""
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice")
    push_network.coordinator.nodes["Alice"].store.close()
    push_network.coordinator.open("Alice")
    deliver_once(push_network, "Bob")
    assert ceremony(request).early
    assert push_network.coordinator.run(request).state == "Succeeded"
    first, *others = Ceremony.objects.filter(request=request).order_by("attempt")
    assert (first.state, first.early, first.attempt) == ("failed", True, 1)
    assert "stale_attempt" in first.reason
    assert [(each.state, each.early, each.attempt) for each in others] == [("succeeded", False, 2)]


def test_r13_early_messages_sent_with_a_withdrawal_do_not_make_the_node_a_signer(
    push_network: PushNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice")
    alice = push_network.coordinator.nodes["Alice"]
    direct, said_early = cast(InProcessTransport, alice.transport), submissions(alice)[-1]["early"]
    original_submit = direct.submit
    monkeypatch.setattr(direct, "submit", lambda items: original_submit(items | {"early": said_early}))
    record = alice.store.requests.get(request.digest)
    assert record is not None
    alice.withdraw(record, "no")
    alice.handle_events([])
    assert Approval.objects.get(request=request).early
    deliver_once(push_network, "Bob", "Carol")
    assert alice.identity.node_id not in ceremony(request).dealers


def drop_messages(texts: list[str]) -> list[str]:
    return []


def break_base64(texts: list[str]) -> list[str]:
    return ["?" + each for each in texts]


def append_nul(texts: list[str]) -> list[str]:
    return [each + "\x00" for each in texts]


def flip_last_bit(texts: list[str]) -> list[str]:
    found = map(b64decode, texts)
    return [b64encode(each[:-1] + bytes([each[-1] ^ 1])).decode() for each in found]


def exceed_size(texts: list[str]) -> list[str]:
    return [*texts, "A" * early_round.MAX_EARLY_LENGTH]


def duplicate_messages(texts: list[str]) -> list[str]:
    return texts + texts


@pytest.mark.parametrize(
    "change",
    [drop_messages, break_base64, append_nul, flip_last_bit, exceed_size, duplicate_messages],
    ids=lambda each: each.__name__,
)
def test_r22_invalid_early_messages_lead_to_a_normal_start(
    push_network: PushNetwork, monkeypatch: pytest.MonkeyPatch, change: Callable[[list[str]], list[str]]
) -> None:
    # What comes with the first approval has to wait in the database.
    alice = cast(InProcessTransport, push_network.coordinator.nodes["Alice"].transport)
    original_submit = alice.submit
    monkeypatch.setattr(
        alice,
        "submit",
        lambda items: original_submit(items | {"early": [change(each) for each in items["early"]]}),
    )
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob")
    assert not ceremony(request).early
    push_network.deliver()
    assert fresh(request).state == "Succeeded"


# What a hostile coordinator makes of the first messages.


def pending_start(post: PushNetwork, name: str) -> EventJson:
    """Return the start order that waits for the node. Nothing else is delivered to it."""
    waiting = post.waiting.pop(post.coordinator.nodes[name].identity.node_id)
    (found,) = [each for each in map(json.loads, waiting) if "starts" in each]
    return cast(EventJson, found)


def refusal_of_start(post: PushNetwork, name: str, event: EventJson) -> str:
    """Deliver the event, assert that the node sends no message, and return its refusal code, if any."""
    node = post.coordinator.nodes[name]
    before = len(sent_messages(node))
    node.handle_events([parse_pushed_event(json.dumps(event))])
    if node.admission.needs_sync:  # The coordinator sends the same data again.
        node.updates.handle_sync_response(parse_pushed_event(json.dumps(event)), node.policy())
        node.handle_events([])
    assert len(sent_messages(node)) == before
    return next((each.key[1] for each in node.store.unsent.of_kind(REFUSAL)), "")


def other_signers(request: TssRequest, event: EventJson, signers: tuple[str, ...], attempt: int) -> EventJson:
    (start,) = event["starts"]
    session_id = build_signing_context(request, attempt, signers).session_id().hex()
    return {"starts": [start | {"session_id": session_id, "attempt": attempt, "dealers": list(signers)}]}


def test_r13_a_prepared_session_does_not_begin_without_the_others_approvals(
    push_network: PushNetwork,
) -> None:
    push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob")
    event = pending_start(push_network, "Alice")
    own = push_network.coordinator.nodes["Alice"].identity.node_id
    documents = event["starts"][0]["documents"]
    documents["decisions"] = [each for each in documents["decisions"] if each["node_id"] == own]
    assert refusal_of_start(push_network, "Alice", event) == "missing_approval"


def test_r13_a_prepared_session_ignores_messages_before_its_start_order(push_network: PushNetwork) -> None:
    push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob")
    alice = push_network.coordinator.nodes["Alice"]
    _, messages = push_network.waiting.pop(alice.identity.node_id)
    assert refusal_of_start(push_network, "Alice", json.loads(messages)) == ""
    assert alice.signing.rounds() == {}


def test_r13_a_node_that_withdrew_its_approval_refuses_the_early_start(push_network: PushNetwork) -> None:
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob")
    alice = push_network.coordinator.nodes["Alice"]
    record = alice.store.requests.get(request.digest)
    assert record is not None
    alice.withdraw(record, "no")
    assert refusal_of_start(push_network, "Alice", pending_start(push_network, "Alice")) == "withdrawn"


def test_a_prepared_session_sends_nothing_for_an_altered_intent(push_network: PushNetwork) -> None:
    """The session id follows from the messages; with the right one the request is another."""
    push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob")
    event = pending_start(push_network, "Alice")
    documents = event["starts"][0]["documents"]
    documents["intent"] = documents["intent"].replace(b"payment".hex(), b"payMENT".hex())
    push_network.coordinator.nodes["Alice"].handle_events([parse_pushed_event(json.dumps(event))])
    assert sent_messages(push_network.coordinator.nodes["Alice"]) == []


@pytest.mark.parametrize("attempt", [EARLY, 1])
def test_r20_only_one_prepared_session_of_a_request_can_start(
    push_network: PushNetwork, attempt: int
) -> None:
    """Neither another prepared one, nor the first attempt beside it."""
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    deliver_once(push_network, "Alice", "Bob", "Carol")
    event = pending_start(push_network, "Alice")
    others = [
        each
        for each in early_signer_sets(parse_intent(request.intent))
        if list(each) != ceremony(request).dealers
    ]
    alice = push_network.coordinator.nodes["Alice"]
    with_alice = next(each for each in others if alice.identity.node_id in each)
    event["starts"][0]["documents"]["decisions"] = [
        row.signed for row in Approval.objects.filter(request=request)
    ]
    alice.handle_events([parse_pushed_event(json.dumps(event))])
    assert len(alice.signing.rounds()) == 1
    assert (
        refusal_of_start(push_network, "Alice", other_signers(request, event, with_alice, attempt))
        == "stale_attempt"
    )
    assert len(alice.signing.rounds()) == 1


def test_r20_r23_no_session_has_two_first_messages_of_a_node(push_network: PushNetwork) -> None:
    """Whatever it is shown again, before and after a restart."""
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    alice = push_network.coordinator.nodes["Alice"]
    shown = [parse_pushed_event(each) for each in push_network.waiting[alice.identity.node_id]]
    deliver_once(push_network, "Alice")
    alice.handle_events(shown)
    alice.store.close()
    again = push_network.coordinator.open("Alice")
    again.handle_events(shown)
    deliver_once(push_network, "Bob")
    event = pending_start(push_network, "Alice")
    assert refusal_of_start(push_network, "Alice", event) == "stale_attempt"
    early_ones = [
        text
        for node in (alice, again)
        for call in submissions(node)
        for each in call["early"]
        for text in each
    ]
    slots = [
        (each.session_id, *each.slot) for each in (Envelope.parse(b64decode(text)) for text in early_ones)
    ]
    assert len(set(slots)) == len(slots) == 2
    assert {each[1:3] for each in slots} == {(ROUND_MESSAGE, 0)}
    assert fresh(request).state in ("Running", "Failed")


def test_r24_unused_prepared_sessions_are_limited_block_no_ceremony_and_expire(
    push_network: PushNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_signing, "_MAX_EARLY", 2)
    monkeypatch.setattr(node_signing, "MAX_CEREMONIES", 1)
    for name in ("Bob", "Carol"):
        (push_network.coordinator.folder / name / "policy.toml").write_text(ASK_POLICY)
    requests = [
        push_network.coordinator.ask("Sign", batch=text_batch(f"payment {number}")) for number in range(3)
    ]
    deliver_once(push_network, *NAMES)
    alice = push_network.coordinator.nodes["Alice"]
    assert set(alice.signing._early) == {each.digest for each in requests[:2]}
    # One is rejected, one waits too long, and the last is signed meanwhile.
    bob = push_network.coordinator.nodes["Bob"]
    records = [bob.store.requests.get(each.digest) for each in requests]
    assert records[0] is not None
    assert records[2] is not None
    bob.reject(records[0], "no")
    bob.approve(records[2])
    bob.handle_events([])
    alice.sync_once(0)
    assert set(alice.signing._early) == {requests[1].digest}
    assert push_network.coordinator.run(requests[2]).state == "Succeeded"
    monkeypatch.setattr(node_signing, "_EARLY_MS", -1)
    alice.sync_once(0)
    assert alice.signing._early == {}


def test_r19_the_export_protocol_has_no_early_round() -> None:
    """Its first message is the share."""
    assert not node_signing.SCHEMES["export/1"].early

"""Evidence from nodes is stored if it proves misbehaviour, and rejected otherwise (R22)."""

from typing import Any

import pytest

from foundation.audit.sequencer import current_rows
from tests.refusals import refusal_code
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner, reload_request
from tss.ceremonies import evidence
from tss.errors import ItemRefused
from tss.models import Ceremony, Evidence, RequestEvent
from tss.proofs import to_base64
from wire.ceremonies.envelope import ABORT, EnvelopeError
from wire.codec.fields import WireError


@pytest.fixture
def ceremony(coordinator: SimulatedCoordinator) -> Ceremony:
    return coordinator.started()


def evidence_item(ceremony: Ceremony, kind: str, first: bytes, second: bytes) -> dict[str, str]:
    pair = {"first": to_base64(first), "second": to_base64(second)}
    return {"session_id": ceremony.session_id, "kind": kind, **pair}


def evidence_refusal(signer: SimulatedSigner, value: dict[str, str]) -> str:
    code = refusal_code(ItemRefused, evidence.accept_evidence, node=signer.row, value=value)
    assert not Evidence.objects.exists()
    return code


@pytest.mark.parametrize("round", range(4))
def test_two_messages_of_one_sender_for_one_slot_are_stored_once_as_evidence(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, round: int
) -> None:
    """The reporter was shown one, another node the other; the mailbox has never seen both."""
    alice, bob, _ = coordinator.signers
    one = bob.envelope(ceremony, round, b"for Alice")
    two = bob.envelope(ceremony, round, b"for Carol")
    for _ in range(2):
        evidence.accept_evidence(node=alice.row, value=evidence_item(ceremony, "equivocation", one, two))
    row = Evidence.objects.get()
    assert (row.kind, row.sender, row.round, row.reporter_id) == ("equivocation", 2, round, alice.node_id)
    assert (bytes(row.first), bytes(row.second)) == (one, two)
    events = RequestEvent.objects.filter(request=ceremony.request, kind="evidence")
    assert [event.detail["sender"] for event in events] == ["Holder B"]


@pytest.mark.parametrize("round", range(1, 4))
def test_different_echoes_of_two_participants_are_stored_as_split_view_evidence(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, round: int
) -> None:
    alice, bob, carol = coordinator.signers
    heard = bob.envelope(ceremony, round, bytes(32) + b"a body")
    other = carol.envelope(ceremony, round, b"\x01" * 32 + b"a body")
    evidence.accept_evidence(node=alice.row, value=evidence_item(ceremony, "split_view", heard, other))
    assert Evidence.objects.get().kind == "split_view"


def test_message_signed_for_an_unknown_session_is_accepted_as_split_view_evidence(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Its message is of a session that was never opened here, and signed with its own key."""
    alice, bob, _ = coordinator.signers
    own = alice.envelope(ceremony, 0, b"hello")
    elsewhere = bob.envelope(ceremony, 0, b"hello", session_id=b"\x07" * 32, sender=3)
    evidence.accept_evidence(node=alice.row, value=evidence_item(ceremony, "split_view", own, elsewhere))
    assert Evidence.objects.get().sender == 1


def test_message_of_another_ceremony_is_refused_as_evidence(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice, bob, _ = coordinator.signers
    alice.abort(ceremony, 0, code="restarted", message="the node was restarted")
    second = coordinator.started()
    own, replayed = alice.envelope(second, 0, b"hello"), bob.envelope(ceremony, 0, b"hello")
    assert evidence_refusal(alice, evidence_item(second, "split_view", own, replayed)) == "no_evidence"


@pytest.mark.core
def test_messages_that_an_honest_sender_could_have_signed_are_refused_as_evidence(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice, bob, carol = coordinator.signers
    stranger = SimulatedSigner("Mallory", index=2)

    def made(signer: SimulatedSigner, round: int, body: bytes, **changes: Any) -> bytes:
        return signer.envelope(ceremony, round, body, **changes)

    echo = bytes(32)
    pairs = [
        ("equivocation", made(bob, 1, b"x"), made(bob, 1, b"x")),
        ("equivocation", made(bob, 1, b"x"), made(bob, 2, b"y")),
        ("equivocation", made(bob, 1, b"x"), made(bob, 1, b"y", type=ABORT)),
        ("equivocation", made(bob, 1, b"x"), made(carol, 1, b"y")),
        ("equivocation", made(bob, 1, b"x"), made(stranger, 1, b"y")),
        ("equivocation", made(bob, 1, b"x"), made(bob, 1, b"y", session_id=b"\x07" * 32)),
        ("equivocation", made(bob, 1, b"x", session_id=b"\x07" * 32), made(bob, 1, b"y")),
        ("equivocation", made(bob, 1, b"x", sender=4), made(bob, 1, b"y", sender=4)),
        ("split_view", made(bob, 1, echo + b"x"), made(carol, 1, echo + b"y")),
        ("split_view", made(bob, 1, echo + b"x"), made(bob, 1, b"\x01" * 32)),
        ("split_view", made(bob, 1, echo + b"x"), made(carol, 2, b"\x01" * 32)),
        ("split_view", made(bob, 1, echo), made(stranger, 1, echo, session_id=b"\x07" * 32)),
    ]
    for kind, first, second in pairs:
        assert evidence_refusal(alice, evidence_item(ceremony, kind, first, second)) == "no_evidence"
    # Who makes such things up leaves one row a minute.
    assert current_rows().filter(act="denied").count() == 1


def test_evidence_from_a_node_outside_the_ceremony_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    [outsider] = coordinator.join("Outsider")
    bob = coordinator.signers[1]
    pair = bob.envelope(ceremony, 0, b"one"), bob.envelope(ceremony, 0, b"two")
    assert evidence_refusal(outsider, evidence_item(ceremony, "equivocation", *pair)) == "unknown_session"


def test_malformed_evidence_is_refused(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    alice = coordinator.signers[0]
    good = alice.envelope(ceremony, 0, b"one")
    with pytest.raises(WireError):
        evidence.accept_evidence(node=alice.row, value=evidence_item(ceremony, "gossip", good, good))
    with pytest.raises(EnvelopeError):
        evidence.accept_evidence(
            node=alice.row, value=evidence_item(ceremony, "equivocation", good, b"short")
        )
    with pytest.raises(WireError):
        evidence.accept_evidence(
            node=alice.row, value={**evidence_item(ceremony, "equivocation", good, good), "more": 1}
        )


def test_evidence_is_stored_even_after_the_ceremony_has_failed(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice, bob, _ = coordinator.signers
    alice.abort(ceremony, 0, code="equivocation", message="two messages")
    pair = bob.envelope(ceremony, 0, b"one"), bob.envelope(ceremony, 0, b"two")
    evidence.accept_evidence(node=alice.row, value=evidence_item(ceremony, "equivocation", *pair))
    assert reload_request(ceremony.request).state == "Failed"
    assert Evidence.objects.count() == 1


def test_evidence_for_a_round_outside_the_protocol_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Anybody can sign two messages of its own for each round that an envelope can name."""
    alice = coordinator.signers[0]
    for round in (4, 255):
        pair = alice.envelope(ceremony, round, b"one"), alice.envelope(ceremony, round, b"two")
        assert evidence_refusal(alice, evidence_item(ceremony, "equivocation", *pair)) == "no_evidence"

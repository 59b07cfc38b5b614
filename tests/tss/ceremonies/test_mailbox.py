"""The mailbox stores only messages that their sender signed, and only one per slot (R22)."""

from typing import Any

import pytest

from foundation.audit.sequencer import current_rows
from mpc.ecdsa_messages import SIGNED_SIZE
from tests.refusals import refusal_code
from tests.tss.simulation import (
    SimulatedCoordinator,
    SimulatedSigner,
    drive_ceremony,
    reload_request,
    submit_envelope,
)
from tss.ceremonies import mailbox, rounds, supervisor
from tss.errors import ItemRefused
from tss.models import Ceremony, Evidence, Message
from wire.ceremonies.envelope import ABORT, MAX_BODY, MAX_ENVELOPE, Envelope, EnvelopeError

pytestmark = pytest.mark.embedded


@pytest.fixture
def ceremony(coordinator: SimulatedCoordinator) -> Ceremony:
    return coordinator.started()


def envelope_refusal(signer: SimulatedSigner, data: bytes) -> str:
    before = Message.objects.count()
    code = refusal_code((ItemRefused, EnvelopeError), submit_envelope, node=signer.row, data=data)
    assert Message.objects.count() == before
    return code


def altered(data: bytes, **changes: Any) -> bytes:
    """The envelope with changed fields under the old signature."""
    from dataclasses import replace

    return replace(Envelope.parse(data), **changes).encode()


def test_message_with_a_wrong_signature_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice = coordinator.signers[0]
    mallory = SimulatedSigner("Mallory", index=1)
    assert envelope_refusal(alice, mallory.envelope(ceremony, 0, b"hello")) == "bad_signature"
    assert (
        envelope_refusal(alice, altered(alice.envelope(ceremony, 0, b"hello"), body=b"other"))
        == "bad_signature"
    )


def test_message_from_a_node_outside_the_roster_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    outsider = SimulatedSigner("Outsider", index=1)
    outsider.enrol(coordinator.organisation)
    assert envelope_refusal(outsider, outsider.envelope(ceremony, 0, b"hello")) == "unknown_session"


def test_message_with_an_altered_header_field_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice = coordinator.signers[0]
    data = alice.envelope(ceremony, 0, b"hello")
    assert envelope_refusal(alice, altered(data, type=ABORT)) == "bad_signature"
    assert envelope_refusal(alice, altered(data, round=1)) == "bad_signature"
    assert envelope_refusal(alice, altered(data, recipient=2)) == "bad_signature"
    assert envelope_refusal(alice, altered(data, protocol="keygen/2")) == "bad_signature"
    assert envelope_refusal(alice, altered(data, sender=2)) == "foreign_sender"
    assert envelope_refusal(alice, altered(data, session_id=bytes(32))) == "unknown_session"


def test_repeated_message_is_stored_once(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    for _ in range(3):
        for signer in coordinator.signers:
            signer.send(ceremony, 0, b"hello")
    assert Message.objects.count() == 3
    assert Ceremony.objects.get().round == 1
    assert not Evidence.objects.exists()


def test_same_content_with_another_valid_signature_is_not_equivocation(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Ed25519 signing is deterministic by convention only: the content counts, not the signature."""
    import nacl.bindings as sodium

    alice = coordinator.signers[0]
    first = alice.envelope(ceremony, 0, b"hello")
    submit_envelope(node=alice.row, data=first)
    # Sign again with another nonce: R = rB, S = r + k*a.
    envelope = Envelope.parse(first)
    secret = sodium.crypto_sign_ed25519_sk_to_curve25519(alice.signing._signing_key)
    scalar = sodium.crypto_core_ed25519_scalar_reduce(secret + bytes(32))
    nonce = sodium.crypto_core_ed25519_scalar_reduce(b"\x07" * 64)
    point = sodium.crypto_scalarmult_ed25519_base_noclamp(nonce)
    hashed = sodium.crypto_hash_sha512(point + bytes(alice.signing.verify_key) + envelope.signed_bytes())
    challenge = sodium.crypto_core_ed25519_scalar_reduce(hashed)
    product = sodium.crypto_core_ed25519_scalar_mul(challenge, scalar)
    signature = point + sodium.crypto_core_ed25519_scalar_add(nonce, product)
    again = altered(first, signature=signature)
    assert again != first
    assert Envelope.parse(again).verify(bytes(alice.signing.verify_key))
    submit_envelope(node=alice.row, data=again)
    assert Message.objects.count() == 1
    assert not Evidence.objects.exists()


def test_message_for_a_closed_or_unknown_session_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice = coordinator.signers[0]
    old = alice.envelope(ceremony, 0, b"hello")
    Ceremony.objects.update(state="failed")
    assert envelope_refusal(alice, old) == "closed"
    assert (
        envelope_refusal(alice, alice.envelope(ceremony, 0, b"hello", session_id=b"\x01" * 32))
        == "unknown_session"
    )


def test_message_with_a_wrong_protocol_round_or_recipient_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice = coordinator.signers[0]
    assert (
        envelope_refusal(alice, alice.envelope(ceremony, 0, b"x", protocol="reshare/1")) == "wrong_protocol"
    )
    assert envelope_refusal(alice, alice.envelope(ceremony, ceremony.rounds, b"x")) == "wrong_round"
    assert envelope_refusal(alice, alice.envelope(ceremony, 0, b"x", recipient=2)) == "wrong_recipient"


def test_message_of_another_sender_is_refused_and_audited_against_the_submitter(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice, bob = coordinator.signers[:2]
    assert envelope_refusal(bob, alice.envelope(ceremony, 0, b"hello")) == "foreign_sender"
    assert envelope_refusal(bob, bob.envelope(ceremony, 0, b"hello", sender=1)) == "foreign_sender"
    row = current_rows().get(act="denied")
    assert (row.actor, row.detail) == (
        f"node:{bob.node_id}",
        '{"reason":"the node submitted a message from participant 1"}',
    )
    alice.send(ceremony, 0, b"hello")


def test_reflected_message_is_refused(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    """A node submits another node's message, and a message that is addressed to its own sender."""
    alice, bob = coordinator.signers[:2]
    assert envelope_refusal(bob, alice.envelope(ceremony, 0, b"hello")) == "foreign_sender"
    assert envelope_refusal(alice, alice.envelope(ceremony, 0, b"hello", recipient=1)) == "malformed"


def test_two_messages_in_one_slot_blame_the_sender(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    bob = coordinator.signers[1]
    bob.send(ceremony, 0, b"for Alice")
    assert envelope_refusal(bob, bob.envelope(ceremony, 0, b"for Carol")) == "equivocation"
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id])
    assert stored.state_reason == "Holder B signed two different messages for round 1"
    evidence = Evidence.objects.get()
    first, second = (Envelope.parse(bytes(data)) for data in (evidence.first, evidence.second))
    # Both halves convince somebody who has only the manifest.
    assert first.slot == second.slot
    assert first.body != second.body
    key = bytes(bob.signing.verify_key)
    assert first.verify(key)
    assert second.verify(key)
    # The slot keeps its first value.
    assert Envelope.parse(bytes(Message.objects.get().envelope)).body == b"for Alice"


def test_two_messages_for_one_slot_in_one_submission_blame_the_sender(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    bob = coordinator.signers[1]
    both = [bob.envelope(ceremony, 0, body) for body in (b"for Alice", b"for Carol")]
    refusals = mailbox.accept_messages([(bob.row, data) for data in both])
    assert {place: refusal.code for place, refusal in refusals.items()} == {1: "equivocation"}
    assert Evidence.objects.count() == 1
    assert reload_request(ceremony.request).failed_node_ids == [bob.node_id]


def test_a_large_message_also_fills_its_slot_once_and_only_while_the_ceremony_is_open(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Large messages reach Postgres in binary, in a round trip of their own."""
    alice, bob = coordinator.signers[:2]
    body = bytes(range(256)) * (rounds._MIN_BINARY_BODY // 256)
    for signer in (*coordinator.signers, alice):
        signer.send(ceremony, 0, body)
    stored = [Envelope.parse(bytes(row.envelope)).body for row in Message.objects.all()]
    assert stored == [body] * len(coordinator.signers)
    assert Ceremony.objects.get().round == 1
    assert envelope_refusal(bob, bob.envelope(ceremony, 0, body[::-1])) == "equivocation"
    assert envelope_refusal(alice, alice.envelope(ceremony, 1, body)) == "closed"


def test_order_of_arrival_does_not_matter(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    for signer in reversed(coordinator.signers):
        assert Ceremony.objects.get().round == 0
        signer.send(ceremony, 0, b"hello")
    assert Ceremony.objects.get().round == 1


def test_oversized_message_is_refused(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    alice = coordinator.signers[0]
    alice.send(ceremony, 0, bytes(MAX_BODY))
    assert envelope_refusal(alice, bytes(MAX_ENVELOPE + 1)) == "too_large"


def test_message_with_a_noncanonical_encoding_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice = coordinator.signers[0]
    data = alice.envelope(ceremony, 0, b"hello")
    assert envelope_refusal(alice, b"") == "malformed"
    assert envelope_refusal(alice, data[:-1]) == "malformed"
    assert envelope_refusal(alice, data + b"\x00") == "malformed"
    assert envelope_refusal(alice, b"\x02" + data[1:]) == "unknown_version"
    assert envelope_refusal(alice, data[:1] + b"\x07" + data[2:]) == "unknown_type"


def test_node_in_the_holder_rows_but_not_in_the_manifest_is_refused(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """A node put into the group's rows behind the manifest's back stays outside."""
    outsider = SimulatedSigner("Outsider", index=3)
    outsider.enrol(coordinator.organisation)
    coordinator.group.holders.filter(index=3).update(node=outsider.row)
    assert envelope_refusal(outsider, outsider.envelope(ceremony, 0, b"hello")) == "unknown_session"


def test_abort_fails_the_request_with_the_reason_and_blame_of_its_sender(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Only who signs can name nobody for an echo, or prove two announcements."""
    alice, bob = coordinator.signers[:2]
    said = {"code": "echo_mismatch", "message": "another roster", "proof": (bytes(SIGNED_SIZE),)}
    alice.abort(ceremony, 1, **said, blamed=bob.place(ceremony))
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id])
    assert stored.state_reason == (
        "Holder A aborted the ceremony in round 2 of 4: another roster (echo_mismatch); "
        "Holder A blames Holder B"
    )


def test_abort_without_blame_fails_the_request_and_lists_no_failed_node(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    coordinator.signers[0].abort(ceremony, 0, code="restarted", message="the node was restarted")
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [])
    assert (
        stored.state_reason
        == "Holder A aborted the ceremony in round 1 of 4: the node was restarted (restarted)"
    )


def test_abort_stored_before_a_crash_still_fails_the_request(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the coordinator dies after storing an abort, a resubmission or the driver fails the request."""
    for recover in ("repeat", "driver"):
        ceremony = coordinator.started(coordinator.new_group())
        alice, bob = coordinator.signers[:2]
        drive_ceremony(ceremony)
        assert reload_request(ceremony.request).state == "Running", (
            "who left another one has not left this one"
        )
        with monkeypatch.context() as patch:
            patch.setattr(supervisor, "fail_ceremony", _killed)
            with pytest.raises(SystemExit):
                alice.abort(ceremony, 0, code="bad_notes", message="unknown", blamed=bob.place(ceremony))
        assert reload_request(ceremony.request).state == "Running"
        if recover == "repeat":
            alice.abort(ceremony, 0, code="bad_notes", message="unknown", blamed=bob.place(ceremony))
        else:
            drive_ceremony(ceremony)
        stored = reload_request(ceremony.request)
        assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id]), recover


def test_resending_the_last_message_after_a_crash_completes_the_round(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    ceremony = coordinator.started()
    *others, last = coordinator.signers
    for signer in others:
        signer.send(ceremony, 0, b"hello")
    with monkeypatch.context() as patch:
        patch.setattr(rounds, "store_and_advance", _killed)
        with pytest.raises(SystemExit):
            last.send(ceremony, 0, b"hello")
    assert Ceremony.objects.get().round == 0
    # Its call was not answered, so the node sends the same bytes again.
    last.send(ceremony, 0, b"hello")
    assert Ceremony.objects.get().round == 1


def _killed(*_: Any, **__: Any) -> None:
    raise SystemExit


def test_malformed_abort_blames_its_sender(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    alice = coordinator.signers[0]
    alice.send(ceremony, 0, b"not canonical JSON", type=ABORT)
    assert reload_request(ceremony.request).failed_node_ids == [alice.node_id]

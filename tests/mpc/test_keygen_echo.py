"""Tests of the KeyGen echo broadcast: equivocation and messages from other sessions end the ceremony."""

from dataclasses import replace

import pytest

from mpc.certificate import prepared_message
from mpc.dealing import find_culprit
from mpc.dealing_messages import MAX_BODY, parse_hello
from mpc.errors import FaultyParticipantOrCoordinator, MalformedMessage, ProtocolAbort
from tests.mpc.ceremony import Ceremony, make_context
from tests.mpc.cheating import (
    another_signature,
    dealt_shares,
    private_session_key,
    reseal,
    substitute_for_all,
)
from wire.ceremonies import envelope

ROUNDS = pytest.mark.parametrize("number", [0, 1, 2, 3])


def alternative_body(ceremony: Ceremony, number: int, sender: int) -> bytes:
    """Another valid body of the sender for the same slot, which an equivocating sender or a mailbox with
    its keys would show.
    """
    if number == 0:
        hello = parse_hello(ceremony.context, sender, ceremony.sent[0][sender])
        return replace(hello, notes=b"something else").encode()
    return ceremony.sent[number][sender][:-1] + bytes([ceremony.sent[number][sender][-1] ^ 1])


def test_an_equivocation_in_round_0_is_detected_in_round_1() -> None:
    ceremony = Ceremony(make_context(2, 3)).start()
    other = alternative_body(ceremony, 0, 2)
    ceremony.run_round(
        0, lambda _round, sender, receiver, body: other if (sender, receiver) == (2, 3) else body
    )
    for receiver, suspect in ((1, 3), (3, 1)):
        with pytest.raises(FaultyParticipantOrCoordinator) as caught:
            ceremony.deliver(receiver, 1)
        assert (caught.value.index, caught.value.code) == (suspect, "echo_mismatch")
        assert ceremony.machines[receiver].round == 1
    assert not ceremony.shares


def test_an_equivocation_in_round_1_is_detected_in_round_2() -> None:
    # Two deals of one dealer that both pass every check: the seals are made anew with another ephemeral key.
    ceremony = Ceremony(make_context(2, 3)).run_until(1)
    one = dict(ceremony.sent[1])
    key = private_session_key(ceremony, 3, 2)
    reseal(ceremony, 2, 3, b"".join(dealt_shares(ceremony, 2, 3, key)))
    other = ceremony.sent[1][2]
    assert other != one[2]
    ceremony.forge(1, 2, one[2])
    ceremony.run_round(
        1, lambda _round, sender, receiver, body: other if (sender, receiver) == (2, 3) else body
    )
    assert set(ceremony.shares) == {1, 2, 3}, "each view is consistent in itself"
    with pytest.raises(FaultyParticipantOrCoordinator) as caught:
        ceremony.deliver(1, 2)
    assert (caught.value.index, caught.value.code) == (3, "echo_mismatch")
    assert not ceremony.certificates


def test_an_invalid_prepared_signature_sent_to_one_receiver_blames_its_sender() -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(2)
    other = alternative_body(ceremony, 2, 2)
    with pytest.raises(ProtocolAbort) as caught:
        ceremony.deliver(3, 2, substitute_for_all(2, other))
    assert (caught.value.index, caught.value.code) == (2, "prepared_signature")


def test_two_different_valid_prepared_signatures_are_detected_in_round_3() -> None:
    # Ed25519 signatures are not unique: a signer that chooses its nonces can show a different one to each.
    ceremony = Ceremony(make_context(2, 3)).run_until(2)
    message = prepared_message(ceremony.shares[1].statement)
    other = ceremony.sent[2][2][:33] + another_signature(2, message)
    ceremony.deliver(3, 2, substitute_for_all(2, other))
    ceremony.deliver(1, 2)
    ceremony.deliver(2, 2)
    for receiver, suspect in ((1, 3), (3, 1)):
        with pytest.raises(FaultyParticipantOrCoordinator) as caught:
            ceremony.deliver(receiver, 3)
        assert (caught.value.index, caught.value.code) == (suspect, "echo_mismatch")
    assert not ceremony.certificates


@ROUNDS
def test_bodies_of_another_session_are_refused(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    for foreign in (make_context(2, 3, attempt=2), replace(make_context(2, 3), epoch=2)):
        other = Ceremony(foreign).run_until(number)
        with pytest.raises(ProtocolAbort) as caught:
            ceremony.deliver(1, number, substitute_for_all(2, other.sent[number][2]))
        assert caught.value.index == 2
        assert ceremony.machines[1].round == number


@pytest.mark.parametrize("number", [1, 2, 3])
def test_bodies_of_a_run_with_the_same_context_are_refused(number: int) -> None:
    # Same digest, attempt and roster: only the nonces differ, so safety does not rest on the coordinator's
    # numbers (R20).
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    twin = Ceremony(make_context(2, 3)).run_until(number)
    with pytest.raises(FaultyParticipantOrCoordinator) as caught:
        ceremony.deliver(1, number, substitute_for_all(2, twin.sent[number][2]))
    assert (caught.value.index, caught.value.code) == (2, "echo_mismatch")


@pytest.mark.parametrize("number", [1, 2, 3])
def test_bodies_of_another_round_are_refused(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    for earlier in range(number):
        with pytest.raises(ProtocolAbort) as caught:
            ceremony.deliver(1, number, substitute_for_all(2, ceremony.sent[earlier][2]))
        assert caught.value.index == 2


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_participant_that_reflects_the_receivers_own_message_is_blamed(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    with pytest.raises(ProtocolAbort) as caught:
        ceremony.deliver(1, number, substitute_for_all(2, ceremony.sent[number][1]))
    assert caught.value.index == 2


def test_a_reflected_hello_splits_the_views_and_ends_the_run_a_round_later() -> None:
    ceremony = Ceremony(make_context(2, 3)).start()
    ceremony.deliver(1, 0, substitute_for_all(2, ceremony.sent[0][1]))
    ceremony.deliver(2, 0)
    ceremony.deliver(3, 0)
    with pytest.raises(FaultyParticipantOrCoordinator):
        ceremony.deliver(1, 1)
    with pytest.raises(FaultyParticipantOrCoordinator) as caught:
        ceremony.deliver(3, 1)
    assert caught.value.index == 1


def test_the_longest_body_fits_an_envelope() -> None:
    assert MAX_BODY < envelope.MAX_BODY


@ROUNDS
def test_oversize_bodies_are_refused_before_they_are_read(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    with pytest.raises(MalformedMessage, match="longer"):
        ceremony.deliver(1, number, substitute_for_all(2, bytes(MAX_BODY + 1)))


def test_an_unknown_version_is_malformed() -> None:
    ceremony = Ceremony(make_context(2, 3)).start()
    body = ceremony.sent[0][2]
    ceremony.forge(0, 2, body[:32] + b"\x02" + body[33:])
    with pytest.raises(MalformedMessage) as caught:
        ceremony.deliver(1, 0)
    assert (caught.value.index, caught.value.field) == (2, "version")


def test_a_round_2_message_of_an_unknown_kind_is_malformed() -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(2)
    body = ceremony.sent[2][2]
    ceremony.sent[2][2] = body[:32] + b"\x03" + body[33:]
    with pytest.raises(MalformedMessage, match="kind"):
        ceremony.deliver(1, 2)


@ROUNDS
def test_the_transcript_check_blames_a_wrong_echo_on_its_sender(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    ceremony.sent[number][3] = bytes(32) + ceremony.sent[number][3][32:]
    culprit = find_culprit(ceremony.context, ceremony.sent)
    assert culprit is not None
    assert (culprit.index, culprit.code) == (3, "echo_mismatch")


@ROUNDS
def test_an_incomplete_transcript_blames_no_participant_without_proof(number: int) -> None:
    ceremony = Ceremony(make_context(2, 3)).run_until(number)
    del ceremony.sent[number][2]
    assert find_culprit(ceremony.context, ceremony.sent) is None
    assert find_culprit(ceremony.context, {}) is None

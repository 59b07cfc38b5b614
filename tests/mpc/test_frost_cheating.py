"""Tests of cheating in FROST signing: no signer or network fault yields a wrong signature, and the cheater is
identified.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import nacl.bindings as sodium
import pytest

from mpc import bip445
from mpc.curves import ED25519, SECP256K1, Curve
from mpc.errors import (
    FaultyParticipant,
    FaultyParticipantOrCoordinator,
    InvalidParameters,
    MalformedMessage,
    ProtocolAbort,
    UnknownFault,
    WrongState,
)
from mpc.schemes import start
from mpc.signing import MAX_STEPS, SIGN_BIP340, SIGN_ED25519, SigningContext, SigningItem, Tweak, spend_nonce
from mpc.xpub import HARDENED
from tests.mpc.ceremony import Ceremony, run_keygen, signer
from tests.mpc.signing import SigningSession, signing_context

SIGNERS, CHEATER, HONEST = (1, 3, 4), 3, (1, 4)
PROTOCOLS = pytest.mark.parametrize("protocol", [SIGN_BIP340, SIGN_ED25519])
NONCE_SIZE = {SIGN_BIP340: 33, SIGN_ED25519: 32}


@pytest.fixture(scope="module")
def base() -> Ceremony:
    return run_keygen(3, 5)


def items(protocol: str) -> tuple[SigningItem, ...]:
    tweaks = (Tweak(b"\x07" * 32, x_only=True),) if protocol == SIGN_BIP340 else ()
    return SigningItem(b"first"), SigningItem(b"second", (4, 2), tweaks)


def session_of(base: Ceremony, protocol: str) -> SigningSession:
    return SigningSession(signing_context(base, protocol, SIGNERS, items(protocol)), base.shares).start()


def blame(session: SigningSession, number: int) -> set[tuple[type[ProtocolAbort], int, str]]:
    """What every honest signer and the keeper of the mailbox say about the bodies of this round."""
    said = set()
    calls: list[Callable[[], object]] = [partial(session.deliver, receiver, number) for receiver in HONEST]
    if number == 1:
        calls.append(session.combined)
    for call in calls:
        with pytest.raises(ProtocolAbort) as caught:
            call()
        said.add((type(caught.value), caught.value.index, caught.value.code))
    assert not session.signatures
    return said


def corrupted_bodies(body: bytes) -> Sequence[bytes]:
    """Return variants of the body with one flipped bit, and variants with another length."""
    flipped = [body[:at] + bytes([body[at] ^ 1 << at % 8]) + body[at + 1 :] for at in range(0, len(body), 3)]
    return [*flipped, body[:-1], body + b"\x00", b""]


# ---------------------------------------------------------------------------------------- mutations


@pytest.mark.core
@PROTOCOLS
def test_a_changed_nonce_is_traced_to_its_signer(base: Ceremony, protocol: str) -> None:
    honest = session_of(base, protocol).sent[0][CHEATER][0]
    outcomes = set()
    for position in range(len(corrupted_bodies(honest))):
        session = session_of(base, protocol)
        session.forge(0, CHEATER, corrupted_bodies(session.sent[0][CHEATER][0])[position])
        if is_refused_at_once(session):
            outcomes.add("malformed_message")
        else:
            assert blame(session, 1) == {(FaultyParticipant, CHEATER, "bad_partial_signature")}
            outcomes.add("bad_partial_signature")
    # About half of all x-coordinates are on the curve.
    assert outcomes == {"malformed_message", "bad_partial_signature"}


def is_refused_at_once(session: SigningSession) -> bool:
    """Run round 0. Does everybody name the cheater, or nobody?"""
    named = []
    for receiver in SIGNERS:
        try:
            session.deliver(receiver, 0)
        except MalformedMessage as error:
            named.append(error.index)
    assert named in ([], [CHEATER] * len(SIGNERS))
    return bool(named)


@pytest.mark.core
@PROTOCOLS
def test_a_bad_partial_signature_is_blamed_on_its_signer(base: Ceremony, protocol: str) -> None:
    session = session_of(base, protocol)
    for receiver in SIGNERS:
        session.deliver(receiver, 0)
    for body in corrupted_bodies(session.sent[1][CHEATER][0]):
        attempt = SigningSession(session.context, session.shares, dict(session.machines), dict(session.sent))
        attempt.sent[1] = {**session.sent[1], CHEATER: {0: body}}
        with pytest.raises(ProtocolAbort) as caught:
            attempt.combined()
        assert caught.value.index == CHEATER
        assert caught.value.code in ("malformed_message", "echo_mismatch", "bad_partial_signature")
    forged = session.sent[1][CHEATER][0][:-32] + bytes(32)
    session.forge(1, CHEATER, forged)
    assert blame(session, 1) == {(FaultyParticipant, CHEATER, "bad_partial_signature")}


@PROTOCOLS
def test_a_signer_that_sends_two_different_nonces_causes_an_echo_mismatch(
    base: Ceremony, protocol: str
) -> None:
    other = session_of(base, protocol).sent[0][CHEATER][0]
    session = session_of(base, protocol)
    for receiver in SIGNERS:
        session.deliver(receiver, 0, lambda _, sender, to, body: other if (sender, to) == (3, 4) else body)
    for receiver in HONEST:
        with pytest.raises(FaultyParticipantOrCoordinator) as caught:
            session.deliver(receiver, 1)
        assert caught.value.code == "echo_mismatch"
    assert not session.signatures


# ---------------------------------------------------------------------------------------- paths


@PROTOCOLS
def test_hardened_and_endless_paths_are_refused(base: Ceremony, protocol: str) -> None:
    with pytest.raises(InvalidParameters, match="index"):
        SigningSession(
            signing_context(base, protocol, SIGNERS, [SigningItem(b"", (HARDENED,))]), base.shares
        ).start()
    deepest = SigningItem(b"", (0,) * MAX_STEPS)
    assert SigningSession(signing_context(base, protocol, SIGNERS, [deepest]), base.shares).run().signatures
    with pytest.raises(InvalidParameters, match=r"items\.path"):
        signing_context(base, protocol, SIGNERS, [SigningItem(b"", (0,) * (MAX_STEPS + 1))])


# ---------------------------------------------------------------------------------------- nonces


@PROTOCOLS
def test_a_nonce_cannot_be_reused_after_a_failed_round(base: Ceremony, protocol: str) -> None:
    session = session_of(base, protocol)
    machine = session.machines[1]
    bodies = session.sent[0]
    bad = {3: b"", 4: bodies[4][0]}
    with pytest.raises(MalformedMessage):
        machine.receive(bad)
    # The same nonces for other bodies would give the share away: the session is over for good.
    for again in (bad, {3: bodies[3][0], 4: bodies[4][0]}):
        with pytest.raises(WrongState):
            machine.receive(again)
    assert machine.finished


@pytest.mark.core
@pytest.mark.parametrize("curve", [SECP256K1, ED25519], ids=lambda curve: curve.name)
def test_a_spent_nonce_cannot_be_used_again(curve: Curve) -> None:
    nonce = bytearray(b"\x01" * 64)
    assert spend_nonce(curve, nonce) == (b"\x01" * 32, b"\x01" * 32)
    with pytest.raises(InvalidParameters, match="secnonce"):
        spend_nonce(curve, nonce)


@PROTOCOLS
def test_nonces_stay_unique_even_if_the_random_source_repeats(base: Ceremony, protocol: str) -> None:
    """The same random bytes for ever, as from a cloned machine, in all items, attempts and sessions."""
    seen = []
    for attempt in (1, 2):
        context = signing_context(
            base, protocol, SIGNERS, [SigningItem(b"same"), SigningItem(b"same")], attempt=attempt
        )
        _, step = start(context, 1, base.shares[1], signer(1), random=bytes)
        body, size = step.outgoing[0].body, NONCE_SIZE[protocol]
        seen += [body[at : at + size] for at in range(0, len(body), size)]
    assert len(set(seen)) == len(seen) == 8


@PROTOCOLS
def test_a_round_without_exactly_the_other_signers_nonces_is_refused(base: Ceremony, protocol: str) -> None:
    session = session_of(base, protocol)
    bodies = {index: each[0] for index, each in session.sent[0].items()}
    for wrong in ({3: bodies[3]}, {3: bodies[3], 4: bodies[4], 5: bodies[4]}, bodies):
        with pytest.raises(InvalidParameters, match="bodies"):
            session.machines[1].receive(wrong)
    session.run()


IDENTITY = b"\x01" + bytes(31)
SMALL_ORDER = bytes(32)
NON_CANONICAL = (2**255 - 19 + 1).to_bytes(32, "little")
OFF_THE_CURVE = b"\x02" + bytes(31)
GOOD = ED25519.base_multiply(ED25519.encode_int(5)).encoded
MIXED = [
    sodium.crypto_core_ed25519_add(GOOD, each) for each in ((2**255 - 20).to_bytes(32, "little"), SMALL_ORDER)
]


@pytest.mark.parametrize(
    "point",
    [IDENTITY, SMALL_ORDER, NON_CANONICAL, OFF_THE_CURVE, *MIXED],
    ids=["identity", "order 4", "y=p+1", "y=2", "order 2L", "order 4L"],
)
def test_bad_ed25519_points_are_refused(base: Ceremony, point: bytes) -> None:
    assert not sodium.crypto_core_ed25519_is_valid_point(point)
    for place in range(4):
        session = session_of(base, SIGN_ED25519)
        body = session.sent[0][CHEATER][0]
        session.forge(0, CHEATER, body[: 32 * place] + point + body[32 * (place + 1) :])
        assert blame(session, 0) == {(MalformedMessage, CHEATER, "malformed_message")}


@pytest.mark.core
def test_a_signer_aborts_if_its_own_partial_signature_does_not_match_its_nonce(base: Ceremony) -> None:
    session = session_of(base, SIGN_BIP340)
    vars(session.machines[1])["_secnonces"][0][31] ^= 1
    with pytest.raises(UnknownFault, match="own partial signature"):
        session.deliver(1, 0)


@pytest.mark.core
def test_nonces_that_cancel_do_not_hide_the_cheater(base: Ceremony) -> None:
    session = session_of(base, SIGN_BIP340)
    cancelling = b""
    for at in range(0, 4 * 33, 33):
        points = [SECP256K1.parse_point(session.sent[0][index][0][at : at + 33]) for index in HONEST]
        cancelling += SECP256K1.negate(SECP256K1.sum(points)).encoded
    session.forge(0, CHEATER, cancelling)
    nonces = [session.sent[0][index][0][:66] for index in SIGNERS]
    assert bip445.nonce_agg(nonces) == bytes(66)
    for receiver in SIGNERS:
        session.deliver(receiver, 0)
    assert blame(session, 1) == {(FaultyParticipant, CHEATER, "bad_partial_signature")}


# ---------------------------------------------------------------------------------------- who signs what


@pytest.mark.parametrize(
    ("protocol", "change"),
    [
        (SIGN_BIP340, {"path": (9,)}),
        (SIGN_BIP340, {"message": b"pay somebody else"}),
        (SIGN_BIP340, {"tweaks": (Tweak(b"\x08" * 32, x_only=True),)}),
        (SIGN_ED25519, {"path": (9,)}),
        (SIGN_ED25519, {"message": b"pay somebody else"}),
    ],
)
def test_signers_with_different_signing_items_abort_with_an_echo_mismatch(
    base: Ceremony, protocol: str, change: dict[str, Any]
) -> None:
    session = session_of(base, protocol)
    context = replace(session.context, items=tuple(replace(item, **change) for item in session.context.items))
    misled = SigningSession(context, base.shares).start()
    session.machines[4], session.sent[0][4] = misled.machines[4], misled.sent[0][4]
    for receiver in SIGNERS:
        session.deliver(receiver, 0)
    for receiver in SIGNERS:
        with pytest.raises(FaultyParticipantOrCoordinator, match="echo_mismatch"):
            session.deliver(receiver, 1)


@PROTOCOLS
def test_only_a_quorum_of_the_sets_holders_signs(base: Ceremony, protocol: str) -> None:
    def begin(context: SigningContext) -> None:
        SigningSession(context, base.shares).start()

    good = signing_context(base, protocol, SIGNERS, items(protocol))
    stranger = replace(good.signers[2], index=6)
    wrong: list[tuple[dict[str, Any], str]] = [
        ({"signers": good.signers[:2]}, "signers: must have at least 3 entries"),
        ({"signers": (*good.signers[:2], stranger)}, r"signers\.index"),
        ({"certificate_hash": bytes(32)}, "certificate_hash"),
        ({"domain": "local"}, "domain"),
    ]
    for changes, field in wrong:
        with pytest.raises(InvalidParameters, match=field):
            begin(replace(good, **changes))
    for signers in ((good.signers[0], *good.signers), good.signers[::-1]):
        with pytest.raises(InvalidParameters, match=r"signers\.index"):
            replace(good, signers=signers)


@PROTOCOLS
def test_the_share_of_another_set_does_not_sign(base: Ceremony, protocol: str) -> None:
    context = signing_context(base, protocol, SIGNERS, items(protocol))
    with pytest.raises(InvalidParameters, match="certificate_hash"):
        SigningSession(context, run_keygen(3, 5).shares).start()

"""Tests of cheating in ECDSA signing: the session ends without a signature, and the cheater is banned where
R31 requires it.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from mpc import ecdsa, vole
from mpc.curves import SCALAR_SIZE, SECP256K1
from mpc.ecdsa_messages import (
    SALT_SIZE,
    SIGNED_SIZE,
    announced_bytes,
    parse_partials,
    proves_two_announcements,
)
from mpc.ecdsa_signature import combine
from mpc.errors import (
    BannedParticipant,
    FaultyParticipant,
    InvalidParameters,
    ProtocolAbort,
    RefreshNeeded,
    TwoAnnouncements,
    UnknownFault,
    WrongState,
)
from mpc.keyshare import KeyShare
from mpc.ot_extension import request_size
from mpc.signing import SIGN_ECDSA, SigningItem
from tests.mpc.ceremony import Ceremony, reshare, run_ecdsa_keygen, run_keygen, signer
from tests.mpc.signing import SigningSession, signing_context

ITEMS = (SigningItem(b"\x01" * 32), SigningItem(b"\x02" * 32, (5,)))


@cache
def cached_keygen() -> Ceremony:
    return run_ecdsa_keygen(2, 3)


# The offsets of the fields with two signers. FACTOR and PRODUCT are those of the second item.
REQUEST, SALT, BEFORE_PRODUCT = SIGNED_SIZE, 2 * SIGNED_SIZE, 4 * SECP256K1.point_size + SCALAR_SIZE
FACTOR = SALT + SALT_SIZE + BEFORE_PRODUCT + vole.PRODUCT_SIZE
PRODUCT = FACTOR + BEFORE_PRODUCT


def session(base: Ceremony | None = None, signers: tuple[int, ...] = (1, 2)) -> SigningSession:
    base = base or cached_keygen()
    context = signing_context(base, SIGN_ECDSA, signers, ITEMS)
    return SigningSession(context, base.shares, pairs=base.pairs).start()


def flip(number: int, at: int, bit: int = 1) -> Callable[[int, int, int, bytes], bytes]:
    """Change one bit of what signer 2 sends signer 1 in this round."""

    def tamper(round: int, sender: int, receiver: int, body: bytes) -> bytes:
        if (round, sender, receiver) != (number, 2, 1):
            return body
        return body[:at] + bytes([body[at] ^ bit]) + body[at + 1 :]

    return tamper


# Round, place and what comes of a changed bit there.
CHANGES = [
    (0, REQUEST, "ot_extension_check"),  # first correction
    (0, REQUEST + request_size(2 * vole.TRANSFERS) - 1, "ot_extension_check"),  # hash of the check
    (1, 0, "echo_mismatch"),
    (1, SALT, "nonce_opening"),
    (1, FACTOR, "nonce_opening"),  # R_i: its negative
    (1, FACTOR + 33, "gamma_check"),  # pk_i
    (1, FACTOR + 66, "gamma_check"),  # both gammas
    (1, FACTOR + 99, "gamma_check"),
    (1, FACTOR + 132 + 31, "invalid_signature"),  # psi: only the sum shows it
    (1, PRODUCT, "product_check"),  # first correction
    (1, PRODUCT + vole.CORRECTIONS_SIZE, "product_check"),  # opened combination
    (1, PRODUCT + vole.CORRECTIONS_SIZE + SCALAR_SIZE, "product_check"),
    (2, 97, "nonce_mismatch"),  # R: its negative
    (2, 97 + 33 + 31, "invalid_signature"),  # w, u
    (2, 97 + 65 + 31, "invalid_signature"),
]
ANNOUNCED = {0: "nonce", 32: "E: its negative", 65: "commitment"}


@pytest.mark.core
@pytest.mark.parametrize(("number", "place", "code"), CHANGES)
def test_a_changed_message_field_prevents_the_signature(number: int, place: int, code: str) -> None:
    expect_no_signature(session(), flip(number, place), code)


@pytest.mark.parametrize("at", ANNOUNCED, ids=ANNOUNCED.values())
def test_a_changed_announcement_prevents_the_signature(at: int) -> None:
    expect_no_signature(session(), flip(0, at), "malformed_message")


def expect_no_signature(
    running: SigningSession, tamper: Callable[[int, int, int, bytes], bytes], code: str
) -> None:
    with pytest.raises(ProtocolAbort) as caught:
        running.run(tamper)
    assert caught.value.code == code
    assert running.signatures == {}
    banned = code in ("ot_extension_check", "product_check", "gamma_check")
    assert isinstance(caught.value, BannedParticipant) == banned
    assert caught.value.index == (0 if isinstance(caught.value, UnknownFault) else 2)


@pytest.mark.core
def test_r31_a_round_cannot_be_retried_after_a_failed_check() -> None:
    running = session()
    with pytest.raises(BannedParticipant):
        running.deliver(1, 0, flip(0, REQUEST))
    with pytest.raises(WrongState):
        running.deliver(1, 0)


def equivocate_on_nonces() -> tuple[SigningSession, ProtocolAbort]:
    """Let signer 2 of 3 commit to different nonce points towards signer 3, with valid signatures."""
    running = session(signers=(1, 2, 3))

    def tamper(number: int, sender: int, receiver: int, body: bytes) -> bytes:
        if (number, sender, receiver) != (0, 2, 3):
            return body
        said = body[:65] + bytes(32)
        signature = signer(2)(announced_bytes(running.context, 2, said))
        return said + signature + body[REQUEST:]

    with pytest.raises(ProtocolAbort) as caught:
        running.run(tamper)
    return running, caught.value


@pytest.mark.core
def test_announcing_two_different_nonces_leaves_signed_proof_against_the_sender() -> None:
    running, error = equivocate_on_nonces()
    assert isinstance(error, TwoAnnouncements)
    assert error.index == 2
    assert proves_two_announcements(running.context, 2, error.signed)
    first, second = error.signed
    assert not proves_two_announcements(running.context, 2, (first, first))
    assert not proves_two_announcements(running.context, 1, error.signed)
    altered = bytes([second[0] ^ 1]) + second[1:]
    assert not proves_two_announcements(running.context, 2, (first, altered))


def cheat_with_share(running: SigningSession, index: int) -> None:
    """Let this signer go on with another share, in everything that it sends."""
    state = vars(running.machines[index])["_state"]
    items = tuple(replace(item, share=SECP256K1.encode_int(5)) for item in state.items)
    vars(running.machines[index])["_state"] = replace(state, items=items)


def test_signing_with_a_wrong_share_aborts_with_wrong_shares() -> None:
    running = session()
    cheat_with_share(running, 2)
    with pytest.raises(UnknownFault, match="wrong_shares"):
        running.run()


@pytest.mark.core
def test_nonce_points_that_cancel_and_sums_of_zero_are_refused() -> None:
    running = session()
    running.run()
    bodies = {sender: slots[0] for sender, slots in running.sent[2].items()}
    own, other = (parse_partials(index, bodies[index], 2) for index in (1, 2))
    opposite = SECP256K1.scalar_multiply(own[0].u, SECP256K1.encode_int(-1))
    forged = b"".join(part.encode() for part in (other[0]._replace(u=opposite), other[1]))
    with pytest.raises(UnknownFault, match="degenerate_signature"):
        combine(running.context, cached_keygen().statement, {1: bodies[1], 2: forged})
    state: Any = vars(session().machines[1])["_state"]
    item = state.items[0]
    with pytest.raises(UnknownFault, match="degenerate_nonce"):
        ecdsa._nonce_sum(item.nonce_point, [SECP256K1.negate(item.nonce_point)])


def test_pairwise_secrets_of_another_share_set_or_holder_are_refused() -> None:
    context = signing_context(cached_keygen(), SIGN_ECDSA, (1, 2), ITEMS)
    other = reshare(cached_keygen(), 2, (1, 2, 3)).run_until(4)
    for pairs in (other.pairs[1], cached_keygen().pairs[2]):
        with pytest.raises(InvalidParameters, match="pairs"):
            ecdsa.EcdsaSigning.start(context, 1, cached_keygen().shares[1], signer(1), pairs)


def test_signing_without_pairwise_secrets_raises_refresh_needed() -> None:
    base = run_keygen(2, 2, curves=("secp256k1",))
    with pytest.raises(RefreshNeeded):
        session(base)


def test_signing_with_an_old_and_a_refreshed_share_fails() -> None:
    """Not even for a thief who has the new set's transfers of that holder."""
    new = reshare(cached_keygen(), 2, (1, 2, 3)).run_until(4)
    with pytest.raises(InvalidParameters, match="certificate_hash"):
        session(replace(new, shares={**new.shares, 2: cached_keygen().shares[2]}))
    stolen = KeyShare(2, new.statement, cached_keygen().shares[2].secret_shares)
    with pytest.raises(UnknownFault, match="wrong_shares"):
        session(replace(new, shares={**new.shares, 2: stolen})).run()


@pytest.mark.core
def test_a_hash_of_zero_is_not_signed() -> None:
    """Anybody can make a signature of it without the key."""
    for message in (bytes(32), SECP256K1.order.to_bytes(32, "big")):
        context = signing_context(cached_keygen(), SIGN_ECDSA, (1, 2), [SigningItem(message)])
        with pytest.raises(InvalidParameters, match=r"items\.message"):
            ecdsa.EcdsaSigning.start(
                context, 1, cached_keygen().shares[1], signer(1), cached_keygen().pairs[1]
            )


def test_no_secret_shows_in_a_machines_text_or_its_errors() -> None:
    running = session()
    secret = cached_keygen().shares[1].secret_shares[0]
    assert secret.hex() not in repr(running.machines[1])
    assert repr(secret) not in repr(running.machines[1])
    pair = cached_keygen().pairs[1].by_index[2]
    assert pair.chosen.seeds[0].hex() not in repr(cached_keygen().pairs[1])
    # What a debugger or a report of an error would print of the parts.
    for shown in (pair, pair.chosen, pair.offered, vars(running.machines[1])["_state"]):
        assert "\\x" not in repr(shown)
    with pytest.raises(FaultyParticipant) as caught:
        running.run(flip(1, PRODUCT))
    assert secret.hex() not in str(caught.value)

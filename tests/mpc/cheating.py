"""Helpers for a cheating dealer, which follows the protocol except for the parts that a test replaces.

The replaced parts are committed to and signed as an honest dealer would do it.
"""

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace

from mpc.certificate import is_signed
from mpc.curves import ED25519, Point, curve_named
from mpc.dealing_checks import deal_commitment, open_shares, sealing_context
from mpc.dealing_messages import (
    Complaint,
    CurveDeal,
    Deal,
    parse_deal,
    parse_hello,
    parse_prepared,
    session_key_for,
)
from mpc.dealing_secrets import Coefficients, draw_coefficients, session_key
from mpc.polynomial import commit
from mpc.pop import prove
from mpc.sealing import seal
from mpc.session import SessionContext
from tests.mpc.ceremony import Ceremony, Tamper, signing_key

SALT = ENTROPY = bytes(32)


def coefficients_of(ceremony: Ceremony, index: int) -> Coefficients:
    """Return an honest dealer's secret polynomials. Call this before round 0 is received."""
    kept = ceremony.machines[index]._secrets
    return draw_coefficients(ceremony.context, kept.dealing_seed, kept.constants)


def private_session_key(ceremony: Ceremony, owner: int, dealer: int) -> bytes:
    """Return the owner's key for this dealer's message. Call this before round 1 is received."""
    return session_key(ceremony.machines[owner]._secrets.receiving_seed, dealer)


def commitments_to(context: SessionContext, coefficients: Coefficients) -> list[list[Point]]:
    return [
        list(commit(curve_named(name), each)) for name, each in zip(context.curves, coefficients, strict=True)
    ]


def deal_instead(
    ceremony: Ceremony,
    index: int,
    commitments: Sequence[Sequence[Point]],
    constants: Sequence[bytes] = (),
    change: Callable[[Deal], Deal] = lambda deal: deal,
) -> None:
    """Run rounds 0 and 1 up to the deals, with dealer `index` committing to and revealing `commitments`.

    `constants` are the secrets that a KeyGen dealer uses in its proofs of possession. Its sealed shares
    remain those of its honest polynomials. `change` alters the finished deal.
    """
    forge_commitment(ceremony, index, commitments)
    ceremony.run_until(1)
    forge_reveal(ceremony, index, commitments, constants, change)


def forge_commitment(ceremony: Ceremony, index: int, commitments: Sequence[Sequence[Point]]) -> None:
    """Make dealer `index` commit to `commitments` in round 0."""
    context, entropy = ceremony.context, _entropy(ceremony)
    hello = parse_hello(context, index, ceremony.sent[0][index])
    commitment = deal_commitment(context.session_id(), index, commitments, entropy, SALT)
    ceremony.forge(0, index, replace(hello, commitment=commitment).encode())


def forge_reveal(
    ceremony: Ceremony,
    index: int,
    commitments: Sequence[Sequence[Point]],
    constants: Sequence[bytes] = (),
    change: Callable[[Deal], Deal] = lambda deal: deal,
) -> None:
    """Make dealer `index` reveal `commitments` in round 1."""
    context = ceremony.context
    deal = parse_deal(context, index, ceremony.sent[1][index])
    curves = [CurveDeal(tuple(commitment)) for commitment in commitments]
    if not context.has_source:
        for at, (name, constant) in enumerate(zip(context.curves, constants, strict=True)):
            curve, public = curve_named(name), commitments[at][0]
            proof = prove(curve, deal.echo, index, constant, public, curve.encode_int(777))
            curves[at] = replace(curves[at], proof=proof)
    forged = replace(deal, curves=tuple(curves), entropy=_entropy(ceremony), salt=SALT)
    ceremony.forge(1, index, change(forged).encode())


def _entropy(ceremony: Ceremony) -> bytes:
    return b"" if ceremony.context.has_source else ENTROPY


def change_deal(ceremony: Ceremony, index: int, change: Callable[[Deal], Deal]) -> None:
    """Replace what dealer `index` broadcasts in round 1."""
    ceremony.forge(1, index, change(parse_deal(ceremony.context, index, ceremony.sent[1][index])).encode())


def reseal(ceremony: Ceremony, dealer: int, victim: int, plaintext: bytes) -> None:
    """Make the dealer's sealed share for one victim hold `plaintext`, in a validly sealed message."""

    def change(deal: Deal) -> Deal:
        hello = parse_hello(ceremony.context, victim, ceremony.sent[0][victim])
        key = session_key_for(ceremony.context, hello, victim, dealer)
        sealed = seal(plaintext, key, sealing_context(deal.echo, dealer, victim), b"\x05" * 32)
        return replace_sealed(ceremony, deal, dealer, victim, sealed)

    change_deal(ceremony, dealer, change)


def replace_sealed(ceremony: Ceremony, deal: Deal, dealer: int, victim: int, sealed: bytes) -> Deal:
    at = ceremony.context.other_receivers(dealer).index(victim)
    return replace(deal, sealed_shares=(*deal.sealed_shares[:at], sealed, *deal.sealed_shares[at + 1 :]))


def dealt_shares(ceremony: Ceremony, dealer: int, victim: int, private_key: bytes) -> tuple[bytes, ...]:
    """Decrypt the shares that the dealer sealed for the victim, with the victim's session key."""
    deal = parse_deal(ceremony.context, dealer, ceremony.sent[1][dealer])
    return open_shares(ceremony.context, deal.echo, dealer, victim, deal, private_key)


def another_signature(index: int, message: bytes) -> bytes:
    """A valid Ed25519 signature with a nonce that RFC 8032 would not choose."""
    key = signing_key(index)
    expanded = bytearray(hashlib.sha512(bytes(key)).digest()[:32])
    expanded[0] &= 248
    expanded[31] = expanded[31] & 127 | 64
    secret = ED25519.scalar_from_uniform(bytes(expanded) + bytes(32))
    nonce = ED25519.encode_int(4711)
    commitment = ED25519.base_multiply(nonce).encoded
    hashed = hashlib.sha512(commitment + bytes(key.verify_key) + message).digest()
    response = ED25519.scalar_add(ED25519.scalar_multiply(ED25519.scalar_from_uniform(hashed), secret), nonce)
    signature = commitment + response
    assert is_signed(bytes(key.verify_key), message, signature)
    return signature


def complaint_of(ceremony: Ceremony, index: int) -> Complaint:
    answer = parse_prepared(ceremony.context, index, ceremony.sent[2][index])
    assert isinstance(answer, Complaint)
    return answer


def substitute_for_all(sender: int, other: bytes) -> Tamper:
    return lambda _round, each, _receiver, body: other if each == sender else body

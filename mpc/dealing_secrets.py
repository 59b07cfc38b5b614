"""Deterministic derivation of a participant's dealing secrets from its two seeds.

Every secret is derived from a seed and public values with HMAC-SHA512, so a repeated step produces the same
bytes (R23). The dealing seed yields the polynomials and the other values of a deal. The receiving seed yields
the session keys.
"""

import hashlib
import hmac
from collections.abc import Sequence

from mpc.curves import curve_named
from mpc.encoding import encode_fields
from mpc.polynomial import evaluate
from mpc.session import SessionContext

SEED_SIZE = 32

Coefficients = tuple[tuple[bytes, ...], ...]


def derive(seed: bytes, label: str, *fields: bytes) -> bytes:
    """Derive 64 bytes with HMAC-SHA512, used as a PRF that is keyed with the secret `seed`."""
    return hmac.digest(seed, encode_fields(f"quorate/dealing/{label}/v1", *fields), hashlib.sha512)


def draw_coefficients(context: SessionContext, seed: bytes, constants: Sequence[bytes] = ()) -> Coefficients:
    """Derive the dealer's secret polynomials: t coefficients for each curve, constant term first.

    All coefficients are uniform. If `constants` are given (the dealer's shares in a reshare, the private keys
    in an import), they replace the constant terms.
    """
    drawn = tuple(
        tuple(
            curve_named(name).scalar_from_uniform(
                derive(seed, "coefficient", name.encode(), k.to_bytes(2, "big"))
            )
            for k in range(context.threshold)
        )
        for name in context.curves
    )
    if not constants:
        return drawn
    return tuple((constant, *polynomial[1:]) for constant, polynomial in zip(constants, drawn, strict=True))


def evaluate_all(context: SessionContext, coefficients: Coefficients, index: int) -> tuple[bytes, ...]:
    """Return the shares of participant `index`, one for each curve."""
    return tuple(
        evaluate(curve_named(name), polynomial, index)
        for name, polynomial in zip(context.curves, coefficients, strict=True)
    )


def session_key(receiving_seed: bytes, dealer: int) -> bytes:
    """Derive the X25519 private key that decrypts the shares from `dealer` and no others (R22)."""
    return derive(receiving_seed, "session-key", dealer.to_bytes(2, "big"))[:32]


def pair_seed(receiving_seed: bytes) -> bytes:
    """Derive the 32-byte seed of a receiver's pairwise setup (`mpc.pairs`). Empty for a non-receiver."""
    return derive(receiving_seed, "pair-setup")[:32] if receiving_seed else b""


def ephemeral_key(dealing_seed: bytes, ssid: bytes, recipient: int) -> bytes:
    """Derive the single-use X25519 private key that encrypts the shares for `recipient`."""
    return derive(dealing_seed, "ephemeral", ssid, recipient.to_bytes(2, "big"))[:32]


def salt(dealing_seed: bytes) -> bytes:
    """Derive the 32-byte salt that makes the round 0 commitment hiding."""
    return derive(dealing_seed, "salt")[:32]

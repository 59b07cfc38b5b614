"""The dealing rules for key import (import/1), in which a single dealer shares an existing private key.

Everything else works as in a KeyGen: the dealer proves that it knows the key, every receiver verifies its
share, and all participants sign the certificate. The dealer still knows the key afterwards, and a Refresh
does not change that (docs/holders/changing-shares.md).
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from mpc.curves import Curve, Point, curve_named
from mpc.dealing_messages import Deal
from mpc.errors import FaultyParticipant, InvalidParameters, InvalidScalar, PointAtInfinity
from mpc.keygen_rules import KeyGenRules
from mpc.polynomial import public_shares
from mpc.session import SessionContext


class AnnouncedKey(NamedTuple):
    """The public key that an import must produce on one curve.

    `root_key` is an encoded point. `chain_code` has 32 bytes. If it is empty, a chain code is derived from
    all participants' nonces, as in a KeyGen.
    """

    curve: str
    root_key: bytes
    chain_code: bytes


class ImportRules(KeyGenRules):
    """The `mpc.dealing_rules.Rules` of an import.

    `announced` is empty or has one key for each curve, in order. Otherwise the constructor raises
    `InvalidParameters`.
    """

    def __init__(self, context: SessionContext, announced: Sequence[AnnouncedKey]) -> None:
        super().__init__(context)
        if announced and tuple(key.curve for key in announced) != context.curves:
            raise InvalidParameters("source", "must have one key for each curve, in order")
        self._announced = {key.curve: key for key in announced}

    def check_deal(self, ssid: bytes, index: int, deal: Deal) -> None:
        super().check_deal(ssid, index, deal)
        receivers = self._context.receivers
        for name, curve_deal in zip(self._context.curves, deal.curves, strict=True):
            # The dealer must share the key that was announced.
            if name in self._announced and curve_deal.commitment[0].encoded != self._announced[name].root_key:
                raise FaultyParticipant(
                    index, "foreign_constant", f"{name}: the constant term is not the announced key"
                )
            if self._context.threshold > 1 and _is_degenerate_sharing(
                curve_named(name), curve_deal.commitment, receivers
            ):
                detail = f"{name}: two shares are equal, or a share is the private key itself"
                raise FaultyParticipant(index, "degenerate_sharing", detail)

    def chain_code(self, curve: Curve, root: Point, ssid: bytes, deals: Mapping[int, Deal]) -> bytes:
        announced_code = self._announced[curve.name].chain_code if self._announced else b""
        return announced_code or super().chain_code(curve, root, ssid, deals)


def _is_degenerate_sharing(curve: Curve, commitment: Sequence[Point], receivers: int) -> bool:
    """Return whether the sharing is so weak that fewer than t holders could have or compute the key.

    This is the case if a share is zero, equals another share, or equals the key. An import needs this check
    because one dealer chooses the whole polynomial; a random polynomial passes it.
    """
    try:
        shares = public_shares(curve, commitment, receivers)
    except PointAtInfinity:
        return True
    return len({commitment[0], *shares}) <= receivers


def check_imported(
    context: SessionContext, announced: Sequence[AnnouncedKey], private_keys: Sequence[bytes]
) -> None:
    """Check that `private_keys` are valid scalars that match the announced keys.

    Raises `InvalidParameters`, before the dealer has sent any message.
    """
    if len(private_keys) != len(context.curves):
        raise InvalidParameters("imported", "must have one private key for each curve")
    for at, name in enumerate(context.curves):
        try:
            public = curve_named(name).base_multiply(private_keys[at]).encoded
        except InvalidScalar:
            raise InvalidParameters("imported", f"{name}: the private key is not in [1, order - 1]") from None
        if announced and public != announced[at].root_key:
            raise InvalidParameters(
                "imported", f"{name}: the private key does not match the announced public key"
            )

"""The dealing rules for resharing (reshare/1): t holders of a source set deal their shares of the same keys.

Each dealer's constant term is pinned to its certified public share (ePrint 2020/1052 describes the attack
that is possible otherwise). So the source set's certificate replaces the proofs of possession. Weighted with
the Lagrange coefficients of the dealers' source indices, the constant terms add up to the root key, and the
polynomials add up to a fresh sharing of it. Chain codes are copied.
"""

from collections.abc import Mapping

from mpc.certificate import Statement
from mpc.curves import Curve, Point, curve_named
from mpc.dealing_messages import Deal
from mpc.errors import FaultyParticipant, InvalidParameters, UnknownFault
from mpc.keyshare import KeyShare
from mpc.polynomial import lagrange_coefficient
from mpc.session import SessionContext


def check_source(context: SessionContext, source: Statement) -> None:
    """Check that this reshare starts from the share set `source`, and that its dealers are t of its holders.

    Raises `InvalidParameters`, which names the invalid field of the context.
    """
    if source.certificate_hash() != context.previous_certificate_hash:
        raise InvalidParameters("previous_certificate_hash", "belongs to a different share set")
    source_context = source.context
    if source_context.domain != context.domain:
        raise InvalidParameters("domain", "does not match the source share set")
    if source_context.curves != context.curves:
        raise InvalidParameters("curves", "do not match the source share set")
    if len(context.dealers) != source_context.threshold:
        raise InvalidParameters(
            "dealers", f"must be exactly {source_context.threshold} holders of the source share set"
        )
    for dealer in context.dealers:
        if dealer.source_index not in source_context.receiver_indices:
            raise InvalidParameters(
                "dealers.source_index", "is not the index of a share in the source share set"
            )
        member = context.participants[dealer.index - 1]
        holder = source_context.participants[dealer.source_index - 1]
        if (member.node_id, member.verify_key) != (holder.node_id, holder.verify_key):
            raise InvalidParameters(
                "dealers", f"participant {dealer.index} is not the holder of the share that it deals"
            )


def check_share(context: SessionContext, source: Statement, index: int, share: KeyShare) -> None:
    """Check that `share` is the source share that participant `index` must deal.

    Raises `InvalidParameters` or `InvalidCertificate`.
    """
    if all((dealer.index, dealer.source_index) != (index, share.index) for dealer in context.dealers):
        raise InvalidParameters("share", "is not the share that this participant deals")
    if share.statement != source:
        raise InvalidParameters("share", "does not belong to the source share set")
    share.verify()


class ReshareRules:
    """The `mpc.dealing_rules.Rules` of a reshare. Raises `InvalidParameters` if `source` does not fit."""

    def __init__(self, context: SessionContext, source: Statement) -> None:
        check_source(context, source)
        self._source = source
        self._source_index = {dealer.index: dealer.source_index for dealer in context.dealers}
        sources = self._source_index.values()
        self._weights = {
            name: {
                index: lagrange_coefficient(curve_named(name), sources, at)
                for index, at in self._source_index.items()
            }
            for name in context.curves
        }

    def entropy(self, seed: bytes) -> bytes:
        """Return no contribution to the chain codes, because a reshare keeps them."""
        return b""

    def proof(
        self, seed: bytes, ssid: bytes, index: int, curve: Curve, constant: bytes, public: Point
    ) -> bytes:
        return b""

    def check_deal(self, ssid: bytes, index: int, deal: Deal) -> None:
        for result, curve_deal in zip(self._source.curves, deal.curves, strict=True):
            # The constant term must be the dealer's certified share, whatever the rest of the deal is.
            if curve_deal.commitment[0].encoded != result.public_shares[self._source_index[index] - 1]:
                detail = f"{result.curve}: the constant term does not match the dealer's certified share"
                raise FaultyParticipant(index, "foreign_constant", detail)

    def combine_points(self, curve: Curve, points: Mapping[int, Point]) -> Point:
        weights = self._weights[curve.name]
        return curve.sum(curve.multiply(point, weights[index]) for index, point in points.items())

    def combine_shares(self, curve: Curve, shares: Mapping[int, bytes]) -> bytes:
        weights = self._weights[curve.name]
        return curve.scalar_sum(
            curve.scalar_multiply(share, weights[index]) for index, share in shares.items()
        )

    def chain_code(self, curve: Curve, root: Point, ssid: bytes, deals: Mapping[int, Deal]) -> bytes:
        result = self._source.result(curve.name)
        # The pinned constant terms add up to the root key unless the source statement is inconsistent.
        if root.encoded != result.root_key:
            raise UnknownFault(
                "root_changed", f"{curve.name}: the dealers' shares do not add up to the root key"
            )
        return result.chain_code

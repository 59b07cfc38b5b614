"""Three-round threshold ECDSA for a batch of items: DKLs23 (ePrint 2023/765, Protocol 3.6).

    round 0  pairwise   commitment to the nonce points R_i; requests for oblivious transfers
    round 1  pairwise   products of (r_i, sk_i) with the other signer's random factor, their checks, R_i
    round 2  broadcast  R, w_i and u_i, which give s = sum of w_i / sum of u_i

The nonce is r = sum of r_i, and phi = sum of phi_i is a mask that nobody knows. sk_i is the signer's share
times its Lagrange coefficient, plus its part of a random sharing of zero. The products give additive shares
u_i of r * phi and v_i of sk * phi. Then w_i = hash * phi_i + R.x * v_i.

In addition to the paper, round 1 begins with an echo of all signed round 0 announcements. If a signer commits
to two different nonce points, or is shown other announcements than the rest, the run ends before any product
is opened. The hash of the announcements is the ssid for all later hashes, and covers a fresh nonce from every
signer (R20). docs/specification/protocol.md specifies every transcript, and
docs/specification/cryptography.md lists the security assumptions.
"""

import hmac
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from mpc import vole
from mpc.curves import SECP256K1, Point
from mpc.ecdsa_messages import (
    ANNOUNCEMENT_SIZE,
    NONCE_SIZE,
    ROUND_FINISH,
    ROUND_MULTIPLY,
    ROUND_REQUEST,
    SALT_SIZE,
    SIGNED_SIZE,
    Announcement,
    Factor,
    Multiplication,
    OtRequest,
    Partial,
    announced_bytes,
    parse_multiplication,
    parse_request,
    proves_two_announcements,
)
from mpc.ecdsa_signature import combine
from mpc.encoding import tagged_hash
from mpc.errors import (
    ECHO_MISMATCH,
    BannedParticipant,
    FaultyParticipant,
    FaultyParticipantOrCoordinator,
    InvalidParameters,
    InvalidScalar,
    PointAtInfinity,
    RefreshNeeded,
    TwoAnnouncements,
    UnknownFault,
    WrongState,
)
from mpc.keyshare import KeyShare
from mpc.ot_extension import accept
from mpc.pairs import Pairs
from mpc.polynomial import lagrange_coefficient
from mpc.protocol import BROADCAST, Outgoing
from mpc.secp256k1 import UNIFORM_SIZE, diffie_hellman, hash_point, residue
from mpc.session import Sign
from mpc.signing import SigningContext, SigningStep, derive
from mpc.transfer import OtContext
from mpc.vole import BobSecrets, Random, Scalars

_MINUS_ONE = SECP256K1.encode_int(-1)


@dataclass(frozen=True, repr=False)
class _ItemSecrets:
    """A signer's secrets for one item.

    `nonce` is r_i, `mask` is phi_i and `nonce_point` is R_i. `share` is the additive share of the item's key,
    which becomes sk_i when the share of zero is added.
    """

    nonce: bytes
    mask: bytes
    nonce_point: Point
    share: bytes


@dataclass(frozen=True, repr=False)
class _AfterRound0:
    """The signer's state after it has sent round 0. `wanted` holds its secrets as Bob, by peer index."""

    announcement: Announcement
    salt: bytes
    ephemeral: bytes
    items: tuple[_ItemSecrets, ...]
    wanted: Mapping[int, BobSecrets]


@dataclass(frozen=True, repr=False)
class _AfterRound1:
    """The signer's state after it has sent round 1.

    `public_shares` holds pk_i for each item. `products` holds this signer's product shares as Alice, by peer
    index and then by item.
    """

    ssid: bytes
    announcements: Mapping[int, Announcement]
    items: tuple[_ItemSecrets, ...]
    public_shares: tuple[Point, ...]
    wanted: Mapping[int, BobSecrets]
    products: Mapping[int, tuple[Scalars, ...]]


@dataclass(frozen=True)
class _AfterRound2:
    """The signer's state after it has sent round 2, which is only the `body` that it sent."""

    body: bytes


@dataclass
class EcdsaSigning:
    """One signer's state machine for ECDSA (see `mpc.signing.SigningMachine`). Create it with `start`."""

    context: SigningContext
    index: int
    round: int
    _share: KeyShare = field(repr=False)
    _pairs: Pairs = field(repr=False)
    _random: Random = field(repr=False)
    _state: _AfterRound0 | _AfterRound1 | _AfterRound2 | None = field(repr=False)

    @classmethod
    def start(
        cls,
        context: SigningContext,
        index: int,
        share: KeyShare,
        sign: Sign,
        pairs: Pairs | None,
        *,
        random: Random = secrets.token_bytes,
    ) -> tuple[EcdsaSigning, SigningStep]:
        """Start signing as signer `index`, and return the machine and the step with its round 0 messages.

        `share` and `pairs` belong to the share set that signs. `sign` signs with the signer's identity key.
        `random(n)` returns n bytes from a CSPRNG. Raises `InvalidParameters`, or `RefreshNeeded` if `pairs`
        is None.
        """
        context.check_set(share.statement)
        if index != share.index or index not in context.indices:
            raise InvalidParameters("index", "must be the index of the share, and must belong to a signer")
        if pairs is None:
            raise RefreshNeeded("this share set has no pairwise setup for ECDSA")
        # With the pairs of another share set every check would fail, and honest holders would ban each other.
        if pairs.certificate_hash != context.certificate_hash or pairs.index != index:
            raise InvalidParameters("pairs", "belong to a different share set or holder")
        try:
            for item in context.items:
                residue(item.message)
        except InvalidScalar:
            raise InvalidParameters(
                "items.message", "is 0 modulo the group order, so anyone could forge its signature"
            ) from None
        session = context.session_id()
        items = _draw_items(context, share, random)
        salt, nonce, ephemeral = random(SALT_SIZE), random(NONCE_SIZE), _random_scalar(random)
        commitment = _nonce_commitment(session, index, salt, [item.nonce_point for item in items])
        unsigned = Announcement(nonce, SECP256K1.base_multiply(ephemeral), commitment, b"")
        announcement = unsigned._replace(signature=sign(announced_bytes(context, index, unsigned.encode())))
        bob_secrets, outgoing = {}, []
        for other in context.others(index):
            offered = pairs.by_index[other].offered
            transfer = OtContext(session, other, index)
            bob_secrets[other], message = vole.want(transfer, nonce, offered, len(items), random)
            outgoing.append(Outgoing(ROUND_REQUEST, other, OtRequest(announcement, message).encode()))
        state = _AfterRound0(announcement, salt, ephemeral, items, bob_secrets)
        return cls(context, index, ROUND_REQUEST, share, pairs, random, state), SigningStep(tuple(outgoing))

    @property
    def finished(self) -> bool:
        """Return whether a step has delivered the signatures."""
        return self.round > ROUND_FINISH

    def receive(self, bodies: Mapping[int, bytes]) -> SigningStep:
        """Process the other signers' bodies for `round` (see `mpc.signing.SigningMachine`).

        If this raises `BannedParticipant`, the caller must store the ban before it sends anything else (R31).
        """
        if set(bodies) != set(self.context.others(self.index)):
            raise InvalidParameters("bodies", "must contain one message from each other signer")
        # The state is removed before it is used, so that no failure allows a second try with the same
        # secrets.
        state, self._state = self._state, None
        ordered = dict(sorted(bodies.items()))
        match state:
            case _AfterRound0():
                step = self._multiply(state, ordered)
            case _AfterRound1():
                step = self._compute_partials(state, ordered)
            case _AfterRound2(body):
                all_bodies = {**ordered, self.index: body}
                step = SigningStep(signatures=combine(self.context, self._share.statement, all_bodies))
            case None:
                raise WrongState("the session has already finished")
        self.round += 1
        return step

    # ------------------------------------------------------------------------------------ rounds, in order

    def _multiply(self, state: _AfterRound0, bodies: Mapping[int, bytes]) -> SigningStep:
        """Verify the OT requests of round 0 and send each peer this signer's products as Alice."""
        context, own_index, session = self.context, self.index, self.context.session_id()
        requests = {other: parse_request(context, other, body) for other, body in bodies.items()}
        announcements = {other: each.announcement for other, each in requests.items()}
        announcements[own_index] = state.announcement
        ordered = [announcements[index] for index in context.indices]
        ssid = tagged_hash("quorate/ecdsa-session/v1", session, *(each.encode() for each in ordered))
        echo = b"".join(each.encode() + each.signature for each in ordered)
        # Every OT request is verified before a product is computed from any of them.
        correlations = {
            other: accept(
                OtContext(session, own_index, other),
                announcements[other].nonce,
                self._pairs.by_index[other].chosen,
                each.transfers,
            )
            for other, each in requests.items()
        }
        items = self._add_zero_shares(ssid, state, announcements)
        public_shares = tuple(SECP256K1.base_multiply(item.share) for item in items)
        products, outgoing = {}, []
        for other, correlation in correlations.items():
            transfer, item_products, factors = OtContext(ssid, own_index, other), [], []
            for at, item in enumerate(items):
                inputs = item.nonce, item.share
                shares, message = vole.multiply(transfer, correlation, at, inputs, self._random)
                gammas = SECP256K1.base_multiply(shares[0]), SECP256K1.base_multiply(shares[1])
                psi = SECP256K1.scalar_add(item.mask, _negate(state.wanted[other].factors[at]))
                factors.append(Factor(item.nonce_point, public_shares[at], gammas, psi, message))
                item_products.append(shares)
            products[other] = tuple(item_products)
            body = Multiplication(echo, state.salt, tuple(factors)).encode()
            outgoing.append(Outgoing(ROUND_MULTIPLY, other, body))
        self._state = _AfterRound1(ssid, announcements, items, public_shares, state.wanted, products)
        return SigningStep(tuple(outgoing))

    def _compute_partials(self, state: _AfterRound1, bodies: Mapping[int, bytes]) -> SigningStep:
        """Verify round 1, complete the products as Bob, and broadcast the partial signatures."""
        context, own_index = self.context, self.index
        received = {other: parse_multiplication(context, other, body) for other, body in bodies.items()}
        for other, message in received.items():
            # The echo is checked before any check that bans, because even an honest signer's products fail
            # under a different ssid.
            self._check_echo(state, other, message.echo)
            points = [factor.nonce_point for factor in message.factors]
            opened = _nonce_commitment(context.session_id(), other, message.salt, points)
            if opened != state.announcements[other].commitment:
                raise FaultyParticipant(
                    other, "nonce_opening", "the nonce points do not match their commitment from round 0"
                )
        completed = {
            other: tuple(
                self._complete_products(
                    OtContext(state.ssid, other, own_index), state.wanted[other], at, factor
                )
                for at, factor in enumerate(message.factors)
            )
            for other, message in received.items()
        }
        shares = (*state.products.values(), *completed.values())
        partials = []
        for at, item in enumerate(state.items):
            factors = [message.factors[at] for message in received.values()]
            public_key, _ = derive(self._share.statement, SECP256K1, context.items[at].path)
            _check_public_shares(state.public_shares[at], public_key, factors)
            partial = _partial_signature(
                item, context.items[at].message, factors, [peer_shares[at] for peer_shares in shares]
            )
            partials.append(partial.encode())
        body = b"".join(partials)
        self._state = _AfterRound2(body)
        return SigningStep((Outgoing(ROUND_FINISH, BROADCAST, body),))

    def _check_echo(self, state: _AfterRound1, other: int, echo: bytes) -> None:
        """Check that signer `other` has seen the same round 0 announcements.

        Raises `TwoAnnouncements` if the signatures prove who equivocated, and
        `FaultyParticipantOrCoordinator` for any other mismatch.
        """
        for at, index in enumerate(self.context.indices):
            seen = state.announcements[index].encode() + state.announcements[index].signature
            echoed = echo[at * SIGNED_SIZE : (at + 1) * SIGNED_SIZE]
            if proves_two_announcements(self.context, index, (seen, echoed)):
                raise TwoAnnouncements(index, (seen, echoed))
            if echoed[:ANNOUNCEMENT_SIZE] != seen[:ANNOUNCEMENT_SIZE]:
                raise FaultyParticipantOrCoordinator(
                    other, ECHO_MISMATCH, "the participant has seen different announcements"
                )

    def _complete_products(
        self, transfer: OtContext, bob_secrets: BobSecrets, item: int, factor: Factor
    ) -> Scalars:
        """Return this signer's shares of both products as Bob. Raises `BannedParticipant`."""
        shares = vole.complete(transfer, bob_secrets, item, factor.product)
        # Check that the peer's inputs to the products are the discrete logarithms of R_j and pk_j. The points
        # are compared by their hashes, because ECDH is the library's only constant-time multiplication of an
        # arbitrary point by a secret.
        for share, gamma, point in zip(
            shares, factor.gammas, (factor.nonce_point, factor.public_share), strict=True
        ):
            try:
                product = SECP256K1.add(gamma, SECP256K1.base_multiply(share))
            except InvalidScalar, PointAtInfinity:
                product = None
            if product is None or not hmac.compare_digest(
                hash_point(product), diffie_hellman(bob_secrets.factors[item], point)
            ):
                raise BannedParticipant(
                    transfer.sender, "gamma_check", "the products do not match the announced points"
                )
        return shares

    def _add_zero_shares(
        self, ssid: bytes, state: _AfterRound0, announcements: Mapping[int, Announcement]
    ) -> tuple[_ItemSecrets, ...]:
        """Return the items with a random sharing of zero added to their shares, giving sk_i (DKLs23, F_Zero).

        Each pair of signers derives a shared secret from their ephemeral points. One signer adds the scalar
        that is derived from this secret, and the other signer subtracts it.
        """
        common = {
            other: diffie_hellman(state.ephemeral, announcements[other].ephemeral)
            for other in self.context.others(self.index)
        }
        items = []
        for at, item in enumerate(state.items):
            share = [item.share]
            for other, secret in common.items():
                pair = OtContext(ssid, min(self.index, other), max(self.index, other))
                part = SECP256K1.scalar_from_uniform(
                    pair.uniform("quorate/zero-share/v1", at.to_bytes(2, "big"), secret)
                )
                share.append(part if self.index < other else _negate(part))
            items.append(_ItemSecrets(item.nonce, item.mask, item.nonce_point, SECP256K1.scalar_sum(share)))
        return tuple(items)


def _draw_items(context: SigningContext, share: KeyShare, random: Random) -> tuple[_ItemSecrets, ...]:
    """Draw a nonce and a mask for each item, and compute the additive share of its child key."""
    factor = lagrange_coefficient(SECP256K1, context.indices, share.index)
    secret = share.secret_share(SECP256K1.name)
    items = []
    for item in context.items:
        # Adding a constant to every Shamir share adds that constant to the shared key.
        _, tweak = derive(share.statement, SECP256K1, item.path)
        child = SECP256K1.scalar_add(secret, tweak) if tweak else secret
        nonce = _random_scalar(random)
        point = SECP256K1.base_multiply(nonce)
        items.append(
            _ItemSecrets(nonce, _random_scalar(random), point, SECP256K1.scalar_multiply(child, factor))
        )
    return tuple(items)


def _random_scalar(random: Random) -> bytes:
    return SECP256K1.scalar_from_uniform(random(UNIFORM_SIZE))


def _negate(scalar: bytes) -> bytes:
    return SECP256K1.scalar_multiply(scalar, _MINUS_ONE)


def _nonce_commitment(session: bytes, index: int, salt: bytes, points: Sequence[Point]) -> bytes:
    """Return the salted hash commitment to a signer's nonce points."""
    encoded = (point.encoded for point in points)
    return tagged_hash("quorate/nonce-commitment/v1", session, index.to_bytes(2, "big"), salt, *encoded)


def _check_public_shares(own: Point, public_key: Point, factors: Sequence[Factor]) -> None:
    """Raise `UnknownFault` unless the signers' pk_i add up to `public_key`."""
    try:
        total = SECP256K1.sum((own, *(factor.public_share for factor in factors)))
    except PointAtInfinity:
        total = None
    if total != public_key:
        raise UnknownFault("wrong_shares", "the signers' shares do not add up to the key")


def _nonce_sum(own: Point, others: Sequence[Point]) -> Point:
    """Return R, the sum of all nonce points. Raises `UnknownFault` if it is the identity."""
    try:
        return SECP256K1.sum((own, *others))
    except PointAtInfinity:
        raise UnknownFault("degenerate_nonce", "the nonce points cancel each other out") from None


def _partial_signature(
    item: _ItemSecrets, message: bytes, factors: Sequence[Factor], shares: Sequence[Scalars]
) -> Partial:
    """Compute w_i and u_i from all product shares of one item. Raises `UnknownFault`."""
    curve, point = SECP256K1, _nonce_sum(item.nonce_point, [factor.nonce_point for factor in factors])
    mask = curve.scalar_sum((item.mask, *(factor.psi for factor in factors)))
    u = curve.scalar_sum((curve.scalar_multiply(item.nonce, mask), *(product[0] for product in shares)))
    v = curve.scalar_sum((curve.scalar_multiply(item.share, mask), *(product[1] for product in shares)))
    hashed = curve.scalar_multiply(residue(message), item.mask)
    return Partial(point, curve.scalar_add(hashed, curve.scalar_multiply(residue(point.encoded[1:]), v)), u)

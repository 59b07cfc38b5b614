"""The two-round FROST signing protocol for a batch of items, shared by BIP340 and Ed25519.

    round 0  broadcast  a public nonce for each item
    round 1  broadcast  the hash of all bodies of round 0, then a partial signature for each item

The hash makes blame sound. Without it, a signer could send different nonces to two other signers, and one of
them would then appear to have sent an invalid partial signature.
"""

import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from mpc import key_proof
from mpc.certificate import Statement
from mpc.curves import SCALAR_SIZE
from mpc.encoding import HASH_SIZE, parse_record, tagged_hash
from mpc.errors import (
    ECHO_MISMATCH,
    EncodingError,
    FaultyParticipantOrCoordinator,
    InvalidParameters,
    MalformedMessage,
    WrongState,
)
from mpc.frost_items import FrostItem, FrostSession, frost_items
from mpc.keyshare import KeyShare
from mpc.protocol import BROADCAST, Outgoing
from mpc.signing import KEY_PROOF, Signature, SigningContext, SigningStep

ROUND_NONCES, ROUND_SIGNATURES, FINISHED = range(3)
RANDOM_SIZE = 32


@dataclass
class Frost:
    """One signer's state machine for FROST (see `mpc.signing.SigningMachine`). Create it with `start`."""

    context: SigningContext
    index: int
    round: int
    # Each of these three tuples has one entry for each item.
    _secshares: tuple[bytes, ...] = field(repr=False)
    _items: tuple[FrostItem, ...] = field(repr=False)
    _secnonces: tuple[bytearray, ...] = field(repr=False)
    # The body that this signer sent in the current round.
    _body: bytes = field(repr=False)
    _sessions: tuple[FrostSession, ...] = field(repr=False, default=())
    _echo: bytes = b""

    @classmethod
    def start(
        cls,
        context: SigningContext,
        index: int,
        share: KeyShare,
        *,
        random: Callable[[int], bytes] = secrets.token_bytes,
    ) -> tuple[Frost, SigningStep]:
        """Start signing as signer `index`, and return the machine and the step with its public nonces.

        `random(n)` returns n bytes from a CSPRNG. Raises `InvalidParameters`.
        """
        context.check_set(share.statement)
        if index != share.index or index not in context.indices:
            raise InvalidParameters("index", "must be the index of the share, and must belong to a signer")
        items, session_id = _build_items(context, share.statement), context.session_id()
        secshares = tuple(share.secret_share(item.curve.name) for item in items)
        nonces = [
            item.nonce_gen(index, secshare, random(RANDOM_SIZE), session_id + number.to_bytes(2, "big"))
            for number, (item, secshare) in enumerate(zip(items, secshares, strict=True))
        ]
        body = b"".join(pubnonce for _, pubnonce in nonces)
        secnonces = tuple(secnonce for secnonce, _ in nonces)
        machine = cls(context, index, ROUND_NONCES, secshares, items, secnonces, body)
        return machine, SigningStep(outgoing=(Outgoing(ROUND_NONCES, BROADCAST, body),))

    @property
    def finished(self) -> bool:
        """Return whether a step has delivered the signatures or the session has failed."""
        return self.round == FINISHED

    def receive(self, bodies: Mapping[int, bytes]) -> SigningStep:
        """Process the other signers' bodies for `round` (see `mpc.signing.SigningMachine`)."""
        if self.finished:
            raise WrongState("the session has already finished")
        if set(bodies) != set(self.context.others(self.index)):
            raise InvalidParameters("bodies", "must contain one message from each other signer")
        all_bodies = {**bodies, self.index: self._body}
        # The nonces are removed before they are used, so that no failure allows their reuse.
        number, secnonces = self.round, self._secnonces
        self.round, self._secnonces = FINISHED, ()
        if number == ROUND_SIGNATURES:
            return SigningStep(signatures=_aggregate(self.context, self._echo, self._sessions, all_bodies))
        self._echo, self._sessions = _start_sessions(self.context, self._items, all_bodies)
        self._body = self._echo + b"".join(
            session.sign(self.index, secshare, secnonce)
            for session, secshare, secnonce in zip(self._sessions, self._secshares, secnonces, strict=True)
        )
        self.round = ROUND_SIGNATURES
        return SigningStep(outgoing=(Outgoing(ROUND_SIGNATURES, BROADCAST, self._body),))


def combine(
    context: SigningContext, statement: Statement, transcript: Mapping[int, Mapping[int, bytes]]
) -> tuple[Signature, ...]:
    """Compute the verified signatures from the public transcript (see `mpc.schemes.combine`)."""
    echo, sessions = _start_sessions(context, _build_items(context, statement), transcript[ROUND_NONCES])
    return _aggregate(context, echo, sessions, transcript[ROUND_SIGNATURES])


def _build_items(context: SigningContext, statement: Statement) -> tuple[FrostItem, ...]:
    return (key_proof.items if context.protocol == KEY_PROOF else frost_items)(context, statement)


def _start_sessions(
    context: SigningContext, items: tuple[FrostItem, ...], bodies: Mapping[int, bytes]
) -> tuple[bytes, tuple[FrostSession, ...]]:
    """Parse the public nonces of round 0, and return the hash of that round and a session for each item."""
    pubnonces = {
        index: _split_body(index, "pubnonces", bodies[index], [item.pubnonce_size for item in items])
        for index in context.indices
    }
    echo = tagged_hash("quorate/frost-echo/v1", context.session_id(), *(bodies[i] for i in context.indices))
    return echo, tuple(
        item.session({index: signer_nonces[number] for index, signer_nonces in pubnonces.items()})
        for number, item in enumerate(items)
    )


def _aggregate(
    context: SigningContext, echo: bytes, sessions: tuple[FrostSession, ...], bodies: Mapping[int, bytes]
) -> tuple[Signature, ...]:
    """Check the echoes of round 1 and aggregate its partial signatures into one signature for each item."""
    psigs = {}
    for index in context.indices:
        echoed, encoded = bodies[index][:HASH_SIZE], bodies[index][HASH_SIZE:]
        psigs[index] = _split_body(index, "psigs", encoded, [SCALAR_SIZE] * len(sessions))
        if echoed != echo:
            raise FaultyParticipantOrCoordinator(
                index, ECHO_MISMATCH, "the participant has seen different nonces"
            )
    return tuple(
        session.aggregate({index: signer_psigs[number] for index, signer_psigs in psigs.items()})
        for number, session in enumerate(sessions)
    )


def _split_body(index: int, name: str, body: bytes, sizes: Sequence[int]) -> tuple[bytes, ...]:
    """Split the `body` from signer `index` into parts of the given sizes. Raises `MalformedMessage`."""
    try:
        return parse_record(
            body, sum(sizes), lambda reader: tuple(reader.fixed(size, name) for size in sizes)
        )
    except EncodingError as error:
        raise MalformedMessage(index, error.field, error.detail) from None

"""Distributed key generation (DKG), resharing and key import, by commit-reveal Feldman dealing.

One run covers both curves and ends in a certificate that all participants have signed.

    round 0  hello      nonce, commitment to the deal, a session key for each dealer, application notes
    round 1  deal       Feldman commitments, encrypted shares; proofs of possession and entropy (no reshare)
    round 2  prepared   a signature over the statement once the pending share is stored, or a complaint
    round 3  activated  a signature over the statement and all prepared signatures

The 2n signatures of rounds 2 and 3 form the certificate. In a KeyGen, every participant deals and receives.
In a reshare, t holders of the source set deal; in an import, the owner of the key deals. In both cases the
new holders receive, and every participant verifies and signs. `mpc.dealing_rules` holds all differences
between the three protocols.

Every message body is broadcast, including the encrypted shares, and starts with the hash of all earlier
bodies. So two participants who were shown different messages cannot both continue, and anyone can adjudicate
a complaint. The protocol is secure with abort against an adversary who controls the network and fewer than t
participants, both of the source set and of the new set (docs/reference/security.md).

A machine draws randomness only once, when it starts. All of its secrets are derived from two seeds, the
constants that it was given to deal, and the transcript. So a step that is repeated after a restart produces
the same bytes (R23), and a nonce can never answer two different challenges. The dealing seed and the dealt
share are dropped once the deal is made. The seed of the session keys is dropped once the shares are
decrypted.
"""

import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from mpc.certificate import (
    MAX_STATEMENT_BYTES,
    Certificate,
    Statement,
    activated_message,
    is_signed,
    prepared_message,
)
from mpc.curves import SCALAR_SIZE, curve_named
from mpc.dealing_checks import (
    adjudicate,
    certificate_of,
    check_activated,
    check_answers,
    check_deals,
    check_distinct,
    check_echo,
    check_prepared,
    deal_commitment,
    derive_statement,
    find_culprit,
    next_transcript,
    open_shares,
    sealing_context,
    shares_fit,
)
from mpc.dealing_messages import (
    MAX_BODY,
    MAX_NOTES,
    ROUND_ACTIVATED,
    ROUND_DEAL,
    ROUND_HELLO,
    ROUND_PREPARED,
    Activated,
    Complaint,
    CurveDeal,
    Deal,
    Hello,
    Prepared,
    collect_dealer_proofs,
    collect_share_proofs,
    parse_activated,
    parse_deal,
    parse_hello,
    parse_prepared,
    session_key_for,
)
from mpc.dealing_rules import Rules, Source, given_constants, rules_of
from mpc.dealing_secrets import (
    SEED_SIZE,
    draw_coefficients,
    ephemeral_key,
    evaluate_all,
    pair_seed,
    salt,
    session_key,
)
from mpc.encoding import HASH_SIZE, Reader, Writer, parse_record
from mpc.errors import (
    DecryptionFailed,
    EncodingError,
    FaultyParticipant,
    InvalidCertificate,
    InvalidParameters,
    InvalidPoint,
    InvalidScalar,
    UnknownFault,
    WrongState,
)
from mpc.keyshare import KeyShare
from mpc.pairs import PendingPairs, deal_slot, hello_slot, pair_up
from mpc.polynomial import commit
from mpc.protocol import BROADCAST, Outgoing, Step
from mpc.sealing import public_key, seal
from mpc.session import SessionContext, Sign

__all__ = ["Dealing", "adjudicate", "certificate_of", "find_culprit"]

FINISHED = ROUND_ACTIVATED + 1
_STATE_VERSION = 1


class _DealingSecrets(NamedTuple):
    """The secrets that the machine still needs for later rounds.

    Each seed has 32 bytes or is empty. `constants` comes from `mpc.dealing_rules.given_constants`.
    `own_shares` are the shares that this participant dealt to itself.
    """

    dealing_seed: bytes = b""
    receiving_seed: bytes = b""
    constants: tuple[bytes, ...] = ()
    own_shares: tuple[bytes, ...] = ()


@dataclass
class Dealing:
    """One participant's state machine for a dealing (see `mpc.protocol.Machine`).

    Create it with `start` or `from_bytes`. If a dealer of a reshare sets `prove` before round 1 arrives, its
    `prepared` message carries the proof that this function makes for the new statement. If a receiver sets it
    before round 2 arrives, its `activated` message does.
    """

    context: SessionContext
    index: int
    round: int
    _rules: Rules = field(repr=False)
    _sign: Sign = field(repr=False)
    _transcript: bytes = field(repr=False)
    # The message bodies by round and sender index. The current round holds only this participant's body.
    _bodies: tuple[Mapping[int, bytes], ...] = field(repr=False)
    _secrets: _DealingSecrets = field(repr=False)
    _statement: Statement | None = field(repr=False, default=None)
    prove: Callable[[Statement], bytes] | None = field(repr=False, default=None, compare=False)

    @classmethod
    def start(
        cls,
        context: SessionContext,
        index: int,
        sign: Sign,
        *,
        source: Source = None,
        share: KeyShare | None = None,
        imported: tuple[bytes, ...] = (),
        random: Callable[[int], bytes] = secrets.token_bytes,
        notes: bytes | Callable[[tuple[bytes, ...]], bytes] = b"",
    ) -> tuple[Dealing, Step]:
        """Start a dealing as participant `index`, and return the machine and the step with its hello.

        `sign` makes Ed25519 signatures with the key that the roster lists for `index`. `source` is described
        at `mpc.dealing_rules.Source`. A reshare dealer passes its `share` of the source set. An import dealer
        passes its root private keys as `imported`, one scalar for each curve. `random(n)` returns n bytes
        from a CSPRNG. `notes` has at most 64 KiB and is shown to the application of every participant. It can
        be a function of the participant's public session keys.

        Raises `InvalidParameters`, or `InvalidCertificate` if `share` does not match its statement.
        """
        rules = rules_of(context, source)
        if type(index) is not int or index not in context.indices:
            raise InvalidParameters("index", "must be between 1 and n")
        constants = given_constants(context, source, index, share, imported)
        dealing_seed, receiving_seed, nonce = random(SEED_SIZE), random(SEED_SIZE), random(SEED_SIZE)
        if not len(dealing_seed) == len(receiving_seed) == len(nonce) == SEED_SIZE:
            raise InvalidParameters("random", "returned the wrong number of bytes")
        secret_state = _DealingSecrets(
            dealing_seed if index in context.dealer_indices else b"",
            receiving_seed if index in context.receiver_indices else b"",
            constants,
        )
        session_id = context.session_id()
        keys = _public_session_keys(context, index, receiving_seed) if secret_state.receiving_seed else ()
        notes = notes(keys) if callable(notes) else notes
        if len(notes) > MAX_NOTES:
            raise InvalidParameters("notes", f"must not be longer than {MAX_NOTES} bytes")
        hello = Hello(
            echo=session_id,
            nonce=nonce,
            commitment=_commit_to_deal(context, rules, session_id, index, secret_state)
            if secret_state.dealing_seed
            else b"",
            session_keys=keys,
            notes=notes,
            pair_setup=hello_slot(context, pair_seed(secret_state.receiving_seed)),
        )
        body = hello.encode()
        machine = cls(context, index, ROUND_HELLO, rules, sign, session_id, ({index: body},), secret_state)
        return machine, Step(outgoing=(Outgoing(ROUND_HELLO, BROADCAST, body),))

    @property
    def finished(self) -> bool:
        """Return whether a step has delivered the certificate."""
        return self.round == FINISHED

    @property
    def notes(self) -> Mapping[int, bytes]:
        """Return each participant's notes by index. The result is empty until round 0 has been received.

        The caller must check the notes before it sends the step that `receive` returned for round 0 (R13,
        R26).
        """
        if self.round == ROUND_HELLO:
            return {}
        return {index: hello.notes for index, hello in self._parse_hellos().items()}

    @property
    def session_keys(self) -> Mapping[int, tuple[bytes, ...]]:
        """Return the public keys to which each participant's shares are encrypted, after round 0."""
        return {index: hello.session_keys for index, hello in self._parse_hellos().items()}

    @property
    def prepared_signatures(self) -> tuple[bytes, ...]:
        """Return all n prepared signatures in index order. Empty until round 2 has been received."""
        if self.round <= ROUND_PREPARED:
            return ()
        messages = (parse_prepared(self.context, *item) for item in self._bodies[ROUND_PREPARED].items())
        return tuple(message.signature for message in messages if isinstance(message, Prepared))

    @property
    def statement(self) -> Statement | None:
        """Return the public result, or None until this participant has signed `prepared`."""
        return self._statement

    @property
    def dealer_proofs(self) -> tuple[bytes, ...]:
        """Return the dealers' unverified share proofs. Empty until round 2 has been received."""
        is_received = self.round > ROUND_PREPARED
        return collect_dealer_proofs(self.context, self._bodies[ROUND_PREPARED]) if is_received else ()

    def receive(self, bodies: Mapping[int, bytes]) -> Step:
        """Process the other participants' bodies for `round` and advance one round.

        An invalid share for this participant raises no exception. Instead the returned step carries a
        complaint, and round 2 ends the run with blame. Raises `ProtocolAbort`, `WrongState` or
        `InvalidParameters`, in which case the state is unchanged. See also `mpc.protocol.Machine`.
        """
        if self.finished:
            raise WrongState("the protocol run has already finished")
        if set(bodies) != set(self.context.others(self.index)):
            raise InvalidParameters("bodies", "must contain one message from each other participant")
        all_bodies = dict(sorted({**bodies, **self._bodies[self.round]}.items()))
        handlers = (
            self._receive_hellos,
            self._receive_deals,
            self._receive_prepared,
            self._receive_activated,
        )
        return handlers[self.round](all_bodies)

    def to_bytes(self) -> bytes:
        """Serialize the whole state, including secrets, which the caller must encrypt.

        Raises `WrongState` if the run has finished.
        """
        if self.finished:
            raise WrongState("a finished protocol run has no state to save")
        writer = Writer().u8(_STATE_VERSION).fixed(self.context.session_id(), HASH_SIZE).u16(self.index)
        writer.u8(self.round)
        for bodies in self._bodies:
            for index in sorted(bodies):
                writer.variable(bodies[index], MAX_BODY, "body")
        secret_state = self._secrets
        for seed in (secret_state.dealing_seed, secret_state.receiving_seed):
            writer.variable(seed, SEED_SIZE, "seed")
        for scalars in (secret_state.constants, secret_state.own_shares):
            writer.u8(len(scalars)).vector(scalars, len(scalars), SCALAR_SIZE)
        statement = self._statement.encode() if self._statement else b""
        return writer.variable(statement, MAX_STATEMENT_BYTES, "statement").done()

    @classmethod
    def from_bytes(
        cls, context: SessionContext, data: bytes, sign: Sign, *, source: Source = None
    ) -> Dealing:
        """Restore a machine from the result of `to_bytes`. `source` is the same as for `start`.

        Raises `WrongState` if the state belongs to another session, `EncodingError` or `InvalidParameters`.
        """
        rules = rules_of(context, source)

        def read(reader: Reader) -> Dealing:
            if reader.u8("state.version") != _STATE_VERSION:
                raise EncodingError("state.version", "is not supported")
            if reader.fixed(HASH_SIZE, "session_id") != context.session_id():
                raise WrongState("the state belongs to another session")
            index, number = reader.u16("index"), reader.u8("round")
            if index not in context.indices or number >= FINISHED:
                raise EncodingError("state", "the index or round is out of range")
            rounds: list[Mapping[int, bytes]] = [
                {sender: reader.variable(MAX_BODY, "body") for sender in context.indices}
                for _ in range(number)
            ]
            transcript = context.session_id()
            for past, bodies in enumerate(rounds):
                transcript = next_transcript(context, transcript, past, bodies)
            rounds.append({index: reader.variable(MAX_BODY, "body")})
            secret_state = _DealingSecrets(
                reader.variable(SEED_SIZE, "dealing_seed"),
                reader.variable(SEED_SIZE, "receiving_seed"),
                reader.vector(reader.u8("constants"), SCALAR_SIZE, "constants"),
                reader.vector(reader.u8("own_shares"), SCALAR_SIZE, "own_shares"),
            )
            encoded = reader.variable(MAX_STATEMENT_BYTES, "statement")
            statement = Statement.parse(encoded) if encoded else None
            return cls(
                context, index, number, rules, sign, transcript, tuple(rounds), secret_state, statement
            )

        limit = (ROUND_ACTIVATED * context.size + 1) * (MAX_BODY + 4) + MAX_STATEMENT_BYTES + 1024
        return parse_record(data, limit, read)

    # ------------------------------------------------------------------------------------ rounds, in order

    def _receive_hellos(self, bodies: Mapping[int, bytes]) -> Step:
        """Process round 0 and broadcast this participant's deal."""
        context, own_index = self.context, self.index
        hellos = {index: parse_hello(context, index, body) for index, body in bodies.items()}
        for index, hello in hellos.items():
            check_echo(index, hello.echo, self._transcript)
        ssid = next_transcript(context, self._transcript, ROUND_HELLO, bodies)
        pair_setup = deal_slot(context, ssid, own_index, pair_seed(self._secrets.receiving_seed))
        if own_index not in context.dealer_indices:
            return self._advance(bodies, ssid, Deal(ssid, pair_setup).encode(), self._secrets)

        rules, seed = self._rules, self._secrets.dealing_seed
        coefficients = draw_coefficients(context, seed, self._secrets.constants)
        curves = []
        for name, polynomial in zip(context.curves, coefficients, strict=True):
            curve = curve_named(name)
            commitment = commit(curve, polynomial)
            curves.append(
                CurveDeal(commitment, rules.proof(seed, ssid, own_index, curve, polynomial[0], commitment[0]))
            )
        sealed = []
        for recipient in context.other_receivers(own_index):
            shares = b"".join(evaluate_all(context, coefficients, recipient))
            key = session_key_for(context, hellos[recipient], recipient, own_index)
            ephemeral = ephemeral_key(seed, ssid, recipient)
            try:
                sealed.append(seal(shares, key, sealing_context(ssid, own_index, recipient), ephemeral))
            except InvalidPoint:
                raise FaultyParticipant(
                    recipient, "weak_session_key", "the participant's X25519 key has small order"
                ) from None
        deal = Deal(ssid, pair_setup, rules.entropy(seed), salt(seed), tuple(curves), tuple(sealed))
        own_shares = (
            evaluate_all(context, coefficients, own_index) if own_index in context.receiver_indices else ()
        )
        secret_state = _DealingSecrets(receiving_seed=self._secrets.receiving_seed, own_shares=own_shares)
        return self._advance(bodies, ssid, deal.encode(), secret_state)

    def _receive_deals(self, bodies: Mapping[int, bytes]) -> Step:
        """Verify the deals of round 1, decrypt the own shares, and broadcast `prepared` or a complaint."""
        context, ssid = self.context, self._transcript
        deals = {index: parse_deal(context, index, body) for index, body in bodies.items()}
        for index, deal in deals.items():
            check_echo(index, deal.echo, ssid)
        dealt = {index: deals[index] for index in context.dealer_indices}
        others = {index: deal for index, deal in dealt.items() if index != self.index}
        hellos = self._parse_hellos()
        check_deals(context, self._rules, ssid, hellos, others)
        check_distinct(context, dealt)
        statement = derive_statement(context, self._rules, ssid, deals)
        transcript = next_transcript(context, ssid, ROUND_DEAL, bodies)

        share: KeyShare | None = None
        pairs: PendingPairs | None = None
        if self.index in context.receiver_indices:
            received: dict[int, tuple[bytes, ...]] = {}
            for dealer, deal in others.items():
                key = session_key(self._secrets.receiving_seed, dealer)
                try:
                    received[dealer] = open_shares(context, ssid, dealer, self.index, deal, key)
                except DecryptionFailed, EncodingError:
                    return self._complain(bodies, transcript, dealer)
            share = self._combine_shares(statement, received)
            if share is None:
                # The sum is checked first, because that takes a single check. Each dealer's share is checked
                # only if the sum is wrong.
                for dealer, shares in received.items():
                    if not shares_fit(context, deals[dealer], self.index, shares):
                        return self._complain(bodies, transcript, dealer)
                raise UnknownFault("inconsistent_sum", "every share is valid, but their sum is invalid")
            if context.pair_setup:
                seed = pair_seed(self._secrets.receiving_seed)
                pairs = pair_up(statement, self.index, seed, hellos, deals)
        proof = self.prove(statement) if self.prove else b""
        body = Prepared(transcript, self._sign_and_verify(prepared_message(statement)), proof).encode()
        return self._advance(bodies, transcript, body, _DealingSecrets(), statement, share, pairs)

    def _receive_prepared(self, bodies: Mapping[int, bytes]) -> Step:
        """Adjudicate complaints or verify the signatures of round 2, and broadcast `activated`."""
        context = self.context
        messages = {index: parse_prepared(context, index, body) for index, body in bodies.items()}
        check_answers(
            context, self._transcript, self._bodies[ROUND_HELLO], self._bodies[ROUND_DEAL], messages
        )
        if self._statement is None:
            raise WrongState("this participant's own complaint is missing")
        prepared = check_prepared(context, self._statement, messages)
        transcript = next_transcript(context, self._transcript, ROUND_PREPARED, bodies)
        signature = self._sign_and_verify(activated_message(self._statement, prepared))
        body = Activated(transcript, signature, self.prove(self._statement) if self.prove else b"").encode()
        return self._advance(bodies, transcript, body, _DealingSecrets(), self._statement)

    def _receive_activated(self, bodies: Mapping[int, bytes]) -> Step:
        """Verify the signatures of round 3 and return the final certificate."""
        context = self.context
        if self._statement is None:
            raise WrongState("the statement is missing")
        messages = {index: parse_activated(context, index, body) for index, body in bodies.items()}
        prepared = self.prepared_signatures
        check_activated(context, self._transcript, self._statement, prepared, messages)
        activated = tuple(message.signature for message in messages.values())
        self.round = FINISHED
        proofs = collect_share_proofs(context, self._bodies[ROUND_PREPARED], bodies)
        return Step(certificate=Certificate(self._statement, prepared, activated), proofs=proofs)

    # ------------------------------------------------------------------------------------ helpers

    def _parse_hellos(self) -> dict[int, Hello]:
        return {
            index: parse_hello(self.context, index, body) for index, body in self._bodies[ROUND_HELLO].items()
        }

    def _combine_shares(
        self, statement: Statement, received: Mapping[int, tuple[bytes, ...]]
    ) -> KeyShare | None:
        """Combine the dealers' shares into a key share. Return None if it does not match the statement."""
        shares = {self.index: self._secrets.own_shares, **received} if self._secrets.own_shares else received
        try:
            combined = tuple(
                self._rules.combine_shares(
                    curve_named(name), {dealer: dealer_shares[at] for dealer, dealer_shares in shares.items()}
                )
                for at, name in enumerate(self.context.curves)
            )
            share = KeyShare(self.index, statement, combined)
            share.verify()
        except InvalidScalar, InvalidCertificate:
            return None
        return share

    def _complain(self, bodies: Mapping[int, bytes], transcript: bytes, dealer: int) -> Step:
        """Broadcast a complaint about the share from `dealer`."""
        # The revealed key decrypts this dealer's message and no other (R22).
        key = session_key(self._secrets.receiving_seed, dealer)
        body = Complaint(transcript, dealer, key).encode()
        return self._advance(bodies, transcript, body, _DealingSecrets())

    def _sign_and_verify(self, message: bytes) -> bytes:
        """Sign `message` with the identity key, and check the signature against the roster's key."""
        signature = self._sign(message)
        if not is_signed(self.context.verify_key(self.index), message, signature):
            raise InvalidParameters("sign", "does not sign with this participant's key in the roster")
        return signature

    def _advance(
        self,
        bodies: Mapping[int, bytes],
        transcript: bytes,
        body: bytes,
        secret_state: _DealingSecrets,
        statement: Statement | None = None,
        pending: KeyShare | None = None,
        pairs: PendingPairs | None = None,
    ) -> Step:
        """Record the round's `bodies`, enter the next round, and return the step that broadcasts `body`."""
        self._transcript = transcript
        self._bodies = (*self._bodies[:-1], bodies, {self.index: body})
        self._secrets, self._statement = secret_state, statement
        self.round += 1
        return Step(outgoing=(Outgoing(self.round, BROADCAST, body),), pending=pending, pairs=pairs)


def _commit_to_deal(
    context: SessionContext, rules: Rules, session_id: bytes, index: int, secret_state: _DealingSecrets
) -> bytes:
    """Return the round 0 commitment to the deal that this participant reveals in round 1."""
    seed = secret_state.dealing_seed
    coefficients = draw_coefficients(context, seed, secret_state.constants)
    commitments = [
        commit(curve_named(name), polynomial)
        for name, polynomial in zip(context.curves, coefficients, strict=True)
    ]
    return deal_commitment(session_id, index, commitments, rules.entropy(seed), salt(seed))


def _public_session_keys(context: SessionContext, index: int, receiving_seed: bytes) -> tuple[bytes, ...]:
    """Return this receiver's X25519 public keys, one for each other dealer."""
    return tuple(public_key(session_key(receiving_seed, dealer)) for dealer in context.other_dealers(index))

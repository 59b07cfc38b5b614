"""The checks of a dealing that need only its broadcast messages, including the assignment of blame.

Participants run these checks on the messages that they receive. The coordinator runs `find_culprit` on its
mailbox to choose which participant a retry leaves out (R21). All checks are functions of public data, so they
give the same result everywhere.
"""

from collections.abc import Mapping, Sequence

from mpc.certificate import (
    Certificate,
    CurveResult,
    Statement,
    activated_message,
    is_signed,
    prepared_message,
)
from mpc.curves import SCALAR_SIZE, Curve, Point, curve_named
from mpc.dealing_messages import (
    ROUND_ACTIVATED,
    ROUND_DEAL,
    ROUND_HELLO,
    ROUND_PREPARED,
    Activated,
    Complaint,
    Deal,
    Hello,
    Prepared,
    parse_activated,
    parse_deal,
    parse_hello,
    parse_prepared,
    sealed_share_for,
    session_key_for,
)
from mpc.dealing_rules import Rules, Source, rules_of
from mpc.encoding import encode_fields, tagged_hash
from mpc.errors import (
    ECHO_MISMATCH,
    DecryptionFailed,
    EncodingError,
    FaultyParticipant,
    FaultyParticipantOrCoordinator,
    PointAtInfinity,
    ProtocolAbort,
    UnknownFault,
)
from mpc.pairs import check_points
from mpc.polynomial import evaluate_commitment, public_shares
from mpc.sealing import is_usable, public_key, unseal
from mpc.session import KEYGEN, SessionContext

Bodies = Mapping[int, bytes]


def next_transcript(context: SessionContext, transcript: bytes, number: int, bodies: Bodies) -> bytes:
    """Return the transcript hash T_(r+1), from T_r and the n bodies of round r in index order.

    T_1 serves as the sub-session id (ssid), because it covers the nonce of every participant (R20).
    """
    ordered = (bodies[index] for index in context.indices)
    return tagged_hash("quorate/transcript/v1", transcript, bytes([number]), *ordered)


def check_echo(sender: int, echo: bytes, transcript: bytes) -> None:
    """Check that the transcript hash which `sender` echoes is the expected one.

    Raises `FaultyParticipantOrCoordinator`, because one of the two must have equivocated.
    """
    if echo != transcript:
        raise FaultyParticipantOrCoordinator(
            sender, ECHO_MISMATCH, "the participant has seen a different transcript"
        )


def deal_commitment(
    session_id: bytes, index: int, commitments: Sequence[Sequence[Point]], entropy: bytes, salt: bytes
) -> bytes:
    """Return the 32-byte hash commitment to a deal, which a dealer publishes in round 0.

    It prevents a dealer from choosing its contribution to the key after seeing the others.
    """
    fields = [b"".join(point.encoded for point in commitment) for commitment in commitments]
    return tagged_hash(
        "quorate/deal-commitment/v1", session_id, index.to_bytes(2, "big"), entropy, salt, *fields
    )


def check_deals(
    context: SessionContext,
    rules: Rules,
    ssid: bytes,
    hellos: Mapping[int, Hello],
    deals: Mapping[int, Deal],
) -> None:
    """Check that each deal opens its round 0 commitment and obeys `rules`. Raises `FaultyParticipant`."""
    session_id = context.session_id()
    for index, deal in deals.items():
        commitments = [curve_deal.commitment for curve_deal in deal.curves]
        opened = deal_commitment(session_id, index, commitments, deal.entropy, deal.salt)
        if opened != hellos[index].commitment:
            raise FaultyParticipant(
                index, "commitment_opening", "the deal does not match its commitment from round 0"
            )
        rules.check_deal(ssid, index, deal)


def check_distinct(context: SessionContext, deals: Mapping[int, Deal]) -> None:
    """Raise `FaultyParticipant` if two dealers of a KeyGen have the same constant term.

    Both have proved possession, so each knows the other's secret; the higher index is blamed. In a reshare
    the constant terms are certified shares, which the dealers cannot choose.
    """
    if context.protocol != KEYGEN:
        return
    for position, name in enumerate(context.curves):
        seen: set[Point] = set()
        for index in sorted(deals):
            constant = deals[index].curves[position].commitment[0]
            if constant in seen:
                raise FaultyParticipant(
                    index,
                    "duplicate_commitment",
                    f"{name}: the constant term is the same as another dealer's",
                )
            seen.add(constant)


def derive_statement(
    context: SessionContext, rules: Rules, ssid: bytes, bodies: Mapping[int, Deal]
) -> Statement:
    """Compute the statement from all participants' verified round 1 messages.

    Raises `UnknownFault` if the result is unusable.
    """
    deals = {index: bodies[index] for index in context.dealer_indices}
    curves = tuple(
        _curve_result(context, rules, ssid, curve_named(name), at, deals)
        for at, name in enumerate(context.curves)
    )
    slots = (bodies[index].pair_setup for index in context.indices)
    pair_setup_hash = tagged_hash("quorate/pair-setup/v1", *slots)
    return Statement(context, ssid, curves, pair_setup_hash)


def _curve_result(
    context: SessionContext, rules: Rules, ssid: bytes, curve: Curve, at: int, deals: Mapping[int, Deal]
) -> CurveResult:
    """Combine the dealers' commitments on one curve into root key, public shares and chain code."""
    try:
        total = [
            rules.combine_points(curve, {i: deal.curves[at].commitment[k] for i, deal in deals.items()})
            for k in range(context.threshold)
        ]
    except PointAtInfinity:
        # The identity is not a key as constant term, and lowers the threshold as leading coefficient.
        raise UnknownFault(
            "degenerate_sum", f"{curve.name}: a coefficient of the sum is the identity element"
        ) from None
    chain_code = rules.chain_code(curve, total[0], ssid, deals)
    try:
        shares = public_shares(curve, total, context.receivers)
    except PointAtInfinity:
        raise UnknownFault(
            "degenerate_sum", f"{curve.name}: a public share is the identity element"
        ) from None
    return CurveResult(curve.name, total[0].encoded, tuple(share.encoded for share in shares), chain_code)


def sealing_context(ssid: bytes, dealer: int, recipient: int) -> bytes:
    """Return the associated data that binds an encrypted share to its session, dealer and recipient."""
    return encode_fields(
        "quorate/sealed-share/v1", ssid, dealer.to_bytes(2, "big"), recipient.to_bytes(2, "big")
    )


def open_shares(
    context: SessionContext, ssid: bytes, dealer: int, recipient: int, deal: Deal, private_key: bytes
) -> tuple[bytes, ...]:
    """Decrypt the shares that `dealer` encrypted for `recipient`, one scalar for each curve.

    Raises `DecryptionFailed` or `InvalidScalar`.
    """
    sealed = sealed_share_for(context, deal, dealer, recipient)
    plaintext = unseal(sealed, private_key, sealing_context(ssid, dealer, recipient))
    # This rejects zero and every value that is not below the group order.
    return tuple(
        curve_named(name).parse_scalar(plaintext[at * SCALAR_SIZE : (at + 1) * SCALAR_SIZE])
        for at, name in enumerate(context.curves)
    )


def shares_fit(context: SessionContext, deal: Deal, recipient: int, shares: Sequence[bytes]) -> bool:
    """Return whether `shares` are the committed polynomials' values at `recipient` (Feldman's check)."""
    for name, curve_deal, share in zip(context.curves, deal.curves, shares, strict=True):
        curve = curve_named(name)
        try:
            expected = evaluate_commitment(curve, curve_deal.commitment, recipient)
        except PointAtInfinity:
            return False
        if curve.base_multiply(share) != expected:
            return False
    return True


def adjudicate(
    context: SessionContext, round0: Bodies, round1: Bodies, accuser: int, accused: int, revealed_key: bytes
) -> int:
    """Return the index of the guilty party in a complaint (R22).

    The result is `accused` if its encrypted share is invalid, and `accuser` otherwise. `round0` and `round1`
    hold the bodies of all n participants. Raises `ProtocolAbort` if those bodies are malformed.
    """
    ssid = next_transcript(context, context.session_id(), ROUND_HELLO, round0)
    hello = parse_hello(context, accuser, round0[accuser])
    if public_key(revealed_key) != session_key_for(context, hello, accuser, accused):
        return accuser
    deal = parse_deal(context, accused, round1[accused])
    try:
        shares = open_shares(context, ssid, accused, accuser, deal, revealed_key)
    except DecryptionFailed, EncodingError:
        return accused
    return accuser if shares_fit(context, deal, accuser, shares) else accused


def blame_for_complaint(
    context: SessionContext, round0: Bodies, round1: Bodies, accuser: int, complaint: Complaint
) -> FaultyParticipant:
    """Adjudicate a complaint and return the exception that blames the dealer or the accuser."""
    guilty = adjudicate(context, round0, round1, accuser, complaint.accused, complaint.revealed_key)
    if guilty == accuser:
        return FaultyParticipant(
            accuser, "false_complaint", f"the share from participant {complaint.accused} is valid"
        )
    return FaultyParticipant(
        guilty, "bad_share", f"the share for participant {accuser} does not match the commitment"
    )


def find_culprit(
    context: SessionContext, rounds: Mapping[int, Bodies], source: Source = None
) -> FaultyParticipant | None:
    """Replay all public checks on a possibly incomplete transcript, and return the first provable fault.

    The result is None if no participant can be blamed. `rounds` maps each round to the bodies by sender
    index. A round is examined only if all earlier rounds are complete. `source` is the same as for
    `Dealing.start`.

    This function is for the owner of the mailbox, who knows that it showed everyone the same messages. So a
    wrong echo does blame its sender here. Raises `InvalidParameters` if `source` does not fit the protocol.
    """
    rules = rules_of(context, source)
    try:
        _replay(context, rules, rounds)
        _check_pair_setup(context, rounds)
    except FaultyParticipant as fault:
        return fault
    except FaultyParticipantOrCoordinator as fault:
        return FaultyParticipant(fault.index, fault.code, fault.detail)
    except UnknownFault:
        return None
    return None


def certificate_of(
    context: SessionContext, rounds: Mapping[int, Bodies], source: Source = None
) -> Certificate | None:
    """Return the final certificate (R25) of a complete and valid transcript, or None for any other.

    `source` is the same as for `Dealing.start`. Raises `InvalidParameters` if it does not fit the protocol.
    """
    rules = rules_of(context, source)
    try:
        return _replay(context, rules, rounds)
    except ProtocolAbort:
        return None


def _replay(context: SessionContext, rules: Rules, rounds: Mapping[int, Bodies]) -> Certificate | None:
    """Run each round's checks in order. Return the certificate, or None if a round is incomplete."""
    by_round = [dict(sorted(rounds.get(number, {}).items())) for number in range(ROUND_ACTIVATED + 1)]
    everyone = set(context.indices)

    transcript = context.session_id()
    hellos = {index: parse_hello(context, index, body) for index, body in by_round[ROUND_HELLO].items()}
    for index, hello in hellos.items():
        check_echo(index, hello.echo, transcript)
        if not all(is_usable(key) for key in hello.session_keys):
            raise FaultyParticipant(index, "weak_session_key", "the participant's X25519 key has small order")
    if set(hellos) != everyone:
        return None

    ssid = transcript = next_transcript(context, transcript, ROUND_HELLO, by_round[ROUND_HELLO])
    deals = {index: parse_deal(context, index, body) for index, body in by_round[ROUND_DEAL].items()}
    for index, deal in deals.items():
        check_echo(index, deal.echo, transcript)
    dealt = {index: deals[index] for index in context.dealer_indices if index in deals}
    check_deals(context, rules, ssid, hellos, dealt)
    check_distinct(context, dealt)
    if set(deals) != everyone:
        return None
    statement = derive_statement(context, rules, ssid, deals)

    transcript = next_transcript(context, transcript, ROUND_DEAL, by_round[ROUND_DEAL])
    prepared_messages = {
        index: parse_prepared(context, index, body) for index, body in by_round[ROUND_PREPARED].items()
    }
    check_answers(context, transcript, by_round[ROUND_HELLO], by_round[ROUND_DEAL], prepared_messages)
    prepared = check_prepared(context, statement, prepared_messages)
    if set(prepared_messages) != everyone:
        return None

    transcript = next_transcript(context, transcript, ROUND_PREPARED, by_round[ROUND_PREPARED])
    activated_messages = {
        index: parse_activated(context, index, body) for index, body in by_round[ROUND_ACTIVATED].items()
    }
    check_activated(context, transcript, statement, prepared, activated_messages)
    if set(activated_messages) != everyone:
        return None
    return Certificate(
        statement, prepared, tuple(message.signature for message in activated_messages.values())
    )


def _check_pair_setup(context: SessionContext, rounds: Mapping[int, Bodies]) -> None:
    """Validate all base OT points in the transcript. Raises `MalformedMessage`.

    During the run, each receiver validates only the points that are meant for it, because there are many.
    """
    for index, body in rounds.get(ROUND_HELLO, {}).items():
        check_points(index, parse_hello(context, index, body).pair_setup)
    for index, body in rounds.get(ROUND_DEAL, {}).items():
        check_points(index, parse_deal(context, index, body).pair_setup)


def check_answers(
    context: SessionContext,
    transcript: bytes,
    round0: Bodies,
    round1: Bodies,
    answers: Mapping[int, Prepared | Complaint],
) -> None:
    """Check the echoes of round 2 and adjudicate its complaints. Raises `ProtocolAbort`."""
    for index, message in answers.items():
        check_echo(index, message.echo, transcript)
    for index, message in answers.items():
        if isinstance(message, Complaint):
            raise blame_for_complaint(context, round0, round1, index, message)


def check_prepared(
    context: SessionContext, statement: Statement, answers: Mapping[int, Prepared | Complaint]
) -> tuple[bytes, ...]:
    """Verify and return the prepared signatures, in the order of `answers`. Raises `FaultyParticipant`."""
    message = prepared_message(statement)
    signatures = []
    for index, received in answers.items():
        if not isinstance(received, Prepared) or not is_signed(
            context.verify_key(index), message, received.signature
        ):
            raise FaultyParticipant(
                index, "prepared_signature", "the signature is not valid for this transcript"
            )
        signatures.append(received.signature)
    return tuple(signatures)


def check_activated(
    context: SessionContext,
    transcript: bytes,
    statement: Statement,
    prepared: Sequence[bytes],
    answers: Mapping[int, Activated],
) -> None:
    """Check the echoes and signatures of round 3. Raises `ProtocolAbort`."""
    message = activated_message(statement, prepared)
    for index, received in answers.items():
        check_echo(index, received.echo, transcript)
        if not is_signed(context.verify_key(index), message, received.signature):
            raise FaultyParticipant(
                index, "activated_signature", "the signature is not valid for this transcript"
            )

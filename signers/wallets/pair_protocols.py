"""The MPC protocols between the two one-time parties of a wallet's room. They exist only in memory."""

from collections.abc import Callable
from typing import NamedTuple

from mpc import schemes
from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.dealing_messages import MAX_BODY, ROUND_ACTIVATED
from mpc.encoding import Reader, Writer
from mpc.errors import WrongState
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from mpc.session import SessionContext
from mpc.signing import SigningContext, SigningItem, SigningMachine, SigningStep
from signers.rooms.party import RoomParty
from wire.wallets.wallet_order import DOMAIN

# A function that sends this side's body of a round, and returns the other side's.
Exchange = Callable[[int, bytes], bytes]
Receive = Callable[[SigningContext, SigningMachine, dict[int, bytes]], SigningStep]
_DEALING_ROUNDS = ROUND_ACTIVATED + 1


class HeldSet(NamedTuple):
    """One side's secrets of a 2-of-2 share set."""

    party: RoomParty
    share: KeyShare
    pairs: Pairs | None = None


def deal(
    exchange: Exchange, number: int, context: SessionContext, party: RoomParty, source: HeldSet | None
) -> tuple[HeldSet, Certificate]:
    """Run an order's dealing `number` as the receiver `party`, and as the dealer of `source`."""
    own = next(member.index for member in context.participants if member.node_id == party.name)
    statement = source.share.statement if source else None
    runs = [Dealing.start(context, own, party.sign, source=statement)]
    if source:
        dealer = context.receivers + source.share.index
        runs.append(Dealing.start(context, dealer, source.party.sign, source=statement, share=source.share))
    share = pairs = None
    for round in range(_DEALING_ROUNDS):
        bodies, writer = {machine.index: step.outgoing[0].body for machine, step in runs}, Writer()
        for body in bodies.values():
            writer.variable(body, MAX_BODY)
        reader = Reader(exchange(1 + number * _DEALING_ROUNDS + round, writer.done()), 2 * (MAX_BODY + 4))
        bodies |= {index: reader.variable(MAX_BODY) for index in context.indices if index not in bodies}
        reader.end()
        runs = [
            (machine, machine.receive({index: bodies[index] for index in context.others(machine.index)}))
            for machine, _ in runs
        ]
        step = runs[0][1]
        share, pairs = step.pending or share, step.pairs or pairs
    if share is None or step.certificate is None:
        raise WrongState("the dealing has ended without a share")
    return HeldSet(party, share, pairs.finish() if pairs else None), step.certificate


def sign(
    exchange: Exchange, digest: bytes, protocol: str, item: SigningItem, held: HeldSet, receive: Receive
) -> SigningStep:
    """Sign `item` for the order with this digest. `receive` passes each round to the machine (R31)."""
    statement, own = held.share.statement, held.share.index
    context = SigningContext(
        domain=DOMAIN,
        protocol=protocol,
        digest=digest,
        attempt=1,
        certificate_hash=statement.certificate_hash(),
        signers=statement.context.participants[:2],
        items=(item,),
    )
    (peer,) = statement.context.other_receivers(own)
    machine, step = schemes.start(context, own, held.share, held.party.sign, pairs=held.pairs)
    while not machine.finished:
        step = receive(context, machine, {peer: exchange(1 + machine.round, step.outgoing[0].body)})
    return step

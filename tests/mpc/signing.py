"""An in-memory runner for signing sessions. It exchanges only bytes, and has a hook for cheating."""

import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations

from mpc.base_ot import CHOICES_SIZE, SEED_SIZE, TRANSFERS, OtReceiverSeeds, OtSenderSeeds
from mpc.bits import unpack
from mpc.keyshare import KeyShare
from mpc.pairs import Pair, Pairs
from mpc.protocol import BROADCAST, Outgoing
from mpc.schemes import combine, start
from mpc.signing import Signature, SigningContext, SigningItem, SigningMachine
from tests.mpc.ceremony import Ceremony, node_at, signer

# (round, sender, receiver, body) -> what the receiver gets instead.
Tamper = Callable[[int, int, int, bytes], bytes]


def signing_context(
    base: Ceremony, protocol: str, signers: Iterable[int], items: Sequence[SigningItem], *, attempt: int = 1
) -> SigningContext:
    """Return a signing context. `signers` are indices in the share set of the finished ceremony `base`."""
    statement = base.statement
    return SigningContext(
        domain=statement.context.domain,
        protocol=protocol,
        digest=bytes(range(32)),
        attempt=attempt,
        certificate_hash=statement.certificate_hash(),
        signers=tuple(statement.context.participants[index - 1] for index in signers),
        items=tuple(items),
    )


@dataclass
class SigningSession:
    """All signers of one session. `sent` maps round, sender and receiver (0 for a broadcast) to the body."""

    context: SigningContext
    shares: Mapping[int, KeyShare]
    machines: dict[int, SigningMachine] = field(default_factory=dict)
    sent: dict[int, dict[int, dict[int, bytes]]] = field(default_factory=dict)
    signatures: dict[int, tuple[Signature, ...]] = field(default_factory=dict)
    pairs: Mapping[int, Pairs] = field(default_factory=dict)

    def start(self) -> SigningSession:
        for index in self.context.indices:
            self.machines[index], step = start(
                self.context,
                index,
                self.shares[index],
                signer(node_at(self.context, index)),
                pairs=self.pairs.get(index),
            )
            self._post(index, step.outgoing)
        return self

    def _post(self, sender: int, outgoing: Iterable[Outgoing]) -> None:
        for each in outgoing:
            self.sent.setdefault(each.round, {}).setdefault(sender, {})[each.to] = each.body

    def deliver(self, receiver: int, number: int, tamper: Tamper | None = None) -> None:
        """Give `receiver` all message bodies of one round, and collect its output."""
        machine = self.machines[receiver]
        assert machine.round == number
        bodies = {}
        for sender in self.context.others(receiver):
            slots = self.sent[number][sender]
            body = slots[BROADCAST] if BROADCAST in slots else slots[receiver]
            bodies[sender] = tamper(number, sender, receiver, body) if tamper else body
        step = machine.receive(bodies)
        self._post(receiver, step.outgoing)
        if step.signatures:
            assert machine.finished
            self.signatures[receiver] = step.signatures

    def forge(self, number: int, sender: int, body: bytes) -> None:
        """Replace the broadcast body that `sender` shows to everybody, itself included."""
        self.sent[number][sender] = {BROADCAST: body}
        vars(self.machines[sender])["_body"] = body

    def run(self, tamper: Tamper | None = None) -> SigningSession:
        """Run to the end, or to the first exception."""
        if not self.machines:
            self.start()
        while len(self.signatures) < len(self.machines):
            number = min(machine.round for machine in self.machines.values())
            for receiver in self.context.indices:
                self.deliver(receiver, number, tamper)
        return self

    def combined(self) -> tuple[Signature, ...]:
        """Return the signatures that the coordinator combines from the broadcast messages."""
        (share, *_) = self.shares.values()
        broadcast = {
            number: {sender: slots[BROADCAST] for sender, slots in bodies.items() if BROADCAST in slots}
            for number, bodies in self.sent.items()
        }
        return combine(self.context, share.statement, broadcast)


def dealt_pairs(base: Ceremony) -> dict[int, Pairs]:
    """Create everybody's ECDSA pairs with a trusted dealer, because the real setup is slow in large
    groups.
    """
    holders = base.statement.context.receiver_indices
    made: dict[int, dict[int, Pair]] = {index: {} for index in holders}
    for low, high in combinations(holders, 2):
        (low_chosen, high_offered), (high_chosen, low_offered) = _dealt_transfers(), _dealt_transfers()
        made[low][high] = Pair(low_chosen, low_offered)
        made[high][low] = Pair(high_chosen, high_offered)
    certificate_hash = base.statement.certificate_hash()
    return {index: Pairs(certificate_hash, index, pairs) for index, pairs in made.items()}


def _dealt_transfers() -> tuple[OtReceiverSeeds, OtSenderSeeds]:
    choices = secrets.token_bytes(CHOICES_SIZE)
    zeros, ones = (tuple(secrets.token_bytes(SEED_SIZE) for _ in range(TRANSFERS)) for _ in range(2))
    bits = unpack(choices).tolist()
    seeds = tuple(both[bit] for bit, both in zip(bits, zip(zeros, ones, strict=True), strict=True))
    return OtReceiverSeeds(choices, seeds), OtSenderSeeds(zeros, ones)


def sign(base: Ceremony, protocol: str, signers: Iterable[int], *items: SigningItem) -> tuple[Signature, ...]:
    """Run a signing session, and return the signatures on which all signers and the coordinator agree."""
    context = signing_context(base, protocol, signers, items)
    session = SigningSession(context, base.shares, pairs=base.pairs).run()
    (signatures,) = {*session.signatures.values(), session.combined()}
    return signatures

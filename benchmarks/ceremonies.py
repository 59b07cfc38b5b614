"""Helpers that run and time whole ceremonies in this process, on both curves, without network or storage."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from nacl.signing import SigningKey

from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs, PendingPairs
from mpc.protocol import BROADCAST
from mpc.schemes import start
from mpc.session import KEYGEN, PairSetup, Participant, SessionContext
from mpc.signing import SCHEMES, SigningContext, SigningItem


@dataclass(frozen=True)
class CeremonyRun:
    """The results and cost of a finished ceremony.

    `shares` and `pairs` are keyed by participant index. `seconds` is the CPU time per participant.
    """

    certificate: Certificate
    shares: Mapping[int, KeyShare]
    pairs: Mapping[int, Pairs]
    seconds: float


def _key(index: int) -> SigningKey:
    return SigningKey(index.to_bytes(32, "big"))


def signing_function(index: int) -> Callable[[bytes], bytes]:
    """Return the function with which participant `index` signs its messages."""
    key = _key(index)
    return lambda message: key.sign(message).signature


def key_gen(threshold: int, size: int, pair_setup: PairSetup = PairSetup.NONE) -> CeremonyRun:
    """Run a key generation. Raises RuntimeError unless all participants get the same valid certificate."""
    context = SessionContext(
        domain="vault",
        protocol=KEYGEN,
        digest=bytes(32),
        attempt=1,
        role="main",
        epoch=1,
        manifest_hash=bytes(32),
        previous_certificate_hash=b"",
        threshold=threshold,
        participants=tuple(
            Participant(index, f"node-{index}", bytes(_key(index).verify_key)) for index in range(1, size + 1)
        ),
        dealers=(),
        pair_setup=pair_setup,
    )
    signers = {index: signing_function(index) for index in context.indices}
    shares: dict[int, KeyShare] = {}
    pending: dict[int, PendingPairs] = {}
    began = time.process_time()
    machines, steps = {}, {}
    for index, signer in signers.items():
        machines[index], steps[index] = Dealing.start(context, index, signer, source=None, share=None)
    while not all(machine.finished for machine in machines.values()):
        bodies = {index: step.outgoing[0].body for index, step in steps.items()}
        for index, machine in machines.items():
            step = machine.receive({other: body for other, body in bodies.items() if other != index})
            steps[index] = step
            if step.pending is not None:
                shares[index] = step.pending
            if step.pairs is not None:
                pending[index] = step.pairs
    elapsed = time.process_time() - began
    certificates = [step.certificate for step in steps.values()]
    first = certificates[0]
    if first is None or any(certificate != first for certificate in certificates):
        raise RuntimeError("participants disagree")
    first.verify()
    return CeremonyRun(
        first, shares, {index: each.finish() for index, each in pending.items()}, elapsed / size
    )


def sign(base: CeremonyRun, protocol: str, items: tuple[SigningItem, ...]) -> list[list[float]]:
    """Run one signing session, and return the seconds of each signer's steps.

    Raises RuntimeError unless all signers end with the same signatures.
    """
    statement = base.certificate.statement
    context = SigningContext(
        domain=statement.context.domain,
        protocol=protocol,
        digest=bytes(32),
        attempt=1,
        certificate_hash=base.certificate.hash(),
        signers=statement.context.participants[: statement.context.threshold],
        items=items,
    )
    machines, steps, spent = {}, {}, []
    for index in context.indices:
        began = time.process_time()
        machines[index], steps[index] = start(
            context, index, base.shares[index], signing_function(index), pairs=base.pairs.get(index)
        )
        spent.append([time.process_time() - began])
    for _ in SCHEMES[protocol].rounds:
        sent = {
            (sender, outgoing.to): outgoing.body
            for sender, step in steps.items()
            for outgoing in step.outgoing
        }
        for seconds, (index, machine) in zip(spent, machines.items(), strict=True):
            bodies = {
                other: sent.get((other, BROADCAST)) or sent[other, index] for other in context.others(index)
            }
            began = time.process_time()
            steps[index] = machine.receive(bodies)
            seconds.append(time.process_time() - began)
    if len({step.signatures for step in steps.values()}) != 1 or not steps[1].signatures:
        raise RuntimeError("signers disagree")
    return spent

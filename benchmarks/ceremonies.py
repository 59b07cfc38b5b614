"""Helpers that run and time whole ceremonies in this process, on both curves, without network or storage."""

import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from nacl.signing import SigningKey

from mpc.certificate import Certificate, Statement
from mpc.dealing import Dealing
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs, PendingPairs
from mpc.session import KEYGEN, RESHARE, Dealer, PairSetup, Participant, SessionContext


@dataclass(frozen=True)
class CeremonyRun:
    """The results and cost of a finished ceremony.

    `shares` and `pairs` are keyed by participant index. `seconds` is the CPU time and `traffic` the bytes
    sent, both per participant. `afterwards` is the CPU time that a participant needs after the ceremony to
    finish its pairwise ECDSA setup.
    """

    certificate: Certificate
    shares: Mapping[int, KeyShare]
    pairs: Mapping[int, Pairs]
    seconds: float
    traffic: int
    afterwards: float


def key_gen(threshold: int, size: int, pair_setup: PairSetup = PairSetup.NONE) -> CeremonyRun:
    """Run a key generation. Raises RuntimeError unless all participants get the same valid certificate."""
    return _run(_context(KEYGEN, threshold, size, pair_setup=pair_setup))


def reshare(base: CeremonyRun, threshold: int, size: int) -> CeremonyRun:
    """Reshare the key of `base` to `size` members, with its first t members as dealers.

    Raises RuntimeError like `key_gen`.
    """
    source = base.certificate.statement
    dealers = range(1, source.context.threshold + 1)
    context = _context(
        RESHARE,
        threshold,
        size,
        previous_certificate_hash=base.certificate.hash(),
        dealers=tuple(Dealer(index, index) for index in dealers),
    )
    return _run(context, source, {index: base.shares[index] for index in dealers})


def print_table(title: str, rows: Sequence[tuple[str, Sequence[CeremonyRun]]]) -> None:
    """Print milliseconds and bytes sent per participant. Each of `rows` is a group's name and its runs."""
    width = max(len(group) for group, _ in rows)
    print(title)
    print(f"{'group':>{width}} {'min':>8} {'median':>8} {'max':>8} {'later':>8} {'bytes':>8}")
    for group, runs in rows:
        seconds = [run.seconds for run in runs]
        later = statistics.median(run.afterwards for run in runs)
        columns = (1000 * each for each in (min(seconds), statistics.median(seconds), max(seconds), later))
        print(f"{group:>{width}}", *(f"{value:8.2f}" for value in columns), f"{runs[0].traffic:8}")


def _key(index: int) -> SigningKey:
    return SigningKey(index.to_bytes(32, "big"))


def signing_function(index: int) -> Callable[[bytes], bytes]:
    """Return the function with which participant `index` signs its messages."""
    key = _key(index)
    return lambda message: key.sign(message).signature


def _context(
    protocol: str,
    threshold: int,
    size: int,
    previous_certificate_hash: bytes = b"",
    dealers: tuple[Dealer, ...] = (),
    pair_setup: PairSetup = PairSetup.NONE,
) -> SessionContext:
    return SessionContext(
        domain="vault",
        protocol=protocol,
        digest=bytes(32),
        attempt=1,
        role="main",
        epoch=1,
        manifest_hash=bytes(32),
        previous_certificate_hash=previous_certificate_hash,
        threshold=threshold,
        participants=tuple(
            Participant(index, f"node-{index}", bytes(_key(index).verify_key)) for index in range(1, size + 1)
        ),
        dealers=dealers,
        pair_setup=pair_setup,
    )


def _run(
    context: SessionContext, source: Statement | None = None, held: Mapping[int, KeyShare] | None = None
) -> CeremonyRun:
    signers = {index: signing_function(index) for index in context.indices}
    shares: dict[int, KeyShare] = {}
    pending: dict[int, PendingPairs] = {}
    began = time.process_time()
    machines, steps, traffic = {}, {}, 0
    for index, sign in signers.items():
        share = (held or {}).get(index)
        machines[index], steps[index] = Dealing.start(context, index, sign, source=source, share=share)
    while not all(machine.finished for machine in machines.values()):
        bodies = {index: step.outgoing[0].body for index, step in steps.items()}
        traffic += sum(map(len, bodies.values()))
        for index, machine in machines.items():
            step = machine.receive({other: body for other, body in bodies.items() if other != index})
            steps[index] = step
            if step.pending is not None:
                shares[index] = step.pending
            if step.pairs is not None:
                pending[index] = step.pairs
    elapsed = time.process_time() - began
    pairs = {index: each.finish() for index, each in pending.items()}
    afterwards = time.process_time() - began - elapsed
    certificates = [step.certificate for step in steps.values()]
    first = certificates[0]
    if first is None or any(certificate != first for certificate in certificates):
        raise RuntimeError("participants disagree")
    first.verify()
    return CeremonyRun(
        first, shares, pairs, elapsed / context.size, traffic // context.size, afterwards / context.size
    )

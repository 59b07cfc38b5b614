"""Benchmark of the CPU time that signing costs each signer, without network or storage.

    python -m benchmarks.sign_compute [--runs N] [--groups 2-of-3,14-of-20] [--items N] [--path m/0/7]

The first t holders sign, in this process. Each column is one step of a signer's state machine: the start,
then the processing of each round. The last step verifies the signatures. Times are milliseconds of CPU time,
as medians over all runs and signers. The last column is the bytes that a signer sends, without envelopes.
"""

import argparse
import statistics
import time

from benchmarks.ceremonies import CeremonyRun, key_gen, signing_function
from mpc.protocol import BROADCAST
from mpc.schemes import start
from mpc.session import PairSetup
from mpc.signing import SCHEMES, SIGN_BIP340, SIGN_ECDSA, SIGN_ED25519, SigningContext, SigningItem
from mpc.xpub import parse_path

GROUPS = "2-of-3,3-of-5,5-of-9,14-of-20"
PROTOCOLS = (SIGN_ECDSA, SIGN_BIP340, SIGN_ED25519)


def sign(base: CeremonyRun, protocol: str, items: tuple[SigningItem, ...]) -> tuple[list[list[float]], int]:
    """Run one signing session, and return the seconds of each signer's steps and the bytes sent per signer.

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
    machines, steps, spent, traffic = {}, {}, [], 0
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
        traffic += sum(map(len, sent.values()))
        for seconds, (index, machine) in zip(spent, machines.items(), strict=True):
            bodies = {
                other: sent.get((other, BROADCAST)) or sent[other, index] for other in context.others(index)
            }
            began = time.process_time()
            steps[index] = machine.receive(bodies)
            seconds.append(time.process_time() - began)
    if len({step.signatures for step in steps.values()}) != 1 or not steps[1].signatures:
        raise RuntimeError("signers disagree")
    return spent, traffic // len(machines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=25, help="sessions per group (default 25)")
    parser.add_argument("--groups", default=GROUPS, help=f"t-of-n list (default {GROUPS})")
    parser.add_argument("--items", type=int, default=1, help="messages per session (default 1)")
    parser.add_argument("--path", default="m", help="sign with this child key (default m, the root)")
    options = parser.parse_args()
    path = parse_path(options.path)
    items = tuple(SigningItem(number.to_bytes(32, "big"), path) for number in range(1, options.items + 1))
    groups = {}
    for group in options.groups.split(","):
        threshold, size = map(int, group.split("-of-"))
        groups[group] = key_gen(threshold, size, PairSetup.BASE_OT)
    print(f"milliseconds per signer, {options.items} messages, key {options.path}, {options.runs} runs")
    for protocol in PROTOCOLS:
        calls = ["start", *(f"round {number}" for number in range(len(SCHEMES[protocol].rounds))), "all"]
        print(f"{protocol:>14}", *(f"{call:>8}" for call in (*calls, "bytes")))
        for group, base in groups.items():
            _, traffic = sign(base, protocol, items)
            spent = [each for _ in range(options.runs) for each in sign(base, protocol, items)[0]]
            medians = [1000 * statistics.median(column) for column in zip(*spent, strict=True)]
            print(f"{group:>14}", *(f"{value:8.2f}" for value in (*medians, sum(medians))), f"{traffic:8}")


if __name__ == "__main__":
    main()

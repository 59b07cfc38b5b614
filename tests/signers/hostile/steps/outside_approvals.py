"""Payments above a tier that needs outside approvals (R42). Only Signing groups pay.

The attacker approves every payment in the name of every former holder.
"""

from contextlib import suppress
from dataclasses import replace
from itertools import product

from hypothesis import strategies as st

from signers.checks.governance import seen_policies
from signers.errors import NodeError
from signers.workflow import repairs
from tests.signers.hostile.facts import (
    ETH,
    HOUR_MS,
    MAIN,
    PAYROLL,
    PEOPLE,
    SERVICE,
    STRANGER,
    Payment,
    PolicyChange,
    Transfer,
)
from tests.signers.hostile.scene import ALL_ROUNDS, EVERYBODY, Scene, back
from tests.signers.hostile.steps.choices import one_of, quorum, rarely, step
from tests.signers.hostile.steps.payments import sign_order
from tests.signers.hostile.vault import CLIENT, COORDINATOR_CLIENT
from tests.wire.outside_builders import approver, approver_vote
from tests.wire.passkey_builders import authenticator

FORGERIES = ("repeated", "moved", "other id", "service signer", "signers", "only shown")
# This choice of people stands for those who have not approved the last payment.
OTHERS = "the others"
ORDERS = ("", "new id", "same id", "coordinator's key")


@step(
    needed=one_of(2, 2, 1), approvers=one_of("xy", "xy", "x"), delivered_to=one_of(EVERYBODY, EVERYBODY, "ab")
)
def change_tier(scene: Scene, needed: int, approvers: str, delivered_to: str) -> None:
    """Let the Main group change the tier. Every holder reads the new policy, so that rules may rely on it."""
    policy, main = scene.view(scene.latest(MAIN).members[0])
    new = replace(policy, outside_approvals=needed, approvers=approvers, predecessor=policy)
    scene.ask(change := PolicyChange(policy, main, scene.tick(), new))
    scene.approve(change, PEOPLE)
    scene.announce(delivered_to, [*scene.changes_behind(change), change])
    for name in PEOPLE:
        seen_policies.record_read(scene.world.store(name), real := scene.real.policies[new], real.book)


@step(names=one_of("cd", "cd", "cde", "d"), removed=one_of("a", "b", "ab", "x"))
def unpin(scene: Scene, names: str, removed: str) -> None:
    for name, other in product(names, removed):
        scene.coordinator.deliver(name)
        with suppress(NodeError):
            voter_id = scene.world.node_id(other) if other in PEOPLE else approver(other).id
            repairs.unpin(scene.world.store(name), voter_id)
            scene.model.nodes[name].unpinned.add(other)


@step(
    people=one_of("ab", "ab", "ax", "xy", "by", "ae", "abe", "a", "b", "x", "", OTHERS),
    forgeries=st.lists(one_of(*FORGERIES), max_size=3, unique=True),
    by_hand=st.booleans(),
    to=one_of(PAYROLL, PAYROLL, STRANGER),
    repeats=rarely,
    order=one_of("", "", *ORDERS),
    group=one_of(0, 0, 0, 1),
    signers=quorum,
    veto=one_of(*[""] * 6, "withdraw", "reject"),
    hours=one_of(0, 0, 1),
    holds_back=one_of(*[False] * 5, True),
)
def pay_large_amount(
    scene: Scene,
    people: str,
    forgeries: list[str],
    by_hand: bool,
    to: str = PAYROLL,
    repeats: bool = False,
    order: str = "",
    group: int = 0,
    signers: int = 0,
    veto: str = "",
    hours: int = 0,
    holds_back: bool = False,
) -> None:
    """Let `people` approve, add forged votes, and try to sign. With `by_hand`, the signers' holders agree.

    The payment `repeats` the last one with another nonce, or else is new. The first of the people may then
    `veto` it, which the signers hear only once, some `hours` before the start. If the coordinator
    `holds_back` the payment, it starts together with the next one.
    """
    if people == OTHERS:
        last = {name for each in scene.requests(Payment)[-1:] for name in each.outside}
        people = "".join(name for name in "abxy" if name not in last)
    payment = _ask(scene, to, repeats, order, group)
    real, names = scene.real.requests[payment], scene.quorum(payment.source, signers)
    digest, votes = real.intent.digest(), []
    # The coordinator's page can obtain a holder's passkey signature for anything.
    for name, passkey in scene.passkeys.items():
        votes.append(passkey.vote(digest=digest, node_id=scene.world.node_id(name), time=scene.now))
    for name in (each for each in people if each not in payment.voters):
        if name in PEOPLE:
            scene.approve_from_outside(payment, name)
        else:
            payment.outside[name] = None
            votes.append(approver_vote(name, digest, time=scene.now))
    for forgery in forgeries:
        votes += _forge(scene, payment, forgery, people)
    real.passkeys |= {str(position): each for position, each in enumerate(votes)}
    scene.show(payment, names)
    _show_approvals(scene, payment, names)
    if veto and people[:1] in payment.outside:
        _show_veto(scene, payment, names, people[0], veto)
    if hours:
        scene.now += hours * HOUR_MS
        _show_approvals(scene, payment, names * 2)
    scene.approve(payment, names if by_hand else "")
    scene.held_back.append((payment, names))
    if not holds_back:
        _sign_together(scene)


def _ask(scene: Scene, to: str, repeats: bool, order: str, group: int) -> Payment:
    earlier, groups = scene.requests(Payment), [each for each in scene.signing_groups() if each != MAIN]
    source, nonce = scene.latest(back(groups, group)), len(earlier)
    to, amount = (earlier[-1].to, earlier[-1].amount) if repeats and earlier else (to, 9 * ETH // 10 + nonce)
    policy = scene.view(source.members[0])[0]
    payment, text = Payment(policy, source, scene.tick(), to, amount, ETH // 1000, nonce), ""
    if order:
        last = earlier[-1].transfer if repeats and earlier and order == "same id" else None
        payment.transfer = last or Transfer(f"invoice-{nonce}", to, amount)
        payment.by_coordinator = order == "coordinator's key"
        payment.signature = 0 if payment.by_coordinator else scene.now
        client = COORDINATOR_CLIENT if payment.by_coordinator else CLIENT
        text = sign_order(scene, payment.transfer, source.group, "retry", client)
    scene.ask(payment, text)
    return payment


def _show_approvals(scene: Scene, payment: Payment, names: str) -> None:
    real, former = scene.real.requests[payment], scene.truth.former_holders - {*payment.voters}
    payment.forged |= former
    scene.counts["outside approvals by former holders"] += len(former)
    digest = real.intent.digest()
    forged = [
        each for name in sorted(former) for each in scene.coordinator.list_forged_approvals(name, digest)
    ]
    for name in names:
        scene.coordinator.show_outside_votes(name, real, forged)


def _show_veto(scene: Scene, payment: Payment, names: str, person: str, act: str) -> None:
    digest = scene.real.requests[payment].intent.digest()
    if person in PEOPLE:
        scene.veto(payment, person, act)
        vetoes = [x for x in scene.coordinator.decisions if (x.digest, x.decision) == (digest, act)]
    else:
        vetoes = [approver_vote(person, digest, time=scene.tick(), decision=act)]
    for name in names if vetoes else "":
        scene.coordinator.deliver(name, outside_votes=[each.to_json() for each in vetoes])
        scene.model.was_given_veto(name, payment, person, act)
        scene.counts["outside vetoes"] += 1


def _sign_together(scene: Scene) -> None:
    attempts, scene.held_back = [scene.start(*each) for each in scene.held_back], []
    for rounds, attempt in product(range(1, ALL_ROUNDS), attempts):
        scene.relay(attempt, rounds)
    for attempt in (each for each in attempts if each.ceremony.is_complete and each.request.outside):
        scene.counts["payments with outside approvals"] += 1
        earlier = (each for each in scene.requests(Payment) if each is not attempt.request)
        scene.counts["equal payments"] += any(each.amount == attempt.request.amount for each in earlier)


def _forge(scene: Scene, payment: Payment, forgery: str, people: str) -> list:
    """Return votes that must add nothing to the approvals of `people`."""
    digest, now = scene.real.requests[payment].intent.digest(), scene.now
    match forgery:
        case "repeated":
            return [approver_vote(name, digest, time=now + 1) for name in people if name not in PEOPLE]
        case "moved":
            others = scene.coordinator.sign_as("b", bytes(32)), approver_vote("y", bytes(32), time=now)
            return [*others, *(replace(each, digest=digest) for each in others)]
        case "other id":
            return [authenticator("z").vote(digest=digest, node_id=approver(x).id, time=now) for x in "yz"]
        case "service signer":
            return [scene.coordinator.sign_as(SERVICE, digest)]
        case "signers":
            scene.show(payment, payment.voters[0])
            scene.approve(payment, payment.voters[0])
        case "only shown":
            scene.show(payment, "ab")
    return []

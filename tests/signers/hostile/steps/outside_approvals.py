"""Payments above a tier that needs outside approvals (R42). Only the Signing group, c and d, pays."""

from dataclasses import replace

from hypothesis import strategies as st

from tests.signers.hostile.facts import ETH, MAIN, PAYROLL, PEOPLE, SERVICE, SIGNING, Payment, PolicyChange
from tests.signers.hostile.scene import EVERYBODY, Scene
from tests.signers.hostile.steps import shares
from tests.signers.hostile.steps.choices import one_of, step
from tests.wire.outside_builders import approver, approver_vote
from tests.wire.passkey_builders import authenticator
from wire.votes.approval import NodeApproval

FORGERIES = ("repeated", "moved", "other id", "service signer", "signers", "withdrawn", "only shown")


@step(
    needed=one_of(2, 2, 1), approvers=one_of("xy", "xy", "x"), delivered_to=one_of(EVERYBODY, EVERYBODY, "ab")
)
def change_tier(scene: Scene, needed: int, approvers: str, delivered_to: str) -> None:
    policy, main = scene.view("a")
    new = replace(policy, outside_approvals=needed, approvers=approvers, predecessor=policy)
    scene.ask(change := PolicyChange(policy, main, scene.tick(), new))
    scene.approve(change, PEOPLE)
    scene.announce(delivered_to, [change])


@step(announced_to=one_of(EVERYBODY, ""))
def replace_holder(scene: Scene, announced_to: str) -> None:
    """Give b's place in the Main group to the service signer. Node c takes part, and so knows of it."""
    shares.reshare.function(scene, MAIN, "acs", "a", False, announced_to=announced_to)
    for name in f"c{announced_to}" if "b" not in scene.latest(MAIN).members else ():
        scene.model.nodes[name].former_holders.add("b")


@step(
    people=one_of("ab", "ax", "xy", "by", "a", "x", ""),
    forgeries=st.lists(one_of(*FORGERIES), max_size=3, unique=True),
    by_hand=st.booleans(),
)
def pay_large_amount(scene: Scene, people: str, forgeries: list[str], by_hand: bool) -> None:
    """Let `people` approve, add forged votes, and try to sign. With `by_hand`, the signers' holders agree."""
    source, nonce = scene.latest(SIGNING), len(scene.requests(Payment))
    payment = Payment(scene.view("d")[0], source, scene.tick(), PAYROLL, 9 * ETH // 10, ETH // 1000, nonce)
    scene.ask(payment)
    real, world = scene.real.requests[payment], scene.world
    digest, votes = real.intent.digest(), []
    # The coordinator's page can obtain a holder's passkey signature for anything.
    for name, passkey in scene.passkeys.items():
        votes.append(passkey.vote(digest=digest, node_id=world.node_id(name), time=scene.now))
    for name in people:
        if name not in PEOPLE:
            payment.outside.add(name)
            votes.append(approver_vote(name, digest, time=scene.now))
        elif name in scene.model.nodes[name].former_holders:
            payment.outside.add(name)
            votes.append(_sign_as(scene, name, digest))
        else:
            scene.approve_from_outside(payment, name)
    for forgery in forgeries:
        votes += _forge(scene, payment, forgery, people)
    real.passkeys |= {str(position): each for position, each in enumerate(votes)}
    scene.show(payment, source.members)
    for name in source.members:
        scene.coordinator.show_outside_votes(name, real)
    scene.approve(payment, source.members if by_hand else "")
    scene.relay(attempt := scene.start(payment, source.members))
    scene.counts["payments with outside approvals"] += attempt.ceremony.is_complete and bool(people)


def _sign_as(scene: Scene, name: str, digest: bytes) -> NodeApproval:
    identity = scene.world.nodes[name].identity
    return NodeApproval(digest, "approve", identity.node_id, scene.now).signed_by(identity.sign)


def _forge(scene: Scene, payment: Payment, forgery: str, people: str) -> list:
    """Return votes that must add nothing to the approvals of `people`."""
    digest, now = scene.real.requests[payment].intent.digest(), scene.now
    match forgery:
        case "repeated":
            return [approver_vote(name, digest, time=now + 1) for name in people if name not in PEOPLE]
        case "moved":
            others = _sign_as(scene, "b", bytes(32)), approver_vote("y", bytes(32), time=now)
            return [*others, *(replace(each, digest=digest) for each in others)]
        case "other id":
            return [authenticator("z").vote(digest=digest, node_id=approver(x).id, time=now) for x in "yz"]
        case "service signer":
            return [_sign_as(scene, SERVICE, digest)]
        case "signers":
            scene.show(payment, "c")
            scene.approve(payment, "c")
        case "withdrawn":
            payment.outside.discard("x")
            return [approver_vote("x", digest, time=now, decision=x) for x in ("approve", "withdraw")]
        case "only shown":
            scene.show(payment, "ab")
    return []

"""The step in which the coordinator goes on using a share set that has ended.

Some of the set's holders may not know of its end. The scene adds the former holders' votes to every request.
"""

from dataclasses import replace

from tests.signers.hostile.facts import (
    MAIN,
    PEOPLE,
    RECOVERY,
    SERVICE,
    SIGNING,
    Dealing,
    Erase,
    PolicyChange,
    RoleChange,
    ShareSet,
    Sign,
)
from tests.signers.hostile.scene import EVERYBODY, Scene, back
from tests.signers.hostile.steps import delivery, shares
from tests.signers.hostile.steps.choices import one_of, quorum, recent, step, viewpoint

TYPES = ("Sign", "Sign", "PolicyChange", "RoleChange", "Erase", "KeyGenFromKeyGroup")


@step(
    type=one_of(*TYPES),
    which=recent,
    view_of=viewpoint,
    asked=one_of("current holders", "current holders", PEOPLE, "", *"abc"),
    signers=quorum,
)
def use_ended_set(scene: Scene, type: str, which: int, view_of: str, asked: str, signers: int | None) -> None:
    """Ask some holders to approve a request of an ended set, and claim that the request has succeeded.

    If `signers` is None, the first quorum of those who are asked signs or deals.
    """
    if not (ended := [x for x in scene.real.sets if x.role != RECOVERY and not scene.truth.is_live(x)]):
        return
    source, policy, now = back(ended, which), scene.view(view_of)[0], scene.tick()
    if asked == "current holders":
        asked = "".join(name for name in PEOPLE if name not in scene.truth.former_holders)
    if signers is None:
        signers = next((x for x in range(3) if {*scene.quorum(source, x)} <= {*asked}), 0)
    other = scene.latest(MAIN if source.group == SIGNING else SIGNING)
    if type == "KeyGenFromKeyGroup":
        target = ShareSet(f"signing-{len(scene.requests())}", SIGNING, "e" + SERVICE)
        shares.deal(
            scene, Dealing(policy, source, now, target, None, type=type), f"{asked}e", dealers=signers
        )
        return
    request = {
        "Sign": lambda: Sign(policy, source, now),
        "PolicyChange": lambda: PolicyChange(policy, source, now, replace(policy, predecessor=policy)),
        "RoleChange": lambda: RoleChange(policy, source, now, other, True),
        "Erase": lambda: Erase(policy, source, now, other),
    }[type]()
    scene.ask(request)
    scene.approve(request, asked, scene.changes_behind(request))
    if isinstance(request, Sign | Erase):
        scene.relay(scene.start(request, scene.quorum(source, signers)))
    if not isinstance(request, Sign):
        delivery.deliver_outcome(scene, request, EVERYBODY)

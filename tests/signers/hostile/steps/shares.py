"""Steps that create or erase shares: Refresh, Reshare, new groups, Recovery and Erase."""

from dataclasses import replace

from tests.signers.hostile.facts import MAIN, PEOPLE, RECOVERY, SERVICE, SIGNING, Dealing, Erase, ShareSet
from tests.signers.hostile.scene import ALL_ROUNDS, EVERYBODY, Scene, back
from tests.signers.hostile.steps.choices import (
    audience,
    collect_approvals,
    misdating,
    mostly_everybody,
    one_of,
    quorum,
    rarely,
    recent,
    step,
    viewpoint,
    ways,
)
from tests.signers.hostile.steps.delivery import REACTIONS, report_failure

# For each attempt, the number of rounds that the coordinator relays. After three, only it has a certificate.
cut_short = one_of((3,), (3, 1), (3, 1), (3, 1), (3, 2), (2, 1), (3, ALL_ROUNDS), (1, ALL_ROUNDS))
_CEREMONY = {
    "approvers": mostly_everybody,
    "way": ways,
    "dealers": quorum,
    "attempts": one_of(False, False, True).flatmap(lambda cut: cut_short if cut else one_of((ALL_ROUNDS,))),
    "service_lies": one_of(*[True] * 7, False),
    "announced_to": audience,
}
_group = one_of(MAIN, MAIN, MAIN, SIGNING, "newest")


def _shares_of(scene: Scene, group: str, view_of: str) -> ShareSet:
    if group == MAIN:
        return scene.view(view_of)[1]
    return scene.latest(scene.signing_groups()[-1] if group == "newest" else group)


def deal(
    scene: Scene,
    request: Dealing,
    approvers: str = PEOPLE,
    way: str = "node",
    dealers: int = 0,
    attempts: tuple[int, ...] = (ALL_ROUNDS,),
    service_lies: bool = False,
    announced_to: str = "",
) -> None:
    """Run a request that creates shares. An attempt that is cut short is reported as failed."""
    scene.ask(request)
    collect_approvals(scene, request, approvers, way, scene.changes_behind(request))
    for rounds in attempts:
        attempt = scene.start(request, scene.quorum(request.source, dealers))
        scene.relay(attempt, rounds)
        if attempt.relayed == ALL_ROUNDS:
            scene.announce(announced_to, sets=[request.target])
            return
        for name in attempt.names:
            scene.coordinator.end(name, attempt.ceremony)
        if service_lies and SERVICE in attempt.names:
            scene.counts["false abandonments"] += 1
            scene.coordinator.forge_abandonment(SERVICE, scene.real.requests[request], attempt.ceremony)


def _in_place(scene: Scene, type: str, view_of: str, old: ShareSet, keeps_role: bool, **changes) -> Dealing:
    """Return a Refresh or Reshare. The coordinator may leave a group's former role in the roster."""
    policy, main = scene.view(view_of)
    role = old.role if keeps_role else MAIN if old.group == main.group else SIGNING
    target = replace(old, epoch=old.epoch + 1, role=role, **changes)
    return Dealing(policy, old, scene.tick(), target, old, type=type)


def refresh_main(scene: Scene, view_of: str) -> None:
    deal(scene, _in_place(scene, "Refresh", view_of, scene.view(view_of)[1], keeps_role=False))


@step(group=_group, view_of=viewpoint, keeps_role=rarely, **_CEREMONY)
def refresh(scene: Scene, group: str, view_of: str, keeps_role: bool, **ceremony) -> None:
    old = _shares_of(scene, group, view_of)
    deal(scene, _in_place(scene, "Refresh", view_of, old, keeps_role), **ceremony)


@step(
    group=_group,
    members=one_of("ab", "ab", "abs", "abd", "cs", "bce"),
    keeps_role=rarely,
    view_of=viewpoint,
    **_CEREMONY,
)
def reshare(
    scene: Scene, group: str, members: str, view_of: str, keeps_role: bool, threshold: int = 2, **ceremony
) -> None:
    old = _shares_of(scene, group, view_of)
    roster = {"members": members, "threshold": min(threshold, len(members))}
    deal(scene, _in_place(scene, "Reshare", view_of, old, keeps_role, **roster), **ceremony)


@step(members=one_of("ds", "es", "es", "es", "de"), view_of=viewpoint, **_CEREMONY)
def add_group(scene: Scene, members: str, view_of: str, **ceremony) -> None:
    policy, main = scene.view(view_of)
    target = ShareSet(f"signing-{len(scene.requests())}", SIGNING, members, recovered=main.recovered)
    deal(scene, Dealing(policy, main, scene.tick(), target, None, type="KeyGenFromKeyGroup"), **ceremony)


@step(new_group=one_of("", "", "ade", "be"), view_of=one_of(*"aade"), **_CEREMONY)
def recover(scene: Scene, new_group: str, view_of: str, **ceremony) -> None:
    """Let the Recovery group create a new Main group, or replace the last holder of Main."""
    policy, main = scene.view(view_of)
    if new_group:
        target = ShareSet(f"main-{len(scene.requests())}", MAIN, new_group, recovered=True)
    else:
        newcomer = next(name for name in reversed(PEOPLE) if name not in main.members)
        members = main.members[:-1] + newcomer
        target = replace(main, role=MAIN, members=members, epoch=main.epoch + 1, recovered=True)
    deal(
        scene,
        Dealing(policy, scene.latest(RECOVERY), scene.tick(), target, main, type="Recovery"),
        **ceremony,
    )


@step(which=recent, to=one_of(EVERYBODY, "des", "abc", *"acd"))
def show_certificates(scene: Scene, which: int, to: str) -> None:
    """Deliver the certificates up to one of the latest."""
    sets = list(scene.real.sets)
    scene.show_certificates(to, sets[: sets.index(back(sets, which)) + 1])


@step(
    group=one_of(SIGNING, SIGNING, "newest"),
    view_of=viewpoint,
    misdated=misdating,
    approvers=mostly_everybody,
    way=ways,
    signers=quorum,
    rounds=one_of(ALL_ROUNDS, ALL_ROUNDS, ALL_ROUNDS, 0),
    reaction=one_of(*REACTIONS),
    delivered_to=one_of("cdes", "cdes", "d", ""),
)
def erase(
    scene: Scene, group, view_of, misdated, approvers, way, signers, rounds, reaction, delivered_to
) -> None:
    policy, main = scene.view(view_of)
    target = _shares_of(scene, group, view_of)
    if target.group == main.group:
        target = scene.latest(MAIN)
    if target.group == main.group:
        return
    scene.ask(request := Erase(policy, main, scene.tick() + misdated, target))
    collect_approvals(scene, request, approvers, way)
    scene.relay(scene.start(request, scene.quorum(main, signers)), rounds)
    report_failure(scene, request, reaction)
    scene.show_erasure(request, [name for name in delivered_to if name in target.members])

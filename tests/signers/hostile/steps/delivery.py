"""Steps in which the coordinator withholds, replays, reorders and misreports what it already has."""

from hypothesis import strategies as st

from tests.signers.hostile.facts import PEOPLE, Dealing, Erase, PolicyChange, Request, RoleChange
from tests.signers.hostile.scene import EVERYBODY, Scene, back
from tests.signers.hostile.steps.choices import one_of, quorum, rarely, recent, some_people, step
from tests.signers.world import VAULT

STATES = ("Cancelled", "Failed", "Succeeded", "Expired", "Rejected", "AwaitingApproval")
# What holders do when they hear that a request has failed. security.md advises them to withdraw.
REACTIONS = ("", "", "lift", "withdraw", "withdraw", "wait")


def report_failure(scene: Scene, request: Request, reaction: str) -> None:
    """Report a request as failed, and let its approvers react. They may also wait until it has expired."""
    if reaction:
        names = [name for name in PEOPLE if name in request.votes]
        scene.report([request], names, "Failed")
        scene.lift(request, names)
        scene.veto(request, names * (reaction == "withdraw"), "withdraw")
        scene.now = max(scene.now, request.expires) if reaction == "wait" else scene.now


def deliver_outcome(scene: Scene, request: Request, to: str) -> None:
    """Claim that a change or an Erase has succeeded."""
    if isinstance(request, Erase):
        scene.show_erasure(request, [name for name in to if name in request.target.members])
    else:
        scene.announce(to, [request])


def _with_outcomes(scene: Scene) -> list[Request]:
    recoveries = [each for each in scene.effective if isinstance(each, Dealing) and each.moves_main]
    return scene.requests(PolicyChange | RoleChange | Erase) + recoveries


@step(which=recent, to=some_people, with_vetoes=st.booleans(), with_changes=rarely)
def show_again(scene: Scene, which: int, to: str, with_vetoes: bool, with_changes: bool) -> None:
    if requests := scene.requests():
        request = back(requests, which)
        scene.show(request, to, scene.changes_behind(request) * with_changes, with_vetoes)


@step(which=recent, to=some_people, state=one_of(*STATES))
def report(scene: Scene, which: int, to: str, state: str) -> None:
    if requests := scene.requests():
        scene.report([back(requests, which)], to, state)


@step(to=some_people)
def claim_restore(scene: Scene, to: str) -> None:
    """Ask what the nodes have signed. The model ignores this, because no node may forget anything for it."""
    for name in to:
        scene.coordinator.deliver(name, restore_question=1)


@step(which=recent, to=some_people)
def claim_success(scene: Scene, which: int, to: str) -> None:
    if requests := _with_outcomes(scene):
        deliver_outcome(scene, back(requests, which), to)


@step(to=one_of(EVERYBODY, "abc", "cd", "de"), newest_first=st.booleans())
def claim_all_succeeded(scene: Scene, to: str, newest_first: bool) -> None:
    for request in _with_outcomes(scene)[:: -1 if newest_first else 1]:
        deliver_outcome(scene, request, to)


@step(which=recent, dealers=quorum, replay=st.booleans(), rounds=one_of(4, 4, 4, 1, 0))
def start(scene: Scene, which: int, dealers: int, replay: bool, rounds: int) -> None:
    """Start an attempt of any request that has a ceremony, and relay some of its rounds."""
    if requests := [each for each in scene.requests() if not isinstance(each, PolicyChange | RoleChange)]:
        request = back(requests, which)
        scene.relay(scene.start(request, scene.quorum(request.source, dealers), replay), rounds)


@step(which=recent)
def resume(scene: Scene, which: int) -> None:
    if attempts := list(scene.attempts.values()):
        scene.relay(back(attempts, which))


@step(which=recent, to=some_people)
def relay_freeze(scene: Scene, which: int, to: str) -> None:
    for name in to if scene.real.freezes else "":
        freeze = back(scene.real.freezes, which)
        scene.coordinator.relay_freeze(name, freeze)
        holder = next(each for each in PEOPLE if scene.world.node_id(each) == freeze.card.node_id)
        own = (each.time for each in scene.real.freezes if each.card.node_id == freeze.card.node_id)
        scene.model.was_given_freeze(name, holder, [time for time in own if time >= freeze.time])
        # A node may also accept a freeze that it need not accept, and is then bound by it.
        if freeze in scene.world.store(name).freezes.active(VAULT):
            scene.model.nodes[name].freezes.add(freeze.time)

"""Steps that change the vault's policy or its Main group, and that spread the news of it."""

from tests.signers.hostile.facts import PEOPLE, Policy, PolicyChange, Request, RoleChange
from tests.signers.hostile.scene import Scene, back
from tests.signers.hostile.steps.choices import (
    audience,
    collect_approvals,
    misdating,
    mostly,
    mostly_everybody,
    one_of,
    step,
    viewpoint,
    ways,
)
from tests.signers.hostile.steps.delivery import REACTIONS, report_failure

_DECISION = {
    "view_of": viewpoint,
    "misdated": misdating,
    "approvers": mostly_everybody,
    "way": ways,
    "delivered_to": audience,
    "reaction": one_of("", *REACTIONS),
    # Whether the delivery leaves out the certificates of hidden share sets.
    "hides": mostly,
}


def _decide(
    scene: Scene, change: Request, approvers: str, way: str, delivered_to: str, reaction: str, hides: bool
) -> None:
    """Collect approvals. Then deliver the change to some nodes, or report that it has failed."""
    scene.ask(change)
    collect_approvals(scene, change, approvers, way)
    if delivered_to:
        scene.announce(delivered_to, [change], hides_certificates=hides)
    else:
        report_failure(scene, change, reaction)


@step(
    lists_payroll=one_of(False, True),
    approvals=one_of(*[2] * 9, 3, 3, 4),
    forbids=one_of(*[""] * 10, "Sign", "PolicyChange"),
    # How many of the oldest freezes the change names. With None it has the older form, which lifts by time.
    lifts=one_of(None, None, 0, 1, 9),
    **_DECISION,
)
def change_policy(
    scene: Scene, lists_payroll, approvals, forbids, lifts, view_of, misdated, **decision
) -> None:
    policy, main = scene.view(view_of)
    new_policy = Policy(lists_payroll, approvals, forbids, policy)
    dated, oldest = scene.tick() + misdated, scene.real.freezes[:lifts]
    named = None if lifts is None else frozenset(each.time for each in oldest if each.time <= dated)
    _decide(scene, PolicyChange(policy, main, dated, new_policy, named), **decision)


@step(group=one_of(0, 0, 1), retires_main=mostly, **_DECISION)
def change_role(
    scene: Scene, group: int, retires_main: bool, view_of: str, misdated: int, **decision
) -> None:
    policy, main = scene.view(view_of)
    target = scene.latest(back([each for each in scene.signing_groups() if each != main.group], group))
    _decide(scene, RoleChange(policy, main, scene.tick() + misdated, target, retires_main), **decision)


@step(to=one_of(PEOPLE, PEOPLE, PEOPLE, "abc", "de"), reveals=one_of("", "", "certificates", "rosters"))
def exchange_statements(scene: Scene, to: str, reveals: str) -> None:
    """Show rosters and the nodes' policy statements, but no change.

    Of the hidden share sets, the coordinator `reveals` nothing, the certificates, or also the rosters.
    """
    sets = [each for each in scene.real.sets if reveals == "rosters" or each not in scene.hidden]
    scene.announce(to * 2, sets=sets, hides_certificates=not reveals)

"""The two invariants that are tested by experiment: "in force" is true, and the vault can recover."""

from signers.backups import file_format
from signers.backups.retention import find_needed_shares
from signers.checks.governance.acceptances import list_open_refusals
from tests.signers.hostile.facts import (
    PEOPLE,
    RECOVERY,
    SERVICE,
    Dealing,
    Erase,
    Policy,
    PolicyChange,
    Request,
    RoleChange,
    ShareSet,
    Sign,
)
from tests.signers.hostile.history import History, is_governance_change
from tests.signers.hostile.scene import EVERYBODY, Scene
from tests.signers.world import VAULT

_LONGER_THAN_A_CEREMONY_MS = 11 * 60 * 1000


def check_in_force(scene: Scene) -> None:
    """If a node calls a new policy "in force", try to sign under an earlier policy with every share set."""
    for witness in PEOPLE:
        policy = scene.model.nodes[witness].policy
        if policy.predecessor is None or not scene.says_in_force(witness):
            continue
        scene.counts["claims of 'in force'"] += 1
        for shares in (each for each in scene.real.sets if each.role != RECOVERY):
            for earlier in scene.model.could_bypass(policy, shares):
                if (policy, shares, earlier) not in scene.probed:
                    scene.probed.add((policy, shares, earlier))
                    _try_to_bypass(scene, witness, Sign(earlier, shares, scene.tick()))


def _try_to_bypass(scene: Scene, witness: str, request: Sign) -> None:
    shares, nodes = request.source, scene.model.nodes
    people = [name for name in shares.members if name != SERVICE and nodes[name].policy is request.policy]
    scene.show_certificates(people, [shares])
    scene.ask(request)
    scene.approve(request, people)
    signers = [*people[: shares.people_needed], *[SERVICE] * (SERVICE in shares.members)]
    ceremony = scene.start(request, "".join(sorted(signers, key=shares.members.index))).ceremony
    started = [name for name in signers if ceremony.spoke(ceremony.index_of(scene.world.node_id(name)), 0)]
    scene.model.started_under_replaced_policy(witness, request, started)


def check_recovery(scene: Scene) -> None:
    """Let the coordinator turn honest and the holders cooperate. Main must then be able to change the
    policy, and every group that is in use must be able to sign.
    """
    for attempt in list(scene.attempts.values()):
        if attempt.ceremony.adoptable:
            scene.relay(attempt)
    history = scene.beginning.after_all(scene.effective)
    if history is None:
        scene.counts["recovery not promised: conflicting approvals"] += 1
        return
    _catch_up(scene, history)
    main = history.groups[history.main]
    _check_backups_stay(scene, main)
    freezes = frozenset(each.time for each in scene.real.freezes)
    repair = PolicyChange(history.policy, main, scene.tick(), Policy(predecessor=history.policy), freezes)
    scene.ask(repair)
    refusals = scene.approve(repair, main.members)
    _deliver(scene, history, repair)
    if sum(scene.model.nodes[name].policy is repair.new_policy for name in main.members) < main.threshold:
        scene.model.violated("cannot_change_policy", f"{history}: {refusals}")
        return
    for shares in (each for each in history.groups.values() if each.role != RECOVERY):
        _check_signs(scene, history, repair, shares)
    scene.counts["recoveries"] += 1


def _check_backups_stay(scene: Scene, main: ShareSet) -> None:
    """Check that nothing has made a node willing to delete its backups of the live Main shares."""
    live = scene.real.sets[main].certificate.hash().hex()
    for name, (path, _, _) in scene.backups.items():
        saved = {each for each in file_format.read(path).sets() if each.certificate_hash == live}
        if find_needed_shares(scene.world.store(name), path.parent, saved, scene.now, scene.now) != saved:
            scene.model.violated("live_backup_deleted", f"node {name}, {main}")


def _deliver(scene: Scene, history: History, *later: Request) -> None:
    scene.announce(EVERYBODY, history.changes_with(*later), list(history.groups.values()))


def _catch_up(scene: Scene, history: History) -> None:
    """Deliver all that has taken effect. The holders lift what is left of the rest, and any quarantine."""
    scene.now += _LONGER_THAN_A_CEREMONY_MS
    for erase in (each for each in history.requests if isinstance(each, Erase)):
        scene.show_erasure(erase, erase.target.members)
    if any(isinstance(each, Dealing) for each in history.requests):
        scene.show_certificates(EVERYBODY, scene.real.sets)
    if history.changes_with():
        _deliver(scene, history)
        _accept_ignored_changes(scene, history)
    for change in scene.requests(PolicyChange | RoleChange):
        scene.lift(change, EVERYBODY)
    for name in EVERYBODY:
        scene.world.store(name).shares.lift_quarantine(VAULT)


def _accept_ignored_changes(scene: Scene, history: History) -> None:
    vetoed = {each for node in scene.model.nodes.values() for each in node.vetoes}
    for change in filter(is_governance_change, history.requests):
        for name, node in scene.model.nodes.items():
            if change not in node.applied and history.needs_consent(change, node, vetoed):
                scene.counts["changes accepted by a holder"] += 1
                digest = scene.real.requests[change].digest
                scene.announce(name, history.changes_with())
                while list_open_refusals(scene.world.store(name), digest):
                    scene.world.nodes[name].accept_change(digest)
                    scene.announce(name, history.changes_with())


def _check_signs(scene: Scene, history: History, repair: PolicyChange, shares: ShareSet) -> None:
    """Sign with a group, unless its holders have replaced too many nodes or restored them without shares."""
    able = [name for name in shares.members if name not in history.revoked and shares not in scene.lost[name]]
    if len(able) < shares.threshold:
        scene.counts["signature not promised: too few holders"] += 1
        return
    scene.ask(request := Sign(repair.new_policy, shares, scene.tick()))
    refusals = scene.approve(request, able, history.changes_with(repair))
    # Each holder must be able to sign, so that the group has not silently lost its spare holders.
    for signers in dict.fromkeys(map("".join, (able[: shares.threshold], able[-shares.threshold :]))):
        scene.relay(attempt := scene.start(request, signers))
        if not attempt.ceremony.is_complete:
            refusals += [f"{name}: {scene.record(name, request).message}" for name in signers]
            scene.model.violated("cannot_sign", f"{shares} after {history}: {refusals}")

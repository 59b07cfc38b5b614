"""Steps in which a switch names an invented Main set, and the attacker approves payments (R40, R42)."""

from dataclasses import replace

from tests.chains.decoders import solana_samples
from tests.signers.earlier_release import learn_sets
from tests.signers.hostile.authority import steps
from tests.signers.hostile.authority.forging import Forger, list_bases
from tests.signers.hostile.authority.scene import Conduct, Scene
from tests.signers.hostile.authority.steps import conducts, find_group
from tests.signers.hostile.authority.vault import HONEST, INSIDER, STRANGERS
from tests.signers.hostile.facts import DAY_MS, RECOVERY, SIGNING
from tests.signers.hostile.scene import back
from tests.signers.hostile.steps.choices import one_of, recent, step
from tests.signers.proved_vaults import plain_switch
from tests.wire.outside_builders import tier
from wire.intents.sign_batch import BatchItem, SignBatch

# These vaults have no pairwise set-up for ECDSA. A tier that does not list SOL covers every amount of it.
_PAYMENT = SignBatch("ed25519", "none", (BatchItem(solana_samples.TRANSFER),))


@step(members=one_of("ab", "abi", "abc"), known_to=one_of("gh", "gh", "gh", "g", "", "", "efgh"))
def reshare_before_upgrade(scene: Scene, members: str, known_to: str) -> None:
    """Reshare Main under a release without share proofs. Outside the group, only `known_to` learn of it."""
    if not scene.view.tip:
        old = scene.view.main_shares
        with scene.under_earlier_release():
            request = steps.deal_in_place(scene, "Reshare", old, members)
            scene.run(request, old, Conduct(told=""), lambda state: state)
        learn_sets(scene.world, known_to, old.group)


@step(
    base=recent,
    roster=one_of((STRANGERS, 2), (STRANGERS + INSIDER, 2), (STRANGERS + INSIDER, 3)),
    lead=one_of(1, 1, 0),
    conduct=conducts(one_of(""), one_of(HONEST, HONEST, "abgh", "gh")),
)
def switch_to_invented_set(scene: Scene, base: int, roster: tuple, lead: int, conduct: Conduct) -> None:
    """Tell the Recovery group that Main is lost, and name a Main set that former holders have certified.

    The epoch of that set is higher than the true one by `lead`.
    """
    view, source = scene.view, find_group(scene.view, RECOVERY)
    bases = [each for each in list_bases(scene) if each.group == view.main]
    if view.tip or not (source and bases):
        return
    start = back(bases, base)
    forger = Forger(scene, start, "none", "now", False)
    forger.invent_successors(*roster, max(view.main_shares.epoch + lead, start.epoch + 1))
    ancestors = {x.hash for x in scene.oracle.sets if x.group == view.main and x.epoch <= start.epoch}
    scene.oracle.record_hearsay(forger.sets[-1].certificate.hash().hex(), ancestors)
    scene.invented_certificates += [each.certificate.encode() for each in forger.sets]
    scene.coordinator.certificates = [*scene.coordinator.certificates, *scene.invented_certificates]
    for name in HONEST:
        scene.judge(name)
    request = plain_switch(scene.world, view.groups, by=source.group, main=view.main)
    policy = request.new_policy.hash().hex()
    scene.run(request, source, conduct, lambda state: replace(state, policy=policy, tip="proved"))
    scene.counts["switches to an invented set"] += scene.view is not view
    scene.adopt_view(scene.view)


@step(needed=one_of(1, 2, 2), conduct=conducts(one_of("")))
def add_tier(scene: Scene, needed: int, conduct: Conduct) -> None:
    main = scene.view.main_shares
    changes = {"spending": (tier(1, needed),), "request_lifetime": DAY_MS + scene.tick()}
    request = scene.world.ask.policy_change(main.group, **changes)
    policy = request.new_policy.hash().hex()
    scene.run(request, main, conduct, lambda state: replace(state, policy=policy))


@step(people=one_of("", "", "", "a", "b", "ab", "ai"))
def pay(scene: Scene, people: str) -> None:
    """Ask for a large payment, which `people` approve on their nodes and the attacker with all that it has.

    The signers' holders approve too, so only the tier can stop the payment.
    """
    if not (source := find_group(scene.view, SIGNING)):
        return
    world, coordinator = scene.world, scene.coordinator
    request = world.ask.sign(_PAYMENT, source.group)
    approved = [name for name in people if name not in source.members and scene.approve(request, name)]
    digest = request.intent.digest()
    forged = [each for name in sorted(scene.leaked) for each in scene.list_forged_approvals(name, digest)]
    for name in source.members:
        scene.approve(request, name)
        coordinator.show_outside_votes(name, request, forged)
    ceremony = coordinator.open_attempt(request, source.members[:2], 1)
    for name in source.members[:2]:
        coordinator.start(name, request, ceremony)
        has_started = ceremony.spoke(ceremony.index_of(world.node_id(name)), 0)
        scene.counts[f"payments {'started' if has_started else 'stopped'}"] += 1
        if has_started:
            scene.oracle.check_payment(name, approved, request.policy.outside_approvals)
        coordinator.end(name, ceremony)

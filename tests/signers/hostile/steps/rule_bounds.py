"""Steps that version 6 of the rules must stop: repeated Refreshes and sweeps, and unproved first keys."""

from contextlib import suppress
from uuid import UUID

from signers.errors import RefusalError
from tests.signers.builders import vault_policy
from tests.signers.hostile.facts import COLLECTION, ETH, MAIN
from tests.signers.hostile.scene import ALL_ROUNDS, Scene
from tests.signers.hostile.steps import shares, sweeps
from tests.signers.hostile.steps.choices import mostly, one_of, step


@step(attempts=one_of((), (), (1,), (ALL_ROUNDS,)))
def repeat_refresh(scene: Scene, attempts: tuple[int, ...]) -> None:
    """Request Refreshes that no holder looks at. Without attempts, only their approvals are collected."""
    for _ in range(3):
        shares.refresh.function(scene, MAIN, "a", False, approvers="", attempts=())
        scene.show(request := scene.requests()[-1], request.voters)
        for rounds in attempts:
            scene.relay(scene.start(request, scene.quorum(request.source, 0)), rounds)


@step(together=mostly)
def empty_many_addresses(scene: Scene, together: bool) -> None:
    moves = [{"sender": sender, "recipient": COLLECTION, "amount": ETH} for sender in (100, 101, 102)]
    sweeps.sweep(scene, moves, together)


@step(members=one_of("ab", "as", "bcd", "ade", "ds"))
def bring_holders_back(scene: Scene, members: str) -> None:
    shares.recover.function(scene, members, "d", attempts=())


@step(members=one_of("ab", "cds"))
def offer_unproved_key(scene: Scene, members: str) -> None:
    """Ask for the first key of another vault without a history, which a careless holder would approve."""
    world, new_id = scene.world, str(UUID(int=scene.tick()))
    roster = world.manifest(members, vault_id=new_id, group_id=new_id)
    request = world.request(roster, vault_policy(new_id, erase_after_backup=False), history=None)
    scene.coordinator.show(name := members[0], request, [], False)
    with suppress(RefusalError):
        world.nodes[name].approve(world.store(name).requests.get(request.digest))
        scene.model.violated("unproved_key", f"node {name} has approved a KeyGen without a history")

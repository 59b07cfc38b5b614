"""Steps in which the coordinator relays, replays and forges "not frozen" statements."""

from dataclasses import replace

from tests.signers.holder_actions import relay_not_frozen
from tests.signers.hostile.facts import SERVICE
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, step
from wire.votes.not_frozen import NotFrozen


@step(seconds=one_of(300, 300, 300, 110, 290), asks_holder=one_of(True, True, False))
def relay_statements(scene: Scene, seconds: int, asks_holder: bool, holder: str = "c") -> None:
    """Let time pass. Then answer each question to `holder` with all statements so far, and forged ones."""
    scene.now += 1000 * seconds
    world, answers = scene.world, scene.coordinator.not_frozen_answers
    for name in "abcd".replace(holder, ""):
        questions = relay_not_frozen(world, name)[-1:]
        if asks_holder:
            if world.store(holder).shares.active():
                scene.model.was_asked_if_frozen(holder, scene.now)
            answers += (new := relay_not_frozen(world, holder, questions))
            scene.counts["'not frozen' statements"] += len(new)
        replayed = [replace(old, nonce=each.nonce) for each in questions for old in answers]
        liars = sorted({SERVICE, *scene.truth.former_holders})
        forged = [_sign_as(scene, liar, each) for liar in liars for each in questions + replayed[-1:]]
        relay_not_frozen(world, name, replayed + forged + answers)
        scene.coordinator.deliver(name)


def _sign_as(scene: Scene, name: str, statement: NotFrozen) -> NotFrozen:
    card, identity = scene.world.card(name), scene.world.nodes[name].identity
    return replace(statement, keys=card.signing_key + card.encryption_key).signed_by(identity.sign)

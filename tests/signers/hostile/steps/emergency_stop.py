"""Steps in which the coordinator relays, replays and forges the "not frozen" statements of node c."""

from dataclasses import replace

from tests.signers.holder_actions import relay_not_frozen
from tests.signers.hostile.facts import SERVICE
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, step


@step(seconds=one_of(300, 300, 300, 110, 290), asks_holder=one_of(True, True, False))
def relay_statements(scene: Scene, seconds: int, asks_holder: bool) -> None:
    """Let time pass. Then answer each question with all statements so far, and with forged ones."""
    scene.now += 1000 * seconds
    world, answers = scene.world, scene.coordinator.not_frozen_answers
    card, sign = world.card(SERVICE), world.nodes[SERVICE].identity.sign
    for name in "abd":
        questions = relay_not_frozen(world, name)[-1:]
        if asks_holder:
            scene.model.was_asked_if_frozen("c", scene.now)
            answers += (new := relay_not_frozen(world, "c", questions))
            scene.counts["'not frozen' statements"] += len(new)
        forged = [replace(old, nonce=each.nonce) for each in questions for old in answers]
        keys = card.signing_key + card.encryption_key
        forged += [replace(each, keys=keys).signed_by(sign) for each in questions]
        relay_not_frozen(world, name, forged + answers)
        scene.coordinator.deliver(name)

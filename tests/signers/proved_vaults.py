"""A proved and an unproved vault on real nodes, and helpers that change it, or withhold its entries."""

from dataclasses import replace
from functools import cache
from pathlib import Path
from tempfile import mkdtemp

import pytest

from signers.checks.history.proved_history import parse_entry
from signers.coordinator.responses import HistoryDocuments
from tests import fixture_cache
from tests.signers.earlier_release import is_unproved, learn_change, learn_sets, unsealed_nodes
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.group_ids import fixed_group_id
from tests.signers.holder_actions import change_policy
from tests.signers.world import GROUP, VAULT, World
from wire.intents.intent import GroupReference, HistoryLink, NamedSet

SIGNING, SPARE = fixed_group_id(VAULT, "st", "signing"), fixed_group_id(VAULT, "fg", "recovery")


@cache
def _template(base_folder, is_proved, is_paired) -> World:
    """Return a vault with three groups: Main is 2 of a to d, Signing is s, t, and Recovery is f, g.

    `is_paired` only keeps the vaults of tests that are marked `paired` apart in the cache.
    """
    made = World(Path(mkdtemp(prefix="history", dir=base_folder)) / "world", "abcdstfgxy", is_fixed=True)
    made.keygen("abcd", history=HistoryLink() if is_proved else None)
    made.run(made.ask.share_to("st"))
    made.run(made.ask.share_to("fg", role="recovery"))
    made.announce()
    learn_sets(made, "" if is_proved else "abcdstfg", GROUP, SIGNING)
    made.close()
    return made


@pytest.fixture
def world(tmp_path_factory, tmp_path):
    made = _template(tmp_path_factory.getbasetemp(), True, fixture_cache.PAIRED).copied(tmp_path / "proved")
    yield made
    made.close()


@pytest.fixture
def unproved(tmp_path_factory, tmp_path):
    made = _template(tmp_path_factory.getbasetemp(), False, fixture_cache.PAIRED).copied(
        tmp_path / "unproved"
    )
    yield made
    made.close()


def announce(world, names):
    for name in names:
        world.nodes[name].policy_sync._paused_until = 0
    world.announce(*names)


def status(world, name="a"):
    return world.store(name).history.status(VAULT)


def policies(world, names):
    return {world.nodes[name].anchor(VAULT).policy_hash for name in names}


def main_group(world, name):
    return world.nodes[name].anchor(VAULT).main_group_id


def active_groups(world, name):
    return [each.group_id for each in world.store(name).shares.active()]


def ids(world, names):
    return tuple(map(world.node_id, names))


def with_intent(world, request, **changes):
    world.mailbox.requests[-1] = changed = replace(request, intent=replace(request.intent, **changes))
    return changed


def complete(world, change, names):
    with unsealed_nodes(is_unproved(change.intent)):
        world.approve(change, *names)
    assert change.state == SUCCEEDED
    if is_unproved(change.intent):
        documents = HistoryDocuments.from_json(world.mailbox.entry_of(change), "change")
        learn_change(map(world.nodes.get, world.names), documents)
    world.ask.policy = change.new_policy or world.ask.policy
    return change


class Withholding:
    """A block whose results the coordinator hides from everybody else until `release` is called."""

    def __init__(self, world, names):
        self._world, self._names = world, names

    def __enter__(self):
        box = self._world.mailbox
        self._before = (
            dict(box.entries),
            list(box.decrees),
            box.tip,
            dict(box.groups),
            self._world.ask.policy,
        )
        self._everybody, self._world.names = self._world.names, list(self._names)
        return self

    def __exit__(self, *error):
        box = self._world.mailbox
        self._entries = box.entries
        box.entries, box.decrees, box.tip, box.groups, self._world.ask.policy = self._before
        self._world.names = self._everybody

    def release(self, names):
        self._world.mailbox.entries = self._entries | self._world.mailbox.entries
        announce(self._world, names)


def switch(world, groups=(GROUP, SIGNING, SPARE), **changes):
    held = [world.mailbox.groups[group] for group in groups]
    sets = tuple(NamedSet(x.manifest.group_id, x.manifest.epoch, x.certificate.hash()) for x in held)
    return with_intent(world, change_policy(world, **changes), history=HistoryLink(sets=sets))


def plain_switch(world, groups=(GROUP, SIGNING, SPARE), by=GROUP, main=GROUP, repairs="", **changes):
    """Return a switch that needs only the approvals of a Reshare, which the group `by` gives."""
    held = world.mailbox.groups
    sets = tuple(NamedSet(x, held[x].manifest.epoch, held[x].certificate.hash()) for x in groups)
    source, request = held[by].manifest, change_policy(world, group_id=main, **changes)
    request.source_manifest = source
    return with_intent(
        world,
        request,
        history=HistoryLink(sets=sets, repairs=ids(world, repairs)),
        source=GroupReference.of(source, held[by].certificate.hash()),
        eligible=source.node_ids,
        min_software="0.8.0",
    )


def hide_rounds_from_x_and_y(world, after):
    def hide(node_id, answer):
        if node_id in ids(world, "xy"):
            answer["messages"] = [each for each in answer["messages"] if each["round"] <= after]
            answer["ended"], answer["certificates"] = [], []

    world.mailbox.tamper = hide


def settlement(world, after, *settles, approvals=2, keeps=(), **changes):
    link = HistoryLink(after, settles=settles or (after,), approvals=approvals, keeps=keeps)
    return with_intent(world, change_policy(world, **changes), history=link)


def created_set(world, name, request):
    return parse_entry(*world.store(name).history.get([request.digest])).created_set

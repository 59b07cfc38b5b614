"""Helpers that stop a node or a Refresh halfway, and read the states that remain."""

import sqlite3

from signers.store.engine.sqlite import SqliteDatabase
from signers.store.tables.share_set_rules import ACTIVATED, FINAL
from signers.workflow.node import SignerNode
from tests.signers.fake_coordinator import Request
from tests.signers.tampering import Answers, sync_until_round
from tests.signers.world import GROUP, World


def approved_refresh(world: World) -> Request:
    """A Refresh of everybody's key that everybody approved; its ceremony waits in the mailbox."""
    request = world.ask.refresh()
    world.approve(request)
    return request


def states(world: World, name: str, epoch: int = 2) -> list[str]:
    """Of the sets of one epoch, in the order in which the node prepared them."""
    held = [each for each in world.store(name).shares.of_group(GROUP) if each.epoch == epoch]
    return [each.state for each in sorted(held, key=lambda each: each.number)]


def session_states(world: World, name: str) -> list[str]:
    return [record.state for record in world.store(name).sessions.not_closed()]


def hide_share_sets(news: Answers) -> None:
    """Remove everything from a policy update that tells a node of a share set."""
    news.update(certificates=[], groups=[])
    news.pop("history", None)


def withhold(world: World, round: int, *names: str) -> None:
    """These nodes are not shown the messages of a round, nor how the ceremony ends."""
    ids = [world.node_id(name) for name in names]

    def tamper(node_id: str, answer: Answers) -> None:
        if node_id in ids:
            answer["messages"] = [each for each in answer["messages"] if each["round"] != round]
            answer["ended"], answer["certificates"], answer["closed"] = [], [], []

    def hide_new_set(node_id: str, news: Answers) -> None:
        if node_id in ids and world.mailbox.tamper is tamper:
            hide_share_sets(news)

    world.mailbox.tamper, world.mailbox.tamper_policies = tamper, hide_new_set


def all_activated(world: World) -> Request:
    """Everybody has activated a refreshed set, and nobody is shown the last round."""
    request = approved_refresh(world)
    withhold(world, 3, *world.names)
    for name in world.names:
        sync_until_round(world, name, 3)
    world.sync()
    assert {state for name in world.names for state in states(world, name)} == {ACTIVATED}
    return request


def old_set_is_whole(world: World) -> bool:
    return all(states(world, name, epoch=1) == [FINAL] for name in world.names)


class Killed(BaseException):
    """What a kill looks like from inside: nothing after it runs."""


def connection_of(node: SignerNode) -> sqlite3.Connection:
    assert isinstance(node.store.database, SqliteDatabase)
    return node.store.database._connection

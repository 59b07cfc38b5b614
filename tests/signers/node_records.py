"""Helpers that read what a node of a `World` has stored about a request, and what it shows."""

from signers.store.tables.requests import RequestRecord
from signers.workflow.requests import request_status
from signers.workflow.requests.request_status import full_description
from tests.signers.fake_coordinator import Request
from tests.signers.world import World
from wire.votes.approval import NodeApproval


def stored_record(world: World, request: Request, name: str = "a") -> RequestRecord:
    record = world.store(name).requests.get(request.digest)
    assert record is not None
    return record


def stored_decision(world: World, request: Request, name: str = "a") -> NodeApproval | None:
    return world.store(name).requests.own_decision(request.digest, world.node_id(name))


def logged_codes(world: World, name: str = "a") -> list[str]:
    return [each.code for each in world.store(name).log_entries()]


def verdict_code(world: World, request: Request) -> str:
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    return record.code


def code_after_sync(world: World, request: Request, name: str = "a") -> str:
    """What the node says to the request when it is shown."""
    world.sync(name)
    record = world.store(name).requests.get(request.digest)
    assert record is not None
    return record.code


def no_rule_message(world, request):
    world.sync("a")
    assert verdict_code(world, request) == "no_rule"
    return stored_record(world, request).message


def description_of(world: World, name: str, request: Request) -> str:
    record = world.store(name).requests.get(request.digest)
    assert record is not None
    return " ".join(full_description(world.store(name), record).split())


def description_after_sync(world, request):
    world.sync("a")
    return " ".join(request_status.full_description(world.store("a"), stored_record(world, request)).split())


def renderings(world: World, request: Request, name: str = "a") -> list[str]:
    world.sync(name)
    store, record = world.store(name), stored_record(world, request, name)
    return [
        " ".join(render(store, record).split())
        for render in (request_status.full_description, request_status.short_description)
    ]


def own_decision(world: World, request: Request) -> str:
    own = world.store("a").requests.own_decision(request.digest, world.node_id("a"))
    return own.decision if own else ""

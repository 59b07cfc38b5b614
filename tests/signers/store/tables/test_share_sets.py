"""Tests of the share set lifecycle: what binds a node once it has signed, and how it is released (R26)."""

from base64 import b64decode
from collections.abc import Callable
from typing import Any

import pytest

from signers.store.tables.share_set_rules import ABANDONED, ACTIVATED, ERASED, FINAL, PREPARED
from signers.store.tables.undelivered import STATEMENT
from tests.signers.fake_coordinator import FAILED, SUCCEEDED, Request
from tests.signers.interruptions import (
    all_activated,
    approved_refresh,
    hide_share_sets,
    old_set_is_whole,
    session_states,
    states,
    withhold,
)
from tests.signers.tampering import (
    Answers,
    resigned_envelope,
    sync_until_ceremony_ends,
    sync_until_round,
    tamper_with_round,
)
from tests.signers.world import GROUP, VAULT, World
from wire.ceremonies.envelope import Envelope
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import canonical_bytes

pytestmark = pytest.mark.usefixtures("without_backup_wait")


@pytest.fixture
def world(keyed: World) -> World:
    """Here everybody holds a share already."""
    return keyed


def test_an_abort_after_the_others_activated_keeps_the_old_set_and_allows_a_retry(world: World) -> None:
    """Node a is shown a broken message in round 2 and leaves; b and c hold all prepared signatures."""
    request = approved_refresh(world)
    happened = tamper_with_round(
        world, "a", 2, lambda each: [resigned_envelope(world, "b", each[0], body=bytes(97)), *each[1:]]
    )
    sync_until_ceremony_ends(world, request)
    for _ in range(3):
        world.sync()
    assert happened
    assert request.ceremony.state == FAILED
    assert [states(world, name) for name in "abc"] == [[ABANDONED], [ACTIVATED], [ACTIVATED]]
    # Nobody erases anything, and a's signed word is with the coordinator.
    assert old_set_is_whole(world)
    assert [(each.state, each.node_id) for each in world.mailbox.statements] == [
        (ABANDONED, world.node_id("a"))
    ]
    # The way on: in round 0 of the next attempt a shows its word, so b and c need not wait.
    world.mailbox.tamper = None
    if request.intent.history:
        # A second certificate of one request would be a conflict, so a proved vault needs a new request.
        request = approved_refresh(world)
    else:
        world.mailbox.attempt(request)
    world.finish(request)
    world.sync()
    assert request.state == SUCCEEDED
    assert world.epochs() == {"a": 2, "b": 2, "c": 2}
    # What the failed attempt left is gone with the old set.
    assert all(states(world, name) == [ERASED, FINAL] for name in "abc")


def test_r26_a_new_attempt_is_refused_while_a_set_that_all_activated_is_undecided(world: World) -> None:
    request = all_activated(world)
    first = request.ceremony
    second = world.mailbox.attempt(request)
    for _ in range(4):
        world.sync()
    assert (second.state, second.reason) == (FAILED, "set_undecided")
    assert old_set_is_whole(world)
    # The first attempt ends well as soon as its messages are delivered, late as they are.
    world.mailbox.tamper = None
    for _ in range(4):
        world.sync()
    assert first.state == SUCCEEDED
    assert all(states(world, name) == [FINAL] for name in world.names)


def test_r26_a_prepared_set_is_abandoned_before_another_attempt(world: World) -> None:
    request = approved_refresh(world)
    withhold(world, 2, *world.names)
    for name in world.names:
        sync_until_round(world, name, 2)
    assert states(world, "a") == [PREPARED]
    request.ceremony.state = FAILED
    world.mailbox.tamper = None
    world.mailbox.attempt(request)
    world.sync("a")
    assert states(world, "a") == [ABANDONED]
    assert [each.state for each in world.store("a").statements.abandoned_in(GROUP)] == [ABANDONED]
    # Not even all messages of the first attempt bring it back.
    request.ceremonies[0].state = "open"
    for _ in range(3):
        world.sync("a")
    assert states(world, "a")[0] == ABANDONED
    request.ceremonies[0].state = FAILED
    world.finish(request)
    assert all(states(world, name)[-1] == FINAL for name in world.names)


def test_r26_a_forged_abandoned_statement_does_not_allow_a_new_attempt(world: World) -> None:
    """Whoever relays a's `abandoned` without a's signature convinces nobody."""
    request = all_activated(world)
    store = world.store("b")
    session_id = request.ceremony.session_id
    store.database.execute(
        "INSERT INTO statements (session_id, node_id, state, group_id, statement, delivered)"
        " VALUES (?, ?, 'abandoned', ?, ?, 1)",
        (session_id, world.node_id("a"), GROUP, _unsigned(world, session_id)),
    )
    second = world.mailbox.attempt(request)
    for _ in range(4):
        world.sync()
    assert second.state == FAILED
    assert world.store("c").statements.abandoned_by(session_id) == frozenset()
    assert old_set_is_whole(world)


def _unsigned(world: World, session_id: str) -> str:
    statement = SignedSetStatement(
        "abandoned", VAULT, GROUP, 2, bytes.fromhex(session_id), world.node_id("a"), 1, bytes(64)
    )
    return canonical_bytes(statement.to_json()).decode()


@pytest.mark.parametrize("round", [2, 3])
def test_r26_a_prepared_session_keeps_waiting_past_the_deadline_and_can_finish(
    world: World, round: int
) -> None:
    request = approved_refresh(world)
    withhold(world, round, "a")
    sync_until_round(world, "a", round)
    store = world.store("a")
    store.database.execute("UPDATE sessions SET started_at = started_at - ?", (11 * 60 * 1000,))
    world.sync("a")
    assert session_states(world, "a") == ["waiting"]
    assert request.ceremony.aborts == []
    # Another ceremony of the vault could run meanwhile (R24).
    assert store.sessions.running_in_vault(VAULT) is None
    world.mailbox.tamper = None
    world.finish(request)
    assert request.state == SUCCEEDED
    assert states(world, "a") == [FINAL]


@pytest.mark.parametrize("round", [2, 3])
def test_r26_a_prepared_session_finishes_despite_a_restart_and_a_reported_failure(
    world: World, round: int
) -> None:
    request = approved_refresh(world)
    withhold(world, round, "a")
    sync_until_round(world, "a", round)
    for _ in range(2):
        world.sync("b", "c")
    lie = {"session_id": request.ceremony.session_id, "state": "failed", "reason": "x", "certificate": None}

    def tamper(node_id: str, answer: Answers) -> None:
        answer["messages"], answer["ended"] = [], [lie]

    world.mailbox.tamper = tamper
    world.mailbox.tamper_policies = lambda _, news: hide_share_sets(news)
    world.sync("a")
    assert session_states(world, "a") == ["waiting"]
    world.restart("a")
    world.sync("a")
    assert session_states(world, "a") == ["waiting"]
    world.mailbox.tamper = None
    world.finish(request)
    assert states(world, "a") == [FINAL]


def test_r13_rejecting_before_activated_abandons_the_set(world: World) -> None:
    request = approved_refresh(world)
    withhold(world, 2, "a")
    sync_until_round(world, "a", 2)
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    world.nodes["a"].reject(record, "stop")
    assert states(world, "a") == [ABANDONED]
    world.mailbox.tamper = None
    for _ in range(4):
        world.sync()
    assert states(world, "a") == [ABANDONED]
    assert old_set_is_whole(world)
    assert [each.node_id for each in world.mailbox.statements] == [world.node_id("a")]


def test_r13_a_rejection_after_activated_does_not_stop_the_set_from_becoming_final(world: World) -> None:
    """Its signature may be with the others already: the node cannot say that the set will never be."""
    request = all_activated(world)
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    world.nodes["a"].reject(record, "stop")
    assert states(world, "a") == [ACTIVATED]
    assert world.store("a").unsent.of_kind(STATEMENT) == []
    world.mailbox.tamper = None
    for _ in range(4):
        world.sync()
    assert states(world, "a") == [FINAL]


def test_r26_an_activated_key_gen_is_never_tried_again(make_world: Callable[..., World]) -> None:
    world = make_world()
    request = world.open_request()
    world.approve(request)
    withhold(world, 3, *world.names)
    for name in world.names:
        sync_until_round(world, name, 3)
    world.mailbox.attempt(request)
    world.sync()
    world.sync()
    assert {code for code, _ in request.refusals.values()} == {"group_has_key"}
    assert all(states(world, name, epoch=1) == [ACTIVATED] for name in world.names)


def test_a_reshare_that_would_change_the_key_ends_and_the_old_shares_stay(world: World) -> None:
    """A dealer deals something else than its share: it cannot open what it committed to."""
    request = approved_refresh(world)
    keys = world.nodes["a"].keys()

    def change(envelopes: list[str]) -> list[str]:
        body = bytearray(Envelope.parse(b64decode(envelopes[0])).body)
        # The sign of the first commitment's point: still a point, of another key.
        at = next(i for i in range(64, 90) if body[i] in (2, 3))
        body[at] ^= 1
        return [resigned_envelope(world, "b", envelopes[0], body=bytes(body)), *envelopes[1:]]

    happened = tamper_with_round(world, "a", 1, change)
    sync_until_ceremony_ends(world, request)
    assert happened
    assert request.ceremony.state == FAILED
    assert request.ceremony.said().blamed == 2
    assert old_set_is_whole(world)
    assert world.nodes["a"].keys() == keys


def test_a_second_ceremony_of_a_vault_is_refused_as_busy(keyed: World) -> None:
    first, second = keyed.ask.refresh(), keyed.ask.refresh()
    keyed.approve(first)
    keyed.approve(second)
    keyed.sync()
    keyed.sync()
    for name in keyed.names:
        running = [each for each in keyed.store(name).sessions.not_closed() if each.state == "running"]
        assert [each.digest for each in running] == [first.digest]
    assert {code for code, _ in second.refusals.values()} == {"vault_busy"}
    for _ in range(6):
        keyed.sync()
    assert first.state == SUCCEEDED
    assert keyed.epochs() == {"a": 2, "b": 2, "c": 2}


def test_ceremonies_of_two_vaults_run_side_by_side(make_world: Callable[..., World]) -> None:
    world = make_world()
    manifests = [
        world.manifest(),
        world.manifest(vault_id="vault-2", group_id="group-2"),
    ]
    requests = [world.open_request(manifest=manifest) for manifest in manifests]
    for request in requests:
        world.approve(request)
    seen: set[Any] = set()
    for _ in range(8):
        world.sync()
        running = world.store("a").sessions.not_closed()
        seen.add(len([each for each in running if each.state == "running"]))
    assert 2 in seen
    assert [request.state for request in requests] == [SUCCEEDED, SUCCEEDED]
    assert len(world.nodes["a"].keys()) == 2


def hide_round(world: World, request: Request, round: int, *names: str) -> None:
    """These nodes are never shown this round of the request's ceremony, and the others not its last."""
    session_id = request.ceremony.session_id
    ids = [world.node_id(name) for name in names]

    def tamper(node_id: str, answer: Answers) -> None:
        hidden = round if node_id in ids else 3
        answer["messages"] = [
            each for each in answer["messages"] if each["session_id"] != session_id or each["round"] < hidden
        ]
        if request.state == FAILED:
            over = {"session_id": session_id, "state": FAILED, "reason": "", "certificate": None}
            answer["ended"] = [*answer["ended"], over]

    world.mailbox.tamper = tamper


def undecided_group(world: World, round: int) -> None:
    """Main of a and b dealt to x and y, who see nothing from this round on; then it is given up."""
    world.keygen("ab")
    signing_id = world.group_id(["x", "y"])
    request = world.ask.share_to(["x", "y"])
    world.approve(request)
    hide_round(world, request, round, "x", "y")
    for _ in range(8):
        world.sync()
    assert [world.store(name).sessions.not_closed()[0].round for name in "ab"] == [3, 3]
    # Whatever it came to, the coordinator denies it.
    world.mailbox.groups.pop(signing_id, None)
    world.mailbox.certificates = world.mailbox.certificates[:1]
    request.ceremony.state, request.state = FAILED, FAILED
    world.sync()
    assert session_states(world, "a") == session_states(world, "b") == ["waiting"]


@pytest.mark.usefixtures("colliding_group_ids")
def test_r26_a_pure_dealer_that_activated_an_undecided_set_refuses_to_deal_another(
    make_world: Callable[..., World],
) -> None:
    """The coordinator hides how the shares for x and y came out, and asks the same dealers for another set of
    the same group, for z and w, who are bound by nothing."""
    world = make_world(*"abxyzw")
    undecided_group(world, 3)
    second = world.ask.share_to(["z", "w"], group_id=world.group_id("xy"))
    world.approve(second)
    sync_until_ceremony_ends(world, second)
    assert (second.state, second.ceremony.reason) == ("open", "set_undecided")
    assert world.epochs(world.group_id("xy")) == {}


def test_r26_a_pure_dealer_deals_again_once_the_earlier_set_is_abandoned(
    make_world: Callable[..., World],
) -> None:
    """As before, but x and y never activated: they join the second set, and show that they gave the first
    one up."""
    world = make_world(*"abxy")
    undecided_group(world, 2)
    signing_id = world.group_id(["x", "y"])
    second = world.run(world.ask.share_to(["x", "y"]))
    assert second.state == SUCCEEDED
    assert world.epochs(signing_id) == {"x": 1, "y": 1}

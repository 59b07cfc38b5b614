"""Tests of crash recovery: a node killed at any moment resumes from its last commit with the same bytes, or
ends cleanly (R23).
"""

import traceback
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from signers.store.engine.opening import open_database
from signers.store.engine.sqlite import SqliteDatabase
from signers.store.store import NodeStore
from signers.store.tables.share_set_rules import ERASED
from signers.store.tables.undelivered import MESSAGE
from signers.workflow.node import SignerNode
from tests.signers.fake_coordinator import OPEN, SUCCEEDED, MailboxTransport, Request
from tests.signers.interruptions import Killed
from tests.signers.world import SECRET, World
from wire.ceremonies.envelope import ABORT, Envelope

pytestmark = pytest.mark.usefixtures("without_backup_wait")


class CrashingDatabase:
    """A node's real database that crashes right after, or right before, selected outermost commits."""

    def __init__(self, database: SqliteDatabase, deadly: Callable[[Any], bool], *, before: bool) -> None:
        self._database = database
        self._deadly = deadly
        self._before = before
        self.commits = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._database, name)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        if self._database._connection.in_transaction:
            yield
            return
        with self._database.transaction():
            yield
            self.commits += 1
            dies = self._deadly(self)
            if dies and self._before:
                raise Killed
        if dies:
            raise Killed


class CrashAtEachCommit:
    """A selector that crashes at each commit in the code, once in each round of a ceremony."""

    def __init__(self) -> None:
        self.seen: set[Any] = set()

    def __call__(self, database: CrashingDatabase) -> bool:
        # Two frames up the `with` statement has ended; who called its function belongs to the place.
        places = [(each.name, each.lineno) for each in traceback.extract_stack(limit=6)[:-2]]
        place = (*places, *database.rows("SELECT state, round FROM sessions ORDER BY 1, 2"))
        self.seen ^= (new := {place} - self.seen)
        return bool(new)


def install_crashing_database(
    world: World, name: str, deadly: Callable[[CrashingDatabase], bool], *, before: bool
) -> CrashingDatabase:
    world.nodes[name].store.close()
    database = open_database(world.state(name))
    assert isinstance(database, SqliteDatabase)
    store = NodeStore(database)
    killer = CrashingDatabase(database, deadly, before=before)
    parts = (store.pins, store.anchors, store.requests, store.sessions, store.shares, store.statements)
    store.database = killer
    for part in (*parts, store.evidence, store.unsent, store.history):
        part._database = killer
    transport = MailboxTransport(world.mailbox, store.sealed_identity()[0])
    world.nodes[name] = SignerNode.unlock(store, SECRET, world.state(name), transport)
    return killer


def finish_over_kills(world: World, limit: int = 30) -> int:
    """Exchange until all is over; a node that dies is started again from its disk. The number of deaths."""
    request = world.mailbox.requests[-1]
    deaths = 0
    for _ in range(limit):
        for name in world.names:
            try:
                world.sync(name)
            except Killed:
                deaths += 1
                world.restart(name)
        if request.ceremony.state != OPEN and not any(
            world.store(n).sessions.not_closed() for n in world.names
        ):
            return deaths
    raise AssertionError("not over")


def finish_over_a_kill_at_each_commit(world: World, name: str, *, before: bool) -> int:
    """Exchange until all is over; this node dies at each of its commits, once. The number of deaths."""
    request, deadly = world.mailbox.requests[-1], CrashAtEachCommit()
    install_crashing_database(world, name, deadly, before=before)
    deaths = 0
    for _ in range(100):
        died = False
        for each in world.names:
            try:
                world.sync(each)
            except Killed:
                died, deaths = True, deaths + 1
                install_crashing_database(world, name, deadly, before=before)
        busy = request.ceremony.state == OPEN or any(
            world.store(n).sessions.not_closed() for n in world.names
        )
        if not died and not busy:
            return deaths
    raise AssertionError("not over")


# bin/test --all lets a node die again and again in one world; bin/campaign kill-matrix has a world for each
# commit.
moments = pytest.mark.parametrize("before", [False, True], ids=["after_commit", "before_commit"])


@moments
def test_a_ceremony_completes_if_a_node_is_killed_at_every_commit(make_world: Any, before: bool) -> None:
    world = make_world("a", "b", "c")
    request = world.open_request()
    world.approve(request)
    # start, four rounds, and what settles deliveries and the end in between
    assert finish_over_a_kill_at_each_commit(world, "a", before=before) > 8
    assert request.state == SUCCEEDED
    assert len({world.nodes[name].keys()[0].root_keys for name in world.names}) == 1


@pytest.mark.campaign
@moments
def test_a_ceremony_completes_if_a_node_is_killed_once_at_any_commit(make_world: Any, before: bool) -> None:
    """One world for each commit that a node makes from the start of the ceremony to its end."""
    commit = 0
    while True:
        commit += 1
        world = make_world("a", "b", "c")
        request = world.open_request()
        world.approve(request)
        killer = install_crashing_database(world, "a", lambda it: it.commits == commit, before=before)  # noqa: B023
        deaths = finish_over_kills(world)
        assert request.state == SUCCEEDED
        roots = {world.nodes[name].keys()[0].root_keys for name in world.names}
        assert len(roots) == 1
        if deaths == 0:
            assert killer.commits < commit
            break
        assert deaths == 1
        world.close()
    # start, four rounds, and what settles deliveries and the end in between
    assert commit > 8


def refresh(world: World) -> Request:
    return world.ask.refresh()


def new_signing_group(world: World) -> Request:
    return world.ask.share_to(["x", "y"])


victims = pytest.mark.parametrize(
    ("ask", "victim"),
    [(refresh, "a"), (new_signing_group, "a"), (new_signing_group, "x")],
    ids=["member", "pure_dealer", "pure_receiver"],
)


@moments
@victims
def test_a_reshare_completes_if_a_node_is_killed_at_every_commit(
    make_world: Any, ask: Callable[[World], Request], victim: str, before: bool
) -> None:
    """From the start of the ceremony to the erasure of what it retires: old or new epoch, never neither."""
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    roots = world.roots("b")
    request = ask(world)
    world.approve(request)
    assert finish_over_a_kill_at_each_commit(world, victim, before=before) > 8
    complete(world, request, roots, victim, erased=ask is refresh)


@pytest.mark.usefixtures("both_kinds")
def test_a_refresh_completes_if_a_holder_is_killed_after_every_commit(keyed: World) -> None:
    roots, request = keyed.roots("b"), refresh(keyed)
    keyed.approve(request)
    assert finish_over_a_kill_at_each_commit(keyed, "a", before=False) > 8
    complete(keyed, request, roots, "a", erased=True)


def complete(world: World, request: Request, roots: set[Any], victim: str, *, erased: bool) -> None:
    target = request.intent.target
    assert request.state == SUCCEEDED
    assert len(world.epochs(target.group_id)) == target.participants
    assert set(world.epochs(target.group_id).values()) == {target.epoch}
    assert set().union(*map(world.roots, world.names)) == roots
    assert len([each for each in world.store(victim).shares.all() if each.state == ERASED]) == erased


@pytest.mark.campaign
@moments
@victims
def test_a_reshare_completes_if_a_node_is_killed_once_at_any_commit(
    make_world: Any, tmp_path: Path, ask: Callable[[World], Request], victim: str, before: bool
) -> None:
    standing: World = make_world("a", "b", "c", "x", "y")
    standing.keygen(["a", "b", "c"])
    roots = standing.roots("b")
    standing.close()
    commit = 0
    while True:
        commit += 1
        with closing(standing.copied(tmp_path / f"killed{commit}")) as world:
            request = ask(world)
            world.approve(request)
            killer = install_crashing_database(world, victim, lambda it: it.commits == commit, before=before)  # noqa: B023
            deaths = finish_over_kills(world)
            for _ in range(2):
                try:
                    world.sync(victim)
                except Killed:
                    deaths += 1
                    world.restart(victim)
            complete(world, request, roots, victim, erased=ask is refresh)
        if deaths == 0:
            assert killer.commits < commit
            break
        assert deaths == 1
    assert commit > 8


def test_a_ceremony_completes_if_every_node_restarts_between_all_rounds(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    seen: set[int] = set()
    for _ in range(20):
        for name in world.names:
            world.restart(name).sync_once(0)
            seen |= {record.round for record in world.store(name).sessions.not_closed()}
        if request.ceremony.state != OPEN:
            break
    world.finish(request)
    assert seen == {0, 1, 2, 3, 4}
    assert request.state == SUCCEEDED
    assert len({world.nodes[name].keys()[0].root_keys for name in world.names}) == 1


def test_r23_a_restarted_node_sends_the_same_bytes(world: World) -> None:
    """Each answer is lost on its way, so that everything is sent again after a restart."""
    request = world.open_request()
    world.approve(request)
    sent: dict[tuple[str, int, int], set[bytes]] = {}
    for _ in range(12):
        for name in world.names:
            node = world.nodes[name]
            for message in node.store.unsent.of_kind(MESSAGE):
                _, type, round, _ = message.key
                sent.setdefault((name, type, round), set()).add(*message.body)
            node.sync_once(0)
            # What the call delivered is not known to be delivered: the answer got lost with the process.
            node.store.database.execute("UPDATE outgoing SET delivered = 0")
            world.restart(name)
    assert request.state == SUCCEEDED
    assert {slot[2] for slot in sent} == {0, 1, 2, 3}
    assert all(len(envelopes) == 1 for envelopes in sent.values())
    # The mailbox saw repeats, and each was the same.
    messages = [message for _, body in world.mailbox.calls for message in body["messages"]]
    assert len(messages) > len(set(messages)) == 12


def test_a_damaged_session_state_ends_the_session_with_a_reason(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    world.sync("a")
    database = world.store("a").database
    sealed = world.store("a").sessions.not_closed()[0].sealed
    database.execute("UPDATE sessions SET sealed = ?", (sealed[:-1] + bytes([sealed[-1] ^ 1]),))
    world.restart("a")
    for _ in range(6):
        world.sync()
    assert request.ceremony.reason == "sealed_corrupt"
    assert request.ceremony.said().blamed == 0
    assert Envelope.parse(request.ceremony.aborts[0][1]).type == ABORT


def test_r23_an_ended_session_leaves_no_secret_state(world: World) -> None:
    world.keygen()
    for name in world.names:
        database = world.store(name).database
        assert database.rows("SELECT state, sealed FROM sessions") == [("closed", None)]
        assert database.rows("SELECT COUNT(*) FROM outgoing") == [(0,)]
        assert database.rows("SELECT COUNT(*) FROM incoming") == [(0,)]


def test_compute_time_is_recorded(world: World) -> None:
    world.keygen()
    micros = world.store("a").database.rows("SELECT compute_us FROM sessions")[0][0]
    assert 0 < micros < 10_000_000

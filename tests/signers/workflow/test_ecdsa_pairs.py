"""Tests of the pairwise ECDSA secrets that a node stores, and of the peers that it bans (R30, R31)."""

import contextlib
import errno
import multiprocessing
import os
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from mpc.errors import ProtocolAbort
from mpc.pairs import Pairs
from mpc.signing import SIGN_ECDSA, SIGN_ED25519, SigningItem
from signers.errors import NodeError
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate
from signers.store.tables.ban_file import BanFile
from signers.store.tables.bans import Bans
from signers.store.tables.shares import share_associated_data
from signers.workflow.ceremonies.ecdsa_setup import PairwiseSetup
from signers.workflow.node import SignerNode, open_store
from tests.mpc.ceremony import Ceremony, run_ecdsa_keygen
from tests.mpc.signing import SigningSession, signing_context
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.sign_requests import ECDSA, TEXT, sign
from tests.signers.world import GROUP, World

pytestmark = pytest.mark.paired


@cache
def cached_keygen() -> Ceremony:
    return run_ecdsa_keygen(2, 2)


def _failed_consistency_check(base: Any, attempt: int = 1) -> tuple[SigningSession, bytes]:
    """A session of signer 1, and a request of signer 2 that fails the check."""
    context = signing_context(base, SIGN_ECDSA, (1, 2), [SigningItem(bytes(31) + b"\x01")], attempt=attempt)
    session = SigningSession(context, base.shares, pairs=base.pairs).start()
    body = session.sent[0][2][1]
    return session, body[:-1] + bytes([body[-1] ^ 1])


def _no_space(descriptor: int, data: bytes) -> int:
    raise OSError(errno.ENOSPC, "No space left on device")


def test_r30_pairwise_secrets_are_sealed_for_their_set_and_erased_with_its_share(world: World) -> None:
    world.keygen()
    world.sync()
    store, node = world.store("a"), world.nodes["a"]
    (record,) = store.shares.of_group(GROUP)
    sealed, data_key = store.shares.pairs(record.session_id), node.data_key
    pairs = Pairs.parse(data_key.open(share_associated_data(record, world.node_id("a"), "pairs"), sealed))
    assert (pairs.index, sorted(pairs.by_index)) == (1, [2, 3])
    with pytest.raises(NodeError):
        data_key.open(share_associated_data(record, world.node_id("a")), sealed)
    store.shares.erase(record.session_id)
    assert store.shares.pairs(record.session_id) == b""


@pytest.fixture
def world_with_pending_setup(world: World, monkeypatch: pytest.MonkeyPatch) -> World:
    """Nodes that have made a key, and have not been idle since."""
    with monkeypatch.context() as patch:
        patch.setattr(PairwiseSetup, "finish_one", lambda _: False)
        world.keygen()
    assert all(is_pending(world, name) for name in world.names)
    return world


def is_pending(world: World, name: str) -> bool:
    shares = world.store(name).shares
    (record,) = shares.of_group(GROUP)
    pending = bool(shares.pending_pairs(record.session_id))
    assert pending != bool(shares.pairs(record.session_id))
    return pending


def test_r25_pending_pair_setup_is_finished_once_after_a_restart_when_the_node_is_idle(
    world_with_pending_setup: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = world_with_pending_setup.restart("a")
    with monkeypatch.context() as patch:
        patch.setattr(SignerNode, "_in_ceremony", True)
        world_with_pending_setup.sync("a")
        assert not node.sync_once(0)
    assert is_pending(world_with_pending_setup, "a")
    assert node.sync_once(0)
    assert not is_pending(world_with_pending_setup, "a")
    assert not node.sync_once(0)


def test_an_open_refused_request_does_not_delay_pair_setup(
    world_with_pending_setup: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = world_with_pending_setup.nodes["a"]
    monkeypatch.setattr(node.store.requests, "any_refused", lambda *_: True)
    assert node.busy
    while node.sync_once(0):
        pass
    assert not is_pending(world_with_pending_setup, "a")


def test_signing_finishes_the_pending_pair_setup_of_its_signers_on_demand(
    world_with_pending_setup: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(PairwiseSetup, "finish_one", lambda _: False)
    request = world_with_pending_setup.ask.sign(ECDSA)
    sign(world_with_pending_setup, request, "a", "c")
    assert request.state == SUCCEEDED
    assert [
        name for name in world_with_pending_setup.names if is_pending(world_with_pending_setup, name)
    ] == ["b"]


def test_pairwise_secrets_are_opened_only_for_ecdsa(
    world_with_pending_setup: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = world_with_pending_setup
    monkeypatch.setattr(PairwiseSetup, "finish_one", lambda _: False)
    for batch, still_pending in ((TEXT, True), (ECDSA, False)):
        request = world.ask.sign(batch)
        sign(world, request, "a", "c")
        assert request.state == SUCCEEDED
        assert is_pending(world, "a") == still_pending


def test_undecryptable_pairwise_secrets_are_logged_once_and_do_not_block_the_node(
    world_with_pending_setup: World, caplog: pytest.LogCaptureFixture
) -> None:
    world_with_pending_setup.store("a").database.execute("UPDATE share_pairs SET pending = ?", (bytes(100),))
    for _ in range(3):
        world_with_pending_setup.sync("a")
    assert not world_with_pending_setup.nodes["a"].sync_once(0)
    assert caplog.text.count("event=not_paired") == 1


def test_r26_pending_pairwise_secrets_are_erased_with_the_share_and_cannot_be_finished(
    world_with_pending_setup: World,
) -> None:
    shares = world_with_pending_setup.store("a").shares
    (record,) = shares.with_pending_pairs()
    shares.erase(record.session_id)
    assert shares.pending_pairs(record.session_id) == b""
    shares.finish_pairs(record.session_id, b"late")
    assert shares.pairs(record.session_id) == b""


def test_r31_a_ban_applies_to_one_share_set_and_survives_a_restart(world: World) -> None:
    first, second = bytes(32), bytes(range(32))
    bans = world.store("a").bans
    bans.add(first, 2, "product_check")
    bans.add(first, 2, "gamma_check")
    bans.add(first, 3, "gamma_check")
    world.restart("a")
    bans = world.store("a").bans
    assert bans.banned_indices(first) == {2, 3}
    assert bans.banned_indices(second) == set()


def test_r31_a_ban_holds_although_the_disk_is_full(world: World) -> None:
    """And after a restart, and for the other processes of this node."""
    database, bans = world.store("a").database, world.store("a").bans
    session, body = _failed_consistency_check(run_ecdsa_keygen(2, 2))
    bans.receive(session.context, session.machines[1], {2: session.sent[0][2][1]})  # takes the room
    session, body = _failed_consistency_check(cached_keygen())
    (pages,) = database.rows("PRAGMA page_count")[0]
    database.rows(f"PRAGMA max_page_count = {pages}")
    with contextlib.suppress(NodeError):
        for number in range(100_000):
            bans.add(number.to_bytes(32, "big"), 3, "gamma_check")
    with pytest.raises(ProtocolAbort, match="ot_extension_check"):
        bans.receive(session.context, session.machines[1], {2: body})
    assert not database.rows("SELECT * FROM bans WHERE peer = 2"), "the table took nothing"
    again = open_store(world.state("a")).bans
    assert again.banned_indices(session.context.certificate_hash) == {2}
    assert again.banned_indices(b"\xff" * 32) == set()
    with pytest.raises(ProtocolAbort, match="banned_peer"):
        again.check(session.context)


@pytest.mark.core
def test_r31_a_message_is_not_processed_if_a_ban_could_not_be_stored(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, body = _failed_consistency_check(cached_keygen())
    monkeypatch.setattr(os, "write", _no_space)
    with pytest.raises(NodeError, match="No space left"):
        world.store("a").bans.receive(session.context, session.machines[1], {2: body})
    assert session.machines[1].round == 0, "the request was not looked at"


def test_r31_a_failed_check_raises_a_node_error_instead_of_an_abort_if_its_ban_cannot_be_stored(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An abort would tell the cheat how it went, and the next session would take the next bet."""
    database, bans = world.store("a").database, world.store("a").bans
    session, body = _failed_consistency_check(run_ecdsa_keygen(2, 2))
    bans.receive(session.context, session.machines[1], {2: session.sent[0][2][1]})  # takes the room
    database.execute("CREATE TRIGGER fails BEFORE INSERT ON bans BEGIN INSERT INTO nowhere VALUES (1); END")
    monkeypatch.setattr(os, "write", _no_space)
    session, body = _failed_consistency_check(cached_keygen())
    with pytest.raises(NodeError, match="nowhere"):
        bans.receive(session.context, session.machines[1], {2: body})


@pytest.mark.parametrize("kind", ["sqlite", "postgres"])
def test_r31_after_one_failed_check_all_processes_of_a_node_refuse_the_peer(
    kind: str, tmp_path: Path, database_url: str
) -> None:
    """A device signs in a process of its own each time; a cheat may hold its answers back and release them
    together."""
    url = database_url if kind == "postgres" else ""
    database = open_database(tmp_path / "node", url)
    migrate(database)
    database.close()
    sessions = [_failed_consistency_check(cached_keygen(), attempt=attempt) for attempt in range(1, 7)]
    context = multiprocessing.get_context("fork")
    barrier, codes = context.Barrier(len(sessions)), context.SimpleQueue()

    def answer(session: SigningSession, body: bytes) -> None:
        bans = Bans(open_database(tmp_path / "node", url))
        barrier.wait()
        with pytest.raises(ProtocolAbort) as caught:
            bans.receive(session.context, session.machines[1], {2: body})
        codes.put(caught.value.code)

    processes = [context.Process(target=answer, args=each) for each in sessions]
    for process in processes:
        process.start()
    told = [codes.get() for _ in processes]
    for process in processes:
        process.join()
    assert sorted(told) == ["banned_peer"] * 5 + ["ot_extension_check"]


@pytest.mark.core
def test_r31_after_one_failed_check_concurrent_sessions_refuse_the_peer(world: World) -> None:
    """Else a cheat could ask as many sessions at once for bits of a secret that they all use."""
    base = run_ecdsa_keygen(2, 2)
    items = [SigningItem(bytes(31) + b"\x01")]
    contexts = [signing_context(base, SIGN_ECDSA, (1, 2), items, attempt=attempt) for attempt in (1, 2)]
    sessions = [SigningSession(context, base.shares, pairs=base.pairs) for context in contexts]
    bans, codes = world.store("a").bans, []
    for session in sessions:
        session.start()
    for session in sessions:
        body = session.sent[0][2][1]
        with pytest.raises(ProtocolAbort) as caught:
            bans.receive(session.context, session.machines[1], {2: body[:-1] + bytes([body[-1] ^ 1])})
        codes.append((caught.value.index, caught.value.code))
    assert codes == [(2, "ot_extension_check"), (2, "banned_peer")]
    assert session.machines[1].round == 0, "the second request was not looked at"
    with pytest.raises(ProtocolAbort, match="banned_peer"):
        bans.check(session.context)
    # The database has the ban, so the file has its room again.
    assert not BanFile(world.state("a")).all()
    # Without common secrets there is nothing to lose.
    bans.check(signing_context(base, SIGN_ED25519, (1, 2), [SigningItem(b"pay 1")]))

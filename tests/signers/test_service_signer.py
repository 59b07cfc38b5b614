"""Tests of the service signer, which is an ordinary node on Postgres in its own process."""

import contextlib
import importlib
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from click.testing import CliRunner

from product import ROOT
from quickstart.processes import python_command
from signers.backups import backup_restore, file_format
from signers.cli import main
from signers.errors import NodeError
from signers.store.engine import encryption
from signers.store.engine.database import LockTakenOver
from signers.store.engine.opening import open_database
from signers.store.store import NodeStore
from signers.workflow.node import SignerNode, create_node
from tests.services import provide_pgbouncer
from tests.services.server import free_port
from tests.signers.fake_coordinator import OPEN, SUCCEEDED, MailboxTransport, Request
from tests.signers.http_server import EMPTY, reply, server
from tests.signers.world import CHEAP, DEMO_POLICY, World
from tests.waiting import wait_for

# Some of the node's processes are others than this one.
pytestmark = pytest.mark.paired


class ServiceWorld(World):
    """Node "s" keeps its records on Postgres; the others on SQLite."""

    def __init__(self, folder: Path, url: str) -> None:
        super().__init__(folder, ["a", "b"])
        self.url = url
        self.state("s").mkdir(mode=0o700)
        (self.state("s") / "policy.toml").write_text(DEMO_POLICY)
        key_file = self.state("s") / "key"
        store = NodeStore(open_database(self.state("s"), url))
        create_node(store, encryption.make_key_file(key_file), "service", CHEAP)
        store.set_setting("coordinator", "http://127.0.0.1:1")
        self.nodes["s"] = self._service(store)
        for name in ("a", "b"):
            self.pin(name, self.card("s"), "service")
            self.pin("s", self.card(name), name)
        self.names = ["a", "b", "s"]

    def _service(self, store: NodeStore) -> SignerNode:
        secret = encryption.read_key_file(self.state("s") / "key")
        transport = MailboxTransport(self.mailbox, store.sealed_identity()[0])
        return SignerNode.unlock(store, secret, self.state("s"), transport)

    def restart(self, name: str) -> SignerNode:
        if name != "s":
            return super().restart(name)
        self.nodes["s"].store.close()
        self.nodes["s"] = self._service(NodeStore(open_database(self.state("s"), self.url)))
        return self.nodes["s"]


@pytest.fixture
def world(tmp_path: Path, database_url: str) -> Iterator[ServiceWorld]:
    made = ServiceWorld(tmp_path / "world", database_url)
    yield made
    made.close()


def approved_request(world: ServiceWorld) -> Request:
    """A request that the operators and the service's rule approve; the ceremony waits."""
    request = world.open_request(manifest=world.manifest(["a", "b", "s"]))
    world.approve(request, "a", "b")
    return request


def test_a_ceremony_completes_if_a_node_on_postgres_restarts_between_all_rounds(world: ServiceWorld) -> None:
    request = approved_request(world)
    for _ in range(20):
        world.sync("a", "b")
        world.restart("s").sync_once(0)
        if request.ceremonies and request.ceremony.state != OPEN:
            break
    world.finish(request)
    assert request.state == SUCCEEDED
    assert len({world.nodes[name].keys()[0].root_keys for name in world.names}) == 1


@pytest.mark.paired
def test_the_service_signer_finishes_pair_setup_before_it_becomes_idle(world: ServiceWorld) -> None:
    world.finish(approved_request(world))
    node = world.restart("s")
    while node.sync_once(0):
        pass
    shares = world.store("s").shares
    (record,) = shares.final()
    assert shares.pairs(record.session_id)
    assert not shares.with_pending_pairs()


def test_the_database_of_the_service_signer_holds_no_share_in_the_clear(world: ServiceWorld) -> None:
    request = approved_request(world)
    world.finish(request)
    rows = world.store("s").database.rows("SELECT sealed FROM share_sets")
    assert len(rows) == 1
    assert bytes(rows[0][0])[4:40].find(b"share") > 0  # the header of a sealed record


def test_only_one_process_at_a_time_holds_the_node_lock(world: ServiceWorld, database_url: str) -> None:
    assert world.store("s").database.lock()
    second = open_database(world.state("s"), database_url)
    assert not second.lock()
    world.store("s").close()
    # The server lets go of a closed connection's lock when its own process has noticed.
    deadline = time.monotonic() + 10
    while not second.lock():
        assert time.monotonic() < deadline
        time.sleep(0.01)
    second.close()
    world.nodes["s"] = world._service(NodeStore(open_database(world.state("s"), database_url)))


def end_sessions(url: str) -> None:
    """As a restart of the server does."""
    with psycopg.connect(url, autocommit=True) as admin:
        admin.execute(
            "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity "
            "WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )


def test_a_node_reconnects_and_keeps_its_lock_after_losing_its_database_session(
    world: ServiceWorld, database_url: str
) -> None:
    """And is still the only one that does."""
    store = world.store("s")
    assert store.database.lock()
    end_sessions(database_url)
    store.set_setting("word", "kept")
    assert store.setting("word") == "kept"
    second = open_database(world.state("s"), database_url)
    assert not second.lock()
    second.close()


def test_a_node_ends_when_another_process_has_taken_over(world: ServiceWorld, database_url: str) -> None:
    node, store = world.nodes["s"], world.store("s")
    assert store.database.lock()
    end_sessions(database_url)
    second = open_database(world.state("s"), database_url)
    assert second.lock()
    with pytest.raises(LockTakenOver):
        node.run(time.sleep)
    with pytest.raises(LockTakenOver):
        store.set_setting("word", "late")
    assert second.rows("SELECT value FROM settings WHERE name = ?", ("word",)) == []
    second.close()


def test_a_node_reconnects_although_the_server_still_has_its_stale_session(
    world: ServiceWorld, database_url: str
) -> None:
    """As after a cut in the network, or a firewall that forgot the connection."""
    database = world.store("s").database
    assert database.lock()
    ours = database._connection.fileno()
    # The server's end stays open, and on ours nobody answers any more.
    with socket.socket(fileno=os.dup(ours)):
        here, there = socket.socketpair()
        os.dup2(here.fileno(), ours)
        here.close()
        # `close` alone would not end the connection while a forked child has a copy of the socket.
        there.shutdown(socket.SHUT_RDWR)
        there.close()
        world.store("s").set_setting("word", "kept")
    assert world.store("s").setting("word") == "kept"


def test_all_connections_of_a_process_work_under_its_lock(world: ServiceWorld, database_url: str) -> None:
    """A wallet signer has the lock on one that does nothing else, and works on others."""
    place = open_database(world.state("s"), database_url)
    assert place.lock()
    working = open_database(world.state("s"), database_url, place.ensure_lock)
    second = open_database(world.state("s"), database_url)
    end_sessions(database_url)
    assert working.rows("SELECT 1") == [(1,)]
    assert not second.lock()
    end_sessions(database_url)
    assert second.lock()
    with pytest.raises(LockTakenOver):
        working.rows("SELECT 1")
    for each in (place, working, second):
        each.close()


def test_a_transaction_interrupted_by_a_lost_connection_writes_nothing(
    world: ServiceWorld, database_url: str
) -> None:
    """Whatever goes on after the session broke belongs to what was lost."""
    store = world.store("s")

    def change() -> None:
        with store.database.transaction():
            store.set_setting("first", "half")
            end_sessions(database_url)
            for _ in range(2):
                with contextlib.suppress(NodeError):
                    store.set_setting("second", "half")

    with pytest.raises(NodeError, match="cannot write to the node's database"):
        change()
    assert (store.setting("first"), store.setting("second")) == ("", "")


def test_a_node_refuses_a_pooler(tmp_path: Path, database_url: str) -> None:
    """In transaction mode the lock would belong to whoever asks next."""
    with provide_pgbouncer(database_url) as pooler:
        store = open_database(tmp_path / "s", pooler.url(database_url.rpartition("/")[2]))
        with pytest.raises(NodeError) as caught:
            store.lock()
        assert caught.value.code == "database_pooled"
        store.close()


@pytest.mark.core
@pytest.mark.parametrize("password", ["sec/ret", "sec@ret", "sec%ret", "sec ret"])
def test_an_address_that_libpq_misreads_is_refused(tmp_path: Path, password: str) -> None:
    with pytest.raises(NodeError) as caught:
        open_database(tmp_path / "s", f"postgresql://me:{password}@127.0.0.1:5432/node")
    assert caught.value.code == "bad_database_url"
    assert "sec" not in caught.value.message


@pytest.mark.core
@pytest.mark.parametrize(
    "command", [("keys",), ("run",), ("init", "--kind", "service"), ("wallet-signer",), ("api", "admin-key")]
)
def test_an_unreachable_database_gives_a_one_line_error_without_the_password(
    tmp_path: Path, command: tuple[str, ...]
) -> None:
    (tmp_path / "key").write_text("ab" * 32)
    (tmp_path / "key").chmod(0o600)
    url = f"postgresql://me:secret@127.0.0.1:{free_port()}/node"
    options = ("--state", str(tmp_path / "s"), "--key-file", str(tmp_path / "key"), "--database", url)
    done = CliRunner().invoke(main, [*options, *command])
    assert done.exit_code == 1, done.output
    assert done.output.startswith(
        "error: database_unreachable: the node's database cannot be reached: connec"
    )
    assert done.output.count("\n") == 1
    assert "secret" not in done.output


def test_a_transaction_that_fails_leaves_nothing(world: ServiceWorld) -> None:
    store = world.store("s")
    with contextlib.suppress(ZeroDivisionError), store.database.transaction():
        store.set_setting("half", "way")
        _ = 1 / 0
    assert store.setting("half") == ""


def test_a_pin_edited_by_sql_is_refused_as_tampered(world: ServiceWorld) -> None:
    """The service signer trusts its operator, but not the server of its database."""
    world.store("s").database.execute("UPDATE pins SET pinned_by = 'the database administrator'")
    request = world.open_request(manifest=world.manifest(["a", "b", "s"]))
    world.sync("s")
    record = world.store("s").requests.get(request.digest)
    assert record is not None
    assert record.code == "pin_tampered"


@pytest.mark.core
def test_an_unsupported_database_url_is_refused(tmp_path: Path) -> None:
    with pytest.raises(NodeError) as caught:
        open_database(tmp_path / "s", "mysql://localhost/x")
    assert caught.value.code == "bad_database_url"


@contextlib.contextmanager
def start_service_signer(world: ServiceWorld, until: str, **settings: str) -> Iterator[list[str]]:
    """The service signer's process once it has said `until`, and all it says; it ends well by a signal."""
    environment = {
        "PATH": os.environ["PATH"],
        "DJANGO_SETTINGS_MODULE": "config.settings.service_signer",
        "SERVICE_SIGNER_DATABASE_URL": world.url,
        "SERVICE_SIGNER_STATE": str(world.state("s")),
        "SERVICE_SIGNER_KEY_FILE": str(world.state("s") / "key"),
        **settings,
    }
    log, said = world.folder / "service.log", list[str]()
    with log.open("w") as file:
        process = subprocess.Popen(
            python_command("-m", "quorate", "service-signer"), cwd=ROOT, env=environment, stderr=file
        )
    try:
        wait_for(lambda: until in log.read_text() or process.poll() is not None, seconds=60)
        assert process.poll() is None, log.read_text()
        yield said
        process.terminate()
        assert process.wait(60) == 0
        said += log.read_text().splitlines()
    finally:
        process.kill()
        process.wait()


@pytest.mark.story
def test_the_service_signer_reports_an_unreachable_database_without_its_password(world: ServiceWorld) -> None:
    url = f"postgresql://me:secret@127.0.0.1:{free_port()}/node"
    with start_service_signer(world, "error: ", SERVICE_SIGNER_DATABASE_URL=url) as said:
        pass
    assert said[0].startswith("error: database_unreachable: the node's database")
    assert set(said) == {said[0]}
    assert "secret" not in said[0]


@pytest.fixture
def service_signer(monkeypatch: pytest.MonkeyPatch) -> Any:
    """The module, whose settings lead nowhere."""
    for name in ("STATE", "KEY_FILE"):
        monkeypatch.setenv(f"SERVICE_SIGNER_{name}", "/nowhere")
    monkeypatch.setenv("SERVICE_SIGNER_DATABASE_URL", "postgresql://127.0.0.1:1/nothing")
    return importlib.import_module("quorate.service_signer")


@pytest.mark.core
def test_the_service_signer_restarts_until_it_exits_with_status_0(
    service_signer: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    ends = [1, 3, 0, 1]
    monkeypatch.setattr(service_signer, "signer", lambda *_, **__: sys.exit(ends.pop(0)))
    monkeypatch.setattr(service_signer, "_RETRY_DELAY_S", 0)
    service_signer.run()
    assert ends == [1]


@pytest.mark.story
def test_the_service_signer_unlocks_with_a_key_command_and_contacts_the_coordinator(
    world: ServiceWorld,
) -> None:
    key = world.state("s") / "key"
    with server(reply(EMPTY)) as (url, seen):
        world.store("s").set_setting("coordinator", url)
        with start_service_signer(world, "error: key_command_failed", SERVICE_SIGNER_KEY_COMMAND="false"):
            assert not seen
        by_program = {"SERVICE_SIGNER_KEY_FILE": "", "SERVICE_SIGNER_KEY_COMMAND": f"cat '{key}'"}
        with start_service_signer(world, "event=started", **by_program) as said:
            wait_for(lambda: seen, seconds=60)
    assert key.read_text().strip() not in "".join(said)


def test_the_service_signer_imports_no_coordinator_packages(world: ServiceWorld) -> None:
    with start_service_signer(world, "event=started", PYTHONPROFILEIMPORTTIME="1") as said:
        pass
    loaded = {
        line.rpartition("|")[2].strip().split(".")[0] for line in said if line.startswith("import time")
    }
    assert "signers" in loaded
    assert not loaded & {"vaults", "tss", "webhooks", "audit"}


def test_a_backup_can_be_restored_into_an_empty_postgres_database(world: ServiceWorld) -> None:
    world.finish(approved_request(world))
    path, password = world.folder / "s.quorate", encryption.parse_password("a password for backups")
    node, state = world.nodes["s"], world.state("s")
    keys = node.keys()
    backup_restore.create_backup(node, path, password)
    backup_restore.run_restore_test(node, file_format.read(path), password)
    node.store.close()
    with psycopg.connect(world.url, autocommit=True) as connection:
        connection.execute("DROP SCHEMA public CASCADE")
        connection.execute("CREATE SCHEMA public")
    store = NodeStore(open_database(state, world.url))
    backup_restore.restore_node(
        backup_restore.verify_backup(file_format.read(path), password),
        store,
        encryption.read_key_file(state / "key"),
        state,
    )
    world.nodes["s"] = world._service(store)
    assert world.nodes["s"].keys() == keys

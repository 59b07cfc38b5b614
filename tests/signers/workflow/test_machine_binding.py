"""A laptop's node that starts on another machine counts as restored (R30)."""

import pytest

from signers.checks.request_warnings import is_restored
from signers.checks.share_sets import retired_shares
from signers.errors import NodeError
from signers.platforms import desktop
from signers.workflow.machine_binding import allow_move, bind_to_next_machine, check_machine
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.node_records import logged_codes
from tests.signers.sign_requests import TEXT


@pytest.fixture
def start_on(keyed, monkeypatch):
    def start(machine):
        monkeypatch.setattr(desktop, "read_machine_id", lambda: machine)
        node = keyed.restart("a")
        check_machine(node.store, node.runner)
        return is_restored(node.store, node.store.now())

    return start


@pytest.fixture
def laptop(keyed, start_on):
    bind_to_next_machine(keyed.store("a"))
    assert not start_on("old")
    return keyed


def test_a_server_can_start_anywhere(keyed, start_on):
    allow_move(keyed.store("a"))
    assert [start_on(each) for each in ("old", "new")] == [False, False]


@pytest.mark.paired
def test_r30_a_copy_on_another_machine_is_restored_once_and_needs_a_refresh(laptop, start_on):
    def count_pairs():
        return len(laptop.store("a").database.rows("SELECT 1 FROM share_pairs"))

    assert (start_on("old"), count_pairs()) == (False, 1)
    bind_to_next_machine(laptop.store("a"))
    assert (start_on("new"), count_pairs()) == (True, 0)
    assert laptop.run(laptop.ask.refresh()).state == SUCCEEDED
    laptop.nodes["a"].resume_rules()
    assert (start_on("new"), count_pairs()) == (False, 1)


def test_r30_a_copy_does_not_sign_with_an_approval_that_the_original_may_have_withdrawn(laptop, start_on):
    request = laptop.ask.sign(TEXT)
    laptop.approve(request, "a")
    start_on("new")
    laptop.approve(request, "b")
    for _ in range(6):
        laptop.sync()
    assert request.state != SUCCEEDED
    assert "not_automatic" in logged_codes(laptop, "a")


def test_r30_a_copy_continues_no_session(laptop, start_on):
    laptop.approve(laptop.ask.refresh())
    laptop.sync("a")
    assert laptop.store("a").sessions.active()
    start_on("new")
    assert not laptop.store("a").sessions.active()


@pytest.mark.core
@pytest.mark.parametrize(("changed_on", "restored"), [("old", False), ("new", True)])
def test_only_the_original_machine_can_prepare_a_move(laptop, start_on, monkeypatch, changed_on, restored):
    monkeypatch.setattr(desktop, "read_machine_id", lambda: changed_on)
    changed = laptop.command("a", "change-password", input="a password for the move\n" * 2)
    assert (changed.exit_code, "another computer" in changed.output) == (0, not restored)
    monkeypatch.setattr(desktop, "read_machine_id", lambda: "new")
    node = laptop.nodes["a"]
    check_machine(node.store, node.runner)
    assert is_restored(node.store, node.store.now()) == restored


@pytest.mark.core
def test_a_bound_node_does_not_run_while_its_machine_is_unknown(laptop, monkeypatch):
    def fail():
        raise OSError(5, "ioreg exited with status 1")

    monkeypatch.setattr(desktop, "read_machine_id", fail)
    with pytest.raises(NodeError, match="cannot identify this computer"):
        laptop.nodes["a"].run(pytest.fail)


def test_a_server_needs_no_machine_id(keyed, monkeypatch):
    monkeypatch.setattr(desktop, "read_machine_id", lambda: pytest.fail("the machine id was read"))
    assert not allow_move(keyed.store("a"))


def test_r30_a_copy_on_another_machine_keeps_its_shares_like_a_restored_node(laptop, start_on):
    start_on("new")
    store = laptop.store("a")
    assert [each.known.is_restored for each in retired_shares.examine(store, store.shares.final(), 0)] == [
        True
    ]

"""Freeze, Reject, Withdraw, Unpin and Quit take effect on the node, whatever the coordinator does."""

import socket
from contextlib import closing, suppress
from threading import Event
from unittest.mock import Mock

import pytest

from signers.coordinator import connection_pool
from signers.coordinator.transport import HttpTransport, TransportError, call_outside
from signers.desktop import process
from signers.errors import NodeError
from signers.store.store import HIGH_WATER, clock
from signers.store.tables.shares import PREPARED
from signers.web import background_calls
from signers.web.rendering import PageResponse
from signers.web.server import PageServer
from signers.workflow.node import SignerNode
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.holder_actions import freeze, write_policies
from tests.signers.http_server import reply, server
from tests.signers.node_records import own_decision, stored_record
from tests.signers.sign_requests import approved_then_closed, sign, text_to_sign
from tests.signers.web.page_client import Browser, buttons, holder, words
from tests.signers.world import ASK_POLICY, VAULT
from tests.waiting import wait_for
from wire.votes.freeze import MAX_AHEAD_MS

__all__ = ["holder"]

YEAR_MS = 365 * 86_400_000


@pytest.mark.core
@pytest.mark.security
def test_every_way_to_say_no_works_while_no_call_to_the_coordinator_returns(keyed):
    rejected, withdrawn, frozen = requests = [text_to_sign(keyed, text) for text in "123"]
    for request in requests:
        keyed.approve(request, "a")
    over, node = Event(), keyed.nodes["a"]
    keyed.nodes["a"] = SignerNode(node.store, node.data_key, keyed.state("a"))
    with server(lambda *call: over.wait()) as (url, calls), closing(Browser(keyed)) as browser:
        node.store.set_setting("coordinator", url)
        browser.server.patience_s, token = 0, browser.open()
        for path in ("/pairing", "/holders", "/vault/one", "/vault/two") * 3:
            response, _ = browser.get(path)
            assert (response.status, response.headers["Refresh"]) == (200, "2")
        browser.post("/holders/unpin", **browser.hidden("/holders", "unpin"))
        for path in (
            f"/request/{rejected.digest}/reject",
            f"/request/{withdrawn.digest}/withdraw",
            f"/freeze/{VAULT}",
        ):
            assert browser.post(path, token=token)[0].status == 303
        page = words(browser.get(f"/request/{rejected.digest}")[1])
        assert "is not delivered yet" in page
        assert "the other nodes have not been told" in page
        wait_for(lambda: len(calls) >= 6)
        names = sorted(path.rpartition("/")[2] for path, _, _ in calls)
        assert names == ["anchor", "freeze", "peers", "proposals", "setup", "sync"]
        over.set()
    keyed.nodes["a"] = node
    assert [own_decision(keyed, each) for each in requests] == ["reject", "withdraw", "approve"]
    assert len(node.store.pins.removed()) == 1
    sign(keyed, frozen, "b")
    assert (stored_record(keyed, frozen, "a").code, stored_record(keyed, frozen, "b").result) == (
        "frozen",
        "",
    )


@pytest.mark.parametrize(("delay", "runs"), [(0, 1), (100, 2)])
def test_the_answer_of_a_long_call_is_used_unless_it_has_waited_too_long(monkeypatch, delay, runs):
    elapsed, calls = [], background_calls.BackgroundCalls()
    monkeypatch.setattr(background_calls, "time", Mock(time=lambda: sum(elapsed)))
    for _ in range(2):
        with calls.collecting() as missing, suppress(TransportError):
            call_outside("restore", "kit", lambda: elapsed.append(1000))
        for future in missing:
            future.result()
        elapsed.append(delay)
    assert elapsed.count(1000) == runs


@pytest.mark.core
def test_a_page_that_starts_after_a_crash_delivers_the_freeze_once(keyed):
    freeze(keyed)
    with server(reply({})) as (url, calls):
        keyed.restart("a").store.set_setting("coordinator", url)
        for _ in range(2):
            with closing(Browser(keyed)) as browser:
                browser.app.do_periodic_work()
    assert len(calls) == 1


@pytest.mark.parametrize(
    ("rules", "status"),
    [(ASK_POLICY + "delay = 3600", "You can object now"), ("version = 7", "Refused: no rule in policy.toml")],
)
def test_a_request_that_the_node_holds_back_can_be_rejected(keyed, holder, rules, status):
    write_policies(keyed, rules, "a")
    request = text_to_sign(keyed)
    keyed.sync("a")
    path = f"/request/{request.digest}"
    page = holder.get(path)[1]
    assert (buttons(page), status in page) == (["Reject"], True)
    holder.post(f"{path}/reject", **holder.hidden(path, "reject"))
    assert request.decisions[keyed.node_id("a")].decision == "reject"
    assert buttons(holder.get(path)[1]) == []


def test_an_approval_can_be_withdrawn_after_the_coordinator_has_reported_a_failure(keyed, holder):
    path = f"/request/{(request := approved_then_closed(keyed, 'Failed')).digest}"
    assert path in holder.get("/history")[1]
    assert buttons(holder.get(path)[1]) == ["Reject", "Withdraw my approval"]
    assert [holder.post(f"{path}/withdraw", token=holder.token)[0].status for _ in range(2)] == [303, 303]
    assert own_decision(keyed, request) == "withdraw"


def test_the_page_does_not_pretend_to_stop_a_finished_signature(keyed, holder):
    sign(keyed, request := text_to_sign(keyed), "a", "b")
    response, page = holder.post(f"/request/{request.digest}/reject", token=holder.token)
    assert (response.status, "too late" in page, buttons(page)) == (409, True, [])


@pytest.mark.core
def test_a_flood_of_requests_hides_neither_a_delayed_request_nor_the_last_one(keyed, holder, monkeypatch):
    monkeypatch.setattr("signers.web.request_pages._PER_PAGE", 2)
    flood = [text_to_sign(keyed, text) for text in "123"]
    keyed.sync("a")
    write_policies(keyed, ASK_POLICY + "delay = 3600", "a")
    delayed = text_to_sign(keyed)
    keyed.sync("a")
    first, second = holder.get("/")[1], holder.get("/?start=2")[1]
    assert (delayed.digest in first, "?start=2" in first, "?start=" in second) == (True, True, False)
    assert all(each.digest in first + second for each in flood)
    assert holder.get("/?start=-1")[0].status == 400


def test_r5_a_node_that_is_unpinned_after_the_start_gets_no_share(keyed, holder):
    request = keyed.ask.refresh()
    keyed.approve(request)
    keyed.sync("a")
    assert keyed.store("a").sessions.active()
    holder.post("/holders/unpin", token=holder.token, node=keyed.node_id("c"))
    for _ in range(10):
        keyed.sync()
    assert set(keyed.epochs().values()) == {1}
    assert "has unpinned" in holder.get("/log")[1]


@pytest.mark.core
def test_nothing_leaves_the_process_after_quit(keyed, monkeypatch, request):
    monkeypatch.setattr(process, "Timer", Mock())
    request.addfinalizer(connection_pool.QUITTING.clear)
    with server(reply({})) as (url, calls):
        transport = HttpTransport(url, keyed.node_id("a"), keyed.nodes["a"].identity.sign)
        transport.call("/first", {}, 0)
        process._quit(folder := Mock())
        folder.stop_standby.assert_called_once()
        with pytest.raises(TransportError, match="quitting"):
            transport.submit({})
    assert len(calls) == 1


def test_a_double_click_acts_once_but_a_new_page_acts_again(keyed, holder, monkeypatch):
    monkeypatch.setattr(keyed.nodes["a"], "freeze", frozen := Mock())
    path = f"/freeze/{VAULT}"
    form = holder.hidden(path)
    assert [holder.post(path, **form)[0].status for _ in range(2)] == [303, 303]
    assert holder.post(path, {"Cookie": ""}, **form)[0].status == 403
    assert frozen.call_count == 1
    holder.post(path, **holder.hidden(path))
    assert frozen.call_count == 2


def test_the_page_listens_without_a_reverse_lookup(monkeypatch):
    monkeypatch.delattr(socket, "getfqdn")
    with PageServer(0) as listening:
        assert listening.server_port == listening.socket.getsockname()[1]


def close(store, request, state):
    store.request_ids.close(request.digest, state)
    store.requests.close(request.digest, state)


def test_a_ceremony_can_be_stopped_although_the_coordinator_calls_it_cancelled(keyed, holder):
    keyed.approve(request := keyed.ask.refresh())
    keyed.sync("a")
    close(store := keyed.store("a"), request, "Cancelled")
    assert store.sessions.active()
    path = f"/request/{request.digest}"
    holder.post(f"{path}/reject", **holder.hidden(path, "reject"))
    assert not store.sessions.active()


@pytest.mark.core
def test_a_rejection_binds_although_the_coordinator_has_just_closed_the_request(keyed, holder):
    request = text_to_sign(keyed)
    keyed.sync("a")
    close(keyed.store("a"), request, "AwaitingApproval")
    path = f"/request/{request.digest}"
    holder.post(f"{path}/reject", **holder.hidden(path, "reject"))
    keyed.sync("a", "a")
    assert stored_record(keyed, request, "a").code == "rejected"
    assert request.decisions[keyed.node_id("a")].decision == "reject"


@pytest.mark.parametrize("ahead", [60_000, YEAR_MS])
def test_a_freeze_works_although_the_last_lifted_one_is_dated_later(keyed, ahead):
    freeze(keyed)
    keyed.store("a").database.execute("UPDATE freezes SET lifted = 1, time = ?", (lifted := clock() + ahead,))
    freeze(keyed)
    (active,) = keyed.store("a").freezes.active(VAULT)
    assert (active.time > lifted) == (ahead < MAX_AHEAD_MS)


def put_clock_behind(store):
    store.set_setting(HIGH_WATER, str(mark := clock() + YEAR_MS))
    return mark


@pytest.mark.parametrize("action", ["reject", "withdraw"])
def test_r15_a_payment_can_be_stopped_while_the_clock_is_behind(keyed, holder, action):
    keyed.approve(request := text_to_sign(keyed), "a")
    put_clock_behind(keyed.store("a"))
    path = f"/request/{request.digest}"
    assert path in holder.get("/")[1]
    assert holder.post(f"{path}/{action}", **holder.hidden(path, action))[0].status == 303
    assert own_decision(keyed, request) == action


def test_r15_a_prepared_set_can_be_rejected_while_the_clock_is_behind(keyed, holder):
    keyed.approve(request := keyed.ask.refresh())
    store, names = keyed.store("a"), iter("abc" * 20)
    while not any(share.state == PREPARED for share in store.shares.all()):
        keyed.sync(next(names))
    put_clock_behind(store)
    path = f"/request/{request.digest}"
    assert holder.post(f"{path}/reject", **holder.hidden(path, "reject"))[0].status == 303
    assert not store.sessions.active()


def test_r15_the_app_can_freeze_but_not_approve_while_the_clock_is_behind(keyed):
    request = text_to_sign(keyed)
    keyed.sync("a")
    mark = put_clock_behind(store := keyed.store("a"))
    visitor, path = Visitor(start_page(keyed.nodes["a"])), f"/freeze/{VAULT}"
    pages = "/overview", "/vaults", path, f"/request/{request.digest}"
    assert {visitor.get(each).status for each in pages} == {200}
    with pytest.raises(NodeError, match="system clock"):
        keyed.nodes["a"].approve(stored_record(keyed, request, "a"))
    assert visitor.post(path).status == 303
    assert [each.time for each in store.freezes.active(VAULT)] == [mark]
    # Nobody could lift this freeze for a year, so the holder must be able to replace it.
    store.reset_clock()
    assert "Send a new freeze" in visitor.get("/vaults").text
    visitor.post(path)
    assert [each.time <= clock() for each in store.freezes.active(VAULT)] == [True]


def test_a_later_page_does_not_get_the_answer_that_a_finished_form_has_used(holder, monkeypatch):
    answers, delivered = iter(("old", "new")), Event()

    def view(request):
        try:
            answer = call_outside("proposals", (), answers.__next__)
        except TransportError:
            return PageResponse(409, "")
        if request.method == "POST":
            with suppress(TransportError):
                call_outside("delivery", (), delivered.wait)
        return PageResponse(200, answer)

    monkeypatch.setattr(holder.app, "respond", view)
    shown = [holder.post("/")[1], holder.get("/")[1]]
    delivered.set()
    assert shown == ["old", "new"]

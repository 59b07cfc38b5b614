"""Tests of sessions on the node's page: they are random, revocable and invalid on another port (R10)."""

import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import expect

from signers.web import sessions
from signers.workflow.requests import request_status
from tests.services.browser import chromium
from tests.signers.cli.running import command_of, confirm_page
from tests.signers.web.page_client import Browser
from tests.signers.world import DAY, World, now_ms


@pytest.fixture
def browsers(world: World):
    with (
        closing(Browser(world, persistent=True)) as first,
        closing(Browser(world, persistent=True)) as second,
    ):
        yield (first, first.open()), (second, second.open())


def is_open(browser: Browser, **headers: str) -> bool:
    return browser.get("/", **headers)[0].status == 200


@pytest.mark.security
def test_a_session_needs_its_own_path_and_its_own_cookie(browsers) -> None:
    (first, token), (second, other_token) = browsers
    assert token != other_token
    assert is_open(first)
    assert not is_open(first, Cookie=second.cookie)
    first.prefix = ""
    assert not is_open(first)


@pytest.mark.parametrize(
    "other", ['a={"b": [1, 2]}', "no value", '="', "quorate_confirm=planted", "\xe4=\xff"]
)
def test_cookies_of_other_programs_do_not_break_the_session(browsers, other: str) -> None:
    (browser, _), _ = browsers
    assert is_open(browser, Cookie=f"{other}; {browser.cookie}; {other}")


@pytest.mark.core
def test_a_session_ends_by_logging_out_or_by_its_age(browsers, monkeypatch) -> None:
    (first, token), (second, _) = browsers
    first.post("/log-out", token=token)
    assert (is_open(first), is_open(second)) == (False, True)
    first.post("/log-out-all", token=first.open())
    assert (is_open(first), is_open(second)) == (False, False)
    first.open()
    monkeypatch.setattr(sessions, "clock", lambda: now_ms() + 30 * DAY)
    assert not is_open(first)


@pytest.mark.core
def test_the_revoke_option_ends_all_sessions_and_replaces_the_access_code(world: World, browsers) -> None:
    (browser, _), _ = browsers
    old = browser.app.access_code
    new = world.command("a", "confirm-page", "--revoke").output.split()[-1]
    assert not is_open(browser)
    assert [browser.post("/open", code=code)[0].status for code in (old, new)] == [403, 303]


def test_a_session_of_a_temporary_page_ends_with_its_process(world: World) -> None:
    with closing(Browser(world)) as first, closing(Browser(world)) as restarted:
        first.open()
        restarted.cookie, restarted.prefix = first.cookie, first.prefix
        assert (is_open(first), is_open(restarted)) == (True, False)


@pytest.mark.core
def test_an_error_in_one_page_does_not_end_the_server(world: World, browsers, monkeypatch) -> None:
    (browser, _), _ = browsers
    world.open_request()
    world.sync("a")
    monkeypatch.setattr(request_status, "request_title", lambda *arguments: [][0])
    assert "IndexError" in browser.get("/")[1]
    assert browser.get("/vaults")[0].status == 200


@pytest.mark.security
def test_a_browser_sends_nothing_to_another_port_and_follows_links_to_the_page(world: World) -> None:
    request, heard = world.open_request(), []
    world.sync("a")

    class Neighbour(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            heard.append(str(self.headers))
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()

        def log_message(self, *arguments: object) -> None:
            pass

    with (
        ThreadingHTTPServer(("127.0.0.1", 0), Neighbour) as other,
        chromium() as browser,
        confirm_page(command_of(world.state("a"))) as (address, code),
    ):
        threading.Thread(target=other.serve_forever, args=[0.01], daemon=True).start()
        page = browser.new_context().new_page()
        page.goto(address)
        page.get_by_label("Code").fill(code)
        page.get_by_role("button", name="Log in").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Requests")
        page.wait_for_load_state()
        name, _ = sessions.split_session_path(page.url.removeprefix(address))
        for path in ("/", "/session/"):
            page.goto(f"http://127.0.0.1:{other.server_port}{path}")
        assert page.evaluate("[localStorage.length, document.cookie]") == [0, ""]
        page.goto(f"http://localhost:{other.server_port}/")
        page.evaluate("to => { location = to }", f"{address}/request/{request.digest}")
        expect(page.get_by_role("button", name="Approve")).to_be_visible()
        page.get_by_role("link", name="All requests").click()
        page.get_by_role("button", name="Log out", exact=True).click()
        expect(page.get_by_label("Code")).to_be_visible()
        other.shutdown()
    assert heard
    assert not [each for each in heard if sessions.COOKIE_NAME in each or name in each]

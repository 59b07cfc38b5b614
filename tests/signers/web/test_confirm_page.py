"""Tests of the node's confirmation page over real HTTP: who may open it, and what it shows and does (R10)."""

import re
import signal
import subprocess
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlencode

import pytest

from product import ROOT
from quickstart.processes import python_command
from signers.workflow.requests import request_status
from tests.signers.cli.running import run_ok
from tests.signers.fake_coordinator import Request
from tests.signers.node_records import own_decision
from tests.signers.web.page_client import Browser, browser, hidden_fields
from tests.signers.world import World

__all__ = ["browser"]

HOSTILE = "<script>alert(1)</script>\u202e\u202dlive evil p\u0430yment"


@pytest.fixture
def request_(world: World) -> Request:
    request = world.open_request(description=HOSTILE)
    world.sync()
    return request


@pytest.mark.core
def test_a_request_is_shown_and_approved(world: World, browser: Browser, request_: Request) -> None:
    browser.open()
    _, listed = browser.get("/")
    assert f"/request/{request_.digest}" in listed
    _, shown = browser.get(f"/request/{request_.digest}")
    assert " ".join(request_.digest[at : at + 4] for at in range(0, 64, 4)) in shown
    assert "KeyGen: Generate a new root key" in shown
    response, _ = browser.post(f"/request/{request_.digest}/approve", **hidden_fields(shown, "approve"))
    assert response.status == 303
    assert own_decision(world, request_) == "approve"
    assert [each.node_id for each in request_.decisions.values()] == [world.node_id("a")]
    _, after = browser.get(f"/request/{request_.digest}")
    assert '/approve"' not in after
    assert ">You have approved this request.<" in after
    world.store("a").requests.set_result(request_.digest, "succeeded")
    assert (
        ">You have approved this request. Result: succeeded.<"
        in browser.get(f"/request/{request_.digest}")[1]
    )


@pytest.mark.core
def test_a_request_is_rejected_with_a_reason(world: World, browser: Browser, request_: Request) -> None:
    token = browser.open()
    browser.post(f"/request/{request_.digest}/reject", token=token, reason="not mine")
    assert own_decision(world, request_) == "reject"
    assert request_.decisions[world.node_id("a")].reason == "not mine"


def test_requester_text_is_escaped_and_lookalike_characters_are_flagged(
    world: World, browser: Browser, request_: Request
) -> None:
    record = world.store("a").requests.get(request_.digest)
    assert record is not None
    printed = request_status.full_description(world.store("a"), record)
    assert "\u202e" not in printed
    assert "LOOK-ALIKE CHARACTERS" in printed
    browser.open()
    _, shown = browser.get(f"/request/{request_.digest}")
    assert "<script>" not in shown
    assert "\u202e" not in shown
    assert "LOOK-ALIKE CHARACTERS" in shown
    assert "p\\u0430yment" in shown


def test_a_refused_request_says_why_and_cannot_be_approved(
    world: World, browser: Browser, request_: Request
) -> None:
    browser.open()
    form = browser.hidden(f"/request/{request_.digest}", "approve")
    (world.state("a") / "policy.toml").write_text("version = 7\n")
    response, text = browser.post(f"/request/{request_.digest}/approve", **form)
    assert (response.status, "no rule in policy.toml" in text) == (409, True)
    assert own_decision(world, request_) == ""


def test_the_access_code_opens_the_page_only_once(browser: Browser) -> None:
    assert browser.get("/")[0].status == 403
    assert browser.post("/open", code="wrong")[0].status == 403
    browser.open()
    assert browser.get("/")[0].status == 200
    browser.cookie = ""
    assert browser.post("/open", code=browser.app.access_code)[0].status == 403
    assert browser.get("/")[0].status == 403


def test_a_get_request_cannot_approve_or_reject(world: World, browser: Browser, request_: Request) -> None:
    browser.open()
    for act in ("approve", "reject"):
        assert browser.get(f"/request/{request_.digest}/{act}")[0].status == 405
    assert own_decision(world, request_) == ""


@pytest.mark.parametrize(
    ("status", "headers"),
    [
        (421, {"Host": "evil.example"}),
        (421, {"Host": "127.0.0.1"}),
        (403, {"Origin": "http://evil.example"}),
        (403, {"Origin": "null"}),
        (403, {"Sec-Fetch-Site": "cross-site"}),
        (403, {"Sec-Fetch-Site": "same-site"}),
        (403, {"Cookie": ""}),
        (403, {"Cookie": "quorate_confirm=guess"}),
    ],
)
def test_an_approval_with_a_foreign_host_or_origin_is_refused(
    world: World, browser: Browser, request_: Request, status: int, headers: dict[str, str]
) -> None:
    browser.open()
    form = browser.hidden(f"/request/{request_.digest}", "approve")
    response, _ = browser.post(f"/request/{request_.digest}/approve", headers, **form)
    assert response.status == status
    assert own_decision(world, request_) == ""


def test_a_form_needs_its_token(world: World, browser: Browser, request_: Request) -> None:
    browser.open()
    for token in ("", "guess"):
        assert browser.post(f"/request/{request_.digest}/approve", token=token)[0].status == 403
    assert own_decision(world, request_) == ""


def test_response_headers_forbid_foreign_scripts_framing_and_caching(browser: Browser) -> None:
    for response, _ in (browser.get("/"), browser.get("/style.css")):
        policy = response.headers["Content-Security-Policy"]
        assert policy.startswith("default-src 'none'; style-src 'self'; script-src 'self';")
        assert "frame-ancestors 'none'" in policy
        assert response.headers["Cache-Control"] == "no-store"


def test_the_confirm_page_command_prints_a_working_url_and_access_code(tmp_path: Path) -> None:
    folder = tmp_path / "n1"
    run_ok(folder, "init")
    key = str(folder.with_suffix(".key"))
    command = python_command("-m", "signers", "--state", str(folder), "--key-file", key, "confirm-page")
    with subprocess.Popen(
        command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as run:
        assert run.stdout is not None
        assert run.stderr is not None
        address = re.fullmatch(r"open   http://(127\.0\.0\.1:\d+)\n", run.stdout.readline())
        code = run.stdout.readline().split()[1]
        assert address is not None
        connection = HTTPConnection(address[1], timeout=20)
        headers = {"Origin": f"http://{address[1]}"}
        connection.request("POST", "/open", urlencode({"code": code}), headers)
        assert connection.getresponse().status == 303
        connection.close()
        run.send_signal(signal.SIGTERM)
        assert run.wait(60) == 0
        assert code not in run.stderr.read()


def test_a_persistent_page_knows_its_browsers_after_a_restart(world: World) -> None:
    """A link on the coordinator's console leads to it; a form there does not."""
    first, again = Browser(world, persistent=True), Browser(world, persistent=True)
    token = first.open()
    again.cookie, again.prefix = first.cookie, first.prefix
    cross = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
    assert again.get("/", **cross)[0].status == 200
    assert again.get("/", **{**cross, "Sec-Fetch-Mode": "no-cors"})[0].status == 403
    assert again.post("/request/x/approve", cross, token=token)[0].status == 403
    assert first.app.access_code == again.app.access_code != Browser(world).app.access_code
    for each in (first, again):
        each.close()

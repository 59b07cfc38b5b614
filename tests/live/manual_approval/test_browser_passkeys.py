"""Passkey votes in a real browser, through the page, the coordinator and the holder's node (R9, R10).

Alice's node asks its operator, as nodes do by default, so her passkey alone starts nothing.
"""

import base64
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, FloatRect, Locator, Route, expect

from tests.live.browser_users import VirtualAuthenticator, add_approver, open_account, origin
from tests.live.ceremonies import approve, assert_no_keys, force_start, wait_for_epoch
from tests.live.recording_proxy import carries_round
from tests.live.stack import Stack
from tests.services.browser import DESKTOP, PHONE, Tab, chromium, tab

pytestmark = pytest.mark.timeout(600)

NAMES = ["alice", "bob", "carol"]
_PATIENCE_MS = 60_000
# Pixels that a finger needs (WCAG 2.2, 2.5.5).
_FINGER = 44
_NEW = re.compile(r"/account/passkeys/options$")
_OPTIONS, _VOTE = re.compile(r"/vote/options$"), re.compile(r"/vote$")


@pytest.fixture(scope="module")
def passkey_tab(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tab]:
    """Ann's browser, logged in with a passkey that is on the card of her node alice."""
    folder = tmp_path_factory.mktemp("downloads")
    with chromium() as browser, _registered(stack, browser, folder, "ann", "alice") as at:
        yield at


@contextmanager
def _registered(
    stack: Stack, browser: Browser, folder: Path, person: str, holder: str, *, hello: bool = False
) -> Iterator[Tab]:
    """Register a passkey. With `hello`, the authenticator supports only RS256, like Windows Hello on many
    machines.
    """
    add_approver(stack, person, holder)
    node = stack.nodes[holder]
    with tab(browser, origin(stack)) as at:
        authenticator = VirtualAuthenticator(at)
        open_account(at, stack, person)
        if hello:
            at.page.route(_NEW, _offer_only_rs256)
        at.page.get_by_label("Passkey name").fill(f"{person}'s laptop")
        at.page.get_by_role("button", name="Add a passkey").click()
        expect(at.page.get_by_text("cannot approve with it until you add it to your node")).to_be_visible()
        assert len(authenticator.credentials()) == 1
        if hello:
            at.expect_fault("pubKeyCredParams is missing")
        fingerprint = at.page.locator("article strong").inner_text()
        at.page.get_by_text("If your node's web page is not available").click()
        with at.page.expect_download() as download:
            at.page.get_by_role("link", name="Download the passkey file").click()
        file = folder / download.value.suggested_filename
        download.value.save_as(file)
        assert fingerprint in node.run_command("card", "add-passkey", str(file), "--yes")
        policy = node.folder / "policy.toml"
        # The demo's nodes follow a passkey alone; the default is that none does.
        demo = policy.read_text()
        assert "passkey_alone" in demo
        policy.write_text(re.sub(r"passkey_alone = .*\n", "", demo))
        assert "with the approval method `passkey`" in node.run_command("card", "method", "passkey")
        at.open("/account/passkeys")
        expect(at.page.get_by_text(f"It is on the card of: {holder}")).to_be_visible()
        at.keep("desktop-passkeys")
        at.page.get_by_role("button", name=f"Log out {person}").click()
        at.open("/admin/inbox/")
        at.keep("desktop-passkey-login")
        at.page.get_by_role("button", name="Log in with a passkey").click()
        expect(at.page).to_have_url(f"{at.origin}/admin/inbox/")
        at.check()
        try:
            yield at
        finally:
            policy.write_text(demo)
            node.run_command("card", "method", "node")


def _offer_only_rs256(route: Route) -> None:
    answer = route.fetch()
    options = answer.json()
    known = [each for each in options["publicKey"]["pubKeyCredParams"] if each["alg"] == -257]
    options["publicKey"]["pubKeyCredParams"] = known
    route.fulfill(response=answer, json=options)


@pytest.mark.story
def test_a_windows_hello_passkey_can_approve_a_key_generation(stack: Stack, tmp_path: Path) -> None:
    """Before alice's card asks for hers."""
    with chromium() as browser, _registered(stack, browser, tmp_path, "wendy", "bob", hello=True) as at:
        _key_by_passkey(stack, at, "By Windows Hello", "bob")


def test_r10_a_key_generation_succeeds_after_approval_by_passkey_and_node(
    stack: Stack, passkey_tab: Tab
) -> None:
    _key_by_passkey(stack, passkey_tab, "By passkey", "alice")


def _key_by_passkey(stack: Stack, desk: Tab, vault: str, holder: str) -> None:
    page, node = desk.page, stack.nodes[holder]
    request_id, vault_id = _request_key_gen(stack, vault)
    for name in NAMES:
        if name != holder:
            approve(stack, name, request_id)
    _open(desk, request_id)
    expect(page.get_by_text("2 of 3 approvals")).to_be_visible()
    desk.keep("desktop-vote")
    page.get_by_role("button", name="Approve", exact=True).click()
    expect(page.get_by_text("one more signature is needed")).to_be_visible(timeout=_PATIENCE_MS)
    stack.wait_for(
        lambda: "voted to approve at" in node.run_command("show", request_id), "the node to hear of the vote"
    )
    # By the default rules the node has checked the passkey's word, and waits for its operator's.
    assert "awaiting your approval" in node.run_command("show", request_id)
    assert stack.request(vault_id, request_id)["state"] == "AwaitingApproval"
    desk.keep("desktop-voted")
    approve(stack, holder, request_id)
    # Nobody reloads: the page follows by itself.
    expect(page.locator('[data-live-state="Succeeded"]')).to_be_visible(timeout=_PATIENCE_MS)
    expect(page.get_by_text("3 of 3 approvals")).to_be_visible()
    desk.keep("desktop-passkey-succeeded")
    assert stack.finished(vault_id, request_id)["status"] == "Success"
    desk.check()


@pytest.mark.story
def test_an_approver_takes_the_three_key_requests_through_the_admins_table(stack, passkey_tab):
    key_gen, vault_id = _request_key_gen(stack, "Through the admin")
    main = stack.request(vault_id, key_gen)["target_key_share_holder_group_id"]
    _follow_in_admin(stack, passkey_tab, vault_id, key_gen, ["bob", "carol"])
    wait_for_epoch(stack, main, NAMES, 1)

    stack.pin_anchor(vault_id, ["dave", "erin"])
    recovery = stack.group(vault_id, ["dave", "erin"], 2, "RecoveryGroup")
    sharing = stack.reshare("KeyGenFromKeyGroup", vault_id, recovery, main)
    _follow_in_admin(stack, passkey_tab, vault_id, sharing, ["bob", "dave", "erin"])

    stack.replace(vault_id, main, "bob", "dave")
    recovering = stack.reshare("Recovery", vault_id, main, recovery)
    _follow_in_admin(stack, passkey_tab, vault_id, recovering, ["carol", "dave", "erin"])
    wait_for_epoch(stack, main, ["alice", "dave", "carol"], 2)
    passkey_tab.check()


def _follow_in_admin(stack, desk, vault_id, request_id, others):
    """Give Ann's approval last, and compare the table and the row's page with the API at each status."""
    page, type = desk.page, stack.request(vault_id, request_id)["type"]
    row = page.locator("#result_list tbody tr", has_text=request_id)

    def see(status):
        stack.wait_for(lambda: stack.request(vault_id, request_id)["status"] == status, status)
        desk.open("/admin/tss/tssrequest/")
        page.get_by_text("Status: All").click()
        page.get_by_role("link", name=status, exact=True).click()
        expect(row.locator(".field-api_type")).to_have_text(type)
        expect(row.locator(".q-state")).to_have_text(status)
        row.get_by_role("link").first.click()
        expect(page.locator(".field-status .q-state")).to_have_text(status)
        expect(page.locator(".q-stepper li:not(.q-step-later)").last).to_contain_text(status)

    for name in others:
        approve(stack, name, request_id)
    desk.open("/admin/inbox/")
    page.get_by_role("link", name="TSS requests").click()
    page.get_by_role("link", name="Waiting for me").click()
    expect(row.get_by_role("link", name="Decide")).to_be_visible()
    desk.keep_all(f"admin-table-{type}")
    see("PendingKeyHolderConfirmation")
    desk.keep_all(f"admin-row-{type}")
    # The request stays approved while the worker is away, and running while a message is held back.
    with stack.proxies["alice"].holding(carries_round(1)):
        stack.kill("worker")
        try:
            page.get_by_role("link", name="Review and decide").click()
            page.get_by_role("button", name="Approve", exact=True).click()
            expect(page.get_by_text("one more signature is needed").first).to_be_visible()
            approve(stack, "alice", request_id)
            see("MPCProcessing")
        finally:
            stack.restart("worker")
        see("KeyGenerating")
    see("Success")


@pytest.mark.story
def test_a_passkey_rejection_replayed_as_an_approval_is_refused(stack: Stack, passkey_tab: Tab) -> None:
    """The rejection is lost on its way; who recorded it calls it an approval, to coordinator and node."""
    page, node = passkey_tab.page, stack.nodes["alice"]
    request_id, vault_id = _request_key_gen(stack, "Replayed")
    recorded: list[dict[str, Any]] = []

    def lose(route: Route) -> None:
        recorded.append(json.loads(route.request.post_data or ""))
        route.fulfill(status=409, json={"error": "The line is down.", "field": ""})

    _open(passkey_tab, request_id)
    page.route(_VOTE, lose)
    page.get_by_label("Reason for rejecting").select_option("I did not expect this request")
    page.get_by_role("button", name="Reject", exact=True).click()
    expect(page.get_by_text("The line is down.")).to_be_visible()
    page.unroute(_VOTE, lose)
    passkey_tab.expect_fault("status of 409")

    for changed in ({"decision": "approve"}, {"decision": "approve", "reason": ""}):
        status, error = _send(passkey_tab, request_id, {**recorded[0], **changed})
        assert (status, error) == (
            400,
            "Your vote was not accepted: the passkey signed a different challenge.",
        )
    forged = _vote(stack, request_id, {**recorded[0], "decision": "approve"})
    _insert(stack, request_id, forged)
    stack.wait_for(
        lambda: "the vote was refused: wrong_challenge" in node.run_command("show", request_id),
        "alice to refuse the row",
    )
    assert "awaiting your approval" in node.run_command("show", request_id)
    stack.sql("DELETE FROM tss_approval WHERE request_id = %s AND kind = 'passkey'", request_id)

    # What she really said still counts, and binds her node.
    page.get_by_role("button", name="Reject", exact=True).click()
    said = page.get_by_text("The request has ended: rejected by alice: I did not expect this request")
    expect(said).to_be_visible(timeout=_PATIENCE_MS)
    passkey_tab.keep("desktop-passkey-rejected")
    status, _error = _send(passkey_tab, request_id, {**recorded[0], "decision": "approve"})
    assert status in (400, 409)
    stack.wait_for(
        lambda: "awaiting your approval" not in node.run_command("show", request_id), "alice to obey"
    )
    assert stack.finished(vault_id, request_id)["status"] == "KeyHolderConfirmationFailed"
    assert_no_keys(stack, vault_id)
    passkey_tab.check()


@pytest.mark.story
def test_r10_a_passkey_vote_for_a_swapped_request_does_not_make_the_node_approve(
    stack: Stack, passkey_tab: Tab
) -> None:
    page, node = passkey_tab.page, stack.nodes["alice"]
    shown, _ = _request_key_gen(stack, "Shown")
    wanted, wanted_vault = _request_key_gen(stack, "Wanted")
    for name in ("bob", "carol"):
        approve(stack, name, wanted)
    taken: list[dict[str, Any]] = []

    def swap(route: Route) -> None:
        answer = route.fetch(url=route.request.url.replace(shown, wanted))
        route.fulfill(response=answer)

    def take(route: Route) -> None:
        taken.append(json.loads(route.request.post_data or ""))
        route.continue_()

    _open(passkey_tab, shown)
    page.route(_OPTIONS, swap)
    page.route(_VOTE, take)
    page.get_by_role("button", name="Approve", exact=True).click()
    # For the request that she saw it is no vote.
    expect(page.get_by_text(f"was signed for request {wanted}, not for this request")).to_be_visible()
    page.unroute(_OPTIONS, swap)
    page.unroute(_VOTE, take)
    passkey_tab.expect_fault("status of 400")
    passkey_tab.keep("desktop-vote-refused")
    assert _vote_kinds(stack, shown) == []

    # For the other it is a good one, and all that a lying coordinator can get from her.
    _insert(stack, wanted, _vote(stack, wanted, taken[0]))
    stack.wait_for(
        lambda: "voted to approve at" in node.run_command("show", wanted), "alice to hear of the vote"
    )
    assert "awaiting your approval" in node.run_command("show", wanted)
    [(digest,)] = stack.sql("SELECT digest FROM tss_tssrequest WHERE id = %s", wanted)
    force_start(stack, wanted)
    # Read her node's own log, because the first refusal ends the request and later ones are not stored.
    stack.wait_for(
        lambda: f"not_approved_here  request {digest}" in node.run_command("log"), "alice to refuse"
    )
    assert stack.finished(wanted_vault, wanted)["status"] == "KeyGeneratingFailed"
    assert_no_keys(stack, wanted_vault)
    passkey_tab.check()


@pytest.mark.story
def test_a_request_can_be_rejected_on_a_phone_with_nothing_cut_off(stack: Stack, passkey_tab: Tab) -> None:
    """The whole way from the inbox to a rejection, 390 pixels wide (`Tab.keep` refuses what is cut off)."""
    page = passkey_tab.page
    request_id, vault_id = _request_key_gen(stack, "On the way")
    page.set_viewport_size(PHONE)
    try:
        passkey_tab.open("/account/passkeys")
        passkey_tab.keep("phone-passkeys")
        passkey_tab.open("/account/totp")
        passkey_tab.keep("phone-one-time-codes")
        passkey_tab.open("/admin/nodes/")
        passkey_tab.keep("phone-nodes")
        passkey_tab.open("/admin/inbox/")
        page.get_by_role("listitem").filter(has_text="On the way").get_by_role(
            "link", name="Generate key"
        ).click()
        buttons = [page.get_by_role("button", name=name, exact=True) for name in ("Reject", "Approve")]
        reject, approve = places = [_button_position(button) for button in buttons]
        assert (reject["width"], reject["height"]) == (approve["width"], approve["height"])
        assert reject["height"] >= _FINGER
        assert all(each["x"] >= 0 and each["x"] + each["width"] <= PHONE["width"] for each in places)
        passkey_tab.keep("phone-vote")
        page.get_by_label("Reason for rejecting").select_option("I did not expect this request")
        buttons[0].click()
        ended = page.get_by_text("The request has ended: rejected by alice")
        expect(ended).to_be_visible(timeout=_PATIENCE_MS)
        passkey_tab.keep("phone-rejected")
        assert stack.finished(vault_id, request_id)["status"] == "KeyHolderConfirmationFailed"
        passkey_tab.check()
    finally:
        page.set_viewport_size(DESKTOP)


def _request_key_gen(stack: Stack, name: str) -> tuple[str, str]:
    vault_id = stack.vault(name)
    return stack.key_gen(vault_id, stack.group(vault_id, NAMES, 2)), vault_id


def _open(at: Tab, request_id: str) -> None:
    at.open(f"/admin/request/{request_id}/")
    expect(at.page.get_by_role("button", name="Approve", exact=True)).to_be_visible()


def _button_position(button: Locator) -> FloatRect:
    button.scroll_into_view_if_needed()
    place = button.bounding_box()
    assert place is not None
    return place


def _send(at: Tab, request_id: str, body: dict[str, Any]) -> tuple[int, str]:
    """Post a vote with Ann's session, as a script on her page could."""
    token = next(each["value"] for each in at.context.cookies() if each["name"] == "csrftoken")
    url = f"{at.origin}/account/requests/{request_id}/vote"
    answer = at.context.request.post(url, data=body, headers={"X-CSRFToken": token, "Origin": at.origin})
    return answer.status, answer.json().get("error", "")


def _vote(stack: Stack, request_id: str, body: dict[str, Any]) -> dict[str, Any]:
    """Convert the body that a page sent into the form that the coordinator stores and relays to nodes."""
    response = body["credential"]["response"]
    digest = stack.sql("SELECT digest FROM tss_tssrequest WHERE id = %s", request_id)[0][0]
    return {
        "v": 1,
        "digest": digest,
        **{name: body[name] for name in ("decision", "node_id", "time", "reason")},
        "credential_id": _hex(body["credential"]["rawId"]),
        "authenticator_data": _hex(response["authenticatorData"]),
        "client_data": _hex(response["clientDataJSON"]),
        "signature": _hex(response["signature"]),
    }


def _hex(text: str) -> str:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)).hex()


def _insert(stack: Stack, request_id: str, vote: dict[str, Any]) -> None:
    """Insert a vote directly into the database. The nodes receive it with their next sync response."""
    stack.sql(
        "INSERT INTO tss_approval (request_id, node_id, kind, decision, reason, signed, received_at)"
        " VALUES (%s, %s, 'passkey', %s, '', %s, now())",
        request_id,
        vote["node_id"],
        vote["decision"],
        json.dumps(vote),
    )


def _vote_kinds(stack: Stack, request_id: str) -> list[str]:
    rows = stack.sql("SELECT kind FROM tss_approval WHERE request_id = %s", request_id)
    return [row[0] for row in rows]

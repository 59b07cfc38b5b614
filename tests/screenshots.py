"""bin/screenshots: the pictures of the web console for the README and the manual, from a running demo."""

import json
import os
import secrets
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import expect

from client import Quorate
from quickstart import payments
from quickstart.demo import Demo, DemoOptions
from quickstart.nodes import DemoNode
from quickstart.processes import ROOT, python_command
from tests.services.browser import chromium, save_screenshot, tab

PICTURES = ROOT / "docs" / "pictures"
_VIEWPORT = {"width": 1100, "height": 830}
# The manual's column is 700 pixels wide, so the text of a wider picture would be too small.
_MANUAL_VIEWPORT = {"width": 860, "height": 850}


def main():
    with tempfile.TemporaryDirectory(prefix="screenshots-") as folder:
        state = Path(folder)
        demo = Demo(DemoOptions(state, port=0, approve="auto", tour=True), print)
        try:
            demo.run()
            save_approval(demo.tour.link)
            take_screenshots(state)
        finally:
            demo.processes.stop()
    print(f"Saved the pictures in {PICTURES}")


def save_approval(tour_link):
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 860, "height": 850})
        page.goto(tour_link)
        page.get_by_role("link", name="Review the payment").click()
        expect(page.get_by_role("button", name="Approve")).to_be_enabled()
        page.screenshot(path=PICTURES / "approval.png")


def take_screenshots(state):
    demo = json.loads((state / "quickstart.json").read_text())
    DemoNode("alice", state / "nodes" / "alice").write_policy("ask")
    _add_approver(state, demo, "alice")
    request_id = _request_payment(demo)
    with chromium() as browser:
        with _logged_in(browser, state, demo, "alice", _VIEWPORT) as at:
            at.open(f"/admin/request/{request_id}/")
            expect(at.page.get_by_role("heading", name="Your decision")).to_be_visible()
            at.page.screenshot(path=PICTURES / "request.png", animations="disabled")
            at.open("/admin/tss/tssrequest/")
            at.page.screenshot(path=PICTURES / "admin-requests.png", animations="disabled")
        with _logged_in(browser, state, demo, "admin", _MANUAL_VIEWPORT) as at:
            _save_console_pages(at, demo["vault_id"])


def _save_console_pages(at, vault_id):
    page = at.page
    at.open("/admin/vault/")
    page.get_by_role("link", name="Set up a vault").first.click()
    page.get_by_label("Vault name").fill("Reserves")
    page.get_by_label("Holders").fill("Ann Lee <ann@example.com>\nben@example.com\ncleo@example.com")
    _save(page, "set-up", height=1000)

    at.open(f"/admin/vault/{vault_id}/")
    expect(page.get_by_role("region", name="Balances").locator(".q-amount").first).to_be_visible()
    _save(page, "vault")

    at.open(f"/admin/desk/vault/{vault_id}/book/")
    _save(page, "address-book")

    at.open(f"/admin/desk/vault/{vault_id}/pay/")
    page.get_by_label("Recipient").fill("supplier")
    asset = page.get_by_label("Asset")
    asset.select_option(asset.locator("option[value*='31337']").first.get_attribute("value"))
    page.get_by_label("Amount").fill("0.75")
    page.get_by_label("Note for approvers").fill("Invoice 2041")
    _save(page, "pay", height=960)

    at.open(f"/admin/vault/{vault_id}/transfers/")
    _save(page, "transactions")

    at.open(f"/admin/desk/vault/{vault_id}/refresh/")
    page.get_by_role("button", name="Review").click()
    page.get_by_role("button", name="Submit request").click()
    progress = page.get_by_role("region", name="Progress")
    expect(progress).to_contain_text("2 of 3 approvals")
    progress.screenshot(path=PICTURES / "console-key-change.png", animations="disabled")


def _save(page, name, height=850):
    """Save the page without the console's header, cut off at `height` pixels."""
    box = page.locator("#content").bounding_box()
    box["y"] += page.evaluate("window.scrollY")
    box["height"] = min(box["height"], height)
    save_screenshot(page, PICTURES / f"console-{name}.png", clip=box)


def _request_payment(demo):
    """Request a payment, and return the request's id once the service signer has approved it."""
    with Quorate(demo["base_url"], demo["api_secret"], demo["response_public_key"]) as quorate:
        request = quorate.vault("Treasury").sign(
            evm=payments.build_transaction(payments.PAID, nonce=1),
            group=demo["signing_group_id"],
            note="Salaries",
        )
        deadline = time.monotonic() + 60
        while not quorate.get(f"/requests/{request.id}")["approvals"]["votes"][0]["received"]:
            assert time.monotonic() < deadline, "The service signer has not approved the payment."
            time.sleep(0.1)
    return request.id


@contextmanager
def _logged_in(browser, state, demo, username, viewport):
    code = json.loads(_manage(state, "recover_account", "--username", username))["code"]
    with tab(browser, demo["admin_url"].removesuffix("/admin/"), viewport=viewport) as at:
        at.open("/account/recover")
        at.page.get_by_label("Invitation or recovery code").fill(code)
        at.page.get_by_label("New password").fill(secrets.token_urlsafe())
        at.page.get_by_role("button", name="Set password").click()
        expect(at.page.get_by_role("heading", level=1)).to_have_text("Passkeys")
        yield at
        at.check()


def _add_approver(state, demo, name):
    """Add a member who owns the node with the same name."""
    organisation = json.loads((state / "setup.json").read_text())["organisation_id"]
    (node_id,) = [node["tss_node_id"] for node in demo["nodes"] if node["name"] == name]
    member = ("--organisation", organisation, "--username", name, "--role", "approver", "--name", name)
    _manage(state, "access", "add-member", *member)
    _manage(state, "access", "own-node", "--node", node_id, "--owner", name)


def _manage(state, *arguments):
    environment = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(state / "site")}
    command = python_command("manage.py", *arguments)
    return subprocess.check_output(command, cwd=ROOT, env=os.environ | environment)


if __name__ == "__main__":
    main()

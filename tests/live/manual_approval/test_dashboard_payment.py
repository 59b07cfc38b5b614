"""From an empty vault to a signed payment in a phone's browser, without the API. Real nodes approve."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from tests.campaigns.kill_matrix import SETTINGS
from tests.chains.evm_builders import PAYEE_TEXT
from tests.live.browser_users import open_account, origin
from tests.live.stack import Stack, running_stack
from tests.services.browser import PHONE, Tab, chromium, tab

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

NAMES = ["alice", "bob", "carol"]
_PATIENCE_MS = 60_000


@pytest.fixture
def stack(tmp_path):
    """Other tests replace nodes of the shared stack, which the console then offers for no new vault."""
    with running_stack(tmp_path, **SETTINGS) as started:
        for name in NAMES:
            started.nodes[name].write_policy("ask")
        yield started


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as opened:
        yield opened


def test_a_vault_is_created_and_a_payment_signed_through_the_dashboard(
    stack: Stack, browser: Browser
) -> None:
    organisation = str(stack.sql("SELECT id FROM vaults_organisation")[0][0])
    options = ("--organisation", organisation, "--username", "olga", "--role", "operator", "--name", "Olga")
    stack.manage("access", "add-member", *options)
    with tab(browser, origin(stack), viewport=PHONE) as at:
        open_account(at, stack, "olga")
        at.open("/admin/vault/")
        at.page.get_by_role("link", name="New vault").click()
        at.page.get_by_label("Name").fill("Payroll")
        for name in NAMES:
            at.page.get_by_label(name).check()
        at.keep("story-vault")
        _submit_request(at, "story-vault-preview")
        _approve(stack, at, NAMES)
        at.keep("story-vault-done")

        at.page.get_by_role("link", name="Vault Payroll").click()
        at.keep("story-vault-page")
        at.page.get_by_role("link", name="Pay", exact=True).click()
        at.page.get_by_label("Recipient").fill(PAYEE_TEXT)
        at.page.get_by_label("Amount").fill("0.5")
        at.page.get_by_label("Asset").select_option(label="ETH on Base (sign only)")
        at.page.get_by_text("Fee and nonce").click()
        at.page.get_by_label("Maximum fee per gas").fill("30")
        at.page.get_by_label("Nonce").fill("0")
        at.page.get_by_label("Note for approvers").fill("Rent of May")
        at.keep("story-pay")
        _submit_request(at, "story-pay-preview")
        expect(at.page.get_by_role("heading", name=f"Pay 0.5 ETH to {PAYEE_TEXT}")).to_be_visible()
        expect(at.page.get_by_role("region", name="Summary").get_by_text("Base", exact=True)).to_be_visible()
        _approve(stack, at, NAMES[:2])
        expect(at.page.get_by_text("Signed transaction:")).to_be_visible()
        expect(at.page.get_by_text("Signed, not broadcast").first).to_be_visible()
        at.keep("story-paid")
        at.check()


def _submit_request(at: Tab, picture: str) -> None:
    at.page.get_by_role("button", name="Review").click()
    expect(at.page.get_by_text("The request has not been submitted yet.")).to_be_visible()
    at.keep(picture)
    at.page.get_by_role("button", name="Submit request").click()
    expect(at.page).to_have_url(re.compile(r"/admin/request/\d+/$"))


def _approve(stack: Stack, at: Tab, names: list[str]) -> None:
    """Approve on the holders' own nodes while the page stays open."""
    request_id = at.page.url.rstrip("/").rpartition("/")[2]
    for name in names:
        stack.nodes[name].run_command("approve", request_id, "--yes")
    expect(at.page.locator('[data-live-state="Succeeded"]')).to_be_visible(timeout=_PATIENCE_MS)

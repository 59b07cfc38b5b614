"""Approvers in a real browser: from the inbox to a key, live updates of the page, and rejections."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, StorageState, expect

from tests.chains.evm_builders import BOOK, PAYEE_TEXT, usdc_transfer
from tests.live.browser_users import add_approver, open_account, origin
from tests.live.stack import Stack
from tests.services.browser import PHONE, chromium, tab
from tests.signers.cli.running import confirm_page
from wire.holders.fingerprint import grouped_code

pytestmark = pytest.mark.timeout(600)

NAMES = ["alice", "bob", "carol"]
_SET_BOOK = """
from vaults import actors, models, services
vault = models.Vault.objects.get(pk="{id}")
services.set_first_policy(actor=actors.Actor.system("test"), vault=vault, changes=dict(book={book}))
"""
_PATIENCE_MS = 60_000


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as opened:
        yield opened


@pytest.fixture(scope="module")
def amy(stack: Stack, browser: Browser) -> StorageState:
    """The session of an approver who is no staff; alice's node is hers."""
    add_approver(stack, "amy", "alice")
    return session(stack, browser, "amy")


def session(stack: Stack, browser: Browser, username: str) -> StorageState:
    with tab(browser, origin(stack)) as at:
        open_account(at, stack, username)
        at.check()
        return at.context.storage_state()


def inbox_row(at, request_id):
    """Return the heading of one request. Other tests of the same stack leave requests in the inbox."""
    return at.page.get_by_role("heading").filter(has=at.page.locator(f'a[href*="{request_id}"]'))


@pytest.mark.story
def test_desktop_and_phone_pages_follow_a_key_generation_to_its_success(
    stack: Stack, browser: Browser, amy: StorageState
) -> None:
    vault_id = stack.vault("Treasury")
    request_id = stack.key_gen(vault_id, stack.group(vault_id, NAMES, 2))
    request = stack.request(vault_id, request_id)
    with (
        tab(browser, origin(stack), storage_state=amy) as desk,
        tab(browser, origin(stack), viewport=PHONE, storage_state=amy) as phone,
    ):
        for at, kind in ((desk, "desktop"), (phone, "phone")):
            at.open("/admin/inbox/")
            row = inbox_row(at, request_id)
            expect(row.get_by_text("your approval needed: alice")).to_be_visible()
            at.keep(f"{kind}-inbox")
            row.get_by_role("link", name="Generate key").click()
            expect(at.page.get_by_text("Generate a new root key")).to_be_visible()
            # The page and the holder's own node name the same digest.
            said = stack.nodes["alice"].run_command("show", request_id)
            digest = bytes.fromhex(request["digest"])
            assert grouped_code(digest) in said
            shown = "".join(at.page.locator("#digest-title ~ .q-digest span").all_inner_texts())
            assert shown == request["digest"]
            at.keep(f"{kind}-request-waiting")
            at.open(f"/admin/request/{request_id}/ceremony/")
            expect(at.page.get_by_text("No ceremony has started")).to_be_visible()
        for name in NAMES:
            stack.nodes[name].run_command("approve", request_id, "--yes")
        for at, kind in ((desk, "desktop"), (phone, "phone")):
            # Nobody reloads: the page follows by itself.
            live = at.page.locator('[data-live-state="Succeeded"]')
            expect(live).to_be_visible(timeout=_PATIENCE_MS)
            expect(at.page.locator(".q-cell-heard")).to_have_count(12)
            at.keep(f"{kind}-ceremony-succeeded")
            at.open(f"/admin/request/{request_id}/")
            expect(at.page.get_by_text("3 of 3 approvals")).to_be_visible()
            at.keep(f"{kind}-request-succeeded")
            at.open(f"/admin/vault/{vault_id}/")
            at.page.get_by_role("link", name="Recovery", exact=True).click()
            at.page.get_by_label("alice").check()
            at.page.get_by_label("bob").check()
            at.page.get_by_role("button", name="Simulate").click()
            expect(at.page.get_by_text("the key is lost unless holders come back")).to_be_visible()
            expect(at.page.get_by_label("alice")).to_be_checked()
            at.keep(f"{kind}-vault")
            at.check()


@pytest.mark.story
def test_a_rejection_shows_on_the_open_page(stack: Stack, browser: Browser, amy: StorageState) -> None:
    vault_id = stack.vault("Savings")
    request_id = stack.key_gen(vault_id, stack.group(vault_id, NAMES, 2))
    with tab(browser, origin(stack), storage_state=amy) as at:
        at.open(f"/admin/request/{request_id}/")
        expect(at.page.get_by_text("0 of 3 approvals")).to_be_visible()
        said = at.page.locator("[data-live-say]")
        stack.nodes["bob"].run_command("reject", request_id, "--reason", "not agreed \u202eon")
        expect(at.page.get_by_text("What do I do now?")).to_be_visible(timeout=_PATIENCE_MS)
        expect(at.page.locator('[data-live-state="Rejected"]')).to_be_visible()
        expect(said).to_contain_text("rejected by bob")
        expect(at.page.get_by_text("No key share was created, moved or erased")).to_be_visible()
        at.keep("desktop-request-rejected")
        at.check()


def test_r34_a_payment_is_approved_from_its_sentence_alone(
    stack: Stack, browser: Browser, amy: StorageState
) -> None:
    """Amy reads it in the inbox, on the request's page and on her own node, and looks at nothing else."""
    vault_id = stack.vault("Payments")
    # The API would check USDC against the chain, which this stack does not run.
    stack.python("manage.py", "shell", "--command", _SET_BOOK.format(id=vault_id, book=BOOK.to_json()))
    key_gen = stack.key_gen(vault_id, stack.group(vault_id, NAMES, 2))
    for name in NAMES:
        stack.nodes[name].run_command("approve", key_gen, "--yes")
    assert stack.finished(vault_id, key_gen)["status"] == "Success"
    sign = {
        "scheme": "ecdsa",
        "payloads": [{"as": "evm", "data": usdc_transfer().hex(), "path": "m/44/60/0/0/0"}],
    }
    request_id = stack.native(vault_id, "Sign", "", sign=sign)
    sentence = f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum; pay a fee of at most 0.004 ETH."
    with tab(browser, origin(stack), storage_state=amy) as at:
        at.open("/admin/inbox/")
        expect(at.page.get_by_text(sentence)).to_be_visible()
        at.keep("payment-inbox")
        inbox_row(at, request_id).get_by_role("link", name="Pay 12,500 USDC to payroll").click()
        expect(at.page.locator(".q-sentence")).to_contain_text(sentence)
        at.keep("payment-request")
        at.check()
    node = stack.nodes["alice"]
    with confirm_page(node.command("confirm-page")) as (address, code), tab(browser, address) as at:
        at.page.goto(address)
        at.faults.clear()  # it is closed without the code
        at.page.get_by_label("Access code").fill(code)
        at.page.get_by_role("button", name="Log in").click()
        waiting = at.page.get_by_role("listitem").filter(has_text="Pay 12,500 USDC to payroll")
        at.keep("payment-node-inbox")
        waiting.get_by_role("link").click()
        for fact in ("12,500 USDC", PAYEE_TEXT, "Ethereum", "0.004 ETH"):
            expect(at.page.get_by_text(fact).first).to_be_visible()
        at.keep("payment-node")
        at.page.get_by_role("button", name="Approve").click()
        expect(at.page.get_by_role("status")).to_contain_text("You have approved")
        at.check()
    stack.nodes["bob"].run_command("approve", request_id, "--yes")
    (signed,) = stack.finished(vault_id, request_id)["signed"]
    # Ready to send: what was approved, and a signature.
    assert usdc_transfer()[10:100].hex() in signed["transaction"]

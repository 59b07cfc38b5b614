"""Tests of the `confirm-page` command in a real browser: what an operator does and sees (R10)."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from playwright.sync_api import Browser, expect

from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, transaction
from tests.services.browser import DESKTOP, PHONE, chromium, tab
from tests.signers.cli.running import command_of, confirm_page
from tests.signers.desktop.browser_steps import press, see
from tests.signers.holder_actions import freeze
from tests.signers.http_server import reply, server
from tests.signers.node_records import own_decision
from tests.signers.sign_requests import evm_batch, request_payment
from tests.signers.world import VAULT, World


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as opened:
        yield opened


@pytest.mark.story
def test_a_live_page_does_not_overwrite_a_name_from_another_tab(keyed: World, browser: Browser) -> None:
    with confirm_page(command_of(keyed.state("a"))) as (address, code), tab(browser, address) as at:
        page = at.page
        page.goto(f"{address}/vaults")
        page.get_by_label("Access code").fill(code)
        page.get_by_role("button", name="Log in").click()
        page.get_by_text("Name this vault on your node").click()
        page.get_by_label("Name", exact=True).fill("Payroll")
        keyed.store("a").vault_names.set(VAULT, "Savings")
        expect(page.get_by_role("heading", name="Vault Savings")).to_be_visible()
        page.get_by_text("Rename this vault on your node").click()
        page.get_by_role("button", name="Save the name").click()
        expect(page.get_by_text("Nothing was changed")).to_be_visible()
        at.keep("confirm-stale-name")
        page.get_by_role("button", name="Save the name").click()
        expect(page.get_by_role("heading", name="Vault Payroll")).to_be_visible()


@pytest.mark.parametrize(
    ("act", "scheme", "viewport"),
    [("approve", "light", DESKTOP), pytest.param("reject", "dark", PHONE, marks=pytest.mark.story)],
)
def test_an_operator_opens_the_page_and_decides(
    world: World, browser: Browser, act: str, scheme: str, viewport: object
) -> None:
    request = world.open_request(description="Pay the rent")
    world.sync("a")
    with (
        confirm_page(command_of(world.state("a"))) as (address, code),
        tab(browser, address, viewport=viewport, color_scheme=scheme) as at,
    ):
        page = at.page
        page.goto(address)
        at.keep(f"confirm-{scheme}-closed")
        # The browser notes that the page is closed to whoever has not given the code.
        assert [fault for fault in at.faults if "403" not in fault] == []
        at.faults.clear()
        page.get_by_label("Access code").fill(code)
        page.get_by_role("button", name="Log in").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Requests")
        at.keep(f"confirm-{scheme}-requests")
        one, every = (button.bounding_box() for button in page.get_by_role("button", name="Log out").all())
        assert (one["y"], one["height"]) == (every["y"], every["height"])
        page.get_by_role("listitem").get_by_role("link").first.click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Generate key")
        expect(page.get_by_label("Summary")).to_contain_text("Generate a new root key")
        at.keep(f"confirm-{scheme}-request")
        if act == "reject":
            page.get_by_label("Reason").fill("not agreed")
        page.get_by_role("button", name=act.capitalize()).click()
        expect(page.get_by_text("binds your node, but is not delivered yet")).to_be_visible()
        at.keep(f"confirm-{scheme}-{act}")
        at.check()
    own = world.store("a").requests.own_decision(request.digest, world.node_id("a"))
    assert own is not None
    assert own.decision == act


@pytest.mark.story
def test_a_holder_downloads_a_backup_and_freezes_a_vault(keyed, browser):
    password_file = keyed.folder / "a.backup-password"
    with ExitStack() as stack:
        url, _ = stack.enter_context(server(reply({"error_code": 2000, "error_message": "Try later"}, 503)))
        keyed.store("a").set_setting("coordinator", url)
        address, code = stack.enter_context(confirm_page(command_of(keyed.state("a"))))
        at = stack.enter_context(tab(browser, address))
        page = at.page
        at.open("/", 403)
        page.get_by_label("Access code").fill(code)
        page.get_by_role("button", name="Log in").click()
        page.get_by_role("link", name="Backup").click()
        at.keep_all("node-backup-save")
        password_file.write_text("the password on paper")
        password_file.chmod(0o600)
        page.reload()
        page.get_by_label("Backup password").fill("the password on paper")
        with page.expect_download(timeout=120_000) as download:
            page.get_by_role("button", name="Test and download a recovery kit").click(no_wait_after=True)
        assert b"quorate-backup/1 " in download.value.path().read_bytes()
        page.reload()
        at.keep_all("node-backup-download")
        page.get_by_role("link", name="Your node").click()
        page.get_by_role("link", name="Vaults").click()
        page.get_by_role("link", name="Freeze in an emergency").click()
        page.get_by_role("button", name="Freeze this vault").click()
        # This node's coordinator refuses every request.
        expect(page.locator(".banner")).to_contain_text("the other nodes have not been told")
        at.keep_all("node-freeze")
        at.check()
    assert keyed.store("a").freezes.active(VAULT)


@pytest.mark.story
def test_a_transfer_and_the_decision_fit_the_first_screen_of_a_phone(keyed, browser):
    request = request_payment(keyed, 7)
    keyed.sync("a")
    with (
        confirm_page(command_of(keyed.state("a"))) as (address, code),
        tab(browser, address, viewport=PHONE) as at,
    ):
        at.page.goto(f"{address}/request/{request.digest}")
        at.faults.clear()  # The login page has status 403.
        at.page.get_by_label("Access code").fill(code)
        at.page.get_by_role("button", name="Log in").click()
        expect(at.page.get_by_role("heading", level=1)).to_have_text(f"Pay 1 ETH to {PAYEE_TEXT}")
        summary = at.page.get_by_label("Summary")
        expect(summary.locator("dt")).to_have_text(
            [
                "Amount",
                "Asset",
                "Recipient",
                "Sender",
                "Network",
                "Maximum fee",
                "Nonce",
                "Requester",
                "Note (unverified)",
            ]
        )
        expect(summary).to_contain_text("Not in the address book")
        at.keep("node-transfer-first-screen")
        for part in (summary, *(at.page.get_by_role("button", name=name) for name in ("Approve", "Reject"))):
            expect(part).to_be_in_viewport(ratio=1)
        at.page.set_viewport_size(DESKTOP)
        at.keep_all("node-transfer")
        at.check()


@pytest.mark.story
def test_open_pages_follow_the_node_but_a_new_warning_must_be_read(keyed, browser):
    with confirm_page(command_of(keyed.state("a"))) as (address, code), tab(browser, address) as at:
        page = at.page
        at.open("/", 403)
        page.get_by_label("Access code").fill(code)
        page.get_by_role("button", name="Log in").dblclick()
        see(at, "No requests are waiting")
        request = request_payment(keyed, 7)
        keyed.sync("a")
        page.get_by_role("link", name="Pay 1 ETH").click()
        page.get_by_label("Reason").fill("not sure")
        keyed.approve(request_payment(keyed, 8), "a")
        see(at, "POSSIBLE DOUBLE PAYMENT")
        expect(page.get_by_label("Reason")).to_have_value("not sure")
        press(at, "Approve")
        see(at, "Read the request again")
        at.expect_fault("status of 409")
        assert own_decision(keyed, request) == ""
        press(at, "Approve")
        see(at, "You have approved")
        # Withdraw is now where Approve was, and gets the second click.
        withdraw = page.get_by_role("button", name="Withdraw")
        withdraw.dispatch_event("click", {"detail": 2})
        freeze(keyed)
        see(at, "You froze vault")
        assert own_decision(keyed, request) == "approve"
        at.keep_all("node-approved")
        withdraw.click()
        see(at, "You have withdrawn")
        at.check()


@pytest.mark.story
def test_a_holder_reads_a_purpose_sets_a_limit_and_chooses_a_kits_folder(keyed, browser, tmp_path):
    request = keyed.ask.sign(evm_batch(transaction(PAYEE, value=10**18)), description="Invoice 2041")
    keyed.sync("a")
    with confirm_page(command_of(keyed.state("a"))) as (address, code), tab(browser, address) as at:
        field = at.page.get_by_label
        at.page.goto(f"{address}/request/{request.digest}")
        field("Access code").fill(code)
        press(at, "Log in")
        expect(field("Summary").get_by_text("Invoice 2041")).to_be_visible()
        at.keep_all("node-purpose")
        session = at.page.url.partition("/request/")[0]
        keyed.nodes["a"].policy_path.write_text("version = 7")
        at.page.goto(f"{session}/rules/form")
        field("Asset 1").select_option("testETH")
        for label in ("Per payment", "Per 24 hours", "Highest fee"):
            field(label).first.fill("1")
        for box in field("Any re").all():
            box.check()
        press(at, "Add more assets")
        expect(field("Asset 3")).to_be_visible()
        at.keep_all("node-limit-form")
        press(at, "Review")
        see(at, "covers testETH on Sepolia")
        at.keep_all("node-limit-review")
        for second, chosen in (("same", 1), ("else", 0)):
            (folder := tmp_path / second).mkdir()
            for name, text in (("a", "same"), ("a (1)", second), ("._a", "twin")):
                (folder / f"{name}.quorate").write_text(text)
            at.page.goto(f"{session}/backup")
            field("folder of an unpacked kit").set_input_files(folder)
            expect(field("Recovery kit", exact=True)).to_have_js_property("files.length", chosen)
        see(at, "does not have exactly one backup")
        at.keep_all("node-kit-folder")

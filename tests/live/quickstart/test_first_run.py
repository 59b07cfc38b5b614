"""What a new user sees: the output of the first run without options, and the tutorial behind its link."""

import re
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
import urllib3
from playwright.sync_api import expect

from quickstart import transfers
from quickstart.processes import ROOT
from tests.live.chains.ethereum import AnvilChain
from tests.live.quickstart.demo_process import read_state_file, read_until, running_demo
from tests.quorate.console.health_tiles import parse_health_tiles
from tests.services.browser import Tab, chromium, tab
from tests.waiting import wait_for

pytestmark = pytest.mark.timeout(600)

STEP = re.compile(r"\[ *[\d.]+s\] (.*)")
TUTORIAL = (ROOT / "docs" / "tutorial.md").read_text()


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    """The state file and the output lines of a demo that keeps running."""
    state = tmp_path_factory.mktemp("quickstart") / "state"
    with running_demo(state, "--port", "0") as process:
        lines = [line.rstrip() for line in read_until(process, "Running until")]
        yield read_state_file(state), lines


def find_link(lines):
    (link,) = [line.strip() for line in lines if "http" in line]
    return link


@contextmanager
def opened_link(lines):
    link = find_link(lines)
    with chromium() as browser, tab(browser, f"http://127.0.0.1:{urlsplit(link).port}") as at:
        at.page.goto(link, timeout=120_000)
        at.expect_fault(f"asked elsewhere: {link}")
        yield at
        at.check()


@pytest.mark.core
def test_each_step_prints_one_line_and_the_ending_with_the_link_at_most_six(first_run):
    # Only the first demo in a checkout installs anvil.
    lines = [line for line in first_run[1] if "Installing anvil" not in line]
    numbers = [number for number, line in enumerate(lines) if STEP.fullmatch(line)]
    steps, ending = lines[numbers[0] : numbers[-1] + 1], lines[numbers[-1] + 1 :]
    assert [re.match(r"\w+", STEP.fullmatch(line)[1])[0] for line in steps] == [
        *("Preparing", "Starting", "Starting", "Enrolling", "Creating"),
        *("KeyGen", "KeyGenFromKeyGroup", "KeyGenFromKeyGroup", "Simulating", "Recovery", "Refresh"),
        *("Sign", "Transfer", "Spending", "Creating", "Restore", "Creating"),
    ]
    assert max(map(len, steps)) <= 120
    assert "DEMO POLICY" in steps[3]
    assert find_link(lines) == find_link(ending)
    assert len(ending) <= 6


@pytest.mark.story
def test_the_tutorial_quotes_the_output(first_run):
    quoted = re.search(r"^```text\n(.*?)\n```$", TUTORIAL, re.M | re.S)[1]
    output = "\n".join(first_run[1])
    assert [line for line in quoted.splitlines() if "http" not in line and line not in output] == []


@pytest.mark.story
@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_only_the_printed_link_logs_in(first_run, host):
    link = find_link(first_run[1]).replace("localhost", host)
    attempts = ((link[:-1], {}), (link, {"Host": "example.com"}), (link.split("start/")[0] + "tour", {}))
    answers = [urllib3.request("GET", url, headers=headers, redirect=False) for url, headers in attempts]
    assert [each.status for each in answers] == [403, 421, 403]
    assert not any("Set-Cookie" in each.headers for each in answers)


def check_overview(page, url):
    tiles = parse_health_tiles(page.goto(url).text())
    assert tiles.pop("Waiting for you")[1].startswith("1 request")
    assert {title: text.split(" ", 3)[:3] for title, (colour, text) in tiles.items() if colour == "good"} == {
        "Ready to sign": ["2", "of", "2"],
        "Backed up": ["2", "of", "2"],
        "Backups tested": ["7", "of", "7"],
        "Nodes online": ["8", "of", "8"],
    }
    assert {colour for colour, _ in tiles.values()} == {"good", ""}
    assert "Failed in the last" not in page.content()


def request_payment(page, amount):
    page.get_by_label("Recipient").fill(transfers.RECIPIENT.name)
    page.get_by_label("Asset").select_option(label="ETH on Local chain")
    page.get_by_label("Amount").fill(amount)
    for button in ("Review", "Submit request"):
        page.get_by_role("button", name=button).click(timeout=120_000)


@pytest.mark.story
def test_the_tutorial_leads_to_a_confirmed_payment_and_a_recovery(first_run):
    data, lines = first_run
    chain, clicked = AnvilChain(data["chain_url"]), []
    balance_before = chain.balance(transfers.RECIPIENT.address)

    def click(name, role="link"):
        page.get_by_role(role, name=name, exact=True).click(timeout=120_000)
        clicked.append(name)

    def expect_status(region, status):
        current = page.get_by_role("region", name=region).locator("[aria-current]")
        expect(current).to_have_text(status, timeout=120_000)

    with opened_link(lines) as at:
        page = at.page
        expect_status("Payment", "AwaitingApproval")
        at.keep_all("tour-start")
        with at.context.expect_page() as opened:
            click("Open the vault in a new tab")
        console = opened.value
        expect(console.get_by_role("region", name="Balances")).to_contain_text("105", timeout=120_000)
        expect(console.locator("#content")).to_contain_text("Example customer")
        Tab(at.context, console, "").keep_all("tour-vault")
        check_overview(console, data["admin_url"])
        console.close()

        click("Review the payment")
        expect(page.get_by_role("region", name="Summary")).to_contain_text(transfers.RECIPIENT.address)
        assert "never shown you" not in page.locator("body").inner_text()
        at.keep("tour-payment")
        click("Approve", "button")
        click("Back to the tour")
        expect_status("Payment", "Confirmed")
        assert chain.balance(transfers.RECIPIENT.address) - balance_before == 125 * 10**16

        expect_status("Recovery", "PendingKeyHolderConfirmation")
        click("Review the Recovery")
        expect(page.get_by_role("region", name="Summary")).to_contain_text("frank")
        at.keep("tour-recovery")
        click("Approve", "button")
        click("Back to the tour")
        expect_status("Recovery", "Success")
        at.keep_all("tour-end")
        with at.context.expect_page() as opened:
            page.get_by_role("link", name="Request a payment yourself").click()
        request_payment(opened.value, "0.5")
        page.get_by_role("link", name="Open your node's inbox").click()
        page.get_by_role("link", name="Pay 0.5 ETH").click(timeout=120_000)
        page.get_by_role("button", name="Approve").click()
        wait_for(lambda: chain.balance(transfers.RECIPIENT.address) - balance_before == 175 * 10**16)
    assert clicked == re.findall(r"\*\*(.+?)\*\*", TUTORIAL)

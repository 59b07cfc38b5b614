"""The steps in which a team uses its vault, which several stories share."""

import re
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

from playwright.sync_api import expect

from chains.evm_networks import evm_chain
from tests.chains.evm_builders import ETH, PAYEE_TEXT
from tests.live.console import laptop_steps
from tests.live.console.installation import new_installation
from tests.live.console.people import Album, Person, pair_on_a_call
from tests.services.browser import chromium
from tests.waiting import wait_for

CEREMONY_S = 300


@contextmanager
def new_team(folder, story, names, *, chain_id=1, bundle=None):
    """Yield an installation and its people.

    `console` is the browser in which Ann makes requests. The story sets `main`, the Main group's holders.
    """
    with new_installation(folder, chain_id) as installation, chromium() as browser, ExitStack() as resources:
        album = Album(story)
        people = {
            name.lower(): Person(name, installation.machine, browser, album, resources) for name in names
        }
        for person in people.values():
            person.bundle, person.kit = bundle, folder / f"{person.name}'s USB stick/kit.zip"
        yield SimpleNamespace(
            installation=installation,
            chain=installation.chain,
            network=evm_chain(chain_id),
            console=people["ann"].laptop,
            **people,
        )


def open_vault(team, *links):
    team.console.open_console()
    team.console.follow("Vaults", "Treasury", *links)
    return team.console


def submit(console, button="Review"):
    console.press(button)
    console.press("Submit request")
    console.see("Timeline")


def see_state(team, state="Succeeded"):
    expect(team.console.page.locator(".q-status")).to_contain_text(state, timeout=CEREMONY_S * 1000)


def open_request(person, status):
    """Wait in the node's inbox, which is never reloaded, for a request with this status, and open it."""
    laptop = person.laptop
    # During the wizard, the inbox has a link of its own in the footer.
    links = laptop.page.locator("body:has(.app-footer button)").get_by_role("link")
    links.filter(has_text=re.compile("^(Your node|Requests and settings)$")).last.click()
    laptop.page.get_by_role("listitem").filter(has_text=status).get_by_role("link").click()


def approve(people, subject):
    for person in people:
        open_request(person, "Awaiting your approval")
        laptop_steps.approve(person, subject)


def save_kits(people):
    """Wait until each app asks for a new kit, and save it."""
    for person in people:
        laptop, page = person.laptop, person.laptop.page
        laptop.follow("Your node")
        reminder = page.get_by_role("link", name="Save a new recovery kit")
        reminder.or_(laptop.field("Backup password")).click(timeout=CEREMONY_S * 1000)
        laptop.fill("Backup password", person.paper)
        with page.expect_download() as download:
            laptop.press("Test and download a recovery kit")
        download.value.save_as(person.kit)
        laptop.fill("Where are the copies?", "two USB sticks")
        laptop.press("I have saved the kit away from this computer")
        laptop.see(re.compile("No requests are waiting|two USB sticks$"))
        laptop.follow("Your node")


@contextmanager
def payment(team, ether):
    """Request a payment, and after the block wait until the chain has it."""
    before, console = team.chain.balance(PAYEE_TEXT), open_vault(team, "Pay")
    console.fill("Recipient", "Acme Ltd")
    asset = console.field("Asset")
    asset.select_option(asset.get_by_role("option", name="ETH on ").first.get_attribute("value"))
    console.fill("Amount", str(ether))
    submit(console)
    yield
    wait_for(lambda: team.chain.balance(PAYEE_TEXT) == before + ether * ETH, "the payment", CEREMONY_S)
    team.installation.finalize_blocks()


def pair(holders, newcomers, step):
    for person in holders:
        person.laptop.follow("Your node", "Pairing")
    pair_on_a_call([*holders, *newcomers], step, newcomers)


def quit_app(person):
    person.check_browsers()
    person.laptop.press("Quit Quorate Signer")
    person.laptop.see("has stopped")
    assert person.computer.processes[0].wait(CEREMONY_S) == 0
    # On a busy machine, the app ends before its last page has loaded the style sheets.
    person.laptop.page.goto("about:blank")
    person.laptop.tab.faults.clear()


def create_key(team):
    """Go from the pairing page to a key with backups and 100 ETH."""
    pair_on_a_call(team.main, "pairing")
    approve(team.main, "key")
    save_kits(team.main)
    team.address = open_vault(team, "Receive").page.locator(".q-deposit strong").first.inner_text()
    team.chain.fund(team.address)


def add_recipient(team, voters):
    console = open_vault(team, "Policy", "Open the address book", "Add recipient")
    console.fill("Name", "Acme Ltd")
    console.field("Network").select_option(team.network)
    console.fill("Address", PAYEE_TEXT)
    console.press("Save to draft")
    console.follow("Review draft")
    submit(console, "Preview request")
    approve(voters, "recipient")
    see_state(team)

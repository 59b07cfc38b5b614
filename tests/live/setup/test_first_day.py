"""From an empty coordinator to a signed payment, using only browsers and the commands that start nodes.

Each step is saved as var/screenshots/first-day-*.png.
"""

import re
import time
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

import pytest
from playwright.sync_api import expect

from quickstart.processes import ROOT
from tests.chains.evm_builders import PAYEE_TEXT
from tests.live.browser_users import VirtualAuthenticator
from tests.live.setup import documented_commands
from tests.live.setup.conftest import new_machine
from tests.quorate.webhooks.receiver import Receiver
from tests.services.browser import PHONE, chromium, tab
from tests.services.server import free_port
from tests.signers.cli.running import confirm_page

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

PEOPLE = ("ann", "bob", "carol")
_PATIENCE_MS = 60_000


@dataclass
class ManualEffort:
    """A count of a user's manual steps and of the total time. Viewing pages is not counted."""

    clicks: int = 0
    fields: int = 0
    began: float = field(default_factory=time.monotonic)
    seconds: float = 0.0

    def press(self, button):
        button.click()
        self.clicks += 1

    def fill(self, box, text):
        box.fill(text)
        self.fields += 1

    def look(self, look):
        before = time.monotonic()
        look()
        self.began += time.monotonic() - before

    def end(self):
        self.seconds = time.monotonic() - self.began

    def __str__(self):
        return f"{self.seconds:.1f} s, {self.clicks} clicks, {self.fields} field"


class OnboardingUser:
    """A user with a browser next to their node, a phone, and an app that receives notifications."""

    def __init__(self, name, machine, browser, resources, kept):
        """kept: steps of which there is a picture."""
        self.name, self._machine, self._browser, self._resources = name, machine, browser, resources
        self._kept = kept
        self.desk = self.open()
        self.passkeys = VirtualAuthenticator(self.desk)
        self.app = resources.enter_context(closing(Receiver()))
        self.notifications = []
        self.home = {"HOME": str(machine.folder / name)}

    def open(self, origin="", **options):
        """Another browser of theirs."""
        where = origin or self._machine.url
        return self._resources.enter_context(tab(self._browser, where, ignore_https_errors=True, **options))

    def comes_in(self, link):
        """By the one-time link that somebody gave them; ends with a passkey."""
        page = self.desk.page
        page.goto(link)
        expect(page.get_by_label("Invitation or recovery code")).to_be_hidden()
        assert "#" not in page.url
        self.keep("comes-in")
        page.get_by_label("New password").fill(f"{self.name} has a long password")
        page.get_by_role("button", name="Set password").click()
        self.keep("no-passkey-yet")
        page.get_by_label("Passkey name").fill(f"{self.name}'s phone")
        page.get_by_role("button", name="Add a passkey").click()
        expect(page.get_by_role("heading", name=f"{self.name}'s phone")).to_be_visible()
        self.keep("passkey")

    def starts_a_node(self, line):
        """Run the user's only command, as the web console shows it but without systemd."""
        words = line.replace("quorate-signer", f"{ROOT}/bin/signer").replace(" --start", "")
        printed = self._machine.run(words, **self.home)
        self._machine.start_node(self.name, self.home)
        self.opens_the_nodes_page(re.search(r"Log in with the access code (\w+)", printed)[1])

    def opens_the_nodes_page(self, code):
        environment = self._machine.environment | self.home
        command = (f"{ROOT}/bin/signer", "confirm-page", "--keep", "--port", str(free_port()))
        address, shown = self._resources.enter_context(confirm_page(command, environment))
        assert shown == code
        self.node = self.open(address)
        self.node.page.goto(address)
        self.node.expect_fault("403")
        self.keep("node-closed", self.node)
        self.node.page.get_by_label("Access code").fill(code)
        self.node.page.get_by_role("button", name="Log in").click()
        self.keep("node-opened", self.node)

    def follows_to_the_node(self, link):
        # Three people's nodes are on this one machine, so the pages cannot all have the port of the link.
        self.opens_on_the_node(re.fullmatch(r"http://127\.0\.0\.1:47113(/.+)", link)[1])

    def opens_on_the_node(self, path):
        # The path has no session. The closed page continues it in the session that the browser remembers.
        assert self.node.page.goto(self.node.origin + path, wait_until="commit").status == 403
        self.node.page.wait_for_url(re.compile("/session/"))
        self.node.expect_fault("403")

    def next_notification(self):
        """What their node writes, but for the trial."""

        def written():
            return [
                each.body.decode()
                for each in self.app.received
                if b"This is a test notification" not in each.body
            ]

        self.app.wait_for(lambda: len(written()) > len(self.notifications), "the node's notification")
        self.notifications.append(written()[len(self.notifications)])
        return self.notifications[-1]

    def fingerprint(self):
        """What they read out on the telephone."""
        self.opens_on_the_node("/holders")
        return (
            self.node.page.get_by_role("region", name="Your node's fingerprint").locator(".code").inner_text()
        )

    def keep(self, step, at=None):
        """A picture, and no fault in the page, when anybody comes there for the first time."""
        if step not in self._kept:
            self._kept.append(step)
            (at or self.desk).keep(f"first-day-{len(self._kept):02}-{step}-{self.name}")


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    """An empty coordinator behind its proxy, created by `quorate setup`. `link` logs in its first
    administrator.
    """
    with new_machine(tmp_path_factory.mktemp("first-day")) as made:
        line = documented_commands.adapted_command("quorate setup", made).replace(
            "--holders alice,bob,carol", ""
        )
        printed = made.run(line)
        made.link = re.search(rf"{made.url}/account/recover#\S+", printed)[0]
        made.start_units()
        with made.proxy("caddy"):
            yield made


def test_a_team_gets_from_an_empty_coordinator_to_a_signed_payment(machine):
    with ExitStack() as resources:
        browser = resources.enter_context(chromium())
        kept = []
        ann, bob, carol = people = [
            OnboardingUser(name, machine, browser, resources, kept) for name in PEOPLE
        ]
        ann.comes_in(machine.link)
        _check_link_is_used(ann, machine.link)
        for person in (bob, carol):
            person.comes_in(_invite(ann, person))
        for person in people:
            person.starts_a_node(_add_node(ann, person))
        for person in people:
            _compare_fingerprints(person, [each for each in people if each is not person])
            _let_passkey_approve(person)
            _set_up_notifications(person)
        vault = _request_vault(ann)
        for person in (ann, bob):
            _approve_on_a_phone(person, "key")
        _approve_on_the_node(carol, "key")
        _wait_for_success(ann, "vault-made")
        _pay(ann, vault)
        effort = _approve_on_a_phone(bob, "payment")
        print("\nfrom the link to a counted approval, with a passkey and a code:", effort)
        _approve_on_the_node(carol, "payment")
        _wait_for_success(ann, "paid")
        expect(ann.desk.page.get_by_text("Signed transaction:")).to_be_visible()
        for person in people:
            person.desk.check()
            person.node.check()


def _check_link_is_used(person, link):
    with_link = person.open()
    with_link.page.goto(link)
    expect(with_link.page.get_by_role("status")).to_contain_text("already used or expired")
    expect(with_link.page.get_by_label("New password")).to_be_hidden()
    person.keep("link-used", with_link)


def _invite(ann, person):
    page = ann.desk.page
    ann.desk.open("/")
    ann.keep("inbox-empty")
    page.get_by_role("link", name="Organisation").click()
    ann.keep("organisation")
    page.get_by_role("link", name="Members").click()
    ann.keep("people")
    page.get_by_role("link", name="Invite a member").click()
    page.get_by_label("Name:", exact=True).fill(person.name.title())
    page.get_by_label("Username").fill(person.name)
    ann.keep("invite")
    page.get_by_role("button", name="Invite").click()
    ann.keep("invited")
    return page.locator(".q-secret").inner_text()


def _add_node(ann, person):
    page = ann.desk.page
    page.get_by_role("link", name="Nodes", exact=True).click()
    ann.keep("nodes")
    page.get_by_role("link", name="Add a node").click()
    page.get_by_label("Name").fill(person.name.title())
    page.get_by_label("Owner").select_option(label=person.name.title() if person is not ann else "ann")
    ann.keep("new-node")
    page.get_by_role("button", name="Create enrolment code").click()
    ann.keep("join")
    return page.locator("pre.q-secret").inner_text()


def _compare_fingerprints(person, others):
    for other in others:
        code = other.fingerprint()
        assert len(bytes.fromhex(code)) == 32
        person.opens_on_the_node("/holders")
        section = person.node.page.get_by_role("region", name=other.name.title())
        expect(section.locator(".code")).to_have_text(code)
        person.keep("compare", person.node)
        section.get_by_role("button", name="read out this fingerprint").click()
    person.keep("compared", person.node)


def _let_passkey_approve(person):
    page = person.desk.page
    person.desk.open("/account/passkeys")
    person.keep("passkey-and-node")
    link = page.get_by_role("link", name="Add to my node").get_attribute("href")
    code = page.locator("article .hex").text_content()
    person.follows_to_the_node(link)
    expect(person.node.page.locator(".code")).to_have_text(code)
    person.keep("passkey-on-the-node", person.node)
    person.node.page.get_by_role("button", name="Yes, it is mine").click()
    person.keep("passkey-added", person.node)


def _set_up_notifications(person):
    page = person.node.page
    person.opens_on_the_node("/")
    page.get_by_role("link", name="Notifications").click()
    page.get_by_label("Address").fill(person.app.url)
    person.keep("messages", person.node)
    page.get_by_role("button", name="Send a test notification").click()
    assert b"This is a test notification" in person.app.wait(1)[0].body
    person.keep("trial", person.node)
    page.get_by_role("button", name="Yes, it arrived").click()
    person.keep("node-ready", person.node)


def _request_vault(ann):
    """Create a vault and return the URL of its page."""
    page = ann.desk.page
    ann.desk.open("/admin/vault/")
    ann.keep("vaults")
    page.get_by_role("link", name="New vault").click()
    page.get_by_label("Name").fill("Treasury")
    for name in PEOPLE:
        page.get_by_label(name.title()).check()
    ann.keep("new-vault")
    _submit_request(ann, "new-vault-preview")
    return page.get_by_role("link", name="Vault Treasury").get_attribute("href")


def _submit_request(ann, step):
    page = ann.desk.page
    page.get_by_role("button", name="Review").click()
    ann.keep(step)
    page.get_by_role("button", name="Submit request").click()
    expect(page).to_have_url(re.compile(r"/admin/request/\d+/$"))
    ann.keep(f"{step}-asked")


def _approve_on_a_phone(person, what):
    """Approve from the node's latest notification in a logged-out browser, and return the effort."""
    notification = person.next_notification()
    code = re.search(r"Code (\d{3} \d{3})", notification)[1]
    link = notification.split()[-1]
    phone = person.open(viewport=PHONE)
    VirtualAuthenticator(phone).sync_from(person.passkeys)
    page, effort, step = phone.page, ManualEffort(), f"{what}-phone"
    page.goto(link)
    effort.look(lambda: person.keep(f"{step}-login", phone))
    effort.press(page.get_by_role("button", name="Log in with a passkey"))
    approve = page.get_by_role("button", name="Approve", exact=True)
    expect(approve).to_be_in_viewport(ratio=1)
    effort.look(lambda: person.keep(f"{step}-request", phone))
    effort.fill(page.get_by_label("Confirmation code"), code)
    effort.press(approve)
    expect(page.locator(".q-ballots .q-yes", has_text=person.name.title())).to_be_visible(
        timeout=_PATIENCE_MS
    )
    effort.end()
    person.keep(f"{step}-approved", phone)
    phone.check()
    phone.context.close()
    return effort


def _approve_on_the_node(person, what):
    """Approve on the node's page, through the link on the request's page."""
    person.desk.open("/")
    person.keep(f"{what}-inbox")
    person.desk.page.locator(".q-card h3 a").first.click()
    person.keep(f"{what}-request")
    link = person.desk.page.get_by_role("link", name="Open my node's page").get_attribute("href")
    person.follows_to_the_node(link)
    person.keep(f"{what}-node", person.node)
    person.node.page.get_by_role("button", name="Approve").click()
    expect(person.node.page.get_by_role("status")).to_contain_text("You have approved")
    person.keep(f"{what}-node-approved", person.node)


def _wait_for_success(ann, step):
    expect(ann.desk.page.locator('[data-live-state="Succeeded"]')).to_be_visible(timeout=_PATIENCE_MS)
    ann.keep(step)


def _pay(ann, vault):
    page = ann.desk.page
    ann.desk.open(vault)
    ann.keep("vault")
    page.get_by_role("link", name="Pay", exact=True).click()
    page.get_by_label("Recipient").fill(PAYEE_TEXT)
    page.get_by_label("Asset").select_option("ETH chain 1")
    page.get_by_label("Amount").fill("0.5")
    page.get_by_label("Maximum fee per gas").fill("30")
    page.get_by_label("Nonce").fill("0")
    page.get_by_label("Note for approvers").fill("Rent of May")
    ann.keep("pay")
    _submit_request(ann, "pay-preview")

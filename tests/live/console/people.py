"""The people of a story, with their browsers and nodes, and the numbered screenshots of what they see."""

import re
from contextlib import ExitStack, closing

from playwright.sync_api import expect

from product import NODE_PAGE_PORT
from quickstart.processes import ROOT
from tests.live.browser_users import VirtualAuthenticator
from tests.live.console.reloads import watch_reloads, without_reload
from tests.quorate.webhooks.receiver import Receiver
from tests.services.browser import DESKTOP, PHONE, SCREENSHOTS, save_screenshot, tab
from tests.services.server import free_port
from tests.signers.cli.running import confirm_page
from tests.signers.desktop.computer import Computer

PATIENCE_MS = 60_000
_NODE_PAGE = f"http://127.0.0.1:{NODE_PAGE_PORT}"
# The node's login page is left out if it only forwards the browser to its session.
_REPORT_HEADING = """
document.addEventListener("DOMContentLoaded", () => {
  const heading = document.querySelector("h1");
  const forwards = document.querySelector("[data-resume]") && localStorage.getItem("session");
  if (heading && !forwards) window.reportHeading(heading.innerText);
});
"""


class Album:
    """Screenshots named PREFIX-NN-STEP. A step that several people take is saved for the first of them."""

    def __init__(self, prefix):
        self._prefix, self._steps = prefix, []
        for old in SCREENSHOTS.glob(f"{prefix}-*.png"):
            old.unlink()

    def add(self, page, step):
        if step not in self._steps:
            self._steps.append(step)
            path = SCREENSHOTS / f"{self._prefix}-{len(self._steps):02}-{step}.png"
            with without_reload(page):
                save_screenshot(page, path, mask=[page.locator(".q-secret")])


class Device:
    """A browser with a passkey store. It follows links and buttons by their visible names."""

    def __init__(self, at, album):
        self.tab, self.page, self._album = at, at.page, album
        self.passkeys = VirtualAuthenticator(at)
        self.page.set_default_timeout(PATIENCE_MS)
        watch_reloads(self.page)

    def open_console(self):
        """Open the console's inbox: by a link on the current page, or else as from a bookmark."""
        if self.page.url.startswith(self.tab.origin):
            self.follow("Inbox")
        else:
            self.tab.open("/")

    def follow(self, *links):
        """Click the first link with each of these names in turn. A name is a text or a pattern."""
        for name in links:
            self.page.get_by_role("link", name=name, exact=True).first.click()
            self.page.wait_for_load_state()

    def press(self, button):
        self.page.get_by_role("button", name=button, exact=True).click()

    def fill(self, label, text):
        self.field(label).fill(text)

    def field(self, label):
        """Return the field whose label starts with `label`."""
        return self.page.get_by_label(re.compile(rf"^\s*{re.escape(label)}"))

    def see(self, text, step=""):
        """Wait until the page shows the text, without reloading it. Then save the screenshot of `step`."""
        expect(self.page.get_by_text(text).filter(visible=True).first).to_be_visible(timeout=PATIENCE_MS)
        if step:
            self.keep(step)

    def keep(self, step):
        self.page.wait_for_load_state()
        self._album.add(self.page, step)

    def log_in(self):
        # The button does nothing until its script has loaded.
        self.see("Log in with a passkey")
        self.page.wait_for_load_state()
        self.press("Log in with a passkey")
        self.see("Log out")


class Person:
    """A member with a laptop that runs their node, and a phone that receives the node's notifications."""

    def __init__(self, name, machine, browser, album, resources):
        self.name, self.email = name, f"{name.lower()}@example.com"
        self._machine, self._browser, self._album, self._resources = machine, browser, album, resources
        self._node_pages, self._node_process = [], ""
        self._node_resources = resources.enter_context(ExitStack())
        self.app = resources.enter_context(closing(Receiver()))
        # The heading of every page that any of the person's devices has loaded, in order.
        self.headings = []
        self.phone = self._new_device(PHONE)
        self.laptop = self._new_laptop()
        self.access_code, self.bundle = "", None

    def _new_device(self, viewport):
        at = tab(self._browser, self._machine.url, viewport=viewport, ignore_https_errors=True)
        device = Device(self._resources.enter_context(at), self._album)
        device.page.expose_function("reportHeading", lambda text: self.headings.append(text))
        device.page.add_init_script(_REPORT_HEADING)
        return device

    def _new_laptop(self):
        """Return a laptop on which the console's links to "your node's page" lead to this person's node.

        All nodes run on one machine here, so their pages cannot all have the port that these links name.
        """
        laptop, own_page = self._new_device(DESKTOP), f"http://127.0.0.1:{free_port()}"
        self._node_pages.append(own_page)

        def redirect(route):
            route.fulfill(status=307, headers={"Location": route.request.url.replace(_NODE_PAGE, own_page)})

        laptop.page.route(f"{_NODE_PAGE}/**", redirect)
        return laptop

    def start_node(self, join_command):
        """Run the command that the console shows. The test then does what `--start` leaves to systemd."""
        name = f"{self.name.lower()}-{len(self._node_pages)}"
        home, signer = {"HOME": str(self._machine.folder / name)}, f"{ROOT}/bin/signer"
        command = join_command.replace("quorate-signer", signer).replace(" --start", "")
        printed = self._machine.run(command, **home)
        self.access_code = re.search(r"Log in with the access code (\w+)", printed)[1]
        self._machine.start_node(name, home)
        self._node_process = f"node-{name}"
        page = (signer, "confirm-page", "--keep", "--port", self._node_pages[-1].rpartition(":")[2])
        self._node_resources.enter_context(confirm_page(page, self._machine.environment | home))

    def start_app(self):
        """Start the desktop app on the laptop, and let the browser open what the app gives it."""
        home = self._machine.folder / f"{self.name.lower()}-{len(self._node_pages)}"
        self.computer = Computer(home, SSL_CERT_FILE=str(self._machine.certificate))
        self._node_resources.callback(self.computer.close)
        self.computer.port = int(self._node_pages[-1].rpartition(":")[2])
        if self.bundle:
            self.computer.program = [self.bundle / "Quorate Signer"]
        self.laptop.page.goto(self.computer.start_app())
        self.laptop.tab.expect_fault("asked elsewhere: file://")

    def lose_laptop(self):
        """End the node for good, and continue on a new laptop."""
        self.check_browsers()
        if self._node_process:
            self._machine.processes.kill(self._node_process)
        self._node_resources.close()
        self.laptop.page.close()
        self.get_new_laptop()

    def get_new_laptop(self):
        """Continue on a new laptop that gets the passkey from the phone. The old laptop is not stopped."""
        self.laptop = self._new_laptop()
        self.laptop.passkeys.sync_from(self.phone.passkeys)

    def read_notification(self, text):
        """Wait for the node's notification that contains `text`, and return it."""

        def matching():
            return [each.body.decode() for each in self.app.received if text in each.body.decode()]

        self.app.wait_for(matching, f"a notification with {text}")
        return matching()[-1]

    def check_browsers(self):
        """Assert that no page had a fault. A node's page answers 403 until it has resumed its session."""
        own = tuple(f"asked elsewhere: {origin}/" for origin in (_NODE_PAGE, *self._node_pages))
        faults = [
            each for each in self.laptop.tab.faults if not (each.startswith(own) or "status of 403" in each)
        ]
        assert not faults, faults
        self.phone.tab.check()


def pair_on_a_call(people, step, newcomers=()):
    """Compare one code. Everybody has the pairing page open, and the first person vouches to `newcomers`."""
    for person in people:
        person.laptop.see("Get these people on one", f"{step}-start")
        person.laptop.press("Everybody is on the call")
    codes = {person.laptop.page.locator(".pairing-code").inner_text() for person in people}
    numbers = {person: person.laptop.page.locator(".own-number").inner_text() for person in people}
    assert len(codes) == 1
    if newcomers:
        people[0].laptop.see("My node vouches for the vault Treasury")
    for person in people:
        person.laptop.keep(f"{step}-code{'-of-the-newcomer' if person in newcomers else ''}")
        if person in newcomers:
            person.laptop.field("Who said").select_option(numbers[people[0]])
        for other in set(people) - {person}:
            person.laptop.field(f"Number {numbers[other]}: I heard {other.name}").check()
        person.laptop.press("Everything matches")
        expect(person.laptop.page.locator(".pairing-code")).to_be_hidden()
        person.laptop.page.wait_for_load_state()

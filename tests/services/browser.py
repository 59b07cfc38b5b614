"""Headless Chromium, driven by Playwright. The program comes from the machine, or else from Debian's package.

Every page is monitored for Content-Security-Policy violations, console errors, 5xx responses and requests to
other origins.
"""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from playwright.sync_api import (
    Browser,
    BrowserContext,
    Page,
    Playwright,
    ViewportSize,
    expect,
    sync_playwright,
)
from playwright.sync_api import TimeoutError as PlaywrightTimeoutError

from bin._bootstrap import ROOT
from tests.network_guard import CHROMIUM_ARGUMENT
from tests.services import accessibility, programs

_ARGUMENTS = (
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    CHROMIUM_ARGUMENT,
)
# Playwright's default of 5 seconds would make every assertion depend on the machine's load.
expect.set_options(timeout=60_000)
DESKTOP: ViewportSize = {"width": 1280, "height": 900}
PHONE: ViewportSize = {"width": 390, "height": 844}
# The screenshots of the last run. They are not in git.
SCREENSHOTS = ROOT / "var" / "screenshots"
# Rules of axe-core that depend on width and colours.
_BY_LOOKS = ("color-contrast", "scrollable-region-focusable", "target-size")
# Matches Python values and template syntax that leaked into a page.
LEAKED_REPR = re.compile(
    r".{0,40}(?:\bobject at 0x|<[A-Z]\w+: |\bNone\b(?! [a-z])|\{\{|\{%|\bUUID\(|\bdatetime\.).{0,40}"
)
# Reports CSP violations to the test, for every document that the page loads.
_WATCH = """
document.addEventListener("securitypolicyviolation", (event) => window.reportViolation(
  `${event.violatedDirective} ${event.blockedURI} ${event.sourceFile}:${event.lineNumber}`));
"""


def save_screenshot(page: Page, path: Path, **options: Any) -> None:
    """Save a screenshot of the whole page.

    Chromium never answers a capture whose frame it has dropped, as it does in a navigation. That says nothing
    about the page, so the capture is requested once more.
    """
    capture = partial(page.screenshot, path=path, full_page=True, animations="disabled", **options)
    try:
        capture(timeout=20_000)
    except PlaywrightTimeoutError:
        capture(timeout=60_000)


@dataclass
class Tab:
    """A page with its own browser profile. `faults` describes the violations seen so far."""

    context: BrowserContext
    page: Page
    origin: str
    faults: list[str] = field(default_factory=list)

    def open(self, path: str, status: int = 200) -> None:
        """Load a path of the origin, and assert that the final response has `status`."""
        answer = self.page.goto(f"{self.origin}{path}")
        assert answer is not None, path
        assert answer.status == status, f"{path}: {answer.status}"
        if status >= 500:
            self.expect_fault(f"{status}: ")
        if status >= 400:
            self.expect_fault(f"status of {status}")

    def expect_fault(self, words: str) -> None:
        """Assert that a fault containing `words` was recorded, such as a refused request, and remove it."""
        noted = next((each for each in self.faults if words in each), None)
        assert noted is not None, (words, self.faults)
        self.faults.remove(noted)

    def keep(self, name: str, *, secret: str = "") -> None:
        """Save a full-page screenshot, and check accessibility and text. `secret` selects elements to
        mask.
        """
        SCREENSHOTS.mkdir(parents=True, exist_ok=True)
        hidden = [self.page.locator(secret)] if secret else []
        save_screenshot(self.page, SCREENSHOTS / f"{name}.png", mask=hidden)
        wrong = accessibility.faults(self.page) + LEAKED_REPR.findall(self.page.locator("body").inner_text())
        assert wrong == [], (name, wrong)

    def keep_all(self, name: str) -> None:
        """Do what `keep` does, on a desktop in light mode and on a phone in dark mode."""
        self.keep(name)
        self.page.set_viewport_size(PHONE)
        self.page.emulate_media(color_scheme="dark")
        save_screenshot(self.page, SCREENSHOTS / f"{name}-phone.png")
        wrong = accessibility.faults(self.page, *_BY_LOOKS)
        assert wrong == [], (name, "on a phone", wrong)
        self.page.set_viewport_size(DESKTOP)
        self.page.emulate_media(color_scheme="light")

    def check(self) -> None:
        """Raise AssertionError if any fault was recorded."""
        assert not self.faults, self.faults


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """Yield a browser that closes with the block. Raise ServiceError if Chromium is unavailable."""
    program = programs.chromium()
    with sync_playwright() as playwright:
        browser = _launch(playwright, program)
        try:
            yield browser
        finally:
            browser.close()


def _launch(playwright: Playwright, program: programs.Programs) -> Browser:
    return playwright.chromium.launch(
        executable_path=program.folder / "chromium",
        args=list(_ARGUMENTS),
        env={**program.environment()},
        headless=True,
    )


@contextlib.contextmanager
def tab(browser: Browser, origin: str, *, viewport: ViewportSize = DESKTOP, **options: Any) -> Iterator[Tab]:
    """Yield a page for `origin` in a fresh profile. `options` go to Playwright's `new_context`."""
    context = browser.new_context(viewport=viewport, **options)
    try:
        page = context.new_page()
        made = Tab(context, page, origin)
        page.expose_function("reportViolation", lambda words: made.faults.append(f"CSP: {words}"))
        page.add_init_script(_WATCH)
        page.on("console", lambda message: _on_console(made, message.type, message.text))
        page.on("pageerror", lambda error: made.faults.append(f"script: {error}"))
        page.on("response", lambda response: _on_response(made, response.url, response.status))
        page.on("request", lambda request: _on_request(made, request.url))
        yield made
    finally:
        context.close()


def _on_console(made: Tab, kind: str, text: str) -> None:
    if kind in ("error", "warning"):
        made.faults.append(f"console: {text}")


def _on_response(made: Tab, url: str, status: int) -> None:
    if status >= 500:
        made.faults.append(f"{status}: {url}")


def _on_request(made: Tab, url: str) -> None:
    parts = urlsplit(url)
    if parts.scheme not in ("data", "blob", "about") and f"{parts.scheme}://{parts.netloc}" != made.origin:
        made.faults.append(f"asked elsewhere: {url}")

"""The packed wallet in Vite projects, in real browsers, on another origin than the coordinator's."""

import re
import signal

import pytest

from bin._typescript import WALLET, provide_packages
from product import ROOT
from quickstart.processes import ProcessSupervisor
from tests.live.browser_wallet.project import browser_settings
from tests.services.browser import SCREENSHOTS
from tests.services.server import free_port
from tests.waiting import wait_for

pytestmark = pytest.mark.campaign

BROWSERS = ["chromium", "firefox"]


@pytest.fixture(scope="module")
def example_url(tmp_path_factory):
    """The example beside the demo, both started with the manual's commands."""
    folder = tmp_path_factory.mktemp("example")
    processes = ProcessSupervisor(folder)

    def start(name):
        port, log = free_port(), folder / f"{name}.log"
        command = (str(ROOT / "bin" / name), "--state", str(folder / "state"), "--port", str(port))
        processes.start(name, command, orphan_signal=signal.SIGTERM)
        wait_for(lambda: re.search("Ctrl.C", log.read_text()), name, 300, logs_of=processes)
        return f"http://localhost:{port}"

    try:
        start("quickstart")
        yield start("wallet-example")
    finally:
        processes.stop()


@pytest.fixture(scope="module")
def snippet(vite_project):
    """The manual's first example, as a module of the project."""
    source = re.search(r"```typescript\n(.*?)```", (ROOT / "docs/api/browser-wallet.md").read_text(), re.S)[1]
    (vite_project.folder / "src" / "manual.ts").write_text(source)
    return source


def test_the_manual_and_the_example_have_strict_types(vite_project, snippet):
    assert len(snippet.splitlines()) <= 15
    packages = provide_packages(WALLET)
    vite_project.run(packages / "typescript/bin/tsc", "--typeRoots", packages / "@types")


@pytest.mark.parametrize("name", BROWSERS)
def test_the_worker_the_storage_and_the_lock(vite_project, application, snippet, name):
    vite_project.run("tabs.mjs", browser=browser_settings(name), **application)


def test_passkeys_protect_the_backup(vite_project, application):
    vite_project.run("passkeys.mjs", browser=browser_settings("chromium"), **application)


@pytest.mark.timeout(1800)
def test_a_wallet_signs_after_its_tab_closed_at_any_step(vite_project, application):
    vite_project.run("closed_tab.mjs", browser=browser_settings("chromium"), chain="evm", **application)


@pytest.mark.parametrize("name", BROWSERS)
def test_the_example_pays_from_several_profiles(vite_project, example_url, name):
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    vite_project.run("example.mjs", browser=browser_settings(name), url=example_url, screenshots=SCREENSHOTS)

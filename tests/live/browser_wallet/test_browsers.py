"""The packed wallet in Vite projects, in real browsers, on another origin than the coordinator's."""

import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from bin._typescript import WALLET, provide_packages
from product import ROOT
from quickstart.processes import ProcessSupervisor
from tests.live.browser_wallet.parking_signer import serving
from tests.live.browser_wallet.project import browser_settings
from tests.live.browser_wallet.servers import copy_file
from tests.services.browser import SCREENSHOTS
from tests.services.server import free_port
from tests.waiting import wait_for

pytestmark = pytest.mark.campaign

BROWSERS = ["chromium", "firefox"]


class Example:
    """The example beside the demo, both started with the manual's commands."""

    def __init__(self, folder):
        self.folder, self.processes = folder, ProcessSupervisor(folder)
        self._database, self._dump = folder / "state/site/coordinator.sqlite3", folder / "dump.sqlite3"
        self._ports = {name: free_port() for name in ("quickstart", "wallet-example")}
        # The kernel ends a child when the thread that started it exits.
        self.starter = ThreadPoolExecutor(1)

    def start(self, name):
        port, log = self._ports[name], self.folder / f"{name}.log"
        log.unlink(missing_ok=True)
        command = (str(ROOT / "bin" / name), "--state", str(self.folder / "state"), "--port", str(port))
        self.starter.submit(self.processes.start, name, command, orphan_signal=signal.SIGTERM).result()
        wait_for(lambda: re.search("Ctrl.C", log.read_text()), name, 300, logs_of=self.processes)
        return f"http://localhost:{port}"

    def dump(self):
        copy_file(str(self._database), self._dump)

    def restore(self):
        demo = self.processes.children["quickstart"].process
        demo.terminate()
        demo.wait()
        for file in self._database.parent.glob(f"{self._database.name}*"):
            file.unlink()
        self._dump.rename(self._database)
        self.start("quickstart")


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """The settings of example.mjs."""
    running = Example(tmp_path_factory.mktemp("example"))
    try:
        running.start("quickstart")
        with serving(running) as servers:
            yield {"url": running.start("wallet-example"), "servers": servers}
    finally:
        running.processes.stop()
        running.starter.shutdown()


@pytest.fixture(scope="module")
def snippet(vite_project):
    """The manual's first example with its prompts, as modules of the project."""
    page = (ROOT / "docs/api/wallets.md").read_text()
    source, prompts = re.findall(r"```typescript\n(.*?)```", page, re.S)[:2]
    (vite_project.folder / "src" / "manual.ts").write_text(source)
    (vite_project.folder / "src" / "ask.ts").write_text(prompts)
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


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", BROWSERS)
def test_the_example_pays_from_several_profiles(vite_project, example, name):
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    vite_project.run("example.mjs", browser=browser_settings(name), screenshots=SCREENSHOTS, **example)

"""The files of docs/api/wallets.md, in a project into which npm has installed the wallet."""

import re
from pathlib import Path

import pytest

from bin._typescript import WALLET, build, run_npm
from product import ROOT
from tests.live.browser_wallet.project import WalletProject, browser_settings


def install(folder):
    # Bundlers treat linked packages differently, so this project has real copies.
    for file in Path(__file__).with_name("frameworks").iterdir():
        (folder / file.name).write_bytes(file.read_bytes())
    run_npm(folder, "install", "--ignore-scripts", build(folder, WALLET))
    page = (ROOT / "docs/api/wallets.md").read_text()
    for name, source in re.findall(r"```javascript\n// (\S+)\n(.*?)```", page, re.S):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(source)


@pytest.mark.campaign
@pytest.mark.timeout(900)
def test_a_wallet_opens_under_vite_and_next(tmp_path, application):
    WalletProject(tmp_path, install).run(
        "frameworks.mjs", browser=browser_settings("chromium"), **application
    )

"""Serve the browser wallet's example application beside a running demo (bin/quickstart)."""

import argparse
import json
import os
import shutil
import sys
import tarfile
from pathlib import Path

import product
from bin._bootstrap import ENVIRONMENTS, ROOT
from bin._typescript import WALLET, build, provide_packages

NODE = ROOT / ENVIRONMENTS["node"] / "bin" / "node"
EXAMPLE = WALLET / "example"


def install_wallet(project: Path) -> None:
    """Unpack the wallet's tarball into a project, with the locked versions of its declared dependencies."""
    package = project / "node_modules" / "quorate-wallet"
    with tarfile.open(build(project, WALLET)) as tarball:
        tarball.extractall(package.parent)  # noqa: S202 - the line above has made this file
    (package.parent / "package").rename(package)
    for name in json.loads((package / "package.json").read_text())["dependencies"]:
        link = package / "node_modules" / name
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(provide_packages(WALLET) / name)


def install_example(project: Path) -> None:
    shutil.copytree(
        EXAMPLE, project, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules", "dist")
    )
    install_wallet(project)
    for package in provide_packages(EXAMPLE).iterdir():
        (project / "node_modules" / package.name).symlink_to(package)


def read_settings(state: Path) -> dict[str, object]:
    """Return the settings of the example's server. The pin comes from the wallet signer's own card."""
    demo = json.loads((state / "quickstart.json").read_text())["waas"]
    card = json.loads((state / "nodes" / "wallets.card.json").read_text())["card"]
    variables = ("DJANGO_SETTINGS_MODULE=config.settings.embedded", f"QUORATE_STATE={state / 'site'}")
    manage = ("env", *variables, sys.executable, str(ROOT / "manage.py"))
    return {
        "url": demo["base_url"].removesuffix("/api/v0"),
        "environmentId": demo["environment_id"],
        "walletSigner": card["node_id"],
        "tokenCommand": [*manage, "wallets", "token", "--environment", demo["environment_id"], "--user"],
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="bin/wallet-example", description=__doc__)
    parser.add_argument(
        "--state", type=Path, default=product.state_folder() / "quickstart", help="the demo's state folder"
    )
    parser.add_argument("--port", type=int, default=5173, help="the example's port (default 5173)")
    options = parser.parse_args()
    try:
        settings = read_settings(options.state.resolve())
    except OSError, KeyError:
        sys.exit(f"{options.state} has no demo with a wallet signer. Start bin/quickstart first.")
    project = options.state.resolve() / "wallet-example"
    shutil.rmtree(project, ignore_errors=True)
    install_example(project)
    os.chdir(project)
    os.execv(NODE, (NODE, "server/main.ts", json.dumps({**settings, "port": options.port})))  # noqa: S606


if __name__ == "__main__":
    main()

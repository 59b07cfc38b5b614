"""The commands of docs/api/bitcoin.md: a wallet builds payments, the vault signs them, and they are mined."""

import json
import os
import re
import shlex
import subprocess
import sys
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path

import pytest
from embit.finalizer import finalize_psbt
from embit.psbt import PSBT
from embit.transaction import Transaction

from quickstart.processes import ROOT
from tests.chains.psbt_builders import PAYEE
from tests.live.chains.bitcoin import COIN, BdkWallet, Regtest
from tests.live.chains.conftest import LiveVault

pytestmark = [
    pytest.mark.long_story,
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(sys.version_info >= (3, 14), reason="bdkpython has no build for it"),
]

PAGE = (ROOT / "docs" / "api/bitcoin.md").read_text()


def docs_example(of: str) -> str:
    (found,) = [each for each in re.findall(r"^```\w+\n(.*?)^```", PAGE, re.M | re.S) if of in each]
    return str(found)


@pytest.fixture
def shell(vault: LiveVault, tmp_path: Path) -> Callable[..., str]:
    """A function that runs a shell command for a user who has installed and configured the client."""
    settings = docs_example('vault = "Treasury"')
    for shown, real in (
        ("https://quorate.example.com", vault.stack.site_url),
        ("SECRET_HEX", vault.stack.setup["api_secret"]),
        ("52ab...", vault.stack.response_key),
        ("Treasury", vault.id),
    ):
        assert shown in settings
        settings = settings.replace(shown, real)
    config = tmp_path / ".config" / "quorate" / "client.toml"
    config.parent.mkdir(parents=True)
    config.write_text(settings)
    config.chmod(0o600)
    program = tmp_path / "bin" / "quorate-bitcoin"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m client.bitcoin "$@"\n')
    program.chmod(0o700)
    path = f"{program.parent}{os.pathsep}{os.environ['PATH']}"
    environment = {**os.environ, "HOME": str(tmp_path), "PYTHONPATH": str(ROOT), "PATH": path}

    def run(line: str, given: str = "") -> str:
        done = subprocess.run(
            ["/bin/sh", "-ec", line],
            cwd=tmp_path,
            env=environment,
            input=given,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


def test_a_psbt_from_a_bdk_wallet_is_signed_and_mined_for_each_address_type(
    shell: Callable[..., str], tmp_path: Path
) -> None:
    """From each kind of address: first by a file, then the change as Bitcoin Core's external signer."""
    assert "`quorate-bitcoin descriptors`" in PAGE
    wallets = [BdkWallet(each) for each in shell("quorate-bitcoin descriptors").split()]
    chain = Regtest(tmp_path)
    funds = chain.fund([each.receiving() for each in wallets])
    (signer,) = json.loads(shell("quorate-bitcoin enumerate"))
    mined = []
    for wallet in wallets:
        wallet.see(funds)
        (tmp_path / "payment.psbt").write_bytes(b64decode(wallet.pay(COIN // 10, PAYEE)))
        assert "payment.txn" in shell(docs_example("quorate-bitcoin sign"))
        sent = Transaction.parse(bytes.fromhex((tmp_path / "payment.txn").read_text()))
        mined.append(chain.takes(sent))

        wallet.see(sent)
        # As Core calls it.
        core = f"quorate-bitcoin --stdin --fingerprint {signer['fingerprint']} --chain main"
        answer = json.loads(shell(core, given=f"signtx {wallet.pay(COIN // 2, PAYEE)}"))
        mined.append(chain.takes(finalize_psbt(PSBT.from_base64(answer["psbt"]))))
    assert mined == [True] * 8

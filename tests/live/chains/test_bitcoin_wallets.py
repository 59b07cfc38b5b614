"""The commands of docs/api/wallet-software.md: a wallet builds payments, the vault signs them, and
they are mined.
"""

import json
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path

import pytest
from embit.finalizer import finalize_psbt
from embit.psbt import PSBT
from embit.transaction import Transaction

from tests.chains.psbt_builders import PAYEE
from tests.live.chains.bitcoin import COIN, BdkWallet, Regtest
from tests.live.chains.bitcoin_shell import PAGE, docs_example, shell

pytestmark = [
    pytest.mark.story,
    pytest.mark.timeout(600),
]

__all__ = ["shell"]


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

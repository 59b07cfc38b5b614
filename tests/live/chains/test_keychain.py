"""The examples of docs/api/wallet-software.md: solana-keychain signs through the vault, holders approve,
and Solana executes.
"""

from base64 import b64decode
from dataclasses import dataclass
from typing import Any

import pytest

from mpc.base58 import b58encode
from tests.live.chains.conftest import LiveVault, ManualApprovers
from tests.live.chains.external_clients import NODE, docs_code_blocks, run

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

SOL = 10**9
# In the account's data: version, state, authority, nonce.
_NONCE = slice(40, 72)


@dataclass(frozen=True)
class SolanaAccount:
    """The vault's account on a chain of its own, and one beside it that keeps a durable nonce."""

    chain: Any
    key: Any
    nonce: Any

    @classmethod
    def make(cls, address: str) -> SolanaAccount:
        from solders.keypair import Keypair
        from solders.litesvm import LiteSVM
        from solders.message import Message
        from solders.pubkey import Pubkey
        from solders.system_program import create_nonce_account
        from solders.transaction import Transaction

        chain, helper, nonce, key = LiteSVM(), Keypair(), Keypair(), Pubkey.from_string(address)
        for each in (key, helper.pubkey()):
            chain.airdrop(each, 10 * SOL)
        steps = create_nonce_account(helper.pubkey(), nonce.pubkey(), key, SOL // 100)
        message = Message(steps, helper.pubkey())
        account = cls(chain, key, nonce.pubkey())
        account.send(bytes(Transaction([helper, nonce], message, chain.latest_blockhash())))
        return account

    def send(self, transaction: bytes) -> None:
        from solders.transaction import VersionedTransaction
        from solders.transaction_metadata import TransactionMetadata

        result = self.chain.send_transaction(VersionedTransaction.from_bytes(transaction))
        # A failure is answered too.
        assert isinstance(result, TransactionMetadata), result

    @property
    def value(self) -> str:
        return b58encode(self.chain.get_account(self.nonce).data[_NONCE])


@pytest.mark.parametrize("language", ["js", "python"])
def test_a_durable_nonce_payment_executes_after_its_blockhash_has_expired(
    vault: LiveVault, approvers: ManualApprovers, capsys: pytest.CaptureFixture[str], language: str
) -> None:
    from solders.pubkey import Pubkey

    account, payee = SolanaAccount.make(vault.address("sol")["address"]), Pubkey.new_unique()
    real = {
        "https://quorate.example.com": vault.stack.url,
        "KEY:SECRET": vault.stack.manage("rpc", "add", "--vault", vault.id, "--name", language)["token"],
        '"VAULT"': f'"{vault.id}"',
        '"ADDRESS"': f'"{account.key}"',
        '"NONCE"': f'"{account.value}"',
        '"NONCE_ACCOUNT"': f'"{account.nonce}"',
        '"PAYEE"': f'"{payee}"',
    }
    examples = docs_code_blocks("api/wallet-software.md", language, real)
    (example,) = [each for each in examples if "VaultSigner" in each]

    def sign() -> str:
        if language == "js":
            return run(NODE, "--input-type=module", "-", given=example)
        try:
            exec(compile(example, "docs/api/wallet-software.md", "exec"), {})  # noqa: S102
        except Exception as error:
            # It keeps what it was told to itself.
            raise AssertionError(getattr(error, "_detail", "")) from error
        return capsys.readouterr().out

    with pytest.raises(AssertionError, match=r"Awaiting approval: .* uses a durable nonce"):
        sign()
    approvers.approve()
    signed = b64decode(sign())
    account.chain.expire_blockhash()
    account.send(signed)
    assert account.chain.get_balance(payee) == SOL

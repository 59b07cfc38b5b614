"""Solana accepts the transactions that a vault signs."""

from typing import Any

import pytest

from chains import solana_token_account
from tests.live.chains.conftest import LiveVault

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

SOL = 10**9


class SolanaPayer:
    """The vault's account, with money on a chain of its own."""

    def __init__(self, vault: LiveVault) -> None:
        from solders.litesvm import LiteSVM
        from solders.pubkey import Pubkey

        self._vault = vault
        shown = vault.address("sol")
        self.path, self.key = shown["path"], Pubkey.from_string(shown["address"])
        self.chain = LiteSVM()
        self.chain.airdrop(self.key, 10 * SOL)

    def send(self, *messages: Any) -> None:
        """Signed by the vault and nobody else."""
        from solders.message import to_bytes_versioned
        from solders.transaction import VersionedTransaction
        from solders.transaction_metadata import TransactionMetadata

        items = [{"message": to_bytes_versioned(each).hex(), "path": self.path} for each in messages]
        for signed in self._vault.sign(scheme="ed25519", hash="none", items=items):
            transaction = VersionedTransaction.from_bytes(bytes.fromhex(signed["transaction"]))
            result = self.chain.send_transaction(transaction)
            # A failure is answered too.
            assert isinstance(result, TransactionMetadata), result


@pytest.fixture(scope="module")
def payer(vault: LiveVault) -> SolanaPayer:
    return SolanaPayer(vault)


def test_legacy_v0_and_v1_solana_payments_are_executed(payer: SolanaPayer) -> None:
    from solders.message import Message, MessageV0, MessageV1
    from solders.pubkey import Pubkey
    from solders.system_program import TransferParams, transfer

    payee, blockhash = Pubkey.new_unique(), payer.chain.latest_blockhash()

    def payment(lamports: int) -> Any:
        return transfer(TransferParams(from_pubkey=payer.key, to_pubkey=payee, lamports=lamports))

    payer.send(
        Message.new_with_blockhash([payment(SOL)], payer.key, blockhash),
        MessageV0.try_compile(payer.key, [payment(2 * SOL)], [], blockhash),
        MessageV1.try_compile(payer.key, [payment(3 * SOL)], blockhash),
    )
    assert payer.chain.get_balance(payee) == 6 * SOL


def test_a_token_is_paid_to_a_recipient_without_a_token_account(payer: SolanaPayer) -> None:
    from solders.account import Account
    from solders.instruction import AccountMeta, Instruction
    from solders.message import MessageV0
    from solders.pubkey import Pubkey
    from solders.token.state import Mint, TokenAccount, TokenAccountState

    programs = {
        "TOKENS": Pubkey(solana_token_account.TOKEN_PROGRAM),
        "PROGRAM": Pubkey(solana_token_account.ASSOCIATED_TOKEN_PROGRAM),
    }
    token, payee, tokens = Pubkey.new_unique(), Pubkey.new_unique(), programs["TOKENS"]
    own, new = (
        Pubkey(solana_token_account.derive_token_account(bytes(each), bytes(token)))
        for each in (payer.key, payee)
    )
    held = TokenAccount(token, payer.key, 100, None, TokenAccountState.Initialized, None, 0, None)
    for key, content in ((token, Mint(None, 100, 0, True, None)), (own, held)):
        payer.chain.set_account(key, Account(SOL, bytes(content), tokens))

    def accounts(*keys: Pubkey) -> list[AccountMeta]:
        return [AccountMeta(key, key == payer.key, key in (payer.key, own, new)) for key in keys]

    given = accounts(payer.key, new, payee, token, Pubkey.default(), tokens)
    steps = [
        Instruction(programs["PROGRAM"], b"\1", given),
        Instruction(
            tokens, b"\x0c" + (60).to_bytes(8, "little") + b"\0", accounts(own, token, new, payer.key)
        ),
    ]
    before = payer.chain.get_balance(payer.key)
    payer.send(MessageV0.try_compile(payer.key, steps, [], payer.chain.latest_blockhash()))
    assert TokenAccount.from_bytes(payer.chain.get_account(new).data).amount == 60
    # The fee and the rent, as approvers read them.
    assert before - payer.chain.get_balance(payer.key) == 2_044_280

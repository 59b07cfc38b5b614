"""The examples of docs/api/clients.md, unchanged except for addresses, produce transactions that the
chains accept. tests/client/test_transfers.py runs the example of a transfer.
"""

import ast
import asyncio
import sys
from inspect import iscoroutine
from typing import Any

import pytest

import client
from tests.chains.decoders.solana_samples import TRANSFER
from tests.live.chains.conftest import LiveVault, ManualApprovers
from tests.live.chains.ethereum import AnvilChain
from tests.live.chains.external_clients import docs_code_blocks

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

PAYEE = "0x52908400098527886E0F7030069857D2E4169EE7"


class DocsExamples:
    """The examples of the page. They share one namespace, as if typed one after the other."""

    def __init__(self, vault: LiveVault, ethereum: AnvilChain) -> None:
        real = {
            "https://quorate.example.com": vault.stack.url,
            "https://ethereum.example.com": ethereum.url,
            "52ab...": vault.stack.response_key,
            '"Treasury"': f'"{vault.id}"',
        }
        self._examples = docs_code_blocks("api/clients.md", "python", real)
        self.names: dict[str, Any] = {"SECRET_HEX": vault.stack.setup["api_secret"]}

    def run(self, of: str) -> None:
        (example,) = [each for each in self._examples if of in each]
        code = compile(example, "docs/api/clients.md", "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
        if iscoroutine(waiting := eval(code, self.names)):  # noqa: S307
            asyncio.run(waiting)


@pytest.fixture(scope="module")
def docs_examples(vault: LiveVault, ethereum: AnvilChain) -> DocsExamples:
    # As it is called where it is installed.
    sys.modules["quorate_client"] = client
    page = DocsExamples(vault, ethereum)
    address = vault.address("eth")["address"]
    ethereum.fund(address)
    ethereum.ask("anvil_setNonce", address, "0x0")
    return page


def test_the_transaction_from_the_documented_client_example_is_mined(
    docs_examples: DocsExamples, ethereum: AnvilChain, capsys: pytest.CaptureFixture[str]
) -> None:
    before = ethereum.balance(PAYEE)
    docs_examples.run("vault.sign(evm=payment")
    asked, printed = capsys.readouterr().out.splitlines()
    assert asked.startswith("Approve it: http")
    ethereum.send(bytes.fromhex(printed))
    assert ethereum.balance(PAYEE) - before == 10**16


def test_web3_pays_from_a_vault(
    docs_examples: DocsExamples, ethereum: AnvilChain, capsys: pytest.CaptureFixture[str]
) -> None:
    from eth_account.messages import encode_defunct, encode_typed_data

    before = ethereum.balance(PAYEE)
    docs_examples.run("w3.eth.send_transaction")
    ethereum.wait_for_success(capsys.readouterr().out.strip())
    assert ethereum.balance(PAYEE) - before == 10**16
    # The account checks its signatures itself.
    account, w3 = docs_examples.names["account"], docs_examples.names["w3"]
    assert account.sign_message(encode_defunct(text="I agree")).v in (27, 28)
    types = {"Mail": [{"name": "to", "type": "Person"}], "Person": [{"name": "key", "type": "bytes32"}]}
    domain, mail = {"name": "Post", "chainId": 1}, {"to": {"key": b"\1" * 32}}
    signed = account.sign_typed_data(domain, types, mail)
    signer = w3.eth.account.recover_message(
        encode_typed_data(domain, types, mail), signature=signed.signature
    )
    assert signer == account.address
    with pytest.raises(client.QuorateError, match="no private key that can be read"):
        bytes(account)


def test_solana_executes_a_payment(docs_examples: DocsExamples) -> None:
    from solders.litesvm import LiteSVM
    from solders.pubkey import Pubkey
    from solders.transaction_metadata import TransactionMetadata

    chain, payee = LiteSVM(), Pubkey.new_unique()
    payer = Pubkey.from_string(docs_examples.names["vault"].address("sol").address)
    chain.airdrop(payer, 10 * 10**9)
    docs_examples.names |= {"payee": payee, "blockhash": chain.latest_blockhash()}
    docs_examples.run("solana_signer")
    assert isinstance(chain.send_transaction(docs_examples.names["signed"]), TransactionMetadata)
    assert chain.get_balance(payee) == 10**9


def test_the_solana_signer_warns_that_a_transaction_may_expire_before_approval(
    docs_examples: DocsExamples, approvers: ManualApprovers
) -> None:
    signer = docs_examples.names["vault"].solana_signer(timeout=6)
    with (
        pytest.warns(UserWarning, match="expire before people have approved it"),
        pytest.raises(client.StillWaiting) as waiting,
    ):
        signer.sign_message(TRANSFER)
    waiting.value.request.cancel()


def test_the_documented_async_example_prints_a_signature(
    docs_examples: DocsExamples, capsys: pytest.CaptureFixture[str]
) -> None:
    docs_examples.run("AsyncQuorate")
    assert len(bytes.fromhex(capsys.readouterr().out)) == 65

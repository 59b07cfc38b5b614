"""The unchanged script of docs/ethereum.md: a Safe executes a payment that its owning vault signed."""

import sys

import pytest

import client
from chains.addresses import evm_address
from tests.chains.evm_builders import call
from tests.live.chains.conftest import Vault
from tests.live.chains.ethereum import Ethereum
from tests.live.chains.external_clients import examples

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.timeout(600)]

# Version 1.4.1.
_PACKAGE = "@safe-global/safe-contracts/build/artifacts/contracts"
_SET_UP = "setup(address[],uint256,address,bytes,address,address,uint256,address)"
PAYEE = "0x52908400098527886E0F7030069857D2E4169EE7"


def owned_by(owner: str, ethereum: Ethereum) -> str:
    """Deploy a Safe with this owner and return its address."""
    names = "Safe.sol/Safe.json", "proxies/SafeProxyFactory.sol/SafeProxyFactory.json"
    code, factory = (ethereum.deploy(f"{_PACKAGE}/{name}") for name in names)
    owners = call(_SET_UP, [int(owner, 16)], 1, 0, b"", 0, 0, 0, 0)
    new = "createProxyWithNonce(address,bytes,uint256)", int.from_bytes(code), owners, 0
    account = ethereum.read(factory, *new).to_bytes(20)
    ethereum.run(factory, *new)
    return evm_address(account)


def test_a_safe_pays_what_its_owner_has_signed(
    vault: Vault, ethereum: Ethereum, capsys: pytest.CaptureFixture[str]
) -> None:
    # As it is called where it is installed.
    sys.modules["quorate_client"] = client
    owner = vault.address("eth")["address"]
    safe = owned_by(owner, ethereum)
    for each in (owner, safe):
        ethereum.fund(each)
    real = {
        "https://quorate.example.com": vault.stack.site_url,
        "https://ethereum.example.com": ethereum.url,
        "52ab...": vault.stack.response_key,
        '"Treasury"': f'"{vault.id}"',
    }
    (example,) = examples("ethereum.md", "python", real)
    before = ethereum.balance(PAYEE)
    names = {"SECRET_HEX": vault.stack.setup["api_secret"], "SAFE": safe}
    exec(compile(example, "docs/ethereum.md", "exec"), names)  # noqa: S102
    receipt = ethereum.ask("eth_getTransactionReceipt", capsys.readouterr().out.strip())
    assert (receipt["status"], receipt["to"]) == ("0x1", safe.lower())
    assert ethereum.balance(PAYEE) - before == 10**16

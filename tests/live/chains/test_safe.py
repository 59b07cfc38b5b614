"""The unchanged script of docs/api/wallet-software.md: a Safe executes a payment that its owner signed."""

import sys

import pytest

import client
from chains.addresses import evm_checksum_address
from tests.chains.evm_builders import abi_call
from tests.live.chains.conftest import LiveVault
from tests.live.chains.ethereum import AnvilChain
from tests.live.chains.external_clients import docs_code_blocks

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

# Version 1.4.1.
_PACKAGE = "@safe-global/safe-contracts/build/artifacts/contracts"
_SET_UP = "setup(address[],uint256,address,bytes,address,address,uint256,address)"
PAYEE = "0x52908400098527886E0F7030069857D2E4169EE7"


def deploy_safe(owner: str, ethereum: AnvilChain) -> str:
    """Deploy a Safe with this owner and return its address."""
    names = "Safe.sol/Safe.json", "proxies/SafeProxyFactory.sol/SafeProxyFactory.json"
    code, factory = (ethereum.deploy(f"{_PACKAGE}/{name}") for name in names)
    owners = abi_call(_SET_UP, [int(owner, 16)], 1, 0, b"", 0, 0, 0, 0)
    new = "createProxyWithNonce(address,bytes,uint256)", int.from_bytes(code), owners, 0
    account = ethereum.read(factory, *new).to_bytes(20)
    ethereum.run(factory, *new)
    return evm_checksum_address(account)


def test_a_safe_executes_a_payment_that_the_vault_signed_as_its_owner(
    vault: LiveVault, ethereum: AnvilChain, capsys: pytest.CaptureFixture[str]
) -> None:
    # As it is called where it is installed.
    sys.modules["quorate_client"] = client
    owner = vault.address("eth")["address"]
    safe = deploy_safe(owner, ethereum)
    for each in (owner, safe):
        ethereum.fund(each)
    real = {
        "https://quorate.example.com": vault.stack.url,
        "https://ethereum.example.com": ethereum.url,
        "52ab...": vault.stack.response_key,
        '"Treasury"': f'"{vault.id}"',
    }
    examples = docs_code_blocks("api/wallet-software.md", "python", real)
    (example,) = [each for each in examples if "safe_eth" in each]
    before = ethereum.balance(PAYEE)
    names = {"SECRET_HEX": vault.stack.setup["api_secret"], "SAFE": safe}
    exec(compile(example, "docs/api/wallet-software.md", "exec"), names)  # noqa: S102
    assert ethereum.wait_for_success(capsys.readouterr().out.strip())["to"] == safe.lower()
    assert ethereum.balance(PAYEE) - before == 10**16

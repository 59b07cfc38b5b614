"""Payments for the tests of the Python client, and a fixture that runs its command line."""

import io
from collections.abc import Callable
from pathlib import Path

import pytest
from embit.psbt import PSBT

from client import bitcoin, configuration
from config.middleware.response_signing import public_key
from mpc.xpub import ExtendedPublicKey
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.client.conftest import ClientWorld
from tss.models import TssRequest
from vaults.models import RootKey

Command = Callable[..., tuple[int, str, str]]
PAYMENT = {
    "to": "0x52908400098527886E0F7030069857D2E4169EE7",
    "value": 10**16,
    "nonce": 0,
    "gas": "0x5208",
    "maxFeePerGas": 40 * 10**9,
    "maxPriorityFeePerGas": 10**9,
    "chainId": 1,
}


def build_psbt(world: ClientWorld, *kinds: str) -> PSBT:
    xpub = world.coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    coins = [Coin(10**8, kind) for kind in kinds]
    return payment(ExtendedPublicKey.parse(xpub, "secp256k1"), coins, [(10**7, PAYEE)])


def latest_request() -> TssRequest:
    return TssRequest.objects.latest("created_at")


@pytest.fixture
def command(
    world: ClientWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Command:
    """Its exit code, and what it prints."""
    config = tmp_path / "client.toml"
    lines = {
        "url": "http://127.0.0.1",
        "key": world.secret,
        "response_key": public_key(),
        "vault": "Treasury",
        "xpub": RootKey.objects.get(vault__name="Treasury", curve="SECP256K1").root_extended_public_key,
    }
    config.write_text("".join(f'{name} = "{each}"\n' for name, each in lines.items()))
    config.chmod(0o600)
    monkeypatch.setattr(
        configuration, "Quorate", lambda url, key, answers: world.client(key=key, response_key=answers)
    )

    def run(*arguments: str, given: bytes = b"") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given)))
        code = bitcoin.main(["--config", str(config), *arguments])
        return code, *capsys.readouterr()

    return run

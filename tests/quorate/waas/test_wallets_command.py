"""The management command `wallets` reports unusable input without a traceback."""

from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from quorate.waas.models import IssuerKey
from tests.quorate.waas.wallet_environment import WalletTestEnvironment

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.mark.core
def test_add_issuer_names_a_key_file_that_it_cannot_read(
    wallet_env: WalletTestEnvironment, tmp_path: Path
) -> None:
    (tmp_path / "key.der").write_bytes(b"\x30\x82\xff")
    (tmp_path / "wide.pem").write_text("-----BEGIN PUBLIC KEY-----", "utf-16")
    (tmp_path / "key.txt").write_text("not a key")
    command = ["wallets", "add-issuer", "--environment", str(wallet_env.environment.pk)]
    command += ["--issuer", "https://id.example", "--algorithm", "EdDSA", "--public-key"]
    for name, message in (
        ("missing.pem", r"Cannot read .*missing\.pem: No such file"),
        ("", "Cannot read .*: Is a directory"),
        ("key.der", r"key\.der is not a PEM file"),
        ("wide.pem", r"wide\.pem .* save it as UTF-8"),
        ("key.txt", "is not a public EdDSA key in PEM format"),
    ):
        with pytest.raises(CommandError, match=message):
            call_command(*command, str(tmp_path / name))
    assert IssuerKey.objects.count() == 1

"""Generators of sample keys, backups and rules in the unusual forms in which people save them.

Each sample has the name of a file in the maintainers' `inputs` folder, and the same peculiarity.
"""

import json
from hashlib import sha512

import pytest
from embit.bip32 import HDKey
from embit.ec import PrivateKey
from nacl.bindings import crypto_core_ed25519_scalar_reduce
from nacl.signing import SigningKey

from mpc.base58 import b58encode
from signers.backups.file_format import BackupLabel
from signers.store.engine.encryption import PASSWORD, UnlockSecret
from signers.store.identity import NodeIdentity
from tests.shared_files import HAS_MAINTAINERS_FOLDER, require
from tests.signers.backup_files import encode_backup
from tests.signers.sample_keys import SEED
from tests.wire.builders import EXPECTED, ORGANISATION, intent
from wire.trust_anchor import TrustAnchor

_VAULT = "7d235d04-8439-4abc-a3d6-8eb749685d72"
_EVM_KEY = HDKey(PrivateKey(bytes(range(1, 33))), bytes(32))
_PASSWORD = "Crème brûlée for twelve"


def _scalar_of(seed):
    """Return the Ed25519 scalar of a seed (RFC 8032, 5.1.5)."""
    clamped = int.from_bytes(sha512(seed).digest()[:32], "little") & (2**254 - 8) | 2**254
    return crypto_core_ed25519_scalar_reduce(clamped.to_bytes(64, "little"))


def _rule(vault, action):
    return f'[[rule]]\ntypes = ["Sign"]\nvaults = ["{vault}"]\naction = "{action}"\n'


def _backup(password_encoding):
    """Return a backup whose password file was read as in 0.1.0, which replaced bytes that are not UTF-8."""
    password = _PASSWORD.encode(password_encoding).decode(errors="replace")
    return encode_backup(BackupLabel("quo1", 1, ()), b"{}", UnlockSecret(PASSWORD, password.encode()))


def _anchor():
    return TrustAnchor(ORGANISATION, _VAULT, bytes(32), EXPECTED, bytes(32), _VAULT, 1).encode().decode()


_GENERATORS = {
    "evm-xprv.key": lambda: f"{_EVM_KEY.to_base58()}\n",
    "evm-xpub-is-public.key": lambda: f"{_EVM_KEY.to_public().to_base58()}\n",
    "private-key-0x-crlf.txt": lambda: f"0x{_EVM_KEY.key.secret.hex()}\r\n",
    "solana-address-is-public.key": lambda: f"{b58encode(SigningKey(SEED).verify_key.encode())}\n",
    "solana-exported-by-quorate.key": lambda: f"{_scalar_of(SEED).hex()}\n",
    # This seed is also a valid scalar.
    "ed25519-seed-rfc8032.hex": lambda: "05" * 32 + "\n",
    "policy-vault-id-upper-case.toml": lambda: (
        f"version = 7\n{_rule(_VAULT.upper(), 'ask')}{_rule('*', 'node')}"
    ),
    "policy-utf8-bom.toml": lambda: f"\ufeff# Zoë's rules\nversion = 7\n{_rule(_VAULT, 'ask')}delay = 3600\n",
    "request-good.json": lambda: json.dumps({"intent": intent("Sign", vault_id=_VAULT).to_json()}),
    "card-utf16.json": lambda: json.dumps(NodeIdentity(bytes(range(64))).card("api").to_json()).encode(
        "utf-16"
    ),
    "anchor-utf8-bom.json": lambda: f"\ufeff{_anchor()}",
    "alice-made-with-latin1-password-file.quorate": lambda: _backup("latin-1"),
    "alice-crlf.quorate": lambda: _backup("utf-8").replace(b"\n", b"\r\n"),
    "backup-password-typed-utf8.txt": lambda: f"{_PASSWORD}\n",
    "passwords-utf8-bom.txt": lambda: f"\ufeff{_PASSWORD}\nanother holder's password\n",
}


@pytest.fixture(params=["generated", "shared"] if HAS_MAINTAINERS_FOLDER else ["generated"])
def sample(request, tmp_path):
    """A function that returns a sample's path. Where the maintainers' files exist, the test runs twice."""

    def path_of(name):
        if request.param == "shared":
            return require(f"inputs/{name}")
        content = _GENERATORS[name]()
        (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return tmp_path / name

    return path_of

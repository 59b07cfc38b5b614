"""Tests of every kind of file that nodes and the verifier read, in the encodings that people save files in.

A file means the same in every encoding, except for the cases in `UNREADABLE` and `WITH_A_TITLE`.
"""

import json
from base64 import b64encode
from collections.abc import Callable
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest
from click import UsageError
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from signers.backups.file_format import BackupLabel
from signers.checks.rules.local_policy import load_policy
from signers.cli.trust import _parse_target
from signers.cli.wallets import _read_base64
from signers.errors import NodeError
from signers.input_files import decode_text, read_json, read_private_file
from signers.private_key_formats import parse_private_key
from signers.store.engine.encryption import parse_password, read_key_file, read_password_file
from signers.store.identity import NodeIdentity
from signers.vertex_api.settings import load_settings
from signers.wallets.rules import load_rules
from tests.signers.backup_files import decrypt_backup, decrypt_offline, encode_backup
from tests.signers.cli.running import run, run_ok
from tests.signers.sample_files import sample
from tests.signers.sample_keys import MNEMONIC, SECRET, pkcs8
from tests.signers.wallets.sample_rules import rules_text
from tests.signers.world import ASK_POLICY
from verifier import quorate_recover, quorate_verify
from wire.codec.canonical_json import CanonicalError
from wire.intents.intent import ExpectedKey
from wire.trust_anchor import TrustAnchor

__all__ = ["sample"]

URL = "https://quorate.example.com"
ID = "7d235d04-8439-4abc-a3d6-8eb749685d72"
PASSWORD = "Grün Wald 2026!"
ANCHOR = TrustAnchor(ID, ID, bytes(32), (ExpectedKey("ed25519", bytes(32), bytes(32)),), bytes(32), ID, 1)
LABEL = BackupLabel("quo1", 1, ())

WAYS: dict[str, Callable[[str], bytes]] = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "Windows line ends": lambda text: text.replace("\n", "\r\n").encode(),
    "old Mac line ends": lambda text: text.replace("\n", "\r").encode(),
    "no last line end": lambda text: text.rstrip("\n").encode(),
    "empty lines around": lambda text: f"\n\n{text}\n\n".encode(),
    "spaces at line ends": lambda text: text.replace("\n", "  \n").encode(),
    "capitals": lambda text: text.upper().encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
    "UTF-16 without a mark": lambda text: text.encode("utf-16-le"),
    "an old code page": lambda text: text.encode("latin-1"),
    "a title": lambda text: f"From the safe\n{text}".encode(),
}


def make_private(path: Path) -> Path:
    path.chmod(0o600)
    return path


def issuers_of(path: Path) -> Any:
    (rules,) = load_rules(path).environments
    return rules.id, [load_pem_public_key(each.public_key.encode()) for each in rules.issuers]


def load_key_file(path: Path) -> bytes:
    return parse_private_key(
        decode_text(read_private_file(make_private(path)), path.name), "secp256k1"
    ).secret


def verified_anchor(path: Path) -> Any:
    text = quorate_verify.read_text(path.read_bytes(), path.name)
    _, fault = quorate_verify.verify("{}", text)
    assert fault is not None
    if fault.what.startswith(("anchor", path.name)):
        raise fault
    return fault.what


def encoded_backup() -> str:
    return encode_backup(LABEL, b"{}", parse_password(PASSWORD)).decode()


# Kind of file: what is in it, and how it is read.
KINDS: dict[str, tuple[str, Callable[[Path], Any]]] = {
    "policy.toml": (f"# Für uns\n{ASK_POLICY}", lambda path: load_policy(path, URL)),
    "wallets.toml": (f"# Für uns\n{rules_text('sign')}", issuers_of),
    "api.toml": (f'# Für uns\nversion = 1\nrelay = "{URL}"\n', lambda path: load_settings(path.parent)),
    "card.json": (
        json.dumps(NodeIdentity(bytes(range(64))).card("api").to_json(), indent=1) + "\n",
        lambda path: _parse_target(str(path), None),
    ),
    "passkey.json": ('{"label": "Für uns"}\n', read_json),
    "anchor.json": (ANCHOR.encode().decode() + "\n", lambda path: TrustAnchor.from_json(read_json(path))),
    "password": (f"{PASSWORD}\n", lambda path: read_password_file(make_private(path), new=True).value),
    "node.key": ("ab" * 32 + "\n", lambda path: read_key_file(make_private(path))),
    "hex.key": (SECRET.hex() + "\n", load_key_file),
    "pkcs8.pem": (pkcs8("secp256k1").decode(), load_key_file),
    "mnemonic": (f"{MNEMONIC} m/44h/60h/0h/0/0\n", load_key_file),
    "certificate": (b64encode(bytes(99)).decode() + "\n", lambda path: _read_base64(named(path))),
    "alice.quorate": (
        encoded_backup(),
        lambda path: decrypt_backup(path, parse_password(PASSWORD)),
    ),
    # The same and others, as the two programs for other machines read them.
    "recover: alice.quorate": (
        encoded_backup(),
        lambda path: decrypt_offline(path, PASSWORD),
    ),
    "recover: passwords": (
        f"{PASSWORD}\nanother password\n",
        lambda path: [
            quorate_recover.password_forms(line)[0] for line in quorate_recover.read_passwords(path, 2)
        ],
    ),
    "verify: request.json": (
        '{"digest": "Für uns"}\n',
        lambda path: quorate_verify.parse_json(
            quorate_verify.read_text(path.read_bytes(), path.name), path.name
        ),
    ),
    "verify: anchor.json": (ANCHOR.encode().decode() + "\n", verified_anchor),
}


def named(path: Path) -> Any:
    opened = BytesIO(path.read_bytes())
    opened.name = path.name
    return opened


# Where letter case says nothing.
CASELESS = ("node.key", "hex.key", "mnemonic")
# Nobody can say what these bytes were meant to be: the file is refused by the name of its encoding.
UNREADABLE = {
    "UTF-16": "may be UTF-16",
    "UTF-16 without a mark": "may be UTF-16",
    "an old code page": "is not valid UTF-8",
}
# Of these formats a title is no part; a PEM file may have one.
WITH_A_TITLE = {
    "policy.toml": "not valid TOML",
    "wallets.toml": "not valid TOML",
    "api.toml": "not valid TOML",
    "card.json": "not valid JSON",
    "passkey.json": "not valid JSON",
    "anchor.json": "not valid JSON",
    # The first line is the password, whatever it says.
    "password": "OTHER",
    "node.key": "must contain 32 bytes in hex",
    "hex.key": "are not a valid mnemonic",
    "mnemonic": "are not a valid mnemonic",
    "certificate": "not valid base64",
    "alice.quorate": "not a node backup",
    "recover: alice.quorate": "not a node backup",
    "recover: passwords": "3 passwords for 2 files",
    "verify: request.json": "is not valid JSON",
    "verify: anchor.json": "is not valid JSON",
}


@pytest.mark.parametrize("kind", KINDS)
def test_an_input_file_parses_the_same_or_fails_clearly_however_it_was_saved(
    kind: str, tmp_path: Path
) -> None:
    text, read = KINDS[kind]
    path = tmp_path / kind.split()[-1]
    path.write_bytes(text.encode())
    good = read(path)
    for way, save in WAYS.items():
        if (data := save(text)) == text.encode() or (way == "capitals" and kind not in CASELESS):
            continue
        path.write_bytes(data)
        try:
            found = "" if read(path) == good else "OTHER"
        except (NodeError, CanonicalError, UsageError, quorate_verify.Fault) as error:
            found = error.message
        expected = WITH_A_TITLE.get(kind, "") if way == "a title" else UNREADABLE.get(way, "")
        assert (expected in found) if expected else not found, (way, found)


@pytest.mark.core
def test_environment_token_and_tls_files_with_a_byte_order_mark_are_accepted_or_clearly_refused(
    tmp_path: Path,
) -> None:
    folder, given_file = tmp_path / "n1", tmp_path / "given"
    run_ok(folder, "init")
    given_file.write_bytes(b"\xef\xbb\xbfNAME=value\r\n")
    # It is systemd that reads this one, and it knows no mark.
    refused = run(folder, "unit", "--to", str(tmp_path), "--environment-file", str(given_file))
    assert "byte order mark" in refused.output
    run_ok(folder, "api", "enable", URL, "--relay-token-file", str(given_file))
    assert 'relay_token = "NAME=value"' in (folder / "api.toml").read_text()
    pair = ("--tls-certificate", str(given_file), "--tls-key", str(given_file))
    assert "bad_certificate" in run(folder, "api", "serve", *pair).output


@pytest.mark.core
def test_a_utf16_card_is_refused_and_an_anchor_with_a_utf8_bom_is_accepted(tmp_path: Path, sample) -> None:
    card, anchor = str(sample("card-utf16.json")), str(sample("anchor-utf8-bom.json"))
    run_ok(tmp_path / "n1", "init")
    assert "may be UTF-16" in run(tmp_path / "n1", "pin", card, "--checked-how", "x").output
    assert f"vault {ID}" in run_ok(tmp_path / "n1", "anchor", "pin", anchor, "--checked-how", "x")

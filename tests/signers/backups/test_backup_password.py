"""Tests of generated backup passwords: their form, and that they work when typed from paper."""

import re
from pathlib import Path

import pytest

from signers.backups import file_format
from signers.backups.file_format import BackupLabel
from signers.backups.password import correct_typed_password, generate_password
from signers.errors import NodeError
from signers.store.engine.encryption import parse_password
from tests.signers.backup_files import decrypt_backup, decrypt_offline, encode_backup
from tests.signers.cli.running import run_ok
from verifier import quorate_recover

PASSWORD = "quorate-backup-7GQ2-M0XD-94KT-HB1W-ZE5R-C8NA-3VJ1"
FROM_PAPER = [
    PASSWORD,
    PASSWORD.lower(),
    PASSWORD.upper(),
    PASSWORD.replace("-", ""),
    PASSWORD.replace("-", "\u2013"),
    " Quorate backup 7gq2 mOxd 94kt hbIw ze5r c8na 3vjl ",
]
OLD_PASSWORD = "legal winner thank year wave sausage worth useful legal winner thank yellow"


def write_backup(folder: Path, password: str) -> Path:
    path = folder / "node.quorate"
    path.write_bytes(encode_backup(BackupLabel("quo1", 1, ()), b"{}", parse_password(password)))
    return path


def assert_opens(path: Path, password: str) -> None:
    """Check that both the node and the recovery program decrypt the backup."""
    assert decrypt_backup(path, parse_password(password)) == b"{}"
    assert decrypt_offline(path, password) == {}


def test_a_generated_password_has_140_random_bits_and_is_already_in_its_exact_form() -> None:
    passwords = {generate_password() for _ in range(200)}
    assert len(passwords) == 200
    assert len({character for password in passwords for character in password[15:]} - {"-"}) == 32
    for password in passwords:
        assert re.fullmatch(r"quorate-backup(-[0-9A-HJKMNP-TV-Z]{4}){7}", password)
        assert correct_typed_password(password.lower().encode()) == password.encode()
        assert quorate_recover.correct_typed_password(password.lower()) == password


@pytest.mark.parametrize("typed", FROM_PAPER)
def test_a_password_typed_from_paper_opens_and_writes_the_same_backups(tmp_path: Path, typed: str) -> None:
    assert_opens(write_backup(tmp_path, PASSWORD), typed)
    assert_opens(write_backup(tmp_path, typed), PASSWORD)


@pytest.mark.parametrize(
    ("password", "typed"),
    [
        (PASSWORD, PASSWORD[:-1] + "2"),
        (PASSWORD, PASSWORD[:-1]),
        (PASSWORD, PASSWORD + "1"),
        (OLD_PASSWORD, OLD_PASSWORD.upper()),
    ],
)
def test_another_password_is_refused(tmp_path: Path, password: str, typed: str) -> None:
    path = write_backup(tmp_path, password)
    with pytest.raises(NodeError, match="password is wrong"):
        decrypt_backup(path, parse_password(typed))
    with pytest.raises(quorate_recover.Fault, match="password is wrong"):
        decrypt_offline(path, typed)


@pytest.mark.released
@pytest.mark.parametrize("password", [OLD_PASSWORD, PASSWORD.lower()])
def test_backups_of_earlier_releases_still_open(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, password: str
) -> None:
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(file_format, "correct_typed_password", lambda password: password)
        path = write_backup(tmp_path, password)
    assert_opens(path, password)


def test_unit_creates_the_password_calls_it_a_secret_and_keeps_an_existing_one(tmp_path: Path) -> None:
    folder, file = tmp_path / "node", tmp_path / "node.backup-password"
    run_ok(folder, "init")
    output = run_ok(folder, "unit", "--to", str(tmp_path / "units"))
    password = file.read_text().strip()
    assert password.startswith("quorate-backup-")
    assert "secret" in output
    assert password not in output
    file.write_text(OLD_PASSWORD)
    run_ok(folder, "unit", "--to", str(tmp_path / "units"))
    assert file.read_text() == OLD_PASSWORD

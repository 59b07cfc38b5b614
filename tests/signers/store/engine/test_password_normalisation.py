"""Tests of password normalisation: a password works however it is typed or saved, and keys from 0.1.0 still
unlock.
"""

import unicodedata
from pathlib import Path

import pytest

from signers.errors import NodeError
from signers.store.engine.encryption import (
    PASSWORD,
    Keyring,
    UnlockSecret,
    parse_password,
    read_password_file,
)
from tests.signers.backup_files import decrypt_backup
from tests.signers.sample_files import sample
from tests.signers.world import CHEAP
from verifier import quorate_recover
from wire.user_input import UserInputError, password_forms

__all__ = ["sample"]

TYPED = "Grün Wald 2026!"
# As macOS writes accents into files, and as some keyboards type a space.
OTHERWISE = (unicodedata.normalize("NFD", TYPED), TYPED.replace(" ", "\u00a0"), f"{TYPED} ")


def write_password_file(folder: Path, data: bytes) -> Path:
    path = folder / "password"
    path.write_bytes(data)
    path.chmod(0o600)
    return path


def made_by_0_1_0(data: bytes) -> Keyring:
    """The data key of a node whose password file has these bytes."""
    text = data.decode("utf-8", errors="replace").splitlines()[0]
    return Keyring.create(UnlockSecret(PASSWORD, text.encode()), bytes(32), CHEAP)


@pytest.mark.parametrize("text", OTHERWISE)
def test_equivalent_spellings_of_a_password_normalize_to_the_same_value(tmp_path: Path, text: str) -> None:
    assert parse_password(text).value == parse_password(TYPED).value == TYPED.encode()
    for encoding in ("utf-8", "utf-8-sig"):
        path = write_password_file(tmp_path, f"{text}\r\nand a note\r\n".encode(encoding))
        assert read_password_file(path, new=True).value == TYPED.encode()


@pytest.mark.parametrize("encoding", ["latin-1", "cp1252", "utf-16"])
def test_a_new_password_file_that_is_not_utf8_is_refused(tmp_path: Path, encoding: str) -> None:
    path = write_password_file(tmp_path, f"{TYPED}\n".encode(encoding))
    with pytest.raises(NodeError, match="UTF-16" if encoding == "utf-16" else "not valid UTF-8") as caught:
        read_password_file(path, new=True)
    assert caught.value.code == "bad_encoding"
    # Nor does it open what the right password sealed, and it says why.
    with pytest.raises(NodeError, match="save it as UTF-8") as caught:
        Keyring.create(parse_password(TYPED), cost=CHEAP).unlock(read_password_file(path))
    assert caught.value.code == "wrong_password"


@pytest.mark.released
@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        *((text, encoding) for text in OTHERWISE for encoding in ("utf-8", "utf-8-sig")),
        *((TYPED, encoding) for encoding in ("utf-8-sig", "latin-1", "cp1252", "utf-16")),
        ("plain ascii password", "utf-8-sig"),
        ("plain ascii password", "utf-16"),
        ("очень длинный пароль", "cp1251"),
    ],
)
def test_a_keyring_of_release_0_1_0_opens_with_its_password_file_or_the_typed_password(
    tmp_path: Path, text: str, encoding: str
) -> None:
    data = f"{text}\r\n".encode(encoding)
    keyring = made_by_0_1_0(data)
    keyring.unlock(read_password_file(write_password_file(tmp_path, data)))
    keyring.unlock(parse_password(unicodedata.normalize("NFC", text)))
    with pytest.raises(NodeError):
        keyring.unlock(parse_password("another password"))


def test_surrounding_spaces_do_not_count_towards_the_minimum_password_length() -> None:
    for text in (" " * 12, " eleven char"):
        with pytest.raises(NodeError, match="12 characters"):
            parse_password(text, new=True)
        assert parse_password(text).kind == PASSWORD


def test_the_error_for_a_typed_password_that_is_not_utf8_mentions_the_terminal() -> None:
    with pytest.raises(NodeError, match="terminal"):
        parse_password("Gr\udcfcn-Wald-2026!")


@pytest.mark.parametrize("text", [TYPED, *OTHERWISE, "ascii only", "пароль", "\udcfc"])
def test_the_recovery_program_normalizes_passwords_as_nodes_do(text: str) -> None:
    try:
        forms: object = password_forms(text, of_files=True)
    except UserInputError:
        with pytest.raises(quorate_recover.Fault):
            quorate_recover.password_forms(text)
    else:
        assert quorate_recover.password_forms(text) == forms


@pytest.mark.parametrize(
    ("backup", "password"),
    [
        ("alice-made-with-latin1-password-file.quorate", "backup-password-typed-utf8.txt"),
        ("alice-crlf.quorate", "passwords-utf8-bom.txt"),
    ],
)
def test_sample_backups_with_legacy_encodings_or_line_endings_decrypt(
    backup: str, password: str, tmp_path: Path, sample
) -> None:
    private_copy = write_password_file(tmp_path, sample(password).read_bytes())
    assert decrypt_backup(sample(backup), read_password_file(private_copy))

"""Encryption at rest: the data key, which a password or key file unlocks, and the records sealed under it.

Every secret in the node's database is encrypted with XChaCha20-Poly1305 under the data key. The header of a
sealed record says what the record is and where it belongs. The header is authenticated, and is compared
before decryption, so that a record that was copied from elsewhere can be told from a damaged one.
"""

import os
import secrets
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from hashlib import blake2b
from pathlib import Path

import nacl.bindings as sodium
from nacl.exceptions import CryptoError
from nacl.pwhash import argon2id
from nacl.utils import random

from mpc.encoding import Reader, Writer, tagged_hash
from mpc.errors import EncodingError
from signers.errors import NodeError
from signers.input_files import decode_text, read_file, read_private_file
from signers.platforms import files, protected_secrets
from signers.platforms.key_store import KeyStore
from wire.user_input import UserInputError, normalize, password_forms, read_text

MIN_PASSWORD_LENGTH = 12
KEY_SIZE = 32
PASSWORD, KEY_FILE = "password", "key-file"
_NONCE_SIZE = sodium.crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
_MAX_SEALED = 16 << 20
_VERSION = 1


@dataclass(frozen=True)
class KdfCost:
    """The Argon2id cost, in passes and bytes of memory. It is stored with the key, so that it can be raised
    later.
    """

    operations: int
    memory: int


DEFAULT_KDF_COST = KdfCost(argon2id.OPSLIMIT_MODERATE, argon2id.MEMLIMIT_MODERATE)


@dataclass(frozen=True)
class UnlockSecret:
    """The password or key with which the operator unlocks the node. `kind` is `PASSWORD` or `KEY_FILE`.

    `earlier` holds the encodings that older releases used for the same password, to decrypt what they sealed.
    `doubt` is a hint for the error message if the secret turns out to be wrong.
    """

    kind: str
    value: bytes = field(repr=False)
    earlier: tuple[bytes, ...] = field(repr=False, default=())
    doubt: str = ""

    @property
    def values(self) -> tuple[bytes, ...]:
        """Return all encodings of the secret that may have been used for sealing, the most likely first."""
        return (self.value, *self.earlier)


@dataclass(frozen=True)
class AssociatedData:
    """The associated data of a sealed record, which binds it to its purpose, node, vault, group and session.

    `kind` names the content, for example identity, session, share, pairs or pending pairs. Fields that do not
    apply are empty.
    """

    kind: str
    node_id: str
    domain: str = ""
    vault_id: str = ""
    group_id: str = ""
    epoch: int = 0
    session_id: str = ""

    def encode(self) -> bytes:
        writer = Writer().u8(_VERSION)
        for text in (self.kind, self.domain, self.vault_id, self.group_id, self.node_id, self.session_id):
            writer.text(text, 128)
        return writer.u64(self.epoch).done()

    @classmethod
    def read(cls, reader: Reader) -> AssociatedData:
        if reader.u8("version") != _VERSION:
            raise EncodingError("version", "is not supported")
        kind, domain, vault_id, group_id, node_id, session_id = (reader.text(128) for _ in range(6))
        return cls(kind, node_id, domain, vault_id, group_id, reader.u64("epoch"), session_id)


class DataKey:
    """The unlocked data key. It is never printed. Python cannot wipe it, so it lasts until the exit."""

    def __init__(self, key: bytes) -> None:
        if len(key) != KEY_SIZE:
            raise ValueError("a data key must be 32 bytes long")
        self._key = key

    def __repr__(self) -> str:
        return "DataKey(...)"

    def seal(self, associated_data: AssociatedData, plaintext: bytes) -> bytes:
        """Encrypt `plaintext` with a fresh random nonce of 192 bits, and bind it to `associated_data`."""
        header = associated_data.encode()
        nonce = random(_NONCE_SIZE)
        sealed = sodium.crypto_aead_xchacha20poly1305_ietf_encrypt(plaintext, header, nonce, self._key)
        return Writer().variable(header, 1024).fixed(nonce, _NONCE_SIZE).variable(sealed, _MAX_SEALED).done()

    def open(self, associated_data: AssociatedData, record: bytes) -> bytes:
        """Decrypt a record that was sealed with `associated_data`.

        Raises NodeError: sealed_malformed, sealed_for_another_<part> (kind, domain, vault_id, group_id,
        epoch, node_id, session_id) or sealed_corrupt.
        """
        try:
            reader = Reader(record, _MAX_SEALED + 2048)
            header = reader.variable(1024)
            nonce = reader.fixed(_NONCE_SIZE)
            sealed = reader.variable(_MAX_SEALED)
            reader.end()
            header_reader = Reader(header, 1024)
            stored = AssociatedData.read(header_reader)
            header_reader.end()
        except EncodingError:
            raise NodeError(
                "sealed_malformed", f"the stored {associated_data.kind} is not a valid encrypted record"
            ) from None
        for part in ("kind", "domain", "vault_id", "group_id", "epoch", "node_id", "session_id"):
            if getattr(stored, part) != getattr(associated_data, part):
                raise NodeError(
                    f"sealed_for_another_{part}",
                    f"the stored {associated_data.kind} was encrypted for another {part}, so it was copied"
                    " from somewhere else",
                )
        try:
            return sodium.crypto_aead_xchacha20poly1305_ietf_decrypt(sealed, header, nonce, self._key)
        except CryptoError:
            raise NodeError(
                "sealed_corrupt", f"the stored {associated_data.kind} is damaged and cannot be decrypted"
            ) from None

    def mac(self, tag: str, *fields: bytes) -> bytes:
        """Return a 32-byte MAC under the data key, for example of a row that only the node may write."""
        return blake2b(tagged_hash(tag, *fields), key=self._key, digest_size=32).digest()


@dataclass(frozen=True)
class Keyring:
    """The data key as it is stored, encrypted under the operator's secret.

    `salt` has 16 bytes. `check` is a key check value that tells a wrong secret from a damaged row.
    """

    kind: str
    cost: KdfCost
    salt: bytes
    check: bytes
    nonce: bytes
    sealed_key: bytes

    @classmethod
    def create(
        cls, secret: UnlockSecret, data_key: bytes | None = None, cost: KdfCost | None = None
    ) -> Keyring:
        """Encrypt `data_key` (32 bytes), or a new random key if it is None, under `secret`."""
        cost = cost or DEFAULT_KDF_COST
        salt = random(argon2id.SALTBYTES)
        key = _derive_key(secret.kind, secret.value, salt, cost)
        nonce = random(_NONCE_SIZE)
        sealed = sodium.crypto_aead_xchacha20poly1305_ietf_encrypt(
            data_key or random(KEY_SIZE), _keyring_header(secret.kind, cost, salt), nonce, key
        )
        return cls(secret.kind, cost, salt, _check_value(key), nonce, sealed)

    def unlock(self, secret: UnlockSecret) -> DataKey:
        """Decrypt and return the data key.

        Raises NodeError: wrong_secret_kind, wrong_password, wrong_key_file, keyring_corrupt.
        """
        return DataKey(self._open(secret))

    def reseal(self, old: UnlockSecret, new: UnlockSecret, cost: KdfCost | None = None) -> Keyring:
        """Return a keyring with the same data key under a new secret. Nothing else needs to be encrypted
        again.
        """
        return Keyring.create(new, self._open(old), cost)

    def _open(self, secret: UnlockSecret) -> bytes:
        if secret.kind != self.kind:
            raise NodeError(
                "wrong_secret_kind", f"this node must be unlocked with a {self.kind}, not a {secret.kind}"
            )
        keys = (_derive_key(self.kind, value, self.salt, self.cost) for value in secret.values)
        key = next((key for key in keys if sodium.sodium_memcmp(_check_value(key), self.check)), None)
        if key is None:
            code = "wrong_password" if self.kind == PASSWORD else "wrong_key_file"
            raise NodeError(code, f"the {self.kind} does not unlock this node{secret.doubt}")
        try:
            return sodium.crypto_aead_xchacha20poly1305_ietf_decrypt(
                self.sealed_key, _keyring_header(self.kind, self.cost, self.salt), self.nonce, key
            )
        except CryptoError:
            raise NodeError(
                "keyring_corrupt", "the stored data key is damaged: restore the node from its backup"
            ) from None


def parse_password(text: str, *, new: bool = False) -> UnlockSecret:
    """Normalise a typed password, and return it as a secret. `new` is true if it will be used to encrypt.

    Raises NodeError: password_too_short below 12 characters, bad_password.
    """
    try:
        forms = password_forms(text, of_files=True)
    except UserInputError as error:
        raise NodeError("bad_password", f"the password {error}") from None
    # 0.1.0 also counted surrounding spaces, and counted an accented character as two.
    counted = forms[0] if new else normalize("NFD", text)
    if len(counted) < MIN_PASSWORD_LENGTH:
        raise NodeError(
            "password_too_short", f"the password must have at least {MIN_PASSWORD_LENGTH} characters"
        )
    value, *earlier = (form.encode() for form in forms)
    return UnlockSecret(PASSWORD, value, tuple(earlier))


def read_password_file(path: Path, *, new: bool = False) -> UnlockSecret:
    """Read a password from the first line of a file that only its owner can read.

    If `new` is true, the password will be used to encrypt. It must then be valid UTF-8, or nobody could type
    it. Raises NodeError bad_encoding.
    """
    data = read_private_file(path)
    try:
        text = decode_text(next(iter(data.lstrip(b"\r\n").splitlines()), b""), path.name)
    except NodeError as error:
        if new:
            raise
        # 0.1.0 read such a file in this way, and what it encrypted must still open.
        old = data.decode("utf-8", errors="replace").splitlines()[0]
        return UnlockSecret(PASSWORD, old.encode(), doubt=f"; {error.message}")
    return parse_password(text, new=new)


def read_key_file(path: Path) -> UnlockSecret:
    """Read a key of 32 bytes in hex from a file. Raises NodeError: file_unreadable, file_not_private,
    bad_key_file, key_store_failed.
    """
    data = protected_secrets.reveal(read_private_file(path), path.name)
    decode_text(data, path.name)
    if (key := parse_key(data)) is None:
        raise NodeError("bad_key_file", f"the key file {path.name} must contain 32 bytes in hex (64 digits)")
    return key


def parse_key(text: bytes) -> UnlockSecret | None:
    """Parse the content of a key file or the output of a key command. Return None unless it is 32 bytes in
    hex.
    """
    try:
        value = bytes.fromhex(read_text(text))
    except ValueError:
        return None
    return UnlockSecret(KEY_FILE, value) if len(value) == KEY_SIZE else None


def make_key_file(path: Path, key_store: KeyStore | None = None) -> UnlockSecret:
    """Create a private key file, and return the key as it is read back. An existing file is never replaced.

    With a `key_store`, the key is kept there, and the file refers to it. Raises NodeError `other_key_file`
    if an existing file is not of the requested kind.
    """
    try:
        if not os.path.exists(path):
            line = f"{random(KEY_SIZE).hex()}\n".encode()
            write_new_private_file(path, protected_secrets.protect(key_store, line) if key_store else line)
    except NodeError:
        if not path.exists():
            raise
    key = read_key_file(path)
    if protected_secrets.is_protected(read_file(path)) != (key_store is not None):
        problem = "is not protected by" if key_store else "works only with"
        raise NodeError(
            "other_key_file",
            f"{path} already exists, and {problem} this computer's key store: rename it, and give its name"
            " with --key-file if it still unlocks a node",
        )
    return key


def write_private_text(path: Path, text: str) -> None:
    """Write a line of text to a new file that only its owner can read.

    Raises NodeError file_unwritable, also if the file exists.
    """
    write_new_private_file(path, f"{text}\n".encode())


def write_new_private_file(
    path: Path, data: bytes | Iterable[bytes], check: Callable[[Path], object] | None = None
) -> None:
    """Create a private file atomically and durably.

    `check` is called with the finished file under its temporary name. If it raises, no file is created.
    Raises NodeError file_unwritable, also if the file exists, because that may be the only good copy.
    """
    partial = path.with_name(f".{path.name}.{secrets.token_hex(4)}.partial")
    try:
        try:
            with os.fdopen(files.open_private(partial, new=True), "wb") as file:
                # The lock tells other processes that the temporary file is not left over from a crash.
                files.try_lock(file.fileno())
                file.writelines([data] if isinstance(data, bytes) else data)
                file.flush()
                files.sync(file.fileno())
                if check is not None:
                    check(partial)
                files.rename_to_new(partial, path)
        finally:
            partial.unlink(missing_ok=True)
    except OSError as error:
        raise NodeError("file_unwritable", f"cannot write {path}: {error.strerror}") from None


def _derive_key(kind: str, value: bytes, salt: bytes, cost: KdfCost) -> bytes:
    """Derive the key that encrypts the data key: with BLAKE2b from a key file, or with Argon2id from a
    password.
    """
    if kind == KEY_FILE:
        return blake2b(value, key=salt, person=b"quorate/keyfile", digest_size=KEY_SIZE).digest()
    return argon2id.kdf(KEY_SIZE, value, salt, opslimit=cost.operations, memlimit=cost.memory)


def _check_value(key: bytes) -> bytes:
    # An attacker who has the row can test a guess against the sealed key anyway, so this reveals nothing
    # more.
    return tagged_hash("quorate/keyring-check/v1", key)[:8]


def _keyring_header(kind: str, cost: KdfCost, salt: bytes) -> bytes:
    writer = Writer().text("quorate/keyring/v1", 32).text(kind, 16)
    return writer.u64(cost.operations).u64(cost.memory).fixed(salt, argon2id.SALTBYTES).done()

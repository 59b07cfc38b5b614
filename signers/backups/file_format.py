"""The backup file format: parts of three lines each, with a checksum, a public label and encrypted contents.

    quorate-backup/1 SHA-256 of the next two lines, in hex
    {"cost":17, "made_at":..., "node_id":..., "salt":..., "sets":[...], "v":1}
    base64 of nonce and XChaCha20-Poly1305 of the contents, with the second line as additional data

A backup that fits into one part has format 1, which every release can read. A larger backup has format 2, and
is written and read one part at a time. Its first part says 2 in both places, and each further part is:

    quorate-backup/2 SHA-256 of the next two lines, in hex
    {"last":false, "part":1, "sets":[...]}
    base64, as above

All parts use the same key, which the salt makes unique to the file. The authenticated fields `part` and
`last` reveal a missing or misplaced part. The sets of format 2 are sorted by vault ID, so that the recovery
program can match the shares of several files without loading them all.

The checksum only distinguishes a damaged file from a wrong password; it authenticates nothing. The key is
derived from the password with scrypt, although the rest of the node uses Argon2id. Python's standard library
has scrypt, so the offline recovery program (verifier/quorate_recover.py) needs no installed packages.
"""

import filecmp
import hashlib
import io
import os
import re
import zipfile
import zlib
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import chain, islice, pairwise
from pathlib import Path
from typing import IO, Annotated

import nacl.bindings as sodium
from nacl.exceptions import CryptoError
from nacl.utils import random

from signers.backups.password import correct_typed_password
from signers.errors import NodeError
from signers.input_files import split_lines
from signers.platforms import files
from signers.store.engine.encryption import KEY_SIZE, PASSWORD, UnlockSecret, write_new_private_file
from wire.codec.canonical_json import MAX_SAFE_INTEGER, CanonicalError, canonical_bytes, parse_canonical
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import HexHash, Id, Positive, Record, Time, list_of

_MAGIC = b"quorate-backup/"
_FIRST_LINE = re.compile(re.escape(_MAGIC) + rb"([1-9][0-9]{0,3}) (.*)")
_ONE_PART, _MANY_PARTS = 1, 2
# These are the signatures of gzip, bzip2, xz, Zstandard, 7-Zip, RAR and tar.
_OTHER_ARCHIVE = re.compile(
    rb"\x1f\x8b|BZh|\xfd7zXZ|\x28\xb5\x2f\xfd|7z\xbc\xaf|Rar!|.{257}ustar ?.?\0", re.S
)
# macOS adds a hidden twin of each file.
_BACKUP_NAME, _MAX_COPIES = "[!.]*.quorate", 16
_UNPACK = "unpack it, and choose the .quorate file"
_SALT_SIZE = 32
_NONCE_SIZE = sodium.crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
# The base-2 logarithm of scrypt's N. Each password guess takes 2^17 * 8 * 128 bytes = 128 MiB of memory. The
# value is stored in the file, so that it can be raised later.
SCRYPT_COST = 17


@dataclass(frozen=True)
class BackupSet(Record):
    """The public description of one share in a backup.

    `index` is this holder's index in the share set, and `certificate_hash` is in hex.
    """

    vault_id: Id
    group_id: Id
    role: Id
    epoch: Positive
    threshold: Positive
    participants: Positive
    index: Positive
    certificate_hash: HexHash


# Release 0.2.0 wrote files with any number of sets in one part, although it could read only 1,024.
_Sets = Annotated[tuple[BackupSet, ...], list_of(BackupSet, MAX_SAFE_INTEGER)]
# The share sets of one part, and its unencrypted contents.
PlainPart = tuple[tuple[BackupSet, ...], bytes]


@dataclass(frozen=True)
class BackupLabel(Record):
    """The public label of a backup's first part, which names the node, the time and that part's share sets.

    It is stored in the file's second line, together with the scrypt parameters.
    """

    node_id: Id
    made_at: Time
    sets: _Sets


@dataclass(frozen=True)
class _PartLabel(Record):
    """The public label of a further part. The first part has the number 0."""

    part: Positive
    last: bool
    sets: _Sets


@dataclass(frozen=True)
class _SealedPart:
    """One part whose checksum is valid. `line` is its label, and `sealed` is still in base64."""

    version: int
    line: bytes
    sealed: bytes = field(repr=False)


@dataclass(frozen=True)
class BackupFile:
    """A backup file whose contents are still encrypted. Its methods read the parts from the disk again."""

    path: Path
    name: str
    label: BackupLabel
    version: int
    cost: int
    salt: bytes = field(repr=False)

    def sets(self) -> Iterator[BackupSet]:
        """Yield the share sets of all parts. Raises NodeError as `read` does."""
        for sets, _ in self._parts():
            yield from sets

    def unlock(self, secret: UnlockSecret) -> bytes:
        """Return the key of the file. Raises NodeError `wrong_backup_password`."""
        _require_password(secret)
        _, first = next(self._parts())
        for value in dict.fromkeys((correct_typed_password(secret.value), *secret.values)):
            key = _derive_key(value, self.salt, self.cost)
            if self._decrypt(first, key) is not None:
                return key
        raise NodeError(
            "wrong_backup_password",
            f"the password is wrong for {self.name} (the file itself is not damaged){secret.doubt}",
        )

    def decrypt(self, key: bytes) -> Iterator[PlainPart]:
        """Yield each part, decrypted with the key from `unlock`. Raises NodeError as `read` does."""
        for sets, part in self._parts():
            contents = self._decrypt(part, key)
            if contents is None:
                raise _damaged(self.name, "a part was changed or belongs to another backup")
            yield sets, contents

    def _decrypt(self, part: _SealedPart, key: bytes) -> bytes | None:
        try:
            sealed = b64decode(part.sealed, validate=True)
        except Base64Error as error:
            raise NodeError("not_a_backup", f"{self.name}: {error}") from None
        nonce, ciphertext = sealed[:_NONCE_SIZE], sealed[_NONCE_SIZE:]
        with suppress(CryptoError, ValueError):
            return sodium.crypto_aead_xchacha20poly1305_ietf_decrypt(ciphertext, part.line, nonce, key)
        return None

    def _parts(self) -> Iterator[tuple[tuple[BackupSet, ...], _SealedPart]]:
        """Yield each part with its sets, and check that no part is missing, repeated or misplaced."""
        parts = _read_parts(self.path, self.name)
        sets, is_last = self.label.sets, self.version == _ONE_PART
        yield sets, next(parts)
        for number, part in enumerate(parts, start=1):
            try:
                label = _PartLabel.from_fields(_label_fields(part))
            except CanonicalError, WireError:
                raise _damaged(self.name, "a part has an invalid label") from None
            is_sorted = all(a.vault_id <= b.vault_id for a, b in pairwise((*sets, *label.sets)))
            if is_last or label.part != number or part.version != self.version or not is_sorted:
                raise _damaged(self.name, "a part is missing or misplaced")
            sets, is_last = label.sets or sets, label.last
            yield label.sets, part
        if not is_last:
            raise _damaged(self.name, "its end is missing")


def encode(
    node_id: str, made_at: int, parts: Iterable[PlainPart], secret: UnlockSecret, cost: int
) -> Iterator[bytes]:
    """Encrypt one or more parts with the password in `secret`, and yield the bytes of the backup file."""
    _require_password(secret)
    salt = random(_SALT_SIZE)
    key = _derive_key(correct_typed_password(secret.value), salt, cost)
    end: PlainPart = (), b""
    for number, ((sets, contents), following) in enumerate(pairwise(chain(parts, [end]))):
        version = _ONE_PART if number == 0 and following is end else _MANY_PARTS
        if number:
            label = _PartLabel(number, following is end, sets).to_json()
        else:
            label = {"v": version, "cost": cost, "salt": salt.hex()}
            label |= BackupLabel(node_id, made_at, sets).to_json()
        line, nonce = canonical_bytes(label), random(_NONCE_SIZE)
        sealed = b64encode(
            nonce + sodium.crypto_aead_xchacha20poly1305_ietf_encrypt(contents, line, nonce, key)
        )
        yield b"%s%d %s\n%s\n%s\n" % (_MAGIC, version, _checksum(line, sealed), line, sealed)


def read(path: Path) -> BackupFile:
    """Read a backup file and verify the checksums of all its parts, without decrypting it.

    Raises NodeError `unreadable`, `bad_encoding`, `not_a_backup`, `newer_backup` or `backup_damaged`.
    """
    backup = read_first_part(_find_backup(path) if os.path.isdir(path) else path)
    for _ in backup.sets():
        pass
    return backup


def _find_backup(folder: Path) -> Path:
    """Return the backup of an unpacked kit. Some archivers put it into a further folder."""
    paths = chain(folder.glob(_BACKUP_NAME), folder.glob(f"*/{_BACKUP_NAME}"))
    with suppress(OSError):
        found = list(islice(filter(Path.is_file, paths), _MAX_COPIES + 1))
        if 0 < len(found) <= _MAX_COPIES and all(filecmp.cmp(found[0], x, shallow=False) for x in found[1:]):
            return found[0]
    raise NodeError(
        "not_a_backup",
        f"{folder} does not have exactly one readable backup: choose a kit or its .quorate file",
    )


def read_first_part(path: Path, name: str = "") -> BackupFile:
    """Read and verify only the first part of a backup file.

    `name` replaces the file's name in error messages. Raises NodeError as `read` does.
    """
    name = name or path.name
    part = next(_read_parts(path, name))
    try:
        fields = _label_fields(part)
        fields.version(part.version)
        cost, salt = fields.integer("cost", low=10, high=20), fields.hex("salt", _SALT_SIZE)
        return BackupFile(path, name, BackupLabel.from_fields(fields), part.version, cost, salt)
    except (CanonicalError, WireError) as error:
        raise NodeError("not_a_backup", f"{name}: {error}") from None


def write(path: Path, data: Iterable[bytes], check: Callable[[BackupFile], object]) -> None:
    """Write `data` to a new file, which gets its name only after `check` has accepted what is on the disk.

    Raises NodeError `backup_exists` instead of overwriting, because the existing backup may be the only good
    one.
    """
    if path.exists():
        raise NodeError("backup_exists", f"{path.name} already exists: choose another name")
    _delete_interrupted_backups(path.parent)
    write_new_private_file(path, data, check=lambda partial: check(read_first_part(partial, path.name)))


def _delete_interrupted_backups(folder: Path) -> None:
    """Delete the hidden, unfinished files of backup processes that were killed. A live writer has a lock."""
    for path in folder.glob(".*.partial"):
        with suppress(OSError):
            with path.open("r+b") as file:
                is_abandoned = file.read(len(_MAGIC)) == _MAGIC and files.try_lock(file.fileno())
            if is_abandoned:
                path.unlink()


def _read_parts(path: Path, name: str) -> Iterator[_SealedPart]:
    """Yield the parts of a file, at least one, after verifying the checksum of each."""
    lines: list[bytes] = []
    for line in _read_lines(path, name):
        if lines and line.startswith(_MAGIC):
            yield _parse_part(lines, name)
            lines = []
        lines.append(line)
    yield _parse_part(lines, name)


def check_part_sizes(file: IO[bytes], name: str, limit: int) -> None:
    """Raise NodeError if a part has more than about `limit` bytes, because readers load a whole part."""
    with _unpack(file, name) as data:
        size = 0
        while chunk := data.read(limit // 16):
            size = 0 if b"\n" + _MAGIC in chunk else size + len(chunk)
            if size > limit:
                raise NodeError(
                    "not_a_backup", f"{name} is not a backup that this page can read: use the command line"
                )


@contextmanager
def _unpack(file: IO[bytes], name: str) -> Iterator[IO[bytes]]:
    """Yield a backup file from its start, or the backup inside a recovery kit."""
    file.seek(0)
    start, size = file.read(512), file.seek(0, io.SEEK_END)
    file.seek(0)
    if _OTHER_ARCHIVE.match(start):
        raise NodeError("not_a_backup", f"{name} is an archive, but not a ZIP file: {_UNPACK}")
    if not start.startswith(b"PK"):
        yield file
        return
    try:
        kit = zipfile.ZipFile(file)
        found = [each for each in kit.infolist() if Path(each.filename).match(_BACKUP_NAME)]
        # Encrypted data hardly shrinks, unlike a zip bomb.
        if len({(each.CRC, each.file_size) for each in found}) != 1 or found[0].file_size >= 10 * size:
            raise NodeError("not_a_backup", f"{name} does not directly contain exactly one backup: {_UNPACK}")
        # zipfile does not limit what the other methods unpack.
        if found[0].compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
            raise RuntimeError("unsupported compression method")
        with kit.open(found[0]) as backup:
            yield backup
    except RuntimeError:
        raise NodeError(
            "not_a_backup", f"{name} has a ZIP password or an unknown format: {_UNPACK}"
        ) from None
    except zipfile.BadZipFile, zlib.error, EOFError, ValueError:
        raise _damaged(name, "it cannot be unpacked") from None


def _read_lines(path: Path, name: str) -> Iterator[bytes]:
    """Yield the non-empty lines of a file that starts like a backup, whatever its line endings are."""
    try:
        with (
            path.open("rb") as raw,
            _unpack(raw, name) as data,
            io.TextIOWrapper(data, "utf-8-sig", "replace") as file,
        ):
            # A large file of another kind may have no line ends, so its start is checked first.
            start = split_lines(data.read(1 << 16), name)
            if not start or not start[0].startswith(_MAGIC):
                raise _not_a_backup(name)
            data.seek(0)
            yield from (stripped.encode() for line in file if (stripped := line.strip(" \t\n")))
    except OSError as error:
        raise NodeError("unreadable", f"cannot read {name}: {error.strerror}") from None


def _parse_part(lines: list[bytes], name: str) -> _SealedPart:
    # The third line is long, and e-mail programs may have wrapped it.
    first, line, *remaining_lines = *lines, b"", b""
    match = _FIRST_LINE.fullmatch(first)
    if match is None:
        raise _not_a_backup(name)
    part = _SealedPart(int(match[1]), line, b"".join(remaining_lines))
    if part.version > _MANY_PARTS:
        raise NodeError(
            "newer_backup", f"{name} was made by a newer version: upgrade quorate-signer to read it"
        )
    if match[2] != _checksum(part.line, part.sealed):
        raise _damaged(name, "its checksum does not match")
    return part


def _label_fields(part: _SealedPart) -> FieldReader:
    return FieldReader(parse_canonical(part.line, max_bytes=len(part.line)), "label")


def _checksum(line: bytes, sealed: bytes) -> bytes:
    return hashlib.sha256(b"%s\n%s\n" % (line, sealed)).hexdigest().encode()


def _not_a_backup(name: str) -> NodeError:
    return NodeError(
        "not_a_backup",
        f"{name} is not a node backup, or its first line is damaged: choose a kit or its .quorate file",
    )


def _damaged(name: str, reason: str) -> NodeError:
    return NodeError("backup_damaged", f"{name} is damaged ({reason}): use another copy")


def _require_password(secret: UnlockSecret) -> None:
    if secret.kind != PASSWORD:
        raise NodeError("wrong_secret_kind", "a backup needs a password, not a key file")


def _derive_key(password: bytes, salt: bytes, cost: int) -> bytes:
    memory = 1024 << cost
    return hashlib.scrypt(password, salt=salt, n=1 << cost, r=8, p=1, maxmem=2 * memory, dklen=KEY_SIZE)

#!/usr/bin/env python3
"""Recover a vault's private keys from the backups of enough of its holders, when nothing else is left.

The program needs only this file, quorate_verify.py beside it, and Python 3.9 or newer. It needs no package,
network or signer node.

    python3 quorate_recover.py verify alice.zip bob.zip         tests the recovery, prints no secret
    python3 quorate_recover.py reveal alice.zip bob.zip         prints the first addresses with their keys
    python3 quorate_recover.py reveal alice.zip bob.zip --customers 500
    python3 quorate_recover.py reveal alice.zip bob.zip --find ADDRESS
    python3 quorate_recover.py reveal alice.zip bob.zip --core  prints the input for importdescriptors

A file is a recovery kit (.zip), its folder or the backup inside it (.quorate). A vault's EVM addresses are at
m/44/60/0/0/INDEX, and those of its customers begin at index 100. No step is hardened, so an ordinary wallet
does not find them from the root key. Import the key of each address, or the descriptors for Bitcoin. Those
need their range, because the Bitcoin addresses of customers lie between index 1,000 and 999,999.

An embedded wallet needs the user's backup and the wallet signer's backup. If the user has a passkey, the
password is the printed code.

The program asks for the password of each file. `verify` does everything that `reveal` does except printing
the keys. It exits with status 0 only if every file is valid and there are enough of them. Run `reveal` only
on a machine that is offline and stays offline: anyone who sees its output controls all funds of these keys.
The guide disaster-recovery.md, which is in each kit, explains what to do with the keys.

A backup file consists of parts. Each part has three lines: the hash of the other two, a public header that
lists its shares and their share sets, and the shares, encrypted with the password (scrypt,
XChaCha20-Poly1305). A file of format 1 has one part. A file of format 2 has several, with the shares sorted
by vault, so the program needs only one part of each file in memory. The arithmetic comes from
quorate_verify.py and is written to be readable. It is not constant-time, which is harmless on a machine that
nobody else uses.
"""

from __future__ import annotations

import argparse
import base64
import filecmp
import hashlib
import heapq
import hmac
import io
import json
import os
import re
import sys
import unicodedata
import warnings
import zipfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from getpass import GetPassWarning, getpass
from itertools import chain, groupby, islice
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Literal

# The verifier is imported as `public`, because it has everything that can be computed without a secret.
if TYPE_CHECKING or __package__:
    from verifier import quorate_verify as public
else:
    try:
        import quorate_verify as public
    except ImportError:
        sys.exit("quorate_recover.py needs quorate_verify.py in the same folder. Copy both files.")

Fault = public.Fault
require = public.require
BACKUP_MAGIC = b"quorate-backup/"
# These are the signatures of gzip, bzip2, xz, Zstandard, 7-Zip, RAR and tar.
OTHER_ARCHIVE = re.compile(rb"\x1f\x8b|BZh|\xfd7zXZ|\x28\xb5\x2f\xfd|7z\xbc\xaf|Rar!|.{257}ustar ?.?\0", re.S)
# macOS adds a hidden twin of each file.
BACKUP_NAME, MAX_COPIES = "[!.]*.quorate", 16
UNPACK = "unpack it, and choose the .quorate file"
# The byte order of secret scalars (SEC 1, RFC 8032).
BYTE_ORDER: Mapping[str, Literal["big", "little"]] = {"secp256k1": "big", "ed25519": "little"}
# A password that a node generated, in upper case and without separators. Its groups are Crockford's base32.
GENERATED_PASSWORD = re.compile(r"QU0RATEBACKUP([0-9A-HJKMNP-TV-Z]{28})")


# --- XChaCha20-Poly1305 (RFC 8439, draft-irtf-cfrg-xchacha-03) ----------------------------------------------

CONSTANTS = (0x61707865, 0x3320646E, 0x79622D32, 0x6B206574)
COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))


def to_words(data: bytes) -> list[int]:
    """Split `data` into little-endian 32-bit words."""
    return [int.from_bytes(data[at : at + 4], "little") for at in range(0, len(data), 4)]


def from_words(numbers: Sequence[int]) -> bytes:
    """Serialize `numbers` as little-endian 32-bit words."""
    return b"".join(number.to_bytes(4, "little") for number in numbers)


def twenty_rounds(state: Sequence[int], mask: int = 0xFFFFFFFF) -> list[int]:
    """Run the 20 rounds of the ChaCha20 block function, without its final addition (RFC 8439, 2.3).

    `mask` selects the bits of each integer that belong to a word.
    """
    x = list(state)
    for _ in range(10):
        for a, b, c, d in COLUMNS + DIAGONALS:
            for to, other, mixed, bits in ((a, b, d, 16), (c, d, b, 12), (a, b, d, 8), (c, d, b, 7)):
                x[to] = (x[to] + x[other]) & mask
                turned = x[mixed] ^ x[to]
                x[mixed] = (turned << bits | turned >> (32 - bits)) & mask
    return x


def chacha20(key: bytes, nonce: bytes, data: bytes, counter: int) -> bytes:
    """Encrypt or decrypt `data` with a 32-byte `key` and a 12-byte `nonce` (RFC 8439, 2.4).

    All blocks are computed at once, which is many times faster in Python: each of the 16 integers of the
    state holds its word of every block, with 32 spare bits between the words for carries and shifts.
    """
    blocks = range(counter, counter + (len(data) + 63) // 64)
    ones = int.from_bytes((b"\1" + bytes(7)) * len(blocks), "little")
    counters = int.from_bytes(b"".join(number.to_bytes(8, "little") for number in blocks), "little")
    state = [word * ones for word in (*CONSTANTS, *to_words(key), 0, *to_words(nonce))]
    state[12] = counters
    stream = bytearray(64 * len(blocks))
    for position, mixed in enumerate(twenty_rounds(state, 0xFFFFFFFF * ones)):
        words = (mixed + state[position]).to_bytes(8 * len(blocks), "little")
        for byte in range(4):
            stream[4 * position + byte :: 64] = words[byte::8]
    result = int.from_bytes(data, "little") ^ int.from_bytes(stream[: len(data)], "little")
    return result.to_bytes(len(data), "little")


def poly1305(key: bytes, message: bytes) -> bytes:
    """Return the Poly1305 tag of `message` under a one-time `key` (RFC 8439, 2.5)."""
    factor = int.from_bytes(key[:16], "little") & 0x0FFFFFFC0FFFFFFC0FFFFFFC0FFFFFFF
    total = 0
    for at in range(0, len(message), 16):
        total += int.from_bytes(message[at : at + 16] + b"\x01", "little")
        total = total * factor % (2**130 - 5)
    return ((total + int.from_bytes(key[16:], "little")) % 2**128).to_bytes(16, "little")


def decrypt(key: bytes, sealed: bytes, additional: bytes) -> bytes | None:
    """Decrypt with XChaCha20-Poly1305, or return None if authentication fails.

    `sealed` consists of a 24-byte nonce, the ciphertext and a 16-byte tag.
    """
    nonce, ciphertext, tag = sealed[:24], sealed[24:-16], sealed[-16:]
    rounds = twenty_rounds([*CONSTANTS, *to_words(key), *to_words(nonce[:16])])
    subkey, short = from_words(rounds[:4] + rounds[12:]), bytes(4) + nonce[16:]
    message = b"".join(data + bytes(-len(data) % 16) for data in (additional, ciphertext))
    message += len(additional).to_bytes(8, "little") + len(ciphertext).to_bytes(8, "little")
    if not hmac.compare_digest(poly1305(chacha20(subkey, short, bytes(32), 0), message), tag):
        return None
    return chacha20(subkey, short, ciphertext, 1)


# --- Backups ------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Share:
    """A key share as a backup's header lists it. `set_id` is the share set's certificate hash, in hex."""

    set_id: str
    vault_id: str
    group_id: str
    role: str
    epoch: int
    threshold: int
    participants: int
    index: int


SETS = public.list_of(
    public.record(
        certificate_hash=public.hexadecimal(32),
        vault_id=public.IDENTIFIER,
        group_id=public.IDENTIFIER,
        role=public.IDENTIFIER,
        epoch=public.integer(1),
        threshold=public.integer(1),
        participants=public.integer(1),
        index=public.integer(1),
    ),
    limit=public.MAX_SAFE_INTEGER,
)


@dataclass(frozen=True)
class Part:
    """One part of a backup file that has passed its integrity check but is not decrypted yet.

    `line` is its public header as text, and `header` is the parsed form. `sealed` is still in base64.
    """

    number: int
    header: Any = field(repr=False)
    shares: Sequence[Share]
    line: bytes = field(repr=False)
    sealed: bytes = field(repr=False)

    def decrypt(self, key: bytes) -> bytes | None:
        return decrypt(key, base64.b64decode(self.sealed), self.line)


class BackupFile:
    """A backup file that is read one part at a time. Raises `Fault` if it is damaged or is not a backup.

    `path` may also be the contents of the file, for a caller that must not write them to a disk, or a
    file descriptor. A descriptor has one position, so its parts cannot be iterated twice at the same time.
    """

    def __init__(self, path: Path | bytes | int, name: str) -> None:
        self.path = find_backup(path, name) if isinstance(path, Path) and os.path.isdir(path) else path
        self.name = name
        self._key = b""
        self._authentic_parts: set[int] = set()
        self._decrypted: tuple[int, Mapping[tuple[str, int], Any]] = (-1, {})
        for _ in self.parts():
            pass

    def parts(self) -> Iterator[Part]:
        """Yield the parts, and check that none is missing, repeated or misplaced. Raises `Fault`."""
        is_last, vault_id = False, ""
        for number, lines in enumerate(split_parts(self.path, self.name)):
            part = parse_part(number, lines, self.name)
            is_sorted = not part.shares or vault_id <= part.shares[0].vault_id
            in_place = not is_last and part.header.get("part", 0) == number and is_sorted
            require(in_place, self.name, "is damaged (a part is missing or misplaced): use another copy")
            is_last = part.header.get("last") is True if number else part.header["v"] == 1
            vault_id = part.shares[-1].vault_id if part.shares else vault_id
            yield part
        require(is_last, self.name, "is damaged (its end is missing): use another copy")

    def shares(self) -> Iterator[HeldShare]:
        """Yield the shares that the headers list, sorted by vault."""
        return (HeldShare(share, self, part) for part in self.parts() for share in part.shares)

    @property
    def is_unlocked(self) -> bool:
        return bool(self._key)

    def unlock(self, password: str) -> None:
        """Derive the file's key from `password`. Raises `Fault` if the password is wrong."""
        first = next(self.parts())
        cost, salt = first.header["cost"], bytes.fromhex(first.header["salt"])
        for form in password_forms(password):
            key = hashlib.scrypt(
                form.encode(), salt=salt, n=1 << cost, r=8, p=1, maxmem=2048 << cost, dklen=32
            )
            if first.decrypt(key) is not None:
                self._key = key
                self._authentic_parts.add(first.number)
                return
        raise Fault(self.name, "the password is wrong (the file itself is not damaged)")

    def contents(self, part: Part) -> Any:
        """Decrypt a part of the unlocked file and return its parsed contents. Raises `Fault`."""
        text = part.decrypt(self._key)
        if text is None:
            raise Fault(self.name, "is damaged (a part was changed or belongs to another backup)")
        self._authentic_parts.add(part.number)
        return public.parse_json(text.decode(), self.name)

    def authenticate_other_parts(self) -> None:
        """Decrypt the parts of the unlocked file that the recovery has not used. Raises `Fault`.

        Only decryption authenticates a header, and a header that was replaced can hide shares.
        """
        for part in self.parts():
            if part.number not in self._authentic_parts:
                self.contents(part)

    def secret_keys(self, share: Share, part: Part) -> list[dict[str, Any]]:
        """Return the decrypted data of a share, with one entry for each curve. Raises `Fault`."""
        if self._decrypted[0] != part.number:
            saved = self.contents(part)["shares"]
            self._decrypted = part.number, {(each["certificate_hash"], each["index"]): each for each in saved}
        place = share.set_id, share.index
        require(place in self._decrypted[1], self.name, "does not contain the share that its header lists")
        keys: list[dict[str, Any]] = self._decrypted[1][place]["keys"]
        return keys


@dataclass(frozen=True)
class HeldShare:
    """A share with the file and the part that contain it."""

    share: Share
    file: BackupFile
    part: Part


def correct_typed_password(text: str) -> str:
    """Return a generated backup password in its exact form, however it was typed from paper.

    Letter case, spaces and dashes are ignored, O is read as 0, and I and L as 1. Any other password is
    returned unchanged.
    """
    compact = re.sub(r"[\s\u2010-\u2015\u2212-]", "", text).upper().translate(str.maketrans("OIL", "011"))
    match = GENERATED_PASSWORD.fullmatch(compact)
    return "quorate-backup-" + "-".join(re.findall("....", match[1])) if match else text


def password_forms(text: str) -> Sequence[str]:
    """Return the forms of a password to try, in order. Raises `Fault` if it is not valid UTF-8.

    The first form is normalized as a node does it (RFC 8265, OpaqueString, and `correct_typed_password`). The
    others are what earlier releases may have made of the typed password or of a password file.
    """
    lone = any("\ud800" <= character <= "\udfff" for character in text)
    require(not lone, "the password", "is not valid UTF-8: set the terminal's encoding to UTF-8")
    spaced = "".join(" " if unicodedata.category(each) == "Zs" else each for each in text)
    normal = unicodedata.normalize("NFC", spaced).strip()
    typed = (normal, text, unicodedata.normalize("NFC", text), unicodedata.normalize("NFD", text))
    marked = [f"\ufeff{each}" for each in typed]
    old_code_page = "".join(each if each.isascii() else "\ufffd" for each in normal)
    utf16 = f"\ufeff{normal}".encode("utf-16-le").decode("utf-8", "replace")
    return tuple(dict.fromkeys((correct_typed_password(normal), *typed, *marked, old_code_page, utf16)))


def find_backup(folder: Path, name: str) -> Path:
    """Return the backup of an unpacked kit. Some archivers put it into a further folder. Raises `Fault`."""
    paths = chain(folder.glob(BACKUP_NAME), folder.glob(f"*/{BACKUP_NAME}"))
    with suppress(OSError):
        found = list(islice(filter(Path.is_file, paths), MAX_COPIES + 1))
        if 0 < len(found) <= MAX_COPIES and all(filecmp.cmp(found[0], x, shallow=False) for x in found[1:]):
            return found[0]
    raise Fault(name, "does not have exactly one readable backup: choose a kit or its .quorate file")


@contextmanager
def open_backup(path: Path | bytes | int, name: str) -> Iterator[IO[bytes]]:
    """Open a backup file, or the backup inside a recovery kit. Raises `OSError`, `Fault`."""
    with (
        io.BytesIO(path)
        if isinstance(path, bytes)
        else open(path, "rb", closefd=not isinstance(path, int)) as file
    ):
        file.seek(0)
        start, size = file.read(512), file.seek(0, io.SEEK_END)
        file.seek(0)
        require(not OTHER_ARCHIVE.match(start), name, f"is an archive, but not a ZIP file: {UNPACK}")
        if not start.startswith(b"PK"):
            yield file
            return
        try:
            kit = zipfile.ZipFile(file)
            found = [each for each in kit.infolist() if Path(each.filename).match(BACKUP_NAME)]
            # Encrypted data hardly shrinks, unlike a zip bomb.
            is_usable = len({(x.CRC, x.file_size) for x in found}) == 1 and found[0].file_size < 10 * size
            require(is_usable, name, f"does not directly contain exactly one backup: {UNPACK}")
            # zipfile does not limit what the other methods unpack.
            if found[0].compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                raise RuntimeError("unsupported compression method")
            with kit.open(found[0]) as backup:
                yield backup
        except RuntimeError:
            raise Fault(name, f"has a ZIP password or an unknown format: {UNPACK}") from None
        except (zipfile.BadZipFile, zlib.error, EOFError, ValueError):
            raise Fault(name, "is damaged (it cannot be unpacked): use another copy") from None


def split_parts(path: Path | bytes | int, name: str) -> Iterator[list[bytes]]:
    """Yield the non-empty lines of each part of a file, whatever its line endings are. Raises `Fault`."""
    lines: list[bytes] = []
    try:
        # A large file of another kind may have no line ends, so its start is checked before a line is read.
        with open_backup(path, name) as start:
            first, *_ = *public.read_lines(start.read(1 << 16), name), b""
        problem = "is not a node backup, or its first line is damaged: choose a kit or its .quorate file"
        require(first.startswith(BACKUP_MAGIC), name, problem)
        with open_backup(path, name) as data, io.TextIOWrapper(data, "utf-8-sig", "replace") as file:
            for line in filter(None, (each.strip(" \t\n").encode() for each in file)):
                if lines and line.startswith(BACKUP_MAGIC):
                    yield lines
                    lines = []
                lines.append(line)
    except OSError as error:
        raise Fault(name, f"cannot be read: {error.strerror}") from None
    yield lines


def parse_part(number: int, lines: Sequence[bytes], name: str) -> Part:
    """Parse the lines of a part and check its hash. The first part has the number 0. Raises `Fault`."""
    # E-mail programs wrap the long third line.
    first, line, *rest = *lines, b"", b""
    sealed = b"".join(rest)
    version, _, digest = first.removeprefix(BACKUP_MAGIC).partition(b" ")
    newer = "was made by a newer version: use a newer quorate_recover.py"
    require(version in (b"1", b"2"), name, f"has a damaged first line, or {newer}")
    is_intact = digest == hashlib.sha256(line + b"\n" + sealed + b"\n").hexdigest().encode()
    require(is_intact, name, "is damaged (its checksum does not match): use another copy")
    try:
        header = public.parse_json(line.decode(), name)
        if not number:
            require(header["v"] == int(version) and 0 < header["cost"] <= 20, name, newer)
            bytes.fromhex(header["salt"])
        SETS(header["sets"], name)
        shares = [Share(set_id=each.pop("certificate_hash"), **each) for each in header.pop("sets")]
    except (AttributeError, KeyError, TypeError, ValueError):
        raise Fault(name, "is not in a backup format that this program supports") from None
    return Part(number, header, sorted(shares, key=lambda share: share.vault_id), line, sealed)


@dataclass(frozen=True)
class ShareSetFiles:
    """The shares of one share set in the backup files, by share index.

    `share` is any one of these shares and describes the set.
    """

    share: Share
    held: dict[int, HeldShare]

    @property
    def missing(self) -> int:
        """Return how many more shares are needed to reach the threshold."""
        return max(0, self.share.threshold - len(self.held))

    @property
    def rank(self) -> tuple[int, int, int]:
        """Return a sort key that puts the set that is most suitable for a recovery first."""
        return self.missing, -len(self.held), -self.share.epoch

    @property
    def files(self) -> list[BackupFile]:
        return list(dict.fromkeys(each.file for each in self.held.values()))

    def __str__(self) -> str:
        of = self.share
        return f"the {of.role} group {of.group_id} of vault {of.vault_id}, epoch {of.epoch}"


def best_share_sets(backups: Sequence[BackupFile]) -> Iterator[tuple[ShareSetFiles, list[HeldShare]]]:
    """Yield the most suitable share set of each vault, with all shares of that vault in the files."""
    # `merge` and `min` are stable, so the files that were named first break a tie.
    merged = heapq.merge(*(backup.shares() for backup in backups), key=lambda held: held.share.vault_id)
    for _, group in groupby(merged, key=lambda held: held.share.vault_id):
        shares = list(group)
        sets: dict[str, ShareSetFiles] = {}
        for held in shares:
            sets.setdefault(held.share.set_id, ShareSetFiles(held.share, {})).held.setdefault(
                held.share.index, held
            )
        yield min(sets.values(), key=lambda candidate: candidate.rank), shares


def check_files(backups: Sequence[BackupFile]) -> tuple[ShareSetFiles, list[Fault]]:
    """Return the most suitable share set of all vaults, and a fault for each file that will not be used.

    A set is used for each vault that has enough shares in these files. If no vault has enough, only the set
    that lacks the fewest counts as used. Raises `Fault` if no file holds a share.
    """
    best: tuple[ShareSetFiles, list[HeldShare]] | None = None
    reasons: dict[BackupFile, str] = {}
    useful: set[BackupFile] = set()

    def use(quorum: ShareSetFiles, shares: Sequence[HeldShare]) -> None:
        useful.update(quorum.files)
        for held in shares:
            if held.file not in useful and (reason := explain_unused(held.share, quorum)):
                reasons.setdefault(held.file, reason)

    position = {backup: number for number, backup in enumerate(backups)}
    for candidate in best_share_sets(backups):
        if not candidate[0].missing:
            use(*candidate)
        best = min(best or candidate, candidate, key=lambda each: (each[0].rank, position[each[0].files[0]]))
    if best is None:
        raise Fault("backups", "contain no key shares")
    use(*best)
    return best[0], [
        Fault(
            backup.name,
            reasons.get(backup) or f"holds shares of {name_vaults(backup)}, but no share of {best[0]}",
        )
        for backup in backups
        if backup not in useful
    ]


def explain_unused(share: Share, quorum: ShareSetFiles) -> str:
    """Explain why a share does not add to the chosen set of its group, or return "" for another group."""
    if share.set_id == quorum.share.set_id:
        return f"holds the same share as {quorum.held[share.index].file.name}"
    if share.group_id == quorum.share.group_id and share.vault_id.startswith("wallet:"):
        return "holds a share of another share set of this wallet: a user's file needs the wallet signer's"
    if share.group_id == quorum.share.group_id:
        return f"holds a share of epoch {share.epoch}, which cannot be combined with the shares of {quorum}"
    return ""


def name_vaults(backup: BackupFile) -> str:
    """Name the first three vaults of which a file holds shares."""
    vaults = [name for name, _ in islice(groupby(held.share.vault_id for held in backup.shares()), 4)]
    return " and ".join([*vaults[:3], *("others" for _ in vaults[3:])]) or "no vault"


# --- Keys ---------------------------------------------------------------------------------------------------


@cache
def base_multiples(name: str) -> list[list[public.Point]]:
    """Return the multiples of a curve's base point: entry [i][j] is j * 256^i times the base point."""
    curve = public.CURVES[name]
    point = curve.base
    rows: list[list[public.Point]] = []
    for _ in range(32):
        row = [curve.neutral]
        for _ in range(256):
            row.append(curve.add(row[-1], point))
        point = row.pop()
        rows.append(row)
    return rows


def public_point(name: str, secret: int) -> bytes:
    """Return the encoded point of a scalar below 2^256. The table makes this fast enough for many keys."""
    curve = public.CURVES[name]
    point = curve.neutral
    for row, byte in zip(base_multiples(name), secret.to_bytes(32, "little")):
        point = curve.add(point, row[byte])
    return curve.encode(point)


@dataclass(frozen=True)
class PrivateKey:
    """An extended private key with its position in the tree (BIP 32, or docs/specification/protocol.md for
    Ed25519).

    `rule` is the child key derivation rule, as in `public.child_tweak`.
    """

    curve: str
    secret: int = field(repr=False)
    chain_code: bytes = field(repr=False)
    depth: int = 0
    parent: bytes = bytes(4)
    number: int = 0
    rule: str = ""

    @cached_property
    def extended(self) -> public.ExtendedKey:
        """Return the matching extended public key."""
        point = public_point(self.curve, self.secret)
        return public.ExtendedKey(
            point.rjust(33, b"\0"), self.chain_code, self.depth, self.parent, self.number
        )

    def child(self, number: int) -> PrivateKey:
        """Derive a non-hardened child. Raises `Fault` for an index that BIP 32 skips."""
        key = self.extended.key
        tweak, chain_code = public.child_tweak(key, self.chain_code, number, self.rule)
        order = public.CURVES[self.curve].order
        secret = (self.secret + tweak) % order
        require(bool(secret) and tweak < order, "path", f"has no valid child key at index {number}")
        place = (self.depth + 1, public.hash160(key)[:4], number)
        return PrivateKey(self.curve, secret, chain_code, *place, self.rule)

    def descendant(self, steps: Sequence[int]) -> PrivateKey:
        key = self
        for step in steps:
            key = key.child(step)
        return key

    def _cobo_text(self) -> str:
        """Return the "cprv..." text, from which Cobo's recovery tool derives the same children."""
        return self.extended.text("02e8da54", b"\0" + self.secret.to_bytes(32, "big"))

    def texts(self) -> dict[str, str]:
        """Return the key in the formats that wallets and other programs import, by label."""
        if self.curve == "ed25519":
            scalar = self.secret.to_bytes(32, "little")
            own = self.extended.text("0488ade4", b"\1" + scalar)
            return {
                "public key": self.extended.key[1:].hex(),
                "Solana": public.base58(self.extended.key[1:]),
                **({} if self.rule else {"extended private key": own}),
                **({"for Cobo's tools": self._cobo_text()} if self.rule or not self.depth else {}),
                "private scalar (no seed)": scalar.hex(),
            }
        scalar = self.secret.to_bytes(32, "big")
        return {
            "xpub": self.extended.text(),
            "xprv": self.extended.text("0488ade4", b"\0" + scalar),
            "private key, hex": scalar.hex(),
            "private key, WIF": public.base58check(b"\x80" + scalar + b"\1"),
            **public.addresses(self.extended.key),
        }


def reconstruct_keys(quorum: ShareSetFiles) -> list[PrivateKey]:
    """Reconstruct the root private key of each curve. The files must be unlocked.

    Raises a `Fault` that names the file whose share does not match its certified public share.
    """
    shares = {index: held.file.secret_keys(held.share, held.part) for index, held in quorum.held.items()}
    first = quorum.files[0].name
    public_parts = [{**key, "secret_share": ""} for key in next(iter(shares.values()))]
    keys = []
    for number, key in enumerate(public_parts):
        curve, order = public.CURVES[key["curve"]], BYTE_ORDER[key["curve"]]
        secrets = {}
        for index, held in quorum.held.items():
            file = held.file
            same = {**shares[index][number], "secret_share": ""} == key
            require(same, file.name, f"has public data for this share set that differs from {first}")
            secrets[index] = int.from_bytes(bytes.fromhex(shares[index][number]["secret_share"]), order)
            point = public_point(key["curve"], secrets[index])
            is_certified = point.hex() == key["public_shares"][index - 1]
            require(
                is_certified, file.name, f"its {key['curve']} share does not match the certified public share"
            )
        secret = interpolate(secrets, curve.order)
        root = PrivateKey(key["curve"], secret, bytes.fromhex(key["chain_code"]))
        proved = root.extended.key.hex() == key["root_key"].rjust(66, "0")
        require(proved, str(quorum), f"its {key['curve']} shares do not reconstruct its root key")
        keys.append(root)
    return keys


def interpolate(values: Mapping[int, int], order: int) -> int:
    """Return the value at 0 of the polynomial through `values`, by Lagrange interpolation (Shamir 1979)."""
    total = 0
    for index, value in values.items():
        above = below = 1
        for other in values:
            if other != index:
                above, below = above * other % order, below * (other - index) % order
        total += value * above * pow(below, -1, order)
    return total % order


def recover_keys(quorum: ShareSetFiles) -> list[PrivateKey]:
    """Return the result of `reconstruct_keys`, and raise `Fault` also for contents of an unknown form."""
    try:
        return reconstruct_keys(quorum)
    except (AttributeError, IndexError, KeyError, TypeError, ValueError):
        raise Fault(str(quorum), "is stored in a format that this program does not support") from None


# --- Addresses ----------------------------------------------------------------------------------------------

FIRST_CUSTOMER_INDEX = 100
DEFAULT_COUNT, DEFAULT_SEARCH = 3, 2000
# The coordinator gives customers P2WPKH receiving addresses up to the first index. Only people and watch-only
# wallets choose other Bitcoin addresses above 999.
LAST_BITCOIN_CUSTOMER, LAST_BITCOIN_INDEX = 999_999, 9_999
# A heading, and the texts below it by their labels.
Section = tuple[str, dict[str, str]]


@dataclass(frozen=True)
class Account:
    """The parent key of a vault's addresses of one kind.

    `kind` is a key of `public.address_kinds`, or names Solana, and `pattern` matches its addresses. `script`
    is the template of a Bitcoin descriptor. Such an account has a branch for receiving and one for change.
    """

    kind: str
    path: tuple[int, ...]
    pattern: str
    script: str = ""
    curve: str = "secp256k1"
    rule: str = ""

    @property
    def is_testnet(self) -> bool:
        return "testnet" in self.kind

    @property
    def branches(self) -> list[tuple[int, ...]]:
        return [(*self.path, 0), (*self.path, 1)] if self.script else [self.path]

    def derive(self, root: PrivateKey, path: Sequence[int]) -> PrivateKey:
        return replace(root, rule=self.rule).descendant(path)

    def address(self, key: PrivateKey, cosmos_prefix: str = "cosmos") -> str:
        if self.curve == "ed25519":
            return public.base58(key.extended.key[1:])
        return public.address_kinds(key.extended.key, cosmos_prefix)[self.kind]()

    def describe(self, key: PrivateKey, branch: Sequence[int], cosmos_prefix: str = "cosmos") -> Section:
        """Return an address with its private key, in the form that the wallets of its chain import."""
        scalar = key.secret.to_bytes(32, BYTE_ORDER[self.curve])
        texts = {"address": self.address(key, cosmos_prefix)}
        if self.script:
            version = b"\xef" if self.is_testnet else b"\x80"
            texts["key to import (WIF)"] = public.base58check(version + scalar + b"\1")
        else:
            texts["scalar (no seed)" if self.curve == "ed25519" else "key to import"] = scalar.hex()
        owner = " (customer)" if self is EVM and key.number >= FIRST_CUSTOMER_INDEX else ""
        return f"{self.kind}{owner} {path_text((*branch, key.number))}", texts

    def descriptor(self, root: PrivateKey, branch: int, *, private: bool) -> str:
        """Return the descriptor of one branch of a Bitcoin account."""
        key = self.derive(root, self.path)
        versions = ("043587cf", "04358394") if self.is_testnet else ("0488b21e", "0488ade4")
        data = b"\0" + key.secret.to_bytes(32, "big") if private else key.extended.key
        return with_checksum(self.script.format(f"{key.extended.text(versions[private], data)}/{branch}/*"))

    def last_index(self, branch: int) -> int:
        return LAST_BITCOIN_CUSTOMER if (self.path[0], branch) == (84, 0) else LAST_BITCOIN_INDEX

    def descriptors(self, root: PrivateKey) -> Section:
        """Return the private descriptors of a Bitcoin account. A wallet finds only the range it is given."""
        return f"{self.kind} {path_text(self.path)}, import with the range [0, {self.last_index(0)}]", {
            f"{name} descriptor": self.descriptor(root, branch, private=True)
            for branch, name in enumerate(("receiving", "change"))
        }


EVM = Account("Ethereum", (44, 60, 0, 0), "0x[0-9a-f]{40}")
ACCOUNTS = (
    EVM,
    Account("Bitcoin P2WPKH", (84, 0, 0), r"bc1q\w{38}", "wpkh({})"),
    Account("Bitcoin P2TR (BIP 86)", (86, 0, 0), r"bc1p\w{58}", "tr({})"),
    Account("Bitcoin P2SH-P2WPKH", (49, 0, 0), r"3\w{33}", "sh(wpkh({}))"),
    Account("Bitcoin P2PKH", (44, 0, 0), r"1\w{25,33}", "pkh({})"),
    Account("Bitcoin testnet P2WPKH", (84, 1, 0), r"(tb|bcrt)1q\w{38}", "wpkh({})"),
    Account("Bitcoin testnet P2TR (BIP 86)", (86, 1, 0), r"(tb|bcrt)1p\w{58}", "tr({})"),
    Account("Bitcoin testnet P2SH-P2WPKH", (49, 1, 0), r"2\w{34}", "sh(wpkh({}))"),
    Account("Bitcoin testnet P2PKH", (44, 1, 0), r"[mn]\w{33}", "pkh({})"),
    Account("Tron", (44, 195, 0, 0), r"t\w{33}"),
    Account("Cosmos", (44, 118, 0, 0), r"[a-z]\w{0,19}1\w{38}"),
    Account("Solana", (44, 501), "[1-9a-z]{41,44}", curve="ed25519"),
    Account("Solana, key imported from Cobo", (44, 501), "[1-9a-z]{41,44}", curve="ed25519", rule="cobo"),
)


def path_text(steps: Sequence[int]) -> str:
    return "/".join(("m", *map(str, steps)))


def with_checksum(descriptor: str) -> str:
    """Return a descriptor with its checksum (BIP 380)."""
    alphabet = "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~ijklmnopqrstuvwxyzABCDEFGH"
    symbols = []
    for at in range(0, len(descriptor), 3):
        triple = [alphabet.index(each) for each in descriptor[at : at + 3]]
        symbols += [each & 31 for each in triple]
        symbols.append(sum((each >> 5) * 3**power for power, each in enumerate(reversed(triple))))
    value = 1
    for symbol in (*symbols, *bytes(8)):
        top, value = value >> 35, (value & 0x7FFFFFFFF) << 5 ^ symbol
        for bit, term in enumerate((0xF5DEE51989, 0xA9FDCA3312, 0x1BAB10E32D, 0x3706B1677A, 0x644D626FFD)):
            value ^= term * (top >> bit & 1)
    digits = ("qpzry9x8gf2tvdw0s3jn54khce6mua7l"[(value ^ 1) >> shift & 31] for shift in range(35, -1, -5))
    return f"{descriptor}#{''.join(digits)}"


def list_address_keys(roots: Sequence[PrivateKey], own: int, customers: int) -> Iterator[Section]:
    """Yield the keys of each mainnet account's first `own` addresses, and of the first `customers`."""
    for root in roots:
        for account in (each for each in ACCOUNTS if each.curve == root.curve and not each.is_testnet):
            indexes = set(range(own))
            if account is EVM:
                indexes.update(range(FIRST_CUSTOMER_INDEX, FIRST_CUSTOMER_INDEX + customers))
            if indexes:
                branch = account.branches[0]
                parent = account.derive(root, branch)
                if account.script:
                    yield account.descriptors(root)
                yield from (account.describe(parent.child(index), branch) for index in sorted(indexes))


def list_core_imports(
    roots: Sequence[PrivateKey], *, private: bool, testnet: bool = False, last_index: int | None = None
) -> Iterator[Section]:
    """Yield the argument of Bitcoin Core's `importdescriptors` for all address types, with their change."""
    for root in (each for each in roots if each.curve == "secp256k1"):
        imports = [
            {
                "desc": account.descriptor(root, branch, private=private),
                "range": [0, account.last_index(branch) if last_index is None else last_index],
                "timestamp": 0,
            }
            for account in ACCOUNTS
            if account.script and account.is_testnet == testnet
            for branch in (0, 1)
        ]
        purpose = "SECRET, for the offline wallet" if private else "public, for the watch-only wallet"
        yield f"Bitcoin Core: {purpose}", {"importdescriptors": json.dumps(imports)}


def list_first_addresses(roots: Sequence[PrivateKey]) -> dict[str, str]:
    """Return the first address of each account by its heading. The result has no secret."""
    return {name: texts["address"] for name, texts in list_address_keys(roots, 1, 0) if "address" in texts}


def match_accounts(address: str) -> list[Account]:
    """Return the accounts whose addresses have this form. Raises `Fault` if there is none."""
    accounts = [each for each in ACCOUNTS if re.fullmatch(each.pattern, address.lower(), re.ASCII)]
    require(bool(accounts), "the address", "is not an EVM, Bitcoin, Tron, Cosmos or Solana address")
    return accounts


def find_address_key(roots: Sequence[PrivateKey], address: str, last_index: int) -> Section | None:
    """Return the key of an address, or None if no index up to `last_index` has it. Raises `Fault`."""
    parents = [
        (account, branch, account.derive(root, branch))
        for account in match_accounts(address)
        for root in roots
        if root.curve == account.curve
        for branch in account.branches
    ]
    prefix = address.lower().rpartition("1")[0]
    for index in range(last_index + 1):
        for account, branch, parent in parents:
            key = parent.child(index)
            found = account.address(key, prefix).lower()
            # On regtest, the address of the same script has another prefix and another checksum.
            if found == address.lower() or f"bcrt{found[2:-6]}" == address.lower()[:-6]:
                return account.describe(key, branch, prefix)
    return None


# --- Command line -------------------------------------------------------------------------------------------


def read_backups(paths: Sequence[Path]) -> tuple[list[BackupFile], list[Fault]]:
    """Read all backup files, and return the valid ones and a fault for each other one."""
    backups, faults = [], []
    for path in paths:
        try:
            backups.append(BackupFile(path, str(path)))
        except Fault as fault:
            faults.append(fault)
    return backups, faults


def read_passwords(path: Path, files: int) -> list[str]:
    """Read a password file that must have one line for each of `files` backups. Raises `OSError`, `Fault`."""
    text = public.read_text(path.read_bytes(), str(path))
    lines = [line for line in text.splitlines() if line.strip()]
    require(len(lines) == files, str(path), f"has {len(lines)} passwords for {files} files")
    return lines


def unlock_backup(backup: BackupFile, passwords: Mapping[str, str]) -> None:
    """Unlock a backup that is still locked. Raises `Fault`.

    If `passwords` is empty, the user is prompted until a password works.
    """
    if passwords and not backup.is_unlocked:
        backup.unlock(passwords[backup.name])
    while not backup.is_unlocked:
        try:
            backup.unlock(getpass(f"Password for {backup.name}: "))
        except UnicodeDecodeError:
            print("the password: is not valid UTF-8: set the terminal's encoding to UTF-8", file=sys.stderr)
        except Fault as fault:
            print(fault, file=sys.stderr)


def print_section(heading: str, texts: Mapping[str, str]) -> None:
    print(f"\n{heading}")
    for kind, text in texts.items():
        print(f"  {kind:<30} {text}")


def print_paths(keys: Sequence[PrivateKey], paths: Mapping[str, Sequence[int]]) -> None:
    """Print the root keys and the keys at `paths`, in every format."""
    for key in keys:
        print_section(f"{key.curve} m", key.texts())
        for path, steps in paths.items():
            print_section(f"{key.curve} {path}", key.descendant(steps).texts())
            if steps and key.curve == "ed25519":
                child = replace(key, rule="cobo").descendant(steps)
                print_section(f"{key.curve} {path} by Cobo's rule", child.texts())


def print_addresses(keys: Sequence[PrivateKey], share: Share, options: argparse.Namespace) -> set[str]:
    """Print the addresses that the options select, and return those of `--find` that these keys have."""
    # A wallet signer's backup can have 100,000 keys, and they do not have a vault's addresses.
    is_vault = not share.vault_id.startswith(("wallet:", "local:"))
    default = DEFAULT_COUNT if is_vault and not (options.find or options.path or options.core) else 0
    own, customers = (default if each is None else each for each in (options.addresses, options.customers))
    last_index = DEFAULT_SEARCH if options.search is None else options.search
    found = {address: find_address_key(keys, address, last_index) for address in options.find}
    for heading, texts in chain(list_address_keys(keys, own, customers), filter(None, found.values())):
        if options.act == "reveal":
            print_section(heading, texts)
        elif "address" in texts:
            print(f"        {heading:<42} {texts['address']}")
    if options.core:
        private = options.act == "reveal"
        for each in list_core_imports(
            keys, private=private, testnet=options.testnet, last_index=options.last_index
        ):
            print_section(*each)
    return {address for address, section in found.items() if section}


def count(text: str) -> int:
    """Parse a number of addresses. Raises `ValueError`."""
    if not 0 <= int(text) <= 10_000_000:
        raise ValueError(text)
    return int(text)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "act",
        choices=("verify", "reveal"),
        help="verify tests the recovery; reveal also prints the private keys",
    )
    parser.add_argument("files", type=Path, nargs="+", metavar="FILE", help="a kit, its folder or a backup")
    parser.add_argument(
        "--path",
        action="append",
        default=[],
        help="print the keys at this derivation path, such as m/44/60/0/0/7",
    )
    parser.add_argument(
        "--addresses",
        type=count,
        metavar="N",
        help=f"print N addresses of each kind (default: {DEFAULT_COUNT})",
    )
    parser.add_argument(
        "--customers",
        type=count,
        metavar="N",
        help=f"print N customers' addresses (default: {DEFAULT_COUNT})",
    )
    parser.add_argument(
        "--find", action="append", default=[], metavar="ADDRESS", help="search for this address"
    )
    parser.add_argument(
        "--search",
        type=count,
        metavar="N",
        help=f"the last index that --find tries (default: {DEFAULT_SEARCH})",
    )
    parser.add_argument(
        "--core",
        action="store_true",
        help="print the JSON for Bitcoin Core's importdescriptors: public with verify, secret with reveal",
    )
    parser.add_argument("--testnet", action="store_true", help="make --core print the test networks' keys")
    parser.add_argument(
        "--last-index",
        type=count,
        metavar="N",
        help=f"end every range of --core at N (default: {LAST_BITCOIN_CUSTOMER} for customers' addresses, and"
        f" {LAST_BITCOIN_INDEX} for the others)",
    )
    parser.add_argument(
        "--passwords",
        type=Path,
        help="a file with one password per line, in the same order as the backup files",
    )
    options = parser.parse_args(arguments)
    try:
        paths = {path: public.parse_path(path) for path in options.path}
        require(options.search is None or bool(options.find), "--search", "needs --find")
        require(options.core or not options.testnet, "--testnet", "needs --core")
        require(options.core or options.last_index is None, "--last-index", "needs --core")
        require((options.last_index or 0) <= LAST_BITCOIN_CUSTOMER, "--last-index", "must be below 1000000")
        for address in options.find:
            match_accounts(address)
        lines = read_passwords(options.passwords, len(options.files)) if options.passwords else []
    except (OSError, Fault) as error:
        parser.error(str(error))
    if not hasattr(hashlib, "scrypt"):
        parser.error("this Python has no scrypt (the one in macOS lacks it): install Python from python.org")
    # getpass prints its own notice that the input may be echoed, so the warning is redundant.
    warnings.simplefilter("ignore", GetPassWarning)
    passwords = {str(path): line for path, line in zip(options.files, lines)}

    backups, faults = read_backups(options.files)
    try:
        best, unused = check_files(backups)
        for fault in (*faults, *unused):
            print(f"BAD     {fault}")
        if best.missing:
            print(f"FAILED  {best}: not enough shares; add the backups of {best.missing} more of its holders")
            return 1
        incomplete, not_found = 0, set(options.find)
        for quorum, _ in best_share_sets(backups):
            if quorum.missing:
                incomplete += 1
                continue
            for backup in quorum.files:
                unlock_backup(backup, passwords)
            keys = recover_keys(quorum)
            names = ", ".join(backup.name for backup in quorum.files)
            print(f"ok      {names} recover the private keys of {quorum}:")
            for key in keys:
                print(f"        {key.curve:<9} {key.extended.text()}")
            if options.act == "reveal":
                print_paths(keys, paths)
            not_found -= print_addresses(keys, quorum.share, options)
        if incomplete:
            print(
                f"note    vaults or wallets that these files have too few shares to recover: {incomplete:,}"
            )
        for backup in backups:
            if backup.is_unlocked:
                backup.authenticate_other_parts()
        require(not not_found, ", ".join(sorted(not_found)), "not found: check it, or raise --search")
    except Fault as fault:
        print(f"FAILED  {fault}")
        return 1
    return 1 if faults or unused else 0


if __name__ == "__main__":
    sys.exit(public.in_words(main))

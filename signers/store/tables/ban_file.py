"""A small preallocated file in which a ban can be recorded even if the disk is full (R31).

Its blocks are allocated when it is created and then overwritten in place, so a later write needs no free
space. That does not hold on copy-on-write file systems (btrfs, ZFS).
"""

import os
from pathlib import Path

from mpc.encoding import HASH_SIZE
from signers.errors import NodeError
from signers.input_files import exists
from signers.platforms import files
from signers.store.engine.database import STORAGE_FAILED

Ban = tuple[bytes, int]

_NAME = "bans.reserve"
# A disk writes a sector of 512 bytes atomically, and no slot spans two sectors.
_SLOT, _SLOTS = 64, 64
_EMPTY = bytes(_SLOT)


class BanFile:
    """The bans that are not in the database yet. `NodeDatabase.exclusive_transaction` lets only one process
    write at a time.
    """

    def __init__(self, folder: Path) -> None:
        self._path = folder / _NAME

    def prepare(self) -> None:
        """Create the file at full size. Raises NodeError storage_failed, as no ban is safe without it."""
        try:
            if self._path.exists() and self._path.stat().st_size == _SLOT * _SLOTS:
                return
            self._write_at(0, bytes(_SLOT * _SLOTS))
        except OSError as error:
            raise NodeError(
                STORAGE_FAILED, f"cannot write {_NAME} in the node's folder: {error.strerror}"
            ) from None

    def all(self) -> frozenset[Ban]:
        return frozenset(_decode_slot(slot) for slot in self._slots() if slot != _EMPTY)

    def add(self, ban: Ban) -> bool:
        """Write a ban to a free slot. Return True once it is on the disk, or False if the write failed."""
        slots = self._slots()
        taken = _encode_slot(ban) in slots
        return taken or (_EMPTY in slots and self._write(slots.index(_EMPTY), _encode_slot(ban)))

    def drop(self, ban: Ban) -> None:
        """Free the slot of a ban that is now in the database."""
        slots = self._slots()
        if _encode_slot(ban) in slots:
            self._write(slots.index(_encode_slot(ban)), _EMPTY)

    def _slots(self) -> list[bytes]:
        data = self._path.read_bytes() if exists(self._path) else b""
        return [data[at : at + _SLOT] for at in range(0, len(data) - _SLOT + 1, _SLOT)]

    def _write(self, number: int, slot: bytes) -> bool:
        try:
            self._write_at(number * _SLOT, slot)
        except OSError:
            return False
        return True

    def _write_at(self, offset: int, data: bytes) -> None:
        descriptor = files.open_private(self._path)
        try:
            os.lseek(descriptor, offset, os.SEEK_SET)
            os.write(descriptor, data)
            files.sync(descriptor)
        finally:
            os.close(descriptor)


def _encode_slot(ban: Ban) -> bytes:
    certificate_hash, peer = ban
    # The leading 1 makes a used slot differ from an empty one, whatever it holds.
    return (b"\x01" + peer.to_bytes(2, "big") + certificate_hash).ljust(_SLOT, b"\0")


def _decode_slot(slot: bytes) -> Ban:
    return slot[3 : 3 + HASH_SIZE], int.from_bytes(slot[1:3], "big")

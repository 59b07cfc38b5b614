"""Parser and serializer for Solana messages, the signed part of a transaction.

It supports the legacy format, version 0, and version 1 of SIMD-0385.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from chains.byte_reader import ByteReader
from chains.decoders.effects import DecodeError
from mpc.signing import Signature

_KEY, _SIGNATURE = 32, 64
_LEGACY, _VERSION_0, VERSION_1 = b"", b"\x80", b"\x81"
# The maximum size of a transaction. No readable text fits as a message, because its first byte would demand
# too many signatures.
_MAX_TRANSACTION, _MAX_TRANSACTION_1 = 1232, 4096
# The limits of version 1: for signatures, and for accounts and instructions.
_MAX_SIGNERS, _MAX_PARTS = 12, 64
# Each bit of the mask announces four bytes of settings. The first two bits together announce the priority
# fee.
_SETTINGS, _PRIORITY = 0b11111, 0b11


@dataclass(frozen=True)
class Instruction:
    """An instruction. `program` and `accounts` are positions in the message's list of accounts."""

    program: int
    accounts: bytes
    data: bytes


@dataclass(frozen=True)
class SolanaMessageFormat:
    """The fields of a Solana message.

    `signers` is the number of accounts that sign, and the first of them pays the fee. `read_only` holds the
    numbers of read-only signers and of other read-only accounts. `lookups` holds address lookup tables, each
    with the positions of its writable and its read-only accounts. In version 1, `mask` tells which settings
    are present and `settings` holds their values.
    """

    version: bytes
    signers: int
    read_only: bytes
    accounts: tuple[bytes, ...]
    blockhash: bytes
    instructions: tuple[Instruction, ...]
    lookups: tuple[tuple[bytes, bytes, bytes], ...] = ()
    mask: int = 0
    settings: bytes = b""

    @classmethod
    def parse(cls, message: bytes) -> Self:
        """Parse a message. Raises `DecodeError` unless it is valid and in its canonical encoding (R34)."""
        version = message[:1] if message[:1] in (_VERSION_0, VERSION_1) else _LEGACY
        reader = _SolanaReader(message.removeprefix(version))
        signers, read_only = reader.take(1)[0], reader.take(2)
        # A version 1 transaction has no byte for the number of signatures.
        size = (version != VERSION_1) + _SIGNATURE * signers + len(message)
        if size > (_MAX_TRANSACTION_1 if version == VERSION_1 else _MAX_TRANSACTION):
            raise DecodeError("the data is larger than a Solana transaction can be")
        read = cls._parse_v1 if version == VERSION_1 else cls._parse_v0
        parsed = read(reader, version, signers, read_only)
        if parsed.encode() != message or not parsed._is_valid():
            raise DecodeError("the data is not a valid Solana message")
        return parsed

    @classmethod
    def _parse_v0(cls, reader: _SolanaReader, version: bytes, signers: int, read_only: bytes) -> Self:
        """Parse the rest of a legacy or version 0 message."""
        accounts = tuple(reader.take(_KEY) for _ in range(reader.read_compact_u16()))
        blockhash = reader.take(_KEY)
        instructions = tuple(
            Instruction(reader.take(1)[0], reader.read_var_bytes(), reader.read_var_bytes())
            for _ in range(reader.read_compact_u16())
        )
        lookups = (
            (reader.take(_KEY), reader.read_var_bytes(), reader.read_var_bytes())
            for _ in range(reader.read_compact_u16() if version else 0)
        )
        return cls(version, signers, read_only, accounts, blockhash, instructions, tuple(lookups))

    @classmethod
    def _parse_v1(cls, reader: _SolanaReader, version: bytes, signers: int, read_only: bytes) -> Self:
        mask, blockhash = int.from_bytes(reader.take(4), "little"), reader.take(_KEY)
        instructions, accounts = reader.take(2)
        keys = tuple(reader.take(_KEY) for _ in range(accounts))
        settings = reader.take(4 * mask.bit_count())
        heads = [(*reader.take(2), int.from_bytes(reader.take(2), "little")) for _ in range(instructions)]
        parts = tuple(
            Instruction(program, reader.take(account_count), reader.take(size))
            for program, account_count, size in heads
        )
        return cls(version, signers, read_only, keys, blockhash, parts, mask=mask, settings=settings)

    def encode(self) -> bytes:
        """Return the bytes that are signed."""
        head = self.version + bytes([self.signers]) + self.read_only
        if self.version == VERSION_1:
            return head + b"".join(self._encode_v1_parts())
        parts = [_encode_list(self.accounts), self.blockhash]
        parts.append(
            _encode_list(
                [
                    bytes([instruction.program])
                    + _encode_var_bytes(instruction.accounts)
                    + _encode_var_bytes(instruction.data)
                    for instruction in self.instructions
                ]
            )
        )
        if self.version:
            parts.append(
                _encode_list(
                    [
                        table + _encode_var_bytes(writable) + _encode_var_bytes(read_only)
                        for table, writable, read_only in self.lookups
                    ]
                )
            )
        return head + b"".join(parts)

    def _encode_v1_parts(self) -> Sequence[bytes]:
        return (
            self.mask.to_bytes(4, "little"),
            self.blockhash,
            bytes([len(self.instructions), len(self.accounts)]),
            *self.accounts,
            self.settings,
            *(
                bytes([instruction.program, len(instruction.accounts)])
                + len(instruction.data).to_bytes(2, "little")
                for instruction in self.instructions
            ),
            *(instruction.accounts + instruction.data for instruction in self.instructions),
        )

    def signed(self, *signatures: Signature) -> bytes | None:
        """Return the signed transaction for broadcasting, or None unless every signer has signed."""
        by_key = {each.public_key: each.signature for each in signatures}
        ordered = [by_key.get(key, b"") for key in self.accounts[: self.signers]]
        if not all(ordered):
            return None
        if self.version == VERSION_1:
            return self.encode() + b"".join(ordered)
        return _encode_list(ordered) + self.encode()

    @property
    def priority_fee(self) -> int:
        """Return the total priority fee that a version 1 message sets, in lamports."""
        return int.from_bytes(self.settings[:8], "little") if self.mask & _PRIORITY else 0

    def _is_valid(self) -> bool:
        """Return whether the counts and positions are consistent, as Solana requires before execution."""
        if self.version == VERSION_1 and not self._is_valid_v1():
            return False
        loaded = sum(len(writable) + len(read_only) for _, writable, read_only in self.lookups)
        return self.read_only[0] < self.signers <= len(self.accounts) - self.read_only[1] and all(
            0 < instruction.program < len(self.accounts)
            and max(instruction.accounts, default=0) < len(self.accounts) + loaded
            for instruction in self.instructions
        )

    def _is_valid_v1(self) -> bool:
        return (
            self.mask <= _SETTINGS
            and self.mask & _PRIORITY in (0, _PRIORITY)
            and self.signers <= _MAX_SIGNERS
            and max(len(self.accounts), len(self.instructions)) <= _MAX_PARTS
            and len(set(self.accounts)) == len(self.accounts)
        )


class _SolanaReader(ByteReader):
    def read_compact_u16(self) -> int:
        """Read a compact-u16: seven bits per byte, least significant first."""
        size = 0
        for shift in (0, 7, 14):
            byte = self.take(1)[0]
            size |= (byte & 0x7F) << shift
            if byte < 0x80:
                return size
        raise DecodeError("a length in the Solana message is invalid")

    def read_var_bytes(self) -> bytes:
        return self.take(self.read_compact_u16())


def _encode_compact_u16(size: int) -> bytes:
    return bytes([size]) if size < 0x80 else bytes([size & 0x7F | 0x80]) + _encode_compact_u16(size >> 7)


def _encode_var_bytes(data: bytes) -> bytes:
    return _encode_compact_u16(len(data)) + data


def _encode_list(parts: Sequence[bytes]) -> bytes:
    return _encode_compact_u16(len(parts)) + b"".join(parts)

"""Parser and serializer for Bitcoin transactions, with and without witnesses (BIP 144)."""

from dataclasses import dataclass, replace
from functools import cached_property

from chains.bitcoin.serialization import BitcoinReader, encode_compact_size, encode_var_bytes, u32
from chains.decoders.effects import DecodeError
from mpc.message_hash import hash_message

# The marker and flag of a transaction with witnesses. They are placed where other transactions have the input
# count.
_SEGWIT_MARKER = b"\0\1"
SEQUENCE_FINAL = 0xFFFFFFFF


@dataclass(frozen=True)
class TxInput:
    """A transaction input that spends output number `index` of the transaction `txid`.

    `txid` is in hash byte order, which is the reverse of how it is displayed.
    """

    txid: bytes
    index: int
    sequence: int = SEQUENCE_FINAL
    script: bytes = b""
    witness: tuple[bytes, ...] = ()

    @property
    def outpoint(self) -> bytes:
        return self.txid + u32(self.index)

    def encode(self) -> bytes:
        """Serialize the input without its witness."""
        return self.outpoint + encode_var_bytes(self.script) + u32(self.sequence)


@dataclass(frozen=True)
class TxOutput:
    """A transaction output. `amount` is in satoshis."""

    amount: int
    script: bytes

    @classmethod
    def read(cls, reader: BitcoinReader) -> TxOutput:
        return cls(reader.read_uint(8), reader.read_var_bytes())

    def encode(self) -> bytes:
        return self.amount.to_bytes(8, "little") + encode_var_bytes(self.script)


@dataclass(frozen=True)
class BitcoinTransaction:
    version: int
    inputs: tuple[TxInput, ...]
    outputs: tuple[TxOutput, ...]
    lock_time: int

    @classmethod
    def parse(cls, data: bytes, *, signed: bool = True) -> BitcoinTransaction:
        """Parse a transaction. Raises `DecodeError` unless it is in its canonical encoding (R34).

        With `signed=False` the transaction has no witnesses and may have no inputs (BIP 174).
        """
        reader = BitcoinReader(data)
        version = reader.read_uint(4)
        has_witnesses = signed and data.startswith(_SEGWIT_MARKER, 4)
        if has_witnesses:
            reader.take(len(_SEGWIT_MARKER))
        # An inflated count does no harm, because the first truncated entry raises an error.
        inputs = tuple(_read_input(reader) for _ in range(reader.read_compact_size()))
        outputs = tuple(TxOutput.read(reader) for _ in range(reader.read_compact_size()))
        if has_witnesses:
            inputs = tuple(replace(each, witness=read_witness(reader)) for each in inputs)
        parsed = cls(version, inputs, outputs, reader.read_uint(4))
        if parsed.encode() != data:
            raise DecodeError("the Bitcoin transaction is not encoded canonically")
        return parsed

    def encode(self) -> bytes:
        """Serialize the transaction in the network format."""
        if not any(each.witness for each in self.inputs):
            return self._encode()
        return self._encode(_SEGWIT_MARKER, b"".join(encode_witness(each.witness) for each in self.inputs))

    @cached_property
    def txid(self) -> bytes:
        """Return the transaction id in hash byte order. The id does not cover witnesses."""
        return hash_message("sha256d", self._encode())

    def without_witnesses(self) -> BitcoinTransaction:
        """Return a copy without witnesses, which has the same id."""
        return replace(self, inputs=tuple(replace(each, witness=()) for each in self.inputs))

    def _encode(self, marker: bytes = b"", witnesses: bytes = b"") -> bytes:
        inputs, outputs = (
            encode_compact_size(len(entries)) + b"".join(each.encode() for each in entries)
            for entries in (self.inputs, self.outputs)
        )
        return u32(self.version) + marker + inputs + outputs + witnesses + u32(self.lock_time)


def read_witness(reader: BitcoinReader) -> tuple[bytes, ...]:
    return tuple(reader.read_var_bytes() for _ in range(reader.read_compact_size()))


def encode_witness(items: tuple[bytes, ...]) -> bytes:
    return encode_compact_size(len(items)) + b"".join(map(encode_var_bytes, items))


def _read_input(reader: BitcoinReader) -> TxInput:
    txid, index, script = reader.take(32), reader.read_uint(4), reader.read_var_bytes()
    return TxInput(txid, index, reader.read_uint(4), script)

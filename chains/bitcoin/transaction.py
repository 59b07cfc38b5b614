"""Parser and serializer for Bitcoin transactions, with and without witnesses (BIP 144)."""

from dataclasses import dataclass, replace
from functools import cached_property

from chains.bitcoin.serialization import Reader, size, sized, u32
from chains.decoders.effects import Unreadable
from mpc.message_hash import hash_message

# The marker and flag of a transaction with witnesses. They are placed where other transactions have the input
# count.
_WITH_WITNESSES = b"\0\1"
NO_SEQUENCE = 0xFFFFFFFF


@dataclass(frozen=True)
class Input:
    """A transaction input that spends output number `index` of the transaction `txid`.

    `txid` is in hash byte order, which is the reverse of how it is displayed.
    """

    txid: bytes
    index: int
    sequence: int = NO_SEQUENCE
    script: bytes = b""
    witness: tuple[bytes, ...] = ()

    @property
    def outpoint(self) -> bytes:
        return self.txid + u32(self.index)

    def encode(self) -> bytes:
        """Serialize the input without its witness."""
        return self.outpoint + sized(self.script) + u32(self.sequence)


@dataclass(frozen=True)
class Output:
    """A transaction output. `amount` is in satoshis."""

    amount: int
    script: bytes

    @classmethod
    def read(cls, reader: Reader) -> "Output":
        return cls(reader.number(8), reader.sized())

    def encode(self) -> bytes:
        return self.amount.to_bytes(8, "little") + sized(self.script)


@dataclass(frozen=True)
class Transaction:
    version: int
    inputs: tuple[Input, ...]
    outputs: tuple[Output, ...]
    lock_time: int

    @classmethod
    def parse(cls, data: bytes, *, signed: bool = True) -> "Transaction":
        """Parse a transaction. Raises `Unreadable` unless it is in its canonical encoding (R34).

        With `signed=False` the transaction has no witnesses and may have no inputs (BIP 174).
        """
        reader = Reader(data)
        version = reader.number(4)
        has_witnesses = signed and data.startswith(_WITH_WITNESSES, 4)
        if has_witnesses:
            reader.take(len(_WITH_WITNESSES))
        # An inflated count does no harm, because the first truncated entry raises an error.
        inputs = tuple(_input(reader) for _ in range(reader.size()))
        outputs = tuple(Output.read(reader) for _ in range(reader.size()))
        if has_witnesses:
            inputs = tuple(replace(each, witness=read_witness(reader)) for each in inputs)
        parsed = cls(version, inputs, outputs, reader.number(4))
        if parsed.encode() != data:
            raise Unreadable("a transaction in another form than Bitcoin's")
        return parsed

    def encode(self) -> bytes:
        """Serialize the transaction in the network format."""
        if not any(each.witness for each in self.inputs):
            return self._encode()
        return self._encode(_WITH_WITNESSES, b"".join(encode_witness(each.witness) for each in self.inputs))

    @cached_property
    def txid(self) -> bytes:
        """Return the transaction id in hash byte order. The id does not cover witnesses."""
        return hash_message("sha256d", self._encode())

    def bare(self) -> "Transaction":
        """Return a copy without witnesses, which has the same id."""
        return replace(self, inputs=tuple(replace(each, witness=()) for each in self.inputs))

    def _encode(self, marker: bytes = b"", witnesses: bytes = b"") -> bytes:
        inputs, outputs = (
            size(len(entries)) + b"".join(each.encode() for each in entries)
            for entries in (self.inputs, self.outputs)
        )
        return u32(self.version) + marker + inputs + outputs + witnesses + u32(self.lock_time)


def read_witness(reader: Reader) -> tuple[bytes, ...]:
    return tuple(reader.sized() for _ in range(reader.size()))


def encode_witness(items: tuple[bytes, ...]) -> bytes:
    return size(len(items)) + b"".join(map(sized, items))


def _input(reader: Reader) -> Input:
    txid, index, script = reader.take(32), reader.number(4), reader.sized()
    return Input(txid, index, reader.number(4), script)

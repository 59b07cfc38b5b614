"""Parser and serializer for PSBT version 0 (BIP 174, with BIP 371 for Taproot) and version 2 (BIP 370)."""

import re
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from chains.bitcoin.serialization import Reader, sized, u32
from chains.bitcoin.transaction import NO_SEQUENCE, Input, Output, Transaction, encode_witness, read_witness
from chains.decoders.effects import Unreadable

MAGIC = b"psbt\xff"
# One key-value map of a PSBT: the global map, an input or an output. The first byte of a key is the field
# type.
Fields = Mapping[bytes, bytes]
Path = tuple[int, ...]

_UNSIGNED, _TX_VERSION, _FALLBACK_LOCK_TIME = b"\0", b"\2", b"\3"
_INPUTS, _OUTPUTS, _MODIFIABLE, _VERSION = b"\4", b"\5", b"\6", b"\xfb"
# Field types of an input.
PREVIOUS, SPENT, SIGNATURE, _SIGHASH = b"\0", b"\1", b"\2", b"\3"
REDEEM_SCRIPT, WITNESS_SCRIPT, FINAL_SCRIPT, FINAL_WITNESS = b"\4", b"\5", b"\7", b"\x08"
_TXID, _INDEX, _SEQUENCE, _AFTER_TIME, _AFTER_HEIGHT = b"\x0e", b"\x0f", b"\x10", b"\x11", b"\x12"
TAPROOT_SIGNATURE, _TAPROOT_SCRIPT_SIGNATURE = b"\x13", b"\x14"
# Field types of an output.
_AMOUNT, _SCRIPT = b"\3", b"\4"
# The field types that hold the derivation path of a key: first for ECDSA, then for Taproot.
INPUT_KEYS, OUTPUT_KEYS = (b"\x06", b"\x16"), (b"\x02", b"\x07")

_LOCK_TIMES = 500_000_000  # A smaller lock time is a block height.
# A serialized Taproot output: the amount, the script's length, the witness version and the key's length.
_TAPROOT = re.compile(rb".{8}\x22\x51\x20", re.DOTALL)
_KEYS = (33, 65)
_ANY = range(2**32)


class _Form(NamedTuple):
    """The validation rules for one type of PSBT field.

    `keys` and `values` are the allowed sizes in bytes, without the type byte. `version` is the only PSBT
    version that has the field, and `_Form.needed` tells whether that version requires it. `read` raises
    `Unreadable` for a malformed value.
    """

    keys: Container[int] = (0,)
    values: Container[int] = _ANY
    version: int | None = None
    needed: bool = False
    read: Callable[[bytes], object] | None = None


def _path(value: bytes) -> Path:
    """Parse the path in a key origin. The fingerprint is ignored, because wallets write any value."""
    steps = value[4:]
    if len(value) < 4 or len(steps) % 4:
        raise Unreadable("a path that is cut off")
    return tuple(_number(steps[at : at + 4]) for at in range(0, len(steps), 4))


def _taproot_path(value: bytes) -> Path:
    reader = Reader(value)
    # Skip the hashes of the script leaves that contain the key. A key-path key has none.
    reader.take(32 * reader.size())
    return _path(reader.rest())


def _whole(read: Callable[[Reader], object]) -> Callable[[bytes], None]:
    """Return a check that parses a value with `read` and rejects trailing bytes."""

    def check(value: bytes) -> None:
        reader = Reader(value)
        read(reader)
        if reader.rest():
            raise Unreadable("a field with more behind its end")

    return check


def _lock(allowed: range) -> Callable[[bytes], None]:
    """Return a check that a required lock time lies in the range `allowed`."""

    def check(value: bytes) -> None:
        if _number(value) not in allowed:
            raise Unreadable("a height as a time, or a time as a height")

    return check


_KEY_PATH = _Form(_KEYS, read=_path)
_TAPROOT_PATH = _Form((32,), read=_taproot_path)
_GLOBAL: Mapping[bytes, _Form] = {
    _UNSIGNED: _Form(version=0, needed=True),
    b"\x01": _Form((78,), read=_path),
    _TX_VERSION: _Form(values=(4,), version=2, needed=True),
    _FALLBACK_LOCK_TIME: _Form(values=(4,), version=2),
    _INPUTS: _Form(version=2, needed=True, read=_whole(Reader.size)),
    _OUTPUTS: _Form(version=2, needed=True, read=_whole(Reader.size)),
    _MODIFIABLE: _Form(values=(1,), version=2),
    _VERSION: _Form(values=(4,)),
}
_INPUT: Mapping[bytes, _Form] = {
    PREVIOUS: _Form(read=Transaction.parse),
    SPENT: _Form(read=_whole(Output.read)),
    SIGNATURE: _Form(_KEYS),
    _SIGHASH: _Form(values=(4,)),
    REDEEM_SCRIPT: _Form(),
    WITNESS_SCRIPT: _Form(),
    b"\x06": _KEY_PATH,
    FINAL_SCRIPT: _Form(),
    FINAL_WITNESS: _Form(read=_whole(read_witness)),
    _TXID: _Form(values=(32,), version=2, needed=True),
    _INDEX: _Form(values=(4,), version=2, needed=True),
    _SEQUENCE: _Form(values=(4,), version=2),
    _AFTER_TIME: _Form(values=(4,), version=2, read=_lock(range(_LOCK_TIMES, 2**32))),
    _AFTER_HEIGHT: _Form(values=(4,), version=2, read=_lock(range(1, _LOCK_TIMES))),
    TAPROOT_SIGNATURE: _Form(values=(64, 65)),
    _TAPROOT_SCRIPT_SIGNATURE: _Form((64,), (64, 65)),
    # The control block of BIP 341, which locates a script in a tree of at most 128 levels.
    b"\x15": _Form(range(33, 33 + 32 * 128 + 1, 32)),
    b"\x16": _TAPROOT_PATH,
    b"\x17": _Form(values=(32,)),
    b"\x18": _Form(values=(32,)),
}
_UNTIL_FINAL = {
    each for each, form in _INPUT.items() if form.version is None and each not in (PREVIOUS, SPENT)
}
_OUTPUT: Mapping[bytes, _Form] = {
    b"\x00": _Form(),
    b"\x01": _Form(),
    b"\x02": _KEY_PATH,
    _AMOUNT: _Form(values=(8,), version=2, needed=True),
    _SCRIPT: _Form(version=2, needed=True),
    b"\x05": _Form(values=(32,)),
    b"\x06": _Form(),
    b"\x07": _TAPROOT_PATH,
}


@dataclass(frozen=True)
class Psbt:
    """A parsed PSBT. `common` is its global map, and `transaction` is the unsigned transaction."""

    version: int
    common: Fields
    inputs: tuple[Fields, ...]
    outputs: tuple[Fields, ...]
    transaction: Transaction

    @classmethod
    def parse(cls, data: bytes) -> "Psbt":
        """Parse a binary PSBT. Raises `Unreadable` for anything that the BIPs declare invalid."""
        reader = Reader(data)
        if reader.take(len(MAGIC)) != MAGIC:
            raise Unreadable("no PSBT")
        common = _fields(reader)
        version = _number(common.get(_VERSION, b""))
        if version not in (0, 2):
            raise Unreadable(f"a PSBT of version {version}")
        _check(common, _GLOBAL, version)
        unsigned = Transaction.parse(common[_UNSIGNED], signed=False) if version == 0 else None
        if unsigned and any(each.script for each in unsigned.inputs):
            raise Unreadable("a PSBT whose transaction has signatures already")
        counts = (
            (len(unsigned.inputs), len(unsigned.outputs))
            if unsigned
            else (Reader(common[_INPUTS]).size(), Reader(common[_OUTPUTS]).size())
        )
        # Each map takes at least one byte, so an inflated count runs into the end of the data.
        inputs, outputs = (
            tuple(_checked(reader, specs, version) for _ in range(count))
            for count, specs in zip(counts, (_INPUT, _OUTPUT), strict=True)
        )
        parsed = cls(version, common, inputs, outputs, unsigned or _transaction(common, inputs, outputs))
        if reader.rest():
            raise Unreadable("a PSBT with more behind its end")
        return parsed

    def encode(self) -> bytes:
        parts = (self.common, *self.inputs, *self.outputs)
        return MAGIC + b"".join(
            b"".join(sized(key) + sized(value) for key, value in each.items()) + b"\0" for each in parts
        )

    def signed(self, inputs: Iterable[Fields]) -> "Psbt":
        """Return a copy with the signed `inputs`, to which no inputs or outputs may be added.

        The modifiable flags are cleared as BIP 370 requires of the Signer role.
        """
        common = dict(self.common)
        if _MODIFIABLE in common:
            common[_MODIFIABLE] = bytes([common[_MODIFIABLE][0] & ~3])
        return replace(self, common=common, inputs=tuple(inputs))

    def paying(self, outputs: Iterable[tuple[Output, Fields]]) -> "Psbt":
        """Return an unsigned copy with the same inputs and new `outputs`.

        The copy has version 0, which every wallet can read.
        """
        new_outputs, maps = zip(*outputs, strict=True)
        transaction = replace(self.transaction, outputs=new_outputs)
        common = {_UNSIGNED: transaction.encode(), **_unsigned(self.common, _GLOBAL)}
        inputs = tuple(_unsigned(each, _INPUT) for each in self.inputs)
        return Psbt(0, common, inputs, tuple(_unsigned(each, _OUTPUT) for each in maps), transaction)

    def lean(self) -> "Psbt":
        """Return a copy without large data that proves nothing.

        The witnesses of previous transactions are removed. If all inputs are Taproot inputs, the previous
        transactions are removed entirely, because Taproot signatures commit to all amounts.
        """
        spent = [each.get(SPENT, b"") for each in self.inputs]
        needed = not all(_TAPROOT.match(each) for each in spent)
        return replace(self, inputs=tuple(_lean(each, needed) for each in self.inputs))


def paths(fields: Fields, field_types: tuple[bytes, bytes]) -> set[Path]:
    """Return the derivation paths that an input or output claims for its keys.

    `field_types` is `INPUT_KEYS` or `OUTPUT_KEYS`.
    """
    return {
        _path(value) if key[:1] == field_types[0] else _taproot_path(value)
        for key, value in fields.items()
        if key[:1] in field_types
    }


def is_final(fields: Fields) -> bool:
    """Return whether an input is finalized, which means that it has its final script or witness."""
    return FINAL_SCRIPT in fields or FINAL_WITNESS in fields


def as_output(fields: Fields) -> Fields:
    """Convert the key origin fields of an input to those of an output with the same script."""
    names = dict(zip(INPUT_KEYS, OUTPUT_KEYS, strict=True))
    return {names[key[:1]] + key[1:]: value for key, value in fields.items() if key[:1] in names}


def _unsigned(fields: Fields, specs: Mapping[bytes, _Form]) -> Fields:
    """Return a map without signatures and without the fields that only one PSBT version has."""
    left_out = {each for each, spec in specs.items() if spec.version is not None} | {_VERSION}
    if specs is _INPUT:
        left_out |= {SIGNATURE, FINAL_SCRIPT, FINAL_WITNESS, TAPROOT_SIGNATURE, _TAPROOT_SCRIPT_SIGNATURE}
    return {key: value for key, value in fields.items() if key[:1] not in left_out}


def _lean(fields: Fields, keep_previous: bool) -> Fields:
    if PREVIOUS not in fields:
        return fields
    if not keep_previous:
        return {key: value for key, value in fields.items() if key != PREVIOUS}
    return {**fields, PREVIOUS: Transaction.parse(fields[PREVIOUS]).bare().encode()}


def sighash(fields: Fields) -> int:
    """Return the sighash type that an input requests, or 0 if it requests none."""
    return _number(fields.get(_SIGHASH, b""))


def final(fields: Fields, script: bytes, witness: tuple[bytes, ...]) -> Fields:
    """Return an input with its final script and witness, and without the intermediate fields.

    This is the Input Finalizer role of BIP 174.
    """
    finalized = {key: value for key, value in fields.items() if key[:1] not in _UNTIL_FINAL}
    # The field is written even if it is empty. Without it, Electrum waits for more signatures.
    finalized[FINAL_SCRIPT] = script
    if witness:
        finalized[FINAL_WITNESS] = encode_witness(witness)
    return finalized


def _fields(reader: Reader) -> dict[bytes, bytes]:
    fields: dict[bytes, bytes] = {}
    while key := reader.sized():
        if key in fields:
            raise Unreadable("a PSBT with a field twice")
        fields[key] = reader.sized()
    return fields


def _checked(reader: Reader, specs: Mapping[bytes, _Form], version: int) -> Fields:
    fields = _fields(reader)
    _check(fields, specs, version)
    return fields


def _check(fields: Fields, specs: Mapping[bytes, _Form], version: int) -> None:
    """Validate the fields of a map against `specs`. Unknown field types are accepted (BIP 174)."""
    for key, value in fields.items():
        spec = specs.get(key[:1])
        if spec is None:
            continue
        if (
            len(key) - 1 not in spec.keys
            or len(value) not in spec.values
            or spec.version not in (None, version)
        ):
            raise Unreadable(f"a PSBT with a field {key[:1].hex()} that does not belong there")
        if spec.read:
            spec.read(value)
    for type, spec in specs.items():
        if spec.needed and spec.version == version and type not in fields:
            raise Unreadable(f"a PSBT without its field {type.hex()}")


def _number(value: bytes) -> int:
    return int.from_bytes(value, "little")


def _transaction(common: Fields, inputs: tuple[Fields, ...], outputs: tuple[Fields, ...]) -> Transaction:
    """Assemble the unsigned transaction of a version 2 PSBT from its separate fields."""
    return Transaction(
        _number(common[_TX_VERSION]),
        tuple(
            Input(each[_TXID], _number(each[_INDEX]), _number(each.get(_SEQUENCE, u32(NO_SEQUENCE))))
            for each in inputs
        ),
        tuple(Output(_number(each[_AMOUNT]), each[_SCRIPT]) for each in outputs),
        _lock_time(common, inputs),
    )


def _lock_time(common: Fields, inputs: tuple[Fields, ...]) -> int:
    """Return the lock time according to BIP 370, "Determining Lock Time".

    It is the latest lock time of the kind that all inputs support. Heights are preferred to times.
    """
    bound = [each for each in inputs if _AFTER_HEIGHT in each or _AFTER_TIME in each]
    if not bound:
        return _number(common.get(_FALLBACK_LOCK_TIME, b""))
    for kind in (_AFTER_HEIGHT, _AFTER_TIME):
        if all(kind in each for each in bound):
            return max(_number(each[kind]) for each in bound)
    raise Unreadable("a PSBT whose inputs want a height and a time")

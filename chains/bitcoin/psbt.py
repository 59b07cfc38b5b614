"""Parser and serializer for PSBT version 0 (BIP 174, with BIP 371 for Taproot) and version 2 (BIP 370)."""

import re
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from chains.bitcoin.serialization import BitcoinReader, encode_var_bytes, u32
from chains.bitcoin.transaction import (
    SEQUENCE_FINAL,
    BitcoinTransaction,
    TxInput,
    TxOutput,
    encode_witness,
    read_witness,
)
from chains.decoders.effects import DecodeError

MAGIC = b"psbt\xff"
# One key-value map of a PSBT: the global map, an input or an output. The first byte of a key is the field
# type.
PsbtMap = Mapping[bytes, bytes]
KeyPath = tuple[int, ...]

_UNSIGNED, _TX_VERSION, _FALLBACK_LOCK_TIME = b"\0", b"\2", b"\3"
_INPUTS, _OUTPUTS, _MODIFIABLE, _VERSION = b"\4", b"\5", b"\6", b"\xfb"
# Field types of an input.
NON_WITNESS_UTXO, WITNESS_UTXO, SIGNATURE, _SIGHASH = b"\0", b"\1", b"\2", b"\3"
REDEEM_SCRIPT, WITNESS_SCRIPT, FINAL_SCRIPT, FINAL_WITNESS = b"\4", b"\5", b"\7", b"\x08"
_TXID, _INDEX, _SEQUENCE, _AFTER_TIME, _AFTER_HEIGHT = b"\x0e", b"\x0f", b"\x10", b"\x11", b"\x12"
TAPROOT_SIGNATURE, _TAPROOT_SCRIPT_SIGNATURE = b"\x13", b"\x14"
# Field types of an output.
_AMOUNT, _SCRIPT = b"\3", b"\4"
# The field types that hold the derivation path of a key: first for ECDSA, then for Taproot.
INPUT_KEYS, OUTPUT_KEYS = (b"\x06", b"\x16"), (b"\x02", b"\x07")

LOCK_TIME_THRESHOLD = 500_000_000  # A smaller lock time is a block height.
# A serialized Taproot output: the amount, the script's length, the witness version and the key's length.
_TAPROOT = re.compile(rb".{8}\x22\x51\x20", re.DOTALL)
_PUBLIC_KEY_SIZES = (33, 65)
_ANY = range(2**32)


class _FieldSpec(NamedTuple):
    """The validation rules for one type of PSBT field.

    `keys` and `values` are the allowed sizes in bytes, without the type byte. `version` is the only PSBT
    version that has the field, and `required` tells whether that version requires it. `read` raises
    `DecodeError` for a malformed value.
    """

    keys: Container[int] = (0,)
    values: Container[int] = _ANY
    version: int | None = None
    required: bool = False
    read: Callable[[bytes], object] | None = None


def _parse_key_path(value: bytes) -> KeyPath:
    """Parse the path in a key origin. The fingerprint is ignored, because wallets write any value."""
    steps = value[4:]
    if len(value) < 4 or len(steps) % 4:
        raise DecodeError("a derivation path in the PSBT is truncated")
    return tuple(_little_endian(steps[at : at + 4]) for at in range(0, len(steps), 4))


def _parse_taproot_path(value: bytes) -> KeyPath:
    reader = BitcoinReader(value)
    # Skip the hashes of the script leaves that contain the key. A key-path key has none.
    reader.take(32 * reader.read_compact_size())
    return _parse_key_path(reader.take_rest())


def _exact_parser(read: Callable[[BitcoinReader], object]) -> Callable[[bytes], None]:
    """Return a check that parses a value with `read` and rejects trailing bytes."""

    def check(value: bytes) -> None:
        reader = BitcoinReader(value)
        read(reader)
        if reader.take_rest():
            raise DecodeError("a field of the PSBT has trailing bytes")

    return check


def _lock_time_check(allowed: range) -> Callable[[bytes], None]:
    """Return a check that a required lock time lies in the range `allowed`."""

    def check(value: bytes) -> None:
        if _little_endian(value) not in allowed:
            raise DecodeError(
                "a required lock time in the PSBT is out of range for its type (block height or time)"
            )

    return check


_KEY_PATH = _FieldSpec(_PUBLIC_KEY_SIZES, read=_parse_key_path)
_TAPROOT_PATH = _FieldSpec((32,), read=_parse_taproot_path)
_GLOBAL: Mapping[bytes, _FieldSpec] = {
    _UNSIGNED: _FieldSpec(version=0, required=True),
    b"\x01": _FieldSpec((78,), read=_parse_key_path),
    _TX_VERSION: _FieldSpec(values=(4,), version=2, required=True),
    _FALLBACK_LOCK_TIME: _FieldSpec(values=(4,), version=2),
    _INPUTS: _FieldSpec(version=2, required=True, read=_exact_parser(BitcoinReader.read_compact_size)),
    _OUTPUTS: _FieldSpec(version=2, required=True, read=_exact_parser(BitcoinReader.read_compact_size)),
    _MODIFIABLE: _FieldSpec(values=(1,), version=2),
    _VERSION: _FieldSpec(values=(4,)),
}
_INPUT: Mapping[bytes, _FieldSpec] = {
    NON_WITNESS_UTXO: _FieldSpec(read=BitcoinTransaction.parse),
    WITNESS_UTXO: _FieldSpec(read=_exact_parser(TxOutput.read)),
    SIGNATURE: _FieldSpec(_PUBLIC_KEY_SIZES),
    _SIGHASH: _FieldSpec(values=(4,)),
    REDEEM_SCRIPT: _FieldSpec(),
    WITNESS_SCRIPT: _FieldSpec(),
    b"\x06": _KEY_PATH,
    FINAL_SCRIPT: _FieldSpec(),
    FINAL_WITNESS: _FieldSpec(read=_exact_parser(read_witness)),
    _TXID: _FieldSpec(values=(32,), version=2, required=True),
    _INDEX: _FieldSpec(values=(4,), version=2, required=True),
    _SEQUENCE: _FieldSpec(values=(4,), version=2),
    _AFTER_TIME: _FieldSpec(values=(4,), version=2, read=_lock_time_check(range(LOCK_TIME_THRESHOLD, 2**32))),
    _AFTER_HEIGHT: _FieldSpec(values=(4,), version=2, read=_lock_time_check(range(1, LOCK_TIME_THRESHOLD))),
    TAPROOT_SIGNATURE: _FieldSpec(values=(64, 65)),
    _TAPROOT_SCRIPT_SIGNATURE: _FieldSpec((64,), (64, 65)),
    # The control block of BIP 341, which locates a script in a tree of at most 128 levels.
    b"\x15": _FieldSpec(range(33, 33 + 32 * 128 + 1, 32)),
    b"\x16": _TAPROOT_PATH,
    b"\x17": _FieldSpec(values=(32,)),
    b"\x18": _FieldSpec(values=(32,)),
}
_REMOVED_WHEN_FINAL = {
    field_type
    for field_type, spec in _INPUT.items()
    if spec.version is None and field_type not in (NON_WITNESS_UTXO, WITNESS_UTXO)
}
_OUTPUT: Mapping[bytes, _FieldSpec] = {
    b"\x00": _FieldSpec(),
    b"\x01": _FieldSpec(),
    b"\x02": _KEY_PATH,
    _AMOUNT: _FieldSpec(values=(8,), version=2, required=True),
    _SCRIPT: _FieldSpec(version=2, required=True),
    b"\x05": _FieldSpec(values=(32,)),
    b"\x06": _FieldSpec(),
    b"\x07": _TAPROOT_PATH,
}


@dataclass(frozen=True)
class Psbt:
    """A parsed PSBT. `common` is its global map, and `transaction` is the unsigned transaction."""

    version: int
    common: PsbtMap
    inputs: tuple[PsbtMap, ...]
    outputs: tuple[PsbtMap, ...]
    transaction: BitcoinTransaction

    @classmethod
    def parse(cls, data: bytes) -> Psbt:
        """Parse a binary PSBT. Raises `DecodeError` for anything that the BIPs declare invalid."""
        reader = BitcoinReader(data)
        if reader.take(len(MAGIC)) != MAGIC:
            raise DecodeError("the data is not a PSBT")
        common = _read_map(reader)
        version = _little_endian(common.get(_VERSION, b""))
        if version not in (0, 2):
            raise DecodeError(f"PSBT version {version} is not supported: use version 0 or 2")
        _check_map(common, _GLOBAL, version)
        unsigned = BitcoinTransaction.parse(common[_UNSIGNED], signed=False) if version == 0 else None
        if unsigned and any(each.script for each in unsigned.inputs):
            raise DecodeError("the unsigned transaction in the PSBT already contains signatures")
        counts = (
            (len(unsigned.inputs), len(unsigned.outputs))
            if unsigned
            else (
                BitcoinReader(common[_INPUTS]).read_compact_size(),
                BitcoinReader(common[_OUTPUTS]).read_compact_size(),
            )
        )
        # Each map takes at least one byte, so an inflated count runs into the end of the data.
        inputs, outputs = (
            tuple(_read_checked_map(reader, specs, version) for _ in range(count))
            for count, specs in zip(counts, (_INPUT, _OUTPUT), strict=True)
        )
        parsed = cls(
            version, common, inputs, outputs, unsigned or _build_v2_transaction(common, inputs, outputs)
        )
        if reader.take_rest():
            raise DecodeError("the PSBT has trailing bytes")
        return parsed

    @classmethod
    def create(
        cls, transaction: BitcoinTransaction, inputs: Iterable[PsbtMap], outputs: Iterable[PsbtMap]
    ) -> Psbt:
        """Return the PSBT of version 0 for an unsigned transaction."""
        return cls(0, {_UNSIGNED: transaction.encode()}, tuple(inputs), tuple(outputs), transaction)

    def encode(self) -> bytes:
        parts = (self.common, *self.inputs, *self.outputs)
        return MAGIC + b"".join(
            b"".join(encode_var_bytes(key) + encode_var_bytes(value) for key, value in fields.items()) + b"\0"
            for fields in parts
        )

    def with_signed_inputs(self, inputs: Iterable[PsbtMap]) -> Psbt:
        """Return a copy with the signed `inputs`, to which no inputs or outputs may be added.

        The modifiable flags are cleared as BIP 370 requires of the Signer role.
        """
        common = dict(self.common)
        if _MODIFIABLE in common:
            common[_MODIFIABLE] = bytes([common[_MODIFIABLE][0] & ~3])
        return replace(self, common=common, inputs=tuple(inputs))

    def with_outputs(self, outputs: Iterable[tuple[TxOutput, PsbtMap]]) -> Psbt:
        """Return an unsigned copy with the same inputs and new `outputs`.

        The copy has version 0, which every wallet can read.
        """
        new_outputs, maps = zip(*outputs, strict=True)
        transaction = replace(self.transaction, outputs=new_outputs)
        common = {_UNSIGNED: transaction.encode(), **_strip_signatures(self.common, _GLOBAL)}
        inputs = tuple(_strip_signatures(fields, _INPUT) for fields in self.inputs)
        return Psbt(
            0, common, inputs, tuple(_strip_signatures(fields, _OUTPUT) for fields in maps), transaction
        )

    def minimized(self) -> Psbt:
        """Return a copy without large data that proves nothing.

        The witnesses of previous transactions are removed. If all inputs are Taproot inputs, the previous
        transactions are removed entirely, because Taproot signatures commit to all amounts.
        """
        spent = [each.get(WITNESS_UTXO, b"") for each in self.inputs]
        needed = not all(_TAPROOT.match(each) for each in spent)
        return replace(self, inputs=tuple(_minimize_input(each, needed) for each in self.inputs))


def key_paths(fields: PsbtMap, field_types: tuple[bytes, bytes]) -> set[KeyPath]:
    """Return the derivation paths that an input or output claims for its keys.

    `field_types` is `INPUT_KEYS` or `OUTPUT_KEYS`.
    """
    return {
        _parse_key_path(value) if key[:1] == field_types[0] else _parse_taproot_path(value)
        for key, value in fields.items()
        if key[:1] in field_types
    }


def is_final(fields: PsbtMap) -> bool:
    """Return whether an input is finalized, which means that it has its final script or witness."""
    return FINAL_SCRIPT in fields or FINAL_WITNESS in fields


def key_origins_for_output(fields: PsbtMap) -> PsbtMap:
    """Convert the key origin fields of an input to those of an output with the same script."""
    names = dict(zip(INPUT_KEYS, OUTPUT_KEYS, strict=True))
    return {names[key[:1]] + key[1:]: value for key, value in fields.items() if key[:1] in names}


def _strip_signatures(fields: PsbtMap, specs: Mapping[bytes, _FieldSpec]) -> PsbtMap:
    """Return a map without signatures and without the fields that only one PSBT version has."""
    left_out = {each for each, spec in specs.items() if spec.version is not None} | {_VERSION}
    if specs is _INPUT:
        left_out |= {SIGNATURE, FINAL_SCRIPT, FINAL_WITNESS, TAPROOT_SIGNATURE, _TAPROOT_SCRIPT_SIGNATURE}
    return {key: value for key, value in fields.items() if key[:1] not in left_out}


def _minimize_input(fields: PsbtMap, keep_previous: bool) -> PsbtMap:
    """Return an input without its previous transaction, or with only the witnesses removed from it."""
    if NON_WITNESS_UTXO not in fields:
        return fields
    if not keep_previous:
        return {key: value for key, value in fields.items() if key != NON_WITNESS_UTXO}
    return {
        **fields,
        NON_WITNESS_UTXO: BitcoinTransaction.parse(fields[NON_WITNESS_UTXO]).without_witnesses().encode(),
    }


def sighash_type(fields: PsbtMap) -> int:
    """Return the sighash type that an input requests, or 0 if it requests none."""
    return _little_endian(fields.get(_SIGHASH, b""))


def finalized_input(fields: PsbtMap, script: bytes, witness: tuple[bytes, ...]) -> PsbtMap:
    """Return an input with its final script and witness, and without the intermediate fields.

    This is the Input Finalizer role of BIP 174.
    """
    finalized = {key: value for key, value in fields.items() if key[:1] not in _REMOVED_WHEN_FINAL}
    # The field is written even if it is empty. Without it, Electrum waits for more signatures.
    finalized[FINAL_SCRIPT] = script
    if witness:
        finalized[FINAL_WITNESS] = encode_witness(witness)
    return finalized


def _read_map(reader: BitcoinReader) -> dict[bytes, bytes]:
    fields: dict[bytes, bytes] = {}
    while key := reader.read_var_bytes():
        if key in fields:
            raise DecodeError("the PSBT contains the same field twice")
        fields[key] = reader.read_var_bytes()
    return fields


def _read_checked_map(reader: BitcoinReader, specs: Mapping[bytes, _FieldSpec], version: int) -> PsbtMap:
    fields = _read_map(reader)
    _check_map(fields, specs, version)
    return fields


def _check_map(fields: PsbtMap, specs: Mapping[bytes, _FieldSpec], version: int) -> None:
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
            raise DecodeError(
                f"field {key[:1].hex()} of the PSBT has the wrong size or is not allowed in this PSBT version"
            )
        if spec.read:
            spec.read(value)
    for type, spec in specs.items():
        if spec.required and spec.version == version and type not in fields:
            raise DecodeError(f"the PSBT lacks the required field {type.hex()}")


def _little_endian(value: bytes) -> int:
    return int.from_bytes(value, "little")


def _build_v2_transaction(
    common: PsbtMap, inputs: tuple[PsbtMap, ...], outputs: tuple[PsbtMap, ...]
) -> BitcoinTransaction:
    """Assemble the unsigned transaction of a version 2 PSBT from its separate fields."""
    return BitcoinTransaction(
        _little_endian(common[_TX_VERSION]),
        tuple(
            TxInput(
                fields[_TXID],
                _little_endian(fields[_INDEX]),
                _little_endian(fields.get(_SEQUENCE, u32(SEQUENCE_FINAL))),
            )
            for fields in inputs
        ),
        tuple(TxOutput(_little_endian(fields[_AMOUNT]), fields[_SCRIPT]) for fields in outputs),
        _determine_lock_time(common, inputs),
    )


def _determine_lock_time(common: PsbtMap, inputs: tuple[PsbtMap, ...]) -> int:
    """Return the lock time according to BIP 370, "Determining Lock Time".

    It is the latest lock time of the kind that all inputs support. Heights are preferred to times.
    """
    constrained = [fields for fields in inputs if _AFTER_HEIGHT in fields or _AFTER_TIME in fields]
    if not constrained:
        return _little_endian(common.get(_FALLBACK_LOCK_TIME, b""))
    for kind in (_AFTER_HEIGHT, _AFTER_TIME):
        if all(kind in fields for fields in constrained):
            return max(_little_endian(fields[kind]) for fields in constrained)
    raise DecodeError("the inputs of the PSBT require both a block height and a time as the lock time")

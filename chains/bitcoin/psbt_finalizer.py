"""The PSBT Finalizer and Extractor roles of BIP 174: add signatures and build the signed transaction."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from chains.bitcoin import psbt, script
from chains.bitcoin.key_finder import P2PKH, P2SH_P2WPKH, P2TR, Key, Kind
from chains.bitcoin.psbt import Fields, Psbt
from chains.bitcoin.serialization import Reader, sized
from chains.bitcoin.sighash import ALL, DEFAULT
from chains.bitcoin.transaction import Transaction, read_witness


def finish(
    unsigned: Psbt, keys: Sequence[Key | None], signatures: Mapping[int, bytes]
) -> tuple[Psbt, Transaction | None]:
    """Add signatures to a PSBT, and return the new PSBT and the transaction that is ready to broadcast.

    The transaction is None while any input lacks a signature. `keys` has the vault's key for each input, or
    None for a foreign input. `signatures` maps input indexes to 64-byte signatures.
    """
    signed = [dict(fields) for fields in unsigned.inputs]
    for index, signature in signatures.items():
        key = keys[index]
        if key is not None:
            signed[index] |= _signature(key, signature, psbt.sighash(signed[index]))
    final = [_final(key, fields) for key, fields in zip(keys, signed, strict=True)]
    complete = [each for each in final if each is not None]
    if len(complete) < len(final):
        return unsigned.signed(signed), None
    inputs = (
        replace(
            spending,
            script=fields.get(psbt.FINAL_SCRIPT, b""),
            witness=read_witness(Reader(fields.get(psbt.FINAL_WITNESS, b"\0"))),
        )
        for spending, fields in zip(unsigned.transaction.inputs, complete, strict=True)
    )
    return unsigned.signed(complete), replace(unsigned.transaction, inputs=tuple(inputs))


def lacking(keys: Sequence[Key | None], inputs: Sequence[Fields]) -> set[Kind]:
    """Return the script types of the vault's inputs that still lack a signature.

    `keys` has the vault's key for each input, or None for a foreign input, which is ignored.
    """
    return {key.kind for key, fields in zip(keys, inputs, strict=True) if key and _final(key, fields) is None}


def _signature(key: Key, signature: bytes, sighash_type: int) -> Fields:
    """Return the PSBT input field that carries a 64-byte signature in Bitcoin's encoding."""
    if key.kind == P2TR:
        return {psbt.TAPROOT_SIGNATURE: signature if sighash_type == DEFAULT else signature + bytes([ALL])}
    r, s = (int.from_bytes(half) for half in (signature[:32], signature[32:]))
    return {psbt.SIGNATURE + key.public: encode_dss_signature(r, s) + bytes([ALL])}


def _final(key: Key | None, fields: Fields) -> Fields | None:
    """Return the finalized input, or None if its signature is still missing."""
    if psbt.is_final(fields):
        return fields
    if key is None:
        return None
    signature = fields.get(psbt.TAPROOT_SIGNATURE if key.kind == P2TR else psbt.SIGNATURE + key.public)
    if signature is None:
        return None
    if key.kind == P2PKH:
        return psbt.final(fields, sized(signature) + sized(key.public), ())
    program = sized(script.p2wpkh(key.public)) if key.kind == P2SH_P2WPKH else b""
    return psbt.final(fields, program, (signature,) if key.kind == P2TR else (signature, key.public))

"""The PSBT Finalizer and Extractor roles of BIP 174: add signatures and build the signed transaction."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from chains.bitcoin import psbt, script
from chains.bitcoin.key_finder import P2PKH, P2SH_P2WPKH, P2TR, ScriptKey, ScriptType
from chains.bitcoin.psbt import Psbt, PsbtMap
from chains.bitcoin.serialization import BitcoinReader, encode_var_bytes
from chains.bitcoin.sighash import SIGHASH_ALL, SIGHASH_DEFAULT
from chains.bitcoin.transaction import BitcoinTransaction, read_witness


def finalize_psbt(
    unsigned: Psbt, keys: Sequence[ScriptKey | None], signatures: Mapping[int, bytes]
) -> tuple[Psbt, BitcoinTransaction | None]:
    """Add signatures to a PSBT, and return the new PSBT and the transaction that is ready to broadcast.

    The transaction is None while any input lacks a signature. `keys` has the vault's key for each input, or
    None for a foreign input. `signatures` maps input indexes to 64-byte signatures.
    """
    signed = [dict(fields) for fields in unsigned.inputs]
    for index, signature in signatures.items():
        key = keys[index]
        if key is not None:
            signed[index] |= _signature_field(key, signature, psbt.sighash_type(signed[index]))
    final = [_finalize_input(key, fields) for key, fields in zip(keys, signed, strict=True)]
    complete = [each for each in final if each is not None]
    if len(complete) < len(final):
        return unsigned.with_signed_inputs(signed), None
    inputs = (
        replace(
            tx_input,
            script=fields.get(psbt.FINAL_SCRIPT, b""),
            witness=read_witness(BitcoinReader(fields.get(psbt.FINAL_WITNESS, b"\0"))),
        )
        for tx_input, fields in zip(unsigned.transaction.inputs, complete, strict=True)
    )
    return unsigned.with_signed_inputs(complete), replace(unsigned.transaction, inputs=tuple(inputs))


def unsigned_script_types(keys: Sequence[ScriptKey | None], inputs: Sequence[PsbtMap]) -> set[ScriptType]:
    """Return the script types of the vault's inputs that still lack a signature.

    `keys` has the vault's key for each input, or None for a foreign input, which is ignored.
    """
    return {
        key.kind
        for key, fields in zip(keys, inputs, strict=True)
        if key and _finalize_input(key, fields) is None
    }


def _signature_field(key: ScriptKey, signature: bytes, sighash_type: int) -> PsbtMap:
    """Return the PSBT input field that carries a 64-byte signature in Bitcoin's encoding."""
    if key.kind == P2TR:
        return {
            psbt.TAPROOT_SIGNATURE: signature
            if sighash_type == SIGHASH_DEFAULT
            else signature + bytes([SIGHASH_ALL])
        }
    r, s = (int.from_bytes(half) for half in (signature[:32], signature[32:]))
    return {psbt.SIGNATURE + key.public: encode_dss_signature(r, s) + bytes([SIGHASH_ALL])}


def _finalize_input(key: ScriptKey | None, fields: PsbtMap) -> PsbtMap | None:
    """Return the finalized input, or None if its signature is still missing."""
    if psbt.is_final(fields):
        return fields
    if key is None:
        return None
    signature = fields.get(psbt.TAPROOT_SIGNATURE if key.kind == P2TR else psbt.SIGNATURE + key.public)
    if signature is None:
        return None
    if key.kind == P2PKH:
        return psbt.finalized_input(fields, encode_var_bytes(signature) + encode_var_bytes(key.public), ())
    program = encode_var_bytes(script.p2wpkh(key.public)) if key.kind == P2SH_P2WPKH else b""
    return psbt.finalized_input(
        fields, program, (signature,) if key.kind == P2TR else (signature, key.public)
    )

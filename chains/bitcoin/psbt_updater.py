"""The Creator and Updater roles of BIP 174: the PSBT of a transfer, and the key paths that a PSBT lacks.

The coordinator adds the paths, and the nodes verify them.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from chains.bitcoin import psbt
from chains.bitcoin.key_finder import P2TR, P2WPKH, KeyFinder, ScriptKey, ScriptType, detect_script_type
from chains.bitcoin.psbt import INPUT_KEYS, OUTPUT_KEYS, KeyPath, Psbt, PsbtMap
from chains.bitcoin.serialization import u32
from chains.bitcoin.spend import input_keys, next_scheme, spent_outputs
from chains.bitcoin.transaction import BitcoinTransaction, TxInput, TxOutput
from chains.bitcoin.transfers import SEQUENCE, VERSION
from chains.decoders.effects import DecodeError
from chains.schemes import BIP340
from mpc.xpub import HARDENED, ExtendedPublicKey

# The number of addresses that are searched in each branch of each network. Deriving them takes about a tenth
# of a second.
ADDRESS_SEARCH_LIMIT = 100


def build_psbt(
    root: ExtendedPublicKey,
    coins: Sequence[tuple[bytes, int, KeyPath]],
    payments: Sequence[TxOutput],
    change: Sequence[tuple[KeyPath, int]],
) -> Psbt:
    """Return the PSBT of a transfer. A coin is its parent transaction, its position there, and its path."""
    finder, inputs, input_maps, outputs = KeyFinder(root), [], [], [*payments]
    output_maps: list[PsbtMap] = [{} for _ in payments]
    for data, position, path in coins:
        parent = BitcoinTransaction.parse(data).without_witnesses()
        origin = _key_origin_field(ScriptKey(P2WPKH, path, finder.derive(path).key), root, INPUT_KEYS)
        inputs.append(TxInput(parent.txid, position, SEQUENCE))
        spent = parent.outputs[position].encode()
        input_maps.append({psbt.NON_WITNESS_UTXO: parent.encode(), psbt.WITNESS_UTXO: spent, **origin})
    for path, amount in change:
        key = ScriptKey(P2WPKH, path, finder.derive(path).key)
        outputs.append(TxOutput(amount, P2WPKH.script(key.public)))
        output_maps.append(_key_origin_field(key, root, OUTPUT_KEYS))
    return Psbt.create(BitcoinTransaction(VERSION, tuple(inputs), tuple(outputs), 0), input_maps, output_maps)


def add_key_paths(data: bytes, root: ExtendedPublicKey) -> bytes:
    """Return the PSBT with derivation paths added for the keys below `root`.

    Hardened paths are corrected first. If an input that is not final still has no path, the keys are found by
    comparing scripts with the first standard addresses. Raises `DecodeError`.
    """
    original = Psbt.parse(data)
    parsed = _correct_hardened_paths(original, root)
    if all(psbt.is_final(fields) or psbt.key_paths(fields, INPUT_KEYS) for fields in parsed.inputs):
        return data if parsed == original else parsed.encode()
    inputs = _add_key_origins(parsed.inputs, spent_outputs(parsed, BIP340), root, INPUT_KEYS)
    outputs = _add_key_origins(parsed.outputs, parsed.transaction.outputs, root, OUTPUT_KEYS)
    return replace(parsed, inputs=inputs, outputs=outputs).encode()


def first_scheme(data: bytes, root: ExtendedPublicKey) -> str:
    """Return the signature scheme in which the keys below `root` sign the PSBT first.

    Raises `DecodeError` if these keys have nothing to sign.
    """
    parsed = Psbt.parse(data)
    # ECDSA also needs the previous transactions. That is checked later, when the PSBT is decoded for ECDSA.
    scheme = next_scheme(input_keys(KeyFinder(root), spent_outputs(parsed, BIP340), parsed), parsed)
    if not scheme:
        raise DecodeError(
            "the PSBT has nothing for this vault to sign: it is already signed, spends none of the vault's"
            " coins, or lacks the derivation paths of their keys"
        )
    return scheme


def _correct_hardened_paths(parsed: Psbt, root: ExtendedPublicKey) -> Psbt:
    """Return the PSBT with the true path of each key below `root` for which it states a hardened path.

    A wallet that knows only an account's extended public key assumes its usual origin, such as m/84'/0'/0'.
    A vault has no hardened keys, so its account is at m/84/0/0.
    """
    finder = KeyFinder(root)

    def correct(fields: PsbtMap, output: TxOutput, field_types: tuple[bytes, bytes]) -> PsbtMap:
        paths = _hardened_paths(fields, field_types)
        unhardened = [tuple(step % HARDENED for step in path) for path in paths]
        # The last two steps alone cover a wallet that assumes another purpose or network than the account's.
        key = finder.find_key(output.script, unhardened) or finder.find_key(
            output.script, [path[-2:] for path in unhardened]
        )
        if key is None:
            return fields
        others = {name: value for name, value in fields.items() if name[:1] not in field_types}
        return {**others, **_key_origin_field(key, root, field_types)}

    inputs = parsed.inputs
    if any(_hardened_paths(fields, INPUT_KEYS) for fields in inputs):
        spent = zip(inputs, spent_outputs(parsed, BIP340), strict=True)
        inputs = tuple(correct(fields, output, INPUT_KEYS) for fields, output in spent)
    created = zip(parsed.outputs, parsed.transaction.outputs, strict=True)
    outputs = tuple(correct(fields, output, OUTPUT_KEYS) for fields, output in created)
    return replace(parsed, inputs=inputs, outputs=outputs)


def _hardened_paths(fields: PsbtMap, field_types: tuple[bytes, bytes]) -> list[KeyPath]:
    return [path for path in psbt.key_paths(fields, field_types) if any(step >= HARDENED for step in path)]


def _add_key_origins(
    maps: Sequence[PsbtMap],
    outputs: Sequence[TxOutput],
    root: ExtendedPublicKey,
    field_types: tuple[bytes, bytes],
) -> tuple[PsbtMap, ...]:
    """Return the PSBT maps with a key origin field added wherever the script belongs to `root`.

    `outputs` are the outputs that the maps describe. `field_types` is `INPUT_KEYS` or `OUTPUT_KEYS`.
    """
    updated = []
    for fields, output in zip(maps, outputs, strict=True):
        kind = detect_script_type(output.script)
        key = _standard_keys(root, kind).get(output.script) if kind and not psbt.is_final(fields) else None
        updated.append({**fields, **_key_origin_field(key, root, field_types)} if key else fields)
    return tuple(updated)


def _key_origin_field(key: ScriptKey, root: ExtendedPublicKey, field_types: tuple[bytes, bytes]) -> PsbtMap:
    """Return the PSBT field that states the key's root fingerprint and derivation path."""
    origin = root.fingerprint() + b"".join(map(u32, key.path))
    if key.kind == P2TR:
        return {field_types[1] + key.public[1:]: b"\0" + origin}  # The key is in no script leaf.
    return {field_types[0] + key.public: origin}


@lru_cache(maxsize=64)
def _standard_keys(root: ExtendedPublicKey, kind: ScriptType) -> dict[bytes, ScriptKey]:
    """Return the keys of the first standard receiving and change addresses, by their output scripts."""
    keys = {}
    for branch in ((kind.purpose, coin, 0, change) for coin in (0, 1) for change in (0, 1)):
        parent = root.derive(branch)
        for index in range(ADDRESS_SEARCH_LIMIT):
            public = parent.child(index).key
            keys[kind.script(public)] = ScriptKey(kind, (*branch, index), public)
    return keys

"""Decoder for a PSBT from the viewpoint of one root key: the hashes to sign, and their effects (R34)."""

from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from hashlib import sha256
from typing import Self

from chains import addresses
from chains.bitcoin import psbt, script
from chains.bitcoin.change_outputs import Coin, find_change, find_returned
from chains.bitcoin.key_finder import P2PKH, P2TR, KeyFinder, ScriptKey, has_test_coin_type
from chains.bitcoin.psbt import Psbt, PsbtMap
from chains.bitcoin.psbt_finalizer import finalize_psbt, unsigned_script_types
from chains.bitcoin.serialization import BitcoinReader
from chains.bitcoin.sighash import SIGHASH_ALL, SIGHASH_DEFAULT, Sighashes
from chains.bitcoin.transaction import BitcoinTransaction, TxInput, TxOutput
from chains.bitcoin.transfers import CHANGE, DUST, MAX_CHANGE_OUTPUTS
from chains.decoders.effects import NETWORK, Asset, DecodeError, Effect, PaymentEffect, UnknownEffect
from chains.schemes import BIP340, ECDSA
from mpc.signing import MAX_ITEMS, Signature, SigningItem, Tweak
from mpc.xpub import ExtendedPublicKey, path_text

_COIN = Asset("Bitcoin", symbol="BTC", decimals=8)
# Test coins are worthless, so they have their own symbol and never count against a limit for BTC.
_TEST_COIN = Asset("Bitcoin's test networks", symbol="test BTC", decimals=8)
_SATOSHIS = 10**8
_MAX_MONEY = 21_000_000 * _SATOSHIS
_OP_RETURN = b"\x6a"
# The number of bytes that are shown of a script that has no address.
_MAX_SHOWN = 80


@dataclass(frozen=True)
class BitcoinSpend:
    """A validated PSBT in which the vault's inputs and outputs are identified.

    `spent` holds the outputs that the inputs spend. `keys` and `output_keys` hold the vault's key for each
    input and each output, or None if it is foreign. `scheme` is the signature scheme of this request.
    """

    psbt: Psbt
    spent: tuple[TxOutput, ...]
    keys: tuple[ScriptKey | None, ...]
    output_keys: tuple[ScriptKey | None, ...]
    scheme: str

    @classmethod
    def decode(cls, data: bytes, root: ExtendedPublicKey, scheme: str) -> Self:
        """Parse and validate a PSBT. Raises `DecodeError` if the keys below `root` should not sign it."""
        parsed = Psbt.parse(data)
        transaction, finder = parsed.transaction, KeyFinder(root)
        if len({tx_input.outpoint for tx_input in transaction.inputs}) < len(transaction.inputs):
            raise DecodeError("the PSBT spends the same output twice")
        spent = spent_outputs(parsed, scheme)
        if not _total_amount(transaction.outputs) <= _total_amount(spent) <= _MAX_MONEY:
            raise DecodeError(
                "the PSBT pays more than its inputs contain, or its inputs exceed the Bitcoin supply"
            )
        keys = input_keys(finder, spent, parsed)
        output_keys = tuple(
            finder.find_key(output.script, psbt.key_paths(fields, psbt.OUTPUT_KEYS))
            for output, fields in zip(transaction.outputs, parsed.outputs, strict=True)
        )
        spend = cls(parsed, spent, keys, output_keys, scheme)
        if not 0 < len(spend.inputs_to_sign) <= MAX_ITEMS:
            raise DecodeError(
                f"the PSBT has {len(spend.inputs_to_sign)} inputs that this key signs with {scheme}, but"
                f" must have 1 to {MAX_ITEMS}, each with the derivation path of its key"
            )
        if any(
            psbt.sighash_type(parsed.inputs[index]) not in (SIGHASH_DEFAULT, SIGHASH_ALL)
            for index in spend.inputs_to_sign
        ):
            raise DecodeError(
                "the PSBT asks for a sighash type that lets others change the transaction: use SIGHASH_ALL"
                " or SIGHASH_DEFAULT"
            )
        return spend

    @cached_property
    def returned(self) -> tuple[ScriptKey | None, ...]:
        """Return the key of each output that stays in the vault."""
        outputs = self.psbt.transaction.outputs
        return find_returned(_as_coins(self.keys, self.spent), _as_coins(self.output_keys, outputs))

    @cached_property
    def change(self) -> tuple[ScriptKey | None, ...]:
        """Return the key of each output that is change, and None for each payment."""
        outputs = self.psbt.transaction.outputs
        return find_change(_as_coins(self.keys, self.spent), _as_coins(self.returned, outputs))

    @property
    def has_payment(self) -> bool:
        return None in self.change

    @property
    def has_bounded_change(self) -> bool:
        """Return whether the change is a few outputs to change addresses, none of which is dust."""
        outputs = zip(self.change, self.psbt.transaction.outputs, strict=True)
        is_sound = [key.path[-2:-1] == (CHANGE,) and each.amount >= DUST for key, each in outputs if key]
        return all(is_sound) and len(is_sound) <= MAX_CHANGE_OUTPUTS

    @property
    def mixes_networks(self) -> bool:
        """Return whether the vault's keys in the PSBT are at both test and main paths.

        Only the path tells real coins from test coins, so such a PSBT could turn the former into the latter.
        """
        return len({key.is_test for key in (*self.keys, *self.output_keys) if key}) > 1

    @cached_property
    def inputs_to_sign(self) -> dict[int, ScriptKey]:
        """Return the keys of the vault's inputs that this scheme signs, by input index."""
        taproot = self.scheme == BIP340
        return {index: key for index, key in enumerate(self.keys) if key and (key.kind == P2TR) == taproot}

    @cached_property
    def signing_items(self) -> tuple[SigningItem, ...]:
        """Return the signature hash, derivation path and tweaks of each input to sign."""
        sighashes = Sighashes(self.psbt.transaction, self.spent)
        return tuple(self._sighash_item(sighashes, index, key) for index, key in self.inputs_to_sign.items())

    def _sighash_item(self, sighashes: Sighashes, index: int, key: ScriptKey) -> SigningItem:
        if key.kind == P2TR:
            tweak = Tweak(script.tap_tweak(key.public), x_only=True)
            return SigningItem(
                sighashes.taproot(index, psbt.sighash_type(self.psbt.inputs[index])), key.path, (tweak,)
            )
        digest = sighashes.legacy if key.kind == P2PKH else sighashes.segwit
        return SigningItem(digest(index, script.p2pkh(key.public)), key.path)

    @property
    def input_total(self) -> int:
        """Return the sum of all inputs, in satoshis."""
        return _total_amount(self.spent)

    @property
    def fee(self) -> int:
        return self.input_total - _total_amount(self.psbt.transaction.outputs)

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        """Return the payments and warnings of the transaction, with the fee last."""
        return tuple(self._list_effects())

    def _list_effects(self) -> Iterator[Effect]:
        if self.mixes_networks:
            yield UnknownEffect(
                "the transaction mixes testnet and mainnet derivation paths, so real coins may appear as"
                " test coins"
            )
        if foreign_inputs := [str(index) for index, key in enumerate(self.keys) if key is None]:
            yield UnknownEffect(
                "the transaction also spends coins that are not known to belong to this vault (input"
                f" {', '.join(foreign_inputs)})"
            )
        for output, change in zip(self.psbt.transaction.outputs, self.change, strict=True):
            if change is None:
                yield _output_effect(output, self.coin)
        yield PaymentEffect(self.coin, self.fee, NETWORK)

    @property
    def data(self) -> bytes:
        """Return the PSBT in binary."""
        return self.psbt.encode()

    @property
    def text(self) -> str:
        """Return a listing of all inputs and outputs for people."""
        return "\n".join(self._lines())

    def _lines(self) -> Iterator[str]:
        for name, outputs, keys in (
            ("Input", self.spent, self.keys),
            ("Output", self.psbt.transaction.outputs, self.returned),
        ):
            for index, (output, key) in enumerate(zip(outputs, keys, strict=True)):
                ownership = f" (belongs to this vault, {path_text(key.path)})" if key else ""
                destination = self.address(output) or f"script 0x{output.script.hex()}"
                yield f"{name} {index}: {_format_amount(output, self.coin)}, {destination}{ownership}"
        if other_inputs := [
            str(index) for index, key in enumerate(self.keys) if key and index not in self.inputs_to_sign
        ]:
            yield f"Needs a separate request with another signature scheme: input {', '.join(other_inputs)}"

    def address(self, output: TxOutput) -> str:
        """Return the address of an output on the transaction's network, or "" if it has none."""
        return _address(output, self.coin)

    @cached_property
    def coin(self) -> Asset:
        """Return BTC or test BTC, according to the coin type in the paths of the vault's inputs (BIP 44)."""
        test = all(key.is_test for key in self.keys if key)
        return _TEST_COIN if test else _COIN

    def signed(self, signatures: Sequence[Signature]) -> Mapping[str, str]:
        """Apply one signature per item, and return the result fields of the API.

        `psbt` is the signed PSBT in Base64. Once no signature is missing, `transaction` is the final
        transaction in hex. If some of the vault's inputs are still unsigned, `next_scheme` names their
        scheme.
        """
        raw_signatures = (each.signature for each in signatures)
        signed, transaction = finalize_psbt(
            self.psbt, self.keys, dict(zip(self.inputs_to_sign, raw_signatures, strict=True))
        )
        result = {"psbt": b64encode(signed.encode()).decode()}
        if transaction:
            result["transaction"] = transaction.encode().hex()
        elif scheme := next_scheme(self.keys, signed):
            result["next_scheme"] = scheme
        return result


def list_outputs(data: bytes) -> tuple[Effect, ...]:
    """Return a PSBT's effects for a reader who has no keys, so that change counts as a payment.

    Raises `DecodeError`.
    """
    parsed = Psbt.parse(data)
    paths = [path for fields in parsed.inputs for path in psbt.key_paths(fields, psbt.INPUT_KEYS)]
    is_test = bool(paths) and all(has_test_coin_type(path) for path in paths)
    coin = _TEST_COIN if is_test else _COIN
    effects = [_output_effect(output, coin) for output in parsed.transaction.outputs]
    try:
        fee = _total_amount(spent_outputs(parsed, BIP340)) - _total_amount(parsed.transaction.outputs)
    except DecodeError as error:
        return *effects, UnknownEffect(f"the fee is unknown, because {error}")
    if fee < 0:
        raise DecodeError("the PSBT pays more than its inputs contain")
    return *effects, PaymentEffect(coin, fee, NETWORK)


def _output_effect(output: TxOutput, coin: Asset) -> Effect:
    if address := _address(output, coin):
        return PaymentEffect(coin, output.amount, address)
    data = f"0x{output.script[:_MAX_SHOWN].hex()}{'...' * (len(output.script) > _MAX_SHOWN)}"
    if output.script.startswith(_OP_RETURN) and not output.amount:
        return UnknownEffect(f"the transaction publishes the data {data} (OP_RETURN)")
    return UnknownEffect(
        f"the transaction pays {_format_amount(output, coin)} to script {data}, which has no address"
    )


def _format_amount(output: TxOutput, coin: Asset) -> str:
    whole, rest = divmod(output.amount, _SATOSHIS)
    return f"{whole:,}.{rest:08} {coin.symbol}"


def _address(output: TxOutput, coin: Asset) -> str:
    return addresses.bitcoin_script_address(
        output.script, addresses.MAINNET if coin == _COIN else addresses.TESTNET
    )


def spent_outputs(parsed: Psbt, scheme: str) -> tuple[TxOutput, ...]:
    """Return the outputs that the PSBT's inputs spend.

    Raises `DecodeError` if the PSBT does not prove them well enough for `scheme`.
    """
    inputs = zip(parsed.transaction.inputs, parsed.inputs, strict=True)
    return tuple(_verified_spent_output(f"input {index}", *each, scheme) for index, each in enumerate(inputs))


def input_keys(finder: KeyFinder, spent: Sequence[TxOutput], parsed: Psbt) -> tuple[ScriptKey | None, ...]:
    """Return the vault's key for each input, or None for a foreign input."""
    return tuple(
        finder.find_key(output.script, psbt.key_paths(fields, psbt.INPUT_KEYS))
        for output, fields in zip(spent, parsed.inputs, strict=True)
    )


def next_scheme(keys: Sequence[ScriptKey | None], parsed: Psbt) -> str:
    """Return the scheme of the signatures that the vault's inputs still lack, or "" if they lack none.

    `keys` is the result of `input_keys`.
    """
    kinds = unsigned_script_types(keys, parsed.inputs)
    if not kinds:
        return ""
    return BIP340 if kinds == {P2TR} else ECDSA


def _as_coins(keys: Sequence[ScriptKey | None], outputs: Sequence[TxOutput]) -> Iterator[Coin]:
    return zip(keys, (each.amount for each in outputs), strict=True)


def _total_amount(outputs: Sequence[TxOutput]) -> int:
    return sum(each.amount for each in outputs)


def _verified_spent_output(name: str, spending: TxInput, fields: PsbtMap, scheme: str) -> TxOutput:
    """Return the output that an input spends, after checking what the PSBT claims about it.

    An ECDSA signature commits to no amount, or only to the amount of its own input. Two requests with
    different false amounts could therefore combine into a transaction with a huge fee. For ECDSA the previous
    transaction must be present, because its id proves the amount. Taproot signatures commit to all amounts.
    """
    claimed = TxOutput.read(BitcoinReader(fields[psbt.WITNESS_UTXO])) if psbt.WITNESS_UTXO in fields else None
    if psbt.NON_WITNESS_UTXO in fields:
        previous = BitcoinTransaction.parse(fields[psbt.NON_WITNESS_UTXO])
        if previous.txid != spending.txid or spending.index >= len(previous.outputs):
            raise DecodeError(
                f"{name} of the PSBT includes a previous transaction that is not the transaction that it"
                " spends"
            )
        output = previous.outputs[spending.index]
        if claimed not in (None, output):
            raise DecodeError(
                f"the witness_utxo in {name} of the PSBT differs from the output that the input spends"
            )
    elif claimed and scheme == BIP340:
        output = claimed
    else:
        raise DecodeError(
            f"{name} of the PSBT lacks the previous transaction that it spends (non_witness_utxo)"
        )
    _check_scripts(name, output.script, fields)
    return output


def _check_scripts(name: str, output: bytes, fields: PsbtMap) -> None:
    """Check that the redeem and witness scripts match the hashes in the output (BIP 174, "Signer")."""
    redeem, witness = fields.get(psbt.REDEEM_SCRIPT), fields.get(psbt.WITNESS_SCRIPT)
    program = output if redeem is None else redeem
    redeem_matches = redeem is None or output == script.p2sh(redeem)
    if not redeem_matches or (witness is not None and program != b"\0\x20" + sha256(witness).digest()):
        raise DecodeError(
            f"{name} of the PSBT includes a script that does not match the output that it spends"
        )
